//! Shares a port with an axum server, which passes WebSocket upgrades to the app.
//!
//! `cargo run --features ws --example web -- 127.0.0.1:8000` serves until it is stopped; without an address it calls itself once.

use std::io::Write as _;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Router, serve};
use hyper_util::rt::TokioIo;
use nacp::connection::Channel;
use nacp::transport::Options;
use nacp::websocket::{WebSocket, is_same_origin, respond};
use nacp::{HandlerError, NApp};
use tokio::net::TcpListener;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let app = NApp::builder("greeter")
        .ability("greet", async |name: String| {
            Ok::<_, HandlerError>(format!("Hello, {name}"))
        })
        .start()
        .await?;
    let router = Router::new()
        .route("/", get("An app answers at /nacp"))
        .route("/nacp", get(upgrade))
        .with_state(app);

    let address = std::env::args().nth(1);
    let listener = TcpListener::bind(address.as_deref().unwrap_or("127.0.0.1:0")).await?;
    let url = format!("ws://{}/nacp", listener.local_addr()?);
    writeln!(std::io::stdout(), "{url}")?;
    let serving = serve(listener, router);
    if address.is_some() {
        return Ok(serving.await?);
    }
    tokio::spawn(serving.into_future());

    let caller = NApp::builder("caller").start().await?;
    let greeter = caller.connect(url).await?;
    let greeting: String = caller.request(greeter, "greet", "web").await?;
    writeln!(std::io::stdout(), "{greeting}")?;
    caller.terminate().await;
    Ok(())
}

/// Checks the `Host` header, to prevent DNS rebinding.
fn is_allowed_host(request: &Request) -> bool {
    let host = request.headers().get("host");
    let host = host.and_then(|host| host.to_str().ok()?.split(':').next());
    matches!(host, Some("localhost" | "127.0.0.1"))
}

async fn upgrade(State(app): State<NApp>, mut request: Request) -> Response {
    if !is_allowed_host(&request) || !is_same_origin(&request) {
        return StatusCode::FORBIDDEN.into_response();
    }
    let response = match respond(&request) {
        Ok(response) => response,
        Err(error) => return (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
    };
    let upgraded = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        if let Ok(stream) = upgraded.await {
            let socket = WebSocket::server(TokioIo::new(stream));
            app.accept(Channel::from_io(socket, &Options::default()));
        }
    });
    response.map(|()| Body::empty())
}
