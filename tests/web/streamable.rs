//! Streamable HTTP on the route (specification, 14.1). The scenarios in `tests/facade` run over it too.

mod guards;
mod links;
mod statuses;

use std::future::IntoFuture as _;
use std::net::SocketAddr;

use axum::Router;
use nacp::{AbilityContext, Builder, HandlerError, NApp};
use nacp_test_support::deadline::within;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// What NASDK's client sends with its GET under Node.
const FETCH: &str = "accept: */*\r\naccept-language: *\r\nsec-fetch-mode: cors\r\nuser-agent: node\r\npragma: no-cache\r\n\
    cache-control: no-cache\r\naccept-encoding: gzip, deflate\r\n";
const BINARY: &str = "content-type: application/octet-stream\r\n";

struct Site {
    app: NApp,
    address: SocketAddr,
    /// Dropping it begins axum's graceful shutdown.
    listening: oneshot::Sender<()>,
    server: JoinHandle<std::io::Result<()>>,
}

impl Site {
    async fn start(configure: impl FnOnce(Builder) -> Builder) -> Self {
        let echo = async |text: String| Ok::<_, HandlerError>(text);
        let user = async |ctx: AbilityContext, (): ()| {
            Ok::<_, HandlerError>(ctx.user().map(|it| it.to_string()))
        };
        let app = NApp::builder("shop")
            .ability("echo", echo)
            .ability("user", user);
        // The sessions of these tests need not register.
        let app = app.handshake_timeout(std::time::Duration::from_secs(600));
        let app = configure(app).start().await.unwrap();
        let router = Router::new().route("/nacp", nacp::axum::route(&app).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, (listening, stopped)) = (listener.local_addr().unwrap(), oneshot::channel());
        let service = router.into_make_service_with_connect_info::<SocketAddr>();
        let server =
            axum::serve(listener, service).with_graceful_shutdown(async { _ = stopped.await });
        Self {
            app,
            address,
            listening,
            server: tokio::spawn(server.into_future()),
        }
    }

    fn target(&self) -> String {
        format!("shop@http://{}/nacp", self.address)
    }

    /// Sends a request's head. `Host` is on loopback unless the headers have one.
    async fn begin(&self, method: &str, headers: &str) -> Exchange {
        let host = if headers.contains("host:") {
            ""
        } else {
            "host: localhost\r\n"
        };
        let mut exchange = Exchange {
            stream: BufReader::new(TcpStream::connect(self.address).await.unwrap()),
            head: String::new(),
        };
        let head = format!("{method} /nacp HTTP/1.1\r\n{host}{headers}\r\n");
        exchange.write(head.as_bytes()).await;
        exchange
    }

    async fn send(&self, method: &str, headers: &str, body: &[u8]) -> Exchange {
        let headers = format!("{headers}content-length: {}\r\n", body.len());
        let mut exchange = self.begin(method, &headers).await;
        exchange.write(body).await;
        exchange.status().await;
        exchange
    }

    async fn status(&self, method: &str, headers: &str, body: &[u8]) -> u16 {
        self.send(method, headers, body).await.head[9..12]
            .parse()
            .unwrap()
    }

    /// Opens a session as NASDK does. Returns its GET, and the headers of its POSTs.
    async fn open(&self, headers: &str) -> (Exchange, String) {
        let mut get = self.send("GET", &format!("{FETCH}{headers}"), b"").await;
        assert_eq!(get.chunk().await, b"\x01\xcf");
        let id = get.header("x-nact-session").unwrap();
        let headers = format!("{BINARY}x-nact-session: {id}\r\n");
        (get, headers)
    }
}

struct Exchange {
    stream: BufReader<TcpStream>,
    head: String,
}

impl Exchange {
    async fn write(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    /// Reads the head of the next response.
    async fn status(&mut self) -> u16 {
        self.head.clear();
        while within("a head", self.stream.read_line(&mut self.head))
            .await
            .unwrap()
            > 2
        {}
        self.head[9..12].parse().unwrap()
    }

    fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.head.lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    /// Returns the next chunk of the body, which is empty at its end.
    async fn chunk(&mut self) -> Vec<u8> {
        let mut size = String::new();
        within("a chunk", self.stream.read_line(&mut size))
            .await
            .unwrap();
        let mut chunk = vec![0; usize::from_str_radix(size.trim(), 16).unwrap() + 2];
        self.stream.read_exact(&mut chunk).await.unwrap();
        chunk.truncate(chunk.len() - 2);
        chunk
    }

    async fn read_until(&mut self, text: &str) {
        let mut seen = Vec::new();
        while !String::from_utf8_lossy(&seen).contains(text) {
            let chunk = self.chunk().await;
            assert!(!chunk.is_empty(), "the session ended before `{text}`");
            seen.extend(chunk);
        }
    }
}

/// Returns the frame of a NASDK app's register.
fn register(app: &str) -> Vec<u8> {
    use nacp::proto::{Body, Decl, Message, MessageId, PeerInfo, Register, Version};

    let register = Register {
        version: Version::CURRENT,
        info: PeerInfo::new(false, Decl::default(), None),
        auth: None,
    };
    let (from, to) = (app.parse().unwrap(), "shop".parse().unwrap());
    let id = MessageId::new("first").unwrap();
    frame(&Message::new(
        id,
        from,
        to,
        Body::Register(Box::new(register)),
    ))
}

fn frame(message: &nacp::proto::Message) -> Vec<u8> {
    use nacp::proto::{FrameHeader, MsgId};

    let body = message.encode().to_bytes();
    let size = body.len().try_into().unwrap();
    let header = FrameHeader::new(MsgId([1; 16]), 0, size, size).unwrap();
    [&header.to_bytes()[..], &body].concat()
}
