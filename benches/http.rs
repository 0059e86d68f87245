//! A service's call over HTTPS beside a plain axum handler with `Json`. Both check a token, and read and return the same structs.
#![expect(clippy::unwrap_used, reason = "a failed set-up ends the benchmark")]

use std::future::{IntoFuture as _, ready};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, StatusCode};
use axum::serve::{Listener, ListenerExt as _};
use axum::{Json, Router, routing::post};
use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use nacp::auth::{Admission, Applicant};
use nacp::{HandlerError, NApp};
use nacp_test_deployed::Line;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

const HOST: &str = "shop.example";
const TOKEN: &str = "Bearer ann";
const TRACE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
const CONNECTIONS: u64 = 16;

#[derive(Serialize, Deserialize)]
struct Basket {
    lines: Vec<Line>,
}

#[nacp::service]
trait Shop {
    async fn echo(&self, lines: Vec<Line>) -> Result<Basket, HandlerError>;
}

struct Store;

impl Shop for Store {
    async fn echo(&self, lines: Vec<Line>) -> Result<Basket, HandlerError> {
        Ok(Basket { lines })
    }
}

struct TlsListener(TcpListener, TlsAcceptor);

impl Listener for TlsListener {
    type Io = server::TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        let (stream, address) = self.0.accept().await.unwrap();
        stream.set_nodelay(true).unwrap();
        (self.1.accept(stream).await.unwrap(), address)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

fn tls() -> (TlsAcceptor, TlsConnector) {
    let keys = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(keys.cert.der().clone()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let client = ClientConfig::builder_with_provider(Arc::clone(&provider));
    let client = client.with_safe_default_protocol_versions().unwrap();
    let client = client.with_root_certificates(roots);
    let server = ServerConfig::builder_with_provider(provider);
    let server = server.with_safe_default_protocol_versions().unwrap();
    let server = server.with_no_client_auth();
    let server = server.with_single_cert(vec![keys.cert.into()], keys.signing_key.into());
    let (server, client) = (server.unwrap(), client.with_no_client_auth());
    (Arc::new(server).into(), Arc::new(client).into())
}

async fn serve(acceptor: TlsAcceptor) -> SocketAddr {
    let policy = |applicant: Applicant| match applicant.headers.get("authorization") {
        Some(TOKEN) => ready(Admission::admit().principal("ann")),
        _ => ready(Admission::refuse()),
    };
    let app = NApp::builder("shop").handlers(Store.into_handlers());
    let app = app.forward_headers(["traceparent"]);
    let app = app.policy_with(policy).start().await;
    let plain = async |headers: HeaderMap, basket: Json<Basket>| {
        let is_admitted = headers.get("authorization").is_some_and(|it| it == TOKEN);
        is_admitted
            .then_some(basket)
            .ok_or(StatusCode::UNAUTHORIZED)
    };
    let router = Router::new().route("/axum/Shop.echo", post(plain));
    let router = router.nest("/nacp", nacp::axum::http(&app.unwrap()).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    // axum provides the address of any listener only through this adapter.
    let listener = TlsListener(listener, acceptor).tap_io(|_| {});
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    tokio::spawn(axum::serve(listener, service).into_future());
    address
}

/// Sends the request so often on one connection, and checks each response.
async fn repeat(stream: client::TlsStream<TcpStream>, request: String, body: String, count: u64) {
    let (mut stream, mut echo) = (BufReader::new(stream), vec![0; body.len()]);
    for _ in 0..count {
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
        }
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        stream.read_exact(&mut echo).await.unwrap();
        assert_eq!(echo, body.as_bytes());
    }
}

/// Each round is one request on each connection.
async fn time(
    site: &(SocketAddr, TlsConnector),
    server: &str,
    body: &str,
    rounds: u64,
) -> Duration {
    let (address, connector) = site;
    let request = format!(
        "POST /{server}/Shop.echo HTTP/1.1\r\nHost: {HOST}\r\nAuthorization: {TOKEN}\r\nTraceparent: {TRACE}\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut clients = Vec::new();
    for _ in 0..CONNECTIONS {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let stream = connector.connect(HOST.try_into().unwrap(), stream);
        let stream = stream.await.unwrap();
        clients.push(repeat(stream, request.clone(), body.to_owned(), rounds));
    }
    let start = Instant::now();
    JoinSet::from_iter(clients).join_all().await;
    start.elapsed()
}

fn http(criterion: &mut Criterion) {
    let (runtime, (acceptor, connector)) = (Runtime::new().unwrap(), tls());
    let site = (runtime.block_on(serve(acceptor)), connector);
    let mut group = criterion.benchmark_group("http");
    group.throughput(criterion::Throughput::Elements(CONNECTIONS));
    for structs in [1, 50] {
        let lines = (0..structs).map(Line::new).collect();
        let body = serde_json::to_string(&Basket { lines }).unwrap();
        for server in ["axum", "nacp"] {
            group.bench_function(BenchmarkId::new(server, structs), |bencher| {
                bencher.iter_custom(|rounds| runtime.block_on(time(&site, server, &body, rounds)));
            });
        }
    }
}

criterion_group!(benches, http);
criterion_main!(benches);
