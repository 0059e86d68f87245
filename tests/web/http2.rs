//! The route's WebSockets over HTTP/2 (RFC 8441).

use std::net::SocketAddr;

use axum::body::Body;
use http::{Request, Response, request};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper::ext::Protocol;
use hyper_util::rt::{TokioExecutor, TokioIo};
use nacp::auth::{Admission, Applicant};
use nacp::websocket::WebSocket;
use nacp::{HandlerError, NApp};
use nacp_test_support::deadline::within;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use crate::Outcome;
use crate::route::serve;

fn connect(authority: &str, version: &str) -> request::Builder {
    Request::connect(format!("https://{authority}/api/nacp?room=1"))
        .extension(Protocol::from_static("websocket"))
        .header("sec-websocket-version", version)
}

async fn send(address: SocketAddr, request: request::Builder) -> Response<Incoming> {
    let socket = TokioIo::new(TcpStream::connect(address).await.unwrap());
    let handshake = http2::handshake(TokioExecutor::new(), socket);
    let (mut sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let response = sender.send_request(request.body(Body::empty()).unwrap());
    within("a response", response).await.unwrap()
}

#[tokio::test]
async fn the_origin_is_compared_with_the_authority() -> Outcome {
    let app = NApp::builder("chat").admit_everybody().start().await?;
    let address = serve(&app, |it| it).await;
    for (authority, origin, status) in [
        ("chat.example", "https://chat.example", 200),
        ("chat.example:8443", "https://chat.example:8443", 200),
        ("localhost:8443", "http://localhost:5173", 200),
        ("chat.example", "https://evil.example", 403),
        ("chat.example", "http://localhost:5173", 403),
    ] {
        // `Host` does not count beside an authority.
        let request = connect(authority, "13").header("host", "evil.example");
        let response = send(address, request.header("origin", origin)).await;
        assert_eq!(response.status(), status, "{origin} at {authority}");
    }
    Ok(())
}

#[tokio::test]
async fn another_method_or_version_is_told_what_to_send() -> Outcome {
    let app = NApp::builder("chat").admit_everybody().start().await?;
    let address = serve(&app, |it| it).await;
    let get = Request::get("https://chat.example/api/nacp");
    for request in [get, connect("chat.example", "8")] {
        let response = send(address, request).await;
        assert_eq!(response.status(), 426);
        assert_eq!(response.headers()["sec-websocket-version"], "13");
    }
    Ok(())
}

#[tokio::test]
async fn a_large_call_works_and_the_policy_sees_the_host_and_all_cookies() -> Outcome {
    let (seen, mut applicants) = mpsc::unbounded_channel();
    let policy = move |applicant: Applicant| {
        seen.send(applicant).unwrap();
        std::future::ready(Admission::admit().principal("ann"))
    };
    let echo = async |text: String| Ok::<_, HandlerError>(text);
    let app = NApp::builder("chat").ability("echo", echo);
    let app = app.policy_with(policy).start().await?;
    let address = serve(&app, |it| it).await;

    // A proxy that turns the page's upgrade into an extended CONNECT. Browsers send each cookie as its own field there.
    let proxy = TcpListener::bind("127.0.0.1:0").await?;
    let target = format!("chat@ws://{}", proxy.local_addr()?);
    tokio::spawn(async move {
        let (mut near, _) = proxy.accept().await.unwrap();
        drop(WebSocket::accept(&mut near, |_| Ok(())).await.unwrap());
        let request = connect("chat.example", "13").header("cookie", "a=1");
        let response = send(address, request.header("cookie", "b=2")).await;
        let mut far = TokioIo::new(hyper::upgrade::on(response).await.unwrap());
        tokio::io::copy_bidirectional(&mut near, &mut far).await
    });
    let page = NApp::builder("page").start().await?;
    within("the connection", page.connect(target).into_future()).await?;
    // Larger than the windows of HTTP/2.
    let text = "x".repeat(3 << 20);
    let echoed = page.request::<String>("chat", "echo", &text);
    assert!(within("the echo", echoed.into_future()).await? == text);

    let applicant = applicants.try_recv()?;
    assert_eq!(applicant.headers.get("host"), Some("chat.example"));
    assert_eq!(applicant.headers.get("cookie"), Some("a=1; b=2"));
    assert_eq!(applicant.proof.path.as_deref(), Some("/api/nacp?room=1"));
    Ok(())
}
