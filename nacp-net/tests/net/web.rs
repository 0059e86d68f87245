use nacp_net::{OnRefused, Sockets, Transport as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::{Server, Warnings};

async fn request(host: &str, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(host).await.unwrap();
    let request = format!(
        "GET / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n{headers}\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

/// Sends a handshake, drops the server's end, and returns the server's verdict and everything that it sent.
async fn visit(origin: &str) -> (Result<(), String>, Vec<u8>) {
    let mut server = Server::start(&Sockets::default(), "ws://127.0.0.1:0").await;
    let host = server.address.replace("ws://", "");
    // A TCP health check is not a refusal.
    drop(TcpStream::connect(&host).await.unwrap());
    let mut stream = request(&host, &format!("Origin: {origin}")).await;
    let verdict = server.next().await.map(drop);
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    (verdict, response)
}

#[tokio::test]
async fn a_refused_origin_goes_to_the_callback_and_not_to_the_log() {
    let warnings = Warnings::capture();
    let (verdict, response) = visit("https://example.org").await;
    assert_eq!(
        verdict.unwrap_err(),
        "origin `https://example.org` is not allowed: add it to `origins`"
    );
    assert!(response.starts_with(b"HTTP/1.1 403"));
    assert_eq!(warnings.lines(), [""; 0]);
}

#[tokio::test]
async fn an_aborted_connection_sends_close_1001() {
    let (verdict, response) = visit("http://localhost").await;
    assert_eq!(verdict, Ok(()));
    assert!(
        response.ends_with(b"\r\n\r\n\x88\x02\x03\xe9"),
        "{response:?}"
    );
}

#[tokio::test]
async fn a_trusted_proxy_names_the_client_of_accepted_and_refused_connections() {
    let sockets = Sockets::default().trusted_proxies(["127.0.0.1".parse().unwrap()]);
    let mut listener = sockets.listen("ws://127.0.0.1:0").await.unwrap();
    let (refused, mut refusals) = tokio::sync::mpsc::unbounded_channel();
    listener.on_refused(OnRefused::new(move |from, _| refused.send(from).unwrap()));
    let host = listener.local_addr().unwrap().to_string();

    let _refused = request(&host, "X-Forwarded-For: 192.0.2.1\r\nOrigin: null").await;
    let _accepted = request(
        &host,
        "X-Forwarded-For: 192.0.2.9\r\nX-Forwarded-For: 192.0.2.2",
    )
    .await;
    let channel = listener.accept().await.unwrap();
    assert_eq!(channel.peer_address(), Some("192.0.2.2:0"));
    assert_eq!(channel.peer_headers().get("Host"), Some("h"));
    assert!(!channel.is_local());
    assert_eq!(refusals.recv().await.unwrap().to_string(), "192.0.2.1:0");
}
