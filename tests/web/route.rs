//! An app on a route of an axum server.

use std::future::IntoFuture as _;
use std::net::SocketAddr;

use axum::Router;
use axum::extract::{ConnectInfo, Extension};
use nacp::auth::{Admission, Applicant};
use nacp::axum::route;
use nacp::connection::RequestHeaders;
use nacp::{HandlerError, NApp};
use nacp_test_support::deadline::within;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use crate::Outcome;

const UPGRADE: &str = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";

/// Serves the app at `/api/nacp`.
pub(crate) async fn serve(app: &NApp, wrap: fn(Router) -> Router) -> SocketAddr {
    let router = Router::new().route("/nacp", route(app).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, wrap(Router::new().nest("/api", router))).into_future());
    address
}

/// Returns the head of the response, from its status on.
async fn head(address: SocketAddr, method: &str, headers: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("{method} /api/nacp HTTP/1.1\r\nHost: chat.example\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(within("a head", stream.read_u8()).await.unwrap().into());
    }
    head.split_off("HTTP/1.1 ".len())
}

async fn status(address: SocketAddr, headers: &str) -> String {
    head(address, "GET", headers).await[..3].to_owned()
}

#[tokio::test]
async fn only_an_upgrade_from_an_allowed_origin_reaches_a_running_app() -> Outcome {
    let app = NApp::builder("chat").admit_everybody();
    let app = app.origins(["https://app.example"]).start().await?;
    let address = serve(&app, |it| it).await;
    for (origin, expected) in [
        ("https://chat.example", "101"),
        ("https://app.example", "101"),
        ("https://evil.example", "403"),
        ("http://localhost:5173", "403"),
    ] {
        let headers = format!("{UPGRADE}Origin: {origin}\r\n");
        assert_eq!(status(address, &headers).await, expected, "{origin}");
    }
    assert_eq!(status(address, UPGRADE).await, "101");
    assert_eq!(status(address, "").await, "426");
    assert_eq!(status(address, "Upgrade: websocket\r\n").await, "400");
    within("the termination", app.terminate()).await;
    assert_eq!(status(address, UPGRADE).await, "503");
    Ok(())
}

#[tokio::test]
async fn a_refused_upgrade_names_the_version_of_websocket() -> Outcome {
    let app = NApp::builder("chat").admit_everybody().start().await?;
    let address = serve(&app, |it| it).await;
    for (headers, status) in [
        (UPGRADE.replace("13", "8"), "426"),
        (UPGRADE.replace("Sec-WebSocket-Version", "X"), "400"),
    ] {
        let head = head(address, "GET", &headers).await;
        assert_eq!(&head[..3], status);
        assert!(head.contains("sec-websocket-version: 13\r\n"), "{head}");
    }
    assert_eq!(&head(address, "CONNECT", UPGRADE).await[..3], "405");
    Ok(())
}

#[tokio::test]
async fn the_policy_sees_the_request_and_the_address_of_the_client() -> Outcome {
    fn with_address(router: Router) -> Router {
        router.layer(Extension(ConnectInfo(SocketAddr::from((
            [192, 0, 2, 1],
            1,
        )))))
    }
    type Case = (fn(Router) -> Router, &'static str, &'static str);
    let cases: [Case; 4] = [
        (|it| it, "192.0.2.1", "127.0.0.1"),
        (|it| it, "127.0.0.1", "192.0.2.9"),
        (with_address, "127.0.0.1", "192.0.2.1"),
        (with_address, "192.0.2.1", "192.0.2.9"),
    ];
    for (wrap, trusted, expected) in cases {
        let (seen, mut applicants) = mpsc::unbounded_channel();
        let policy = move |applicant: Applicant| {
            seen.send(applicant).unwrap();
            std::future::ready(Admission::admit().principal("ann"))
        };
        let app = NApp::builder("chat").policy_with(policy);
        // The route keeps the app alive.
        let app = app.trusted_proxies([trusted.parse()?]).start().await?;
        let address = serve(&app, wrap).await;
        drop(app);
        let headers = RequestHeaders::new().with("Cookie", "session=7")?;
        let headers = headers.with("X-Forwarded-For", "192.0.2.9")?;
        let page = NApp::builder("page").start().await?;
        let target = format!("chat@ws://{address}/api/nacp?room=1");
        page.connect(target).http_headers(headers).await?;
        let applicant = applicants.try_recv()?;
        let remote: SocketAddr = applicant.remote.as_deref().unwrap().parse()?;
        assert_eq!(remote.ip().to_string(), expected);
        assert!(!applicant.is_local);
        assert_eq!(applicant.headers.get("cookie"), Some("session=7"));
        assert_eq!(applicant.proof.path.as_deref(), Some("/api/nacp?room=1"));
    }
    Ok(())
}

/// Hides its sockets from the route, as a listener with TLS does.
struct Wrapping(TcpListener);

impl axum::serve::Listener for Wrapping {
    type Io = Box<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        let (stream, address) = self.0.accept().await.unwrap();
        (Box::new(stream), address)
    }

    fn local_addr(&self) -> std::io::Result<Self::Addr> {
        self.0.local_addr()
    }
}

#[tokio::test]
async fn a_call_works_over_a_stream_that_is_no_plain_socket() -> Outcome {
    let double = async |number: u32| Ok::<_, HandlerError>(2 * number);
    let app = NApp::builder("chat").ability("double", double);
    let router = Router::new().route("/", route(&app.admit_everybody().start().await?)?);
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let target = format!("chat@ws://{}", listener.local_addr()?);
    tokio::spawn(axum::serve(Wrapping(listener), router).into_future());
    let page = NApp::builder("page").start().await?;
    page.connect(target).await?;
    assert_eq!(page.request::<u32>("chat", "double", &21).await?, 42);
    Ok(())
}
