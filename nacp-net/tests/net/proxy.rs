//! Dialling through an HTTP proxy.

use std::assert_matches;
use std::time::Duration;

use nacp_net::{Proxy, RequestHeaders, Sockets, Stages, Target, Transport as _, TransportError};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{Server, dial};

/// Starts a proxy that alone knows the server as `app.invalid:443`.
pub(crate) async fn proxy_to(server: &Server) -> Proxy {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("user:sesame@{}", listener.local_addr().unwrap());
    let address = server.address.rsplit("://").next().unwrap().to_owned();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            tokio::spawn(tunnel(near, address.clone()));
        }
    });
    url.parse().unwrap()
}

async fn tunnel(near: TcpStream, address: String) -> std::io::Result<()> {
    let (mut near, mut head) = (BufReader::new(near), String::new());
    while near.read_line(&mut head).await? > 2 {}
    if head.starts_with("CONNECT app.invalid:443 ") {
        near.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        copy_bidirectional(&mut near, &mut TcpStream::connect(address).await?).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_tunnel_through_a_local_proxy_is_not_private() {
    let mut server = Server::start(&Sockets::default(), "ws://127.0.0.1:0").await;
    let sockets = Sockets::default().proxy(proxy_to(&server).await);
    let channel = dial(&sockets, "ws://app.invalid:443").await.unwrap();
    assert_eq!(
        (channel.is_private(), channel.peer_address()),
        (false, Some("app.invalid:443"))
    );
    assert!(!channel.is_local());
    let accepted = server.next().await.unwrap();
    let headers = ["host", "proxy-authorization"].map(|name| accepted.peer_headers().get(name));
    assert_eq!(headers, [Some("app.invalid:443"), None]);

    let secret = RequestHeaders::new().with("X-Key", "sesame").unwrap();
    let target = Target::at("ws://app.invalid:443").http_headers(secret);
    let dialled = sockets.dial(&target, &Stages::default()).await;
    assert_matches!(dialled, Err(TransportError::Exposed));
}

#[tokio::test]
async fn a_silent_proxy_gets_no_more_than_the_connect_timeout() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let sockets = Sockets::default().proxy(address.parse().unwrap());
    let silent = async {
        let mut near = BufReader::new(listener.accept().await.unwrap().0);
        near.fill_buf().await.unwrap();
        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(11)).await;
    };
    let error = tokio::join!(dial(&sockets, "ws://app.invalid"), silent)
        .0
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("the proxy {address} failed: timed out")
    );
}
