//! HTTP headers in the handshakes of a WebSocket dial (specification, section 14).

use std::assert_matches;
use std::future::IntoFuture as _;

use async_trait::async_trait;
use nacp::auth::{Applicant, Decision};
use nacp::connection::{
    Channel, Listener, RequestHeaders, Sockets, Stages, Target, Transport, TransportError,
};
use nacp::transport::Options;
use nacp::websocket::WebSocket;
use nacp::websocket::http::StatusCode;
use nacp::{ConnectError, NApp};
use nacp_test_deployed::Authority;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::secured::{echo, named};
use crate::support::{Net, Outcome, quick, under_way, within};

fn bearer(token: &str) -> RequestHeaders {
    let headers = RequestHeaders::new().with("Authorization", format!("Bearer {token}"));
    headers.unwrap()
}

/// Starts a server that admits every app, and reports the `Authorization` header of each register.
async fn reporting(server: nacp::Builder) -> (NApp, mpsc::UnboundedReceiver<Option<String>>) {
    let (sender, seen) = mpsc::unbounded_channel();
    let server = echo(server).policy(move |applicant: &Applicant| {
        let header = applicant.headers.get("authorization");
        sender.send(header.map(str::to_owned)).unwrap();
        Decision::Admit
    });
    (server.start().await.unwrap(), seen)
}

#[tokio::test]
async fn headers_are_sent_again_on_a_reconnect_with_and_without_tls() -> Outcome {
    let authority = Authority::new();
    for name in ["server", "client"] {
        authority.sign(name, 4000);
    }
    for scheme in ["ws", "wss"] {
        let server = NApp::builder("server").tls(authority.tls("server"));
        let (server, mut seen) = reporting(server.listen(format!("{scheme}://127.0.0.1:0"))).await;
        let line = Net::Tcp.line_to(&server).await;
        let client = NApp::builder("client").tls(authority.tls("client"));
        let client = client.reconnect(quick()).start().await?;
        let target = line.target().replace('@', &format!("@{scheme}://"));
        client
            .connect(target)
            .http_headers(bearer("sesame"))
            .await?;
        line.cut();
        for _ in 0..2 {
            let header = within("a register", seen.recv()).await.flatten();
            assert_eq!(header.as_deref(), Some("Bearer sesame"), "{scheme}");
        }
        assert_eq!(client.request::<u32>("server", "echo", &7).await?, 7);
    }
    Ok(())
}

#[tokio::test]
async fn headers_go_only_to_their_own_target() -> Outcome {
    let client = NApp::builder("client").start().await?;
    let (first, mut seen) = reporting(NApp::builder("first").listen("ws://127.0.0.1:0")).await;
    let address = &first.listen_addresses()[0];
    client
        .connect(address)
        .http_headers(bearer("sesame"))
        .await?;
    assert_eq!(seen.recv().await, Some(Some("Bearer sesame".to_owned())));
    let (second, mut seen) = reporting(NApp::builder("second").listen("ws://127.0.0.1:0")).await;
    client.connect(named(&second)).await?;
    assert_eq!(seen.recv().await, Some(None));
    Ok(())
}

#[tokio::test]
async fn an_unnamed_connect_to_an_online_app_replaces_headers_but_does_not_remove_them() -> Outcome
{
    for (headers, expected) in [
        (bearer("new"), "Bearer new"),
        (RequestHeaders::new(), "Bearer old"),
    ] {
        let (server, mut seen) =
            reporting(NApp::builder("server").listen("ws://127.0.0.1:0")).await;
        let line = Net::Tcp.line_to(&server).await;
        let address = line.target().replace("server@", "ws://");
        let client = NApp::builder("client").reconnect(quick()).start().await?;
        client.connect(&address).http_headers(bearer("old")).await?;
        client.connect(&address).http_headers(headers).await?;
        line.cut();
        for expected in ["Bearer old", expected] {
            let header = within("a register", seen.recv()).await.flatten();
            assert_eq!(header.as_deref(), Some(expected));
        }
    }
    Ok(())
}

/// Refuses handshakes with 401 until one has this token. Returns a handle that ends that connection.
async fn admit(listener: &TcpListener, server: &NApp, token: &str) -> tokio::task::AbortHandle {
    loop {
        let (stream, _) = within("a dial", listener.accept()).await.unwrap();
        let accepting = WebSocket::accept(stream, |request| {
            let is_known = request.headers()["authorization"] == format!("Bearer {token}");
            is_known.then_some(()).ok_or(StatusCode::UNAUTHORIZED)
        });
        if let Ok(mut socket) = accepting.await {
            let (mut near, far) = tokio::io::duplex(4096);
            server.accept(Channel::from_io(far, &Options::default()));
            let copying =
                async move { tokio::io::copy_bidirectional(&mut socket, &mut near).await };
            return tokio::spawn(copying).abort_handle();
        }
    }
}

#[tokio::test]
async fn connecting_again_replaces_an_expired_token_for_later_reconnects() -> Outcome {
    let server = echo(NApp::builder("server")).start().await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let target = format!("server@ws://{}", listener.local_addr()?);
    let client = NApp::builder("client").reconnect(quick()).start().await?;
    for token in ["old", "new"] {
        let connecting = client.connect(&target).http_headers(bearer(token));
        let connecting = under_way(connecting.into_future());
        let connection = within(token, admit(&listener, &server, token)).await;
        connecting.await??;
        connection.abort();
        crate::support::sees(&client, "server", nacp::monitor::LinkState::Offline).await;
    }
    within("a reconnect", admit(&listener, &server, "new")).await;
    assert_eq!(client.request::<u32>("server", "echo", &7).await?, 7);
    Ok(())
}

#[tokio::test]
async fn values_appear_in_no_debug_output_or_error() -> Outcome {
    let server = NApp::builder("server").listen("ws://127.0.0.1:0/nacp");
    let server = server.start().await?;
    let client = NApp::builder("client").start().await?;
    let connect = client.connect(named(&server).replace("/nacp", "/other"));
    let connect = connect.http_headers(bearer("sesame"));
    let shown = format!("{connect:?}");
    let error = connect.await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "the WebSocket upgrade was refused with HTTP 404 Not Found"
    );
    assert!(shown.contains("Authorization"), "{shown}");
    assert!(!format!("{shown}{error:?}").contains("sesame"));
    Ok(())
}

/// Treats loopback as [`Sockets`] treats another machine.
#[derive(Debug)]
struct Public;

#[async_trait]
impl Transport for Public {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        if *target != target.clone().expose_http_headers() {
            return Err(TransportError::Exposed);
        }
        Sockets::default().dial(target, stages).await
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        Sockets::default().listen(address).await
    }
}

#[tokio::test]
async fn expose_auth_decides_whether_headers_may_be_read_on_the_way() -> Outcome {
    let server = NApp::builder("server").listen("ws://127.0.0.1:0");
    let server = server.start().await?;
    let connect = |client: &NApp| {
        client
            .connect(named(&server))
            .http_headers(bearer("sesame"))
    };
    let careful = NApp::builder("careful").transport(Public).start().await?;
    let refused = within("a refusal", connect(&careful).keep_trying().into_future()).await;
    assert_matches!(refused, Err(ConnectError::Exposed));
    let careless = NApp::builder("careless").transport(Public).expose_auth();
    connect(&careless.start().await?).await?;
    Ok(())
}
