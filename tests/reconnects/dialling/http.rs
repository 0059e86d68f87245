//! HTTP headers from a function, and refusals by a web server or a proxy. These use real sockets.

use nacp::connection::{Proxy, RequestHeaders, Sockets};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::credentials::{assert_logs_no_token, tokens};
use super::*;

/// Responds to the next request, and returns it once the agent reports that status.
async fn respond(listener: &TcpListener, agent: &NApp, status: &str) -> String {
    let exchange = async {
        let (mut stream, mut request) = (listener.accept().await.unwrap().0, String::new());
        while !request.ends_with("\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap().into());
        }
        let response = format!("HTTP/1.1 {status} No\r\nContent-Length: 0\r\n\r\n");
        stream.write_all(response.as_bytes()).await.unwrap();
        while !error(agent).is_some_and(|it| it.contains(status)) {
            tokio::task::yield_now().await;
        }
        request
    };
    timeout(HOUR / 60, exchange).await.unwrap()
}

#[tokio::test]
async fn each_handshake_has_fresh_headers_and_only_401_and_403_are_refusals() {
    assert_logs_no_token(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (agent, token) = (NApp::builder("agent").start().await.unwrap(), tokens());
        let headers = move || {
            std::future::ready(RequestHeaders::new().with("X-Key", token().into_inner().unwrap()))
        };
        let target = format!(
            "server@ws://{}/?token=sesame",
            listener.local_addr().unwrap()
        );
        agent
            .connect(target)
            .http_headers_with(headers)
            .forever()
            .unwrap();
        for (n, status) in ["502", "503", "429", "401", "403"].into_iter().enumerate() {
            assert!(
                respond(&listener, &agent, status)
                    .await
                    .contains(&format!("sesame{n}"))
            );
            assert_eq!(agent.connect_error("server").unwrap().is_refusal(), n >= 3);
            agent.network_changed();
        }
    })
    .await;
}

#[tokio::test]
async fn a_refused_proxy_password_is_not_sent_again() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let proxy: Proxy = format!("http://user:wrong@{address}").parse().unwrap();
    let builder = NApp::builder("agent").transport(Sockets::default().proxy(proxy));
    let agent = builder.start().await.unwrap();
    agent
        .connect(format!("server@ws://{address}"))
        .forever()
        .unwrap();
    assert!(
        respond(&listener, &agent, "407")
            .await
            .starts_with("CONNECT")
    );
    tokio::time::pause();
    agent.network_changed();
    assert!(timeout(HOUR, listener.accept()).await.is_err());
}
