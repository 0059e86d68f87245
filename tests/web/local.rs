//! Without a policy, a route and HTTP serve only this machine (specification, 20.1.1).

use std::future::IntoFuture as _;
use std::net::SocketAddr;

use axum::Router;
use axum::extract::{ConnectInfo, Extension};
use nacp::auth::{Admission, Applicant};
use nacp::{Builder, HandlerError, NApp};
use nacp_test_support::deadline::within;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use crate::Outcome;

const UPGRADE: &str = "GET /nacp HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==";
const POST: &str = "POST /api/ping HTTP/1.1\r\nContent-Type: application/json\r\nContent-Length: 0";

const LOCAL: Option<&str> = Some("127.0.0.1:1");
const REMEDY: &str =
    ", and the app serves only this machine: set a policy, or call `admit_everybody`";
const FORWARDED: &str = "a reverse proxy has forwarded this request";
const HOST: &str = "the request's `Host` is not on loopback";

/// The client's address as axum reports it, the headers, and why that is not this machine.
const ELSEWHERE: [(Option<&str>, &str, &str); 6] = [
    (
        LOCAL,
        "Host: localhost\r\nX-Forwarded-For: 127.0.0.1",
        FORWARDED,
    ),
    (
        LOCAL,
        "Host: localhost\r\nForwarded: for=unknown",
        FORWARDED,
    ),
    (LOCAL, "Host: localhost\r\nX-Real-IP: 192.0.2.1", FORWARDED),
    (LOCAL, "Host: tool.example", HOST),
    // A page whose name now resolves to loopback passes the check of its origin.
    (
        LOCAL,
        "Host: other.example:8000\r\nOrigin: http://other.example:8000",
        HOST,
    ),
    (
        Some("192.0.2.1:1"),
        "Host: localhost",
        "the client is not on loopback",
    ),
];

async fn serve(builder: Builder, client: Option<&str>) -> SocketAddr {
    let ping = async |(): ()| Ok::<_, HandlerError>("pong");
    let app = builder.ability("ping", ping).start().await.unwrap();
    let router = Router::new().route("/nacp", nacp::axum::route(&app).unwrap());
    let mut router = router.nest("/api", nacp::axum::http(&app).unwrap());
    if let Some(client) = client {
        let client: SocketAddr = client.parse().unwrap();
        router = router.layer(Extension(ConnectInfo(client)));
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, router).into_future());
    address
}

/// Returns the status and the body.
async fn send(address: SocketAddr, request: &str, headers: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("{request}\r\n{headers}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(within("a head", stream.read_u8()).await.unwrap().into());
    }
    let length = head
        .lines()
        .find_map(|it| it.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
    within("a body", stream.read_exact(&mut body))
        .await
        .unwrap();
    (
        head[9..12].parse().unwrap(),
        String::from_utf8(body).unwrap(),
    )
}

async fn assert_refused(address: SocketAddr, headers: &str, why: &str) {
    assert_eq!(send(address, UPGRADE, headers).await, (403, why.to_owned()));
    let (status, body) = send(address, POST, headers).await;
    let problem: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((status, problem["detail"].as_str()), (403, Some(why)));
}

async fn assert_served(address: SocketAddr, headers: &str) {
    assert_eq!(send(address, UPGRADE, headers).await.0, 101, "{headers}");
    assert_eq!(send(address, POST, headers).await, (200, "\"pong\"".into()));
}

#[tokio::test]
async fn a_client_from_elsewhere_needs_a_policy_or_admit_everybody() {
    for (client, headers, why) in ELSEWHERE {
        let tool = serve(NApp::builder("tool"), client).await;
        assert_refused(tool, headers, &format!("{why}{REMEDY}")).await;
        let public = NApp::builder("tool").admit_everybody();
        assert_served(serve(public, client).await, headers).await;
    }
}

#[tokio::test]
async fn a_client_on_this_machine_is_the_local_user() -> Outcome {
    let address = serve(NApp::builder("tool"), LOCAL).await;
    assert_served(address, "Host: [::1]:8000\r\nOrigin: http://localhost:5173").await;
    let page = NApp::builder("page").start().await?;
    page.connect(format!("tool@ws://{address}/nacp")).await?;
    // No other user may call it.
    page.request::<serde_json::Value>("tool", "NApp.links", &())
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_client_of_unknown_address_is_refused() {
    let why = "the client's address is unknown, and the app serves only this machine: \
        serve the router with `into_make_service_with_connect_info::<SocketAddr>()`";
    let address = serve(NApp::builder("tool"), None).await;
    assert_refused(address, "Host: localhost", why).await;
}

#[tokio::test]
async fn http_1_0_counts_as_forwarded() {
    let address = serve(NApp::builder("tool"), LOCAL).await;
    let (status, body) = send(address, &POST.replace("1.1", "1.0"), "Host: localhost").await;
    assert!(status == 403 && body.contains(FORWARDED), "{status} {body}");
}

#[tokio::test]
async fn a_policy_learns_whether_a_request_is_from_this_machine() -> Outcome {
    let cases = ELSEWHERE.map(|(client, headers, _)| (client, headers, false));
    let others = [
        (LOCAL, "Host: localhost", true),
        (None, "Host: localhost", false),
    ];
    for (client, headers, expected) in cases.into_iter().chain(others) {
        let (seen, mut is_local) = mpsc::unbounded_channel();
        let app = NApp::builder("tool").policy_with(move |applicant: Applicant| {
            seen.send(applicant.is_local).unwrap();
            std::future::ready(Admission::admit())
        });
        assert_served(serve(app, client).await, headers).await;
        assert_eq!(is_local.try_recv()?, expected, "{client:?} {headers}");
    }
    Ok(())
}
