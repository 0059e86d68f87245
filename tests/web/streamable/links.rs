//! Whole links over a session: its failures, shutdown, compression and HTTP/2.

use std::future::IntoFuture as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse as _;
use futures_util::StreamExt as _;
use http::{Method, StatusCode};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use nacp::monitor::LinkState;
use nacp::{AbilityContext, HandlerError, NApp};
use nacp_test_support::deadline::within;
use tokio::net::TcpStream;
use tokio::sync::Notify;

use super::{Site, register};
use crate::Outcome;

#[tokio::test]
async fn the_replay_recovers_a_post_that_was_lost_or_whose_response_was() -> Outcome {
    /// Fails the second POST with a call before the route, and the fourth after it.
    async fn faulty(request: Request, next: Next) -> axum::response::Response {
        static CALLS: AtomicU32 = AtomicU32::new(0);
        let (head, body) = request.into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        let is_call = head.method == Method::POST && body.windows(6).any(|it| it == b"marker");
        let nth = is_call.then(|| CALLS.fetch_add(1, Ordering::SeqCst) + 1);
        if nth == Some(2) {
            return StatusCode::BAD_GATEWAY.into_response();
        }
        let response = next.run(Request::from_parts(head, body.into())).await;
        match nth {
            Some(4) => StatusCode::BAD_GATEWAY.into_response(),
            _ => response,
        }
    }
    let runs = Arc::new(AtomicU32::new(0));
    let count = move |_: String| {
        std::future::ready(Ok::<_, HandlerError>(runs.fetch_add(1, Ordering::SeqCst)))
    };
    let app = NApp::builder("shop")
        .admit_everybody()
        .ability("count", count);
    let address = crate::route::serve(&app.start().await?, |it| it.layer(from_fn(faulty))).await;
    let client = NApp::builder("client").start().await?;
    client
        .connect(format!("shop@http://{address}/api/nacp"))
        .await?;
    let mut changes = client.watch_links();
    for expected in 0..6 {
        let count = client.request::<u32>("shop", "count", "marker");
        assert_eq!(within("a call", count.into_future()).await?, expected);
    }
    for state in [LinkState::Offline, LinkState::Online].repeat(2) {
        assert_eq!(
            within("a change", changes.next()).await.unwrap().state,
            state
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_client_that_drops_its_get_is_offline_at_once() {
    let site = Site::start(|it| it.ack_timeout(Duration::from_secs(600))).await;
    let mut changes = site.app.watch_links();
    let (get, post) = site.open("").await;
    site.send("POST", &post, &register("client")).await;
    assert_eq!(
        within("the link", changes.next()).await.unwrap().state,
        LinkState::Online
    );
    drop(get);
    assert_eq!(
        within("its end", changes.next()).await.unwrap().state,
        LinkState::Offline
    );
    assert_eq!(site.status("POST", &post, b"").await, 404);
}

#[tokio::test]
async fn a_drain_delivers_a_running_call_and_lets_the_server_shut_down() -> Outcome {
    let started = Arc::new(Notify::new());
    let signal = Arc::clone(&started);
    let slow = move |ctx: AbilityContext, (): ()| {
        signal.notify_one();
        async move {
            ctx.draining().await;
            Ok::<_, HandlerError>("done")
        }
    };
    let site = Site::start(|it| it.ability("slow", slow)).await;
    let client = NApp::builder("client").start().await?;
    client.connect(site.target()).await?;
    let shutdown = async {
        started.notified().await;
        site.app.drain(Duration::from_secs(600)).await;
        drop(site.listening);
        site.server.await
    };
    let call = client.request::<String>("shop", "slow", &()).into_future();
    let (result, served) = within("the shutdown", async { tokio::join!(call, shutdown) }).await;
    assert_eq!(result?, "done");
    Ok(served??)
}

#[tokio::test]
async fn a_message_above_nasdks_buffer_passes_each_way_also_compressed() -> Outcome {
    let site = Site::start(nacp::Builder::compress).await;
    let text = "x".repeat(5 << 20);
    for client in [
        NApp::builder("plain"),
        NApp::builder("compressing").compress(),
    ] {
        let client = client.start().await?;
        client.connect(site.target()).await?;
        let echoed = client.request::<String>("shop", "echo", &text);
        assert!(within("the echo", echoed.into_future()).await? == text);
    }
    Ok(())
}

#[tokio::test]
async fn a_session_shares_one_connection_of_http_2_with_its_posts() -> Outcome {
    let site = Site::start(|it| it).await;
    let socket = TokioIo::new(TcpStream::connect(site.address).await?);
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), socket).await?;
    tokio::spawn(connection);
    let (url, binary) = ("http://localhost/nacp", "application/octet-stream");
    let get = Request::get(url)
        .header("accept", binary)
        .body(Body::empty())?;
    let (head, body) = sender.send_request(get).await?.into_parts();
    let post = Request::post(url).header("content-type", binary);
    let post = post.header("x-nact-session", &head.headers["x-nact-session"]);
    let posted = sender.send_request(post.body(register("client").into())?);
    assert_eq!(within("the POST", posted).await?.status(), 204);
    let (mut chunks, mut seen) = (Body::new(body).into_data_stream(), Vec::new());
    while !seen.windows(8).any(|it| it == b"response") {
        seen.extend(within("the response", chunks.next()).await.unwrap()?);
    }
    assert_eq!(seen[..2], *b"\x01\xcf");
    Ok(())
}
