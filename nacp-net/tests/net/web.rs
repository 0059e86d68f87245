use nacp_net::{Channel, OnRefused, Sockets, Transport as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::{Server, Warnings};

async fn request(host: &str, headers: &str) -> TcpStream {
    request_for(host, "h", headers).await
}

async fn request_for(address: &str, host: &str, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!(
        "GET / HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n{headers}\r\n\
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

#[tokio::test]
async fn a_forwarded_client_is_not_local_and_is_refused_on_request() {
    let remedy = "and the app serves only this machine: set a policy, or call `admit_everybody`";
    let forwarded = "a reverse proxy has forwarded this request";
    for (host, header, why) in [
        ("localhost", "X-Forwarded-For: 127.0.0.1", forwarded),
        ("localhost", "X-Forwarded-Proto: https", forwarded),
        ("localhost", "Forwarded: for=unknown", forwarded),
        ("localhost", "X-Real-IP: 192.0.2.1", forwarded),
        ("localhost", "Via: 1.1 proxy", forwarded),
        ("h", "X: y", "the request's `Host` is not on loopback"),
    ] {
        let mut listener = Sockets::default().listen("ws://127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let _client = request_for(&address, host, header).await;
        assert!(!listener.accept().await.unwrap().is_local(), "{header}");

        listener.serve_only_local();
        let mut refused = request_for(&address, host, header).await;
        let mut response = String::new();
        tokio::select! {
            channel = listener.accept() => panic!("{channel:?}"),
            read = refused.read_to_string(&mut response) => read.unwrap(),
        };
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        assert_eq!((&head[9..12], body), ("403", &*format!("{why}, {remedy}")));
        let _client = request_for(&address, "localhost:80", "X: y").await;
        assert!(listener.accept().await.unwrap().is_local());
    }
}

#[test]
fn an_address_or_a_header_from_elsewhere_overrides_local() {
    let local = || Channel::from_io(tokio::io::duplex(1).0, &Default::default()).local();
    let channels = [
        local().remote("[::1]:1"),
        local().remote("192.0.2.1"),
        local().headers([("Cookie", "a=1")].into_iter().collect()),
        local().headers([("Via", "1.1 proxy")].into_iter().collect()),
    ];
    assert_eq!(channels.map(|it| it.is_local()), [true, false, true, false]);
}
