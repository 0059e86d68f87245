//! Apps over WebSocket: who may connect, and what is known of them (specification, sections 10 and 14).

use std::future::IntoFuture as _;
use std::sync::{Arc, Mutex};

use nacp::auth::{Applicant, Certificates, Decision};
use nacp::websocket::http::{Request, StatusCode};
use nacp::websocket::{UpgradeError, WebSocket};
use nacp::{ConnectError, NApp};
use nacp_test_deployed::Authority;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::secured::{echo, named};
use crate::support::{Outcome, within};

/// What a server says to a page of this origin that asks for a WebSocket.
async fn asked_by(server: &NApp, origin: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(server.listen_addrs()[0]).await?;
    let request = format!(
        "GET /nacp HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nOrigin: {origin}\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await?;
    let mut status = [0; 12];
    within("an answer", stream.read_exact(&mut status)).await?;
    Ok(String::from_utf8_lossy(&status[9..]).into_owned())
}

#[tokio::test]
async fn a_call_goes_over_websocket_at_its_path_alone() -> Outcome {
    let server = echo(NApp::builder("server")).listen("ws://127.0.0.1:0/nacp");
    let server = server.start().await?;
    let address = server.listen_addresses()[0].clone();
    assert!(address.starts_with("ws://127.0.0.1:") && address.ends_with("/nacp"));
    let client = NApp::builder("client").start().await?;
    client.connect(named(&server)).await?;
    assert_eq!(client.request::<u32>("server", "echo", &7).await?, 7);

    let other = NApp::builder("other").start().await?;
    let elsewhere = other.connect(address.replace("/nacp", "/other"));
    let Err(ConnectError::Transport(error)) = within("a refusal", elsewhere.into_future()).await
    else {
        return Err("there is nothing at that path".into());
    };
    assert!(error.to_string().contains("404"), "{error}");
    Ok(())
}

#[tokio::test]
async fn pages_of_other_hosts_connect_only_if_they_are_named() -> Outcome {
    let closed = NApp::builder("closed").listen("ws://127.0.0.1:0");
    let closed = closed.start().await?;
    assert_eq!(asked_by(&closed, "http://localhost:8000").await?, "101");
    assert_eq!(asked_by(&closed, "https://example.org").await?, "403");
    let open = NApp::builder("open").listen("ws://127.0.0.1:0");
    let open = open.origins(["https://example.org"]).start().await?;
    assert_eq!(asked_by(&open, "https://example.org").await?, "101");
    assert_eq!(asked_by(&open, "https://example.com").await?, "403");
    Ok(())
}

#[tokio::test]
async fn a_policy_sees_what_was_asked_for() -> Outcome {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let applicants = Arc::clone(&seen);
    let token = move |applicant: &Applicant| {
        let path = applicant.proof.path.clone();
        let is_good = path.as_deref() == Some("/nacp?token=7");
        applicants
            .lock()
            .unwrap()
            .push((applicant.app.to_string(), path));
        if is_good {
            Decision::Admit
        } else {
            Decision::Refuse
        }
    };
    let server = NApp::builder("server")
        .listen("ws://127.0.0.1:0")
        .policy(token);
    let server = server.start().await?;
    let address = &server.listen_addresses()[0];
    let (good, bad) = (NApp::builder("good"), NApp::builder("bad"));
    let (good, bad) = (good.start().await?, bad.start().await?);
    good.connect(format!("server@{address}/nacp?token=7"))
        .await?;
    let refused = bad.connect(format!("server@{address}/nacp?token=8")).await;
    assert!(refused.unwrap_err().to_string().contains("unauthorized"));
    let seen = seen.lock().unwrap();
    let path = |token: u32| Some(format!("/nacp?token={token}"));
    assert_eq!(
        *seen,
        [("good".to_owned(), path(7)), ("bad".to_owned(), path(8))]
    );
    Ok(())
}

#[tokio::test]
async fn apps_know_each_other_by_certificates_over_websocket_too() -> Outcome {
    let authority = Authority::new();
    for name in ["server", "client"] {
        authority.sign(name, 4000);
    }
    let server = NApp::builder("server").tls(authority.tls("server"));
    let server = server.listen("wss://127.0.0.1:0/nacp").policy(Certificates);
    let server = echo(server).start().await?;
    assert!(server.listen_addresses()[0].starts_with("wss://"));
    let client = NApp::builder("client").tls(authority.tls("client"));
    let client = client.start().await?;
    client.connect(named(&server)).await?;
    assert_eq!(client.request::<u32>("server", "echo", &7).await?, 7);
    let stranger = NApp::builder("stranger").tls(authority.tls("client"));
    let stranger = stranger.start().await?;
    let connected = within("a refusal", stranger.connect(named(&server)).into_future()).await;
    assert!(connected.unwrap_err().to_string().contains("unauthorized"));
    Ok(())
}

#[tokio::test]
async fn a_connection_that_was_accepted_elsewhere_is_taken_over() -> Outcome {
    let server = echo(NApp::builder("server")).start().await?;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = format!("server@ws://{}/shared", listener.local_addr()?);
    let taking = async {
        let (stream, _) = listener.accept().await?;
        let decide = |request: &Request<()>| match request.uri().path() {
            "/shared" => Ok(()),
            _ => Err(StatusCode::NOT_FOUND),
        };
        let socket = WebSocket::accept(stream, decide).await?;
        server.accept(nacp::connection::Channel::from_io(
            socket,
            &nacp::transport::Options::default(),
        ));
        Ok::<_, UpgradeError>(())
    };
    let client = NApp::builder("client").start().await?;
    let (taken, connected) = tokio::join!(taking, client.connect(address).into_future());
    taken?;
    assert_eq!(connected?.as_str(), "server");
    assert_eq!(client.request::<u32>("server", "echo", &7).await?, 7);
    Ok(())
}
