//! The client of Streamable HTTP, against a server by hand that responds as NASDK's does (specification, 14.1).

use std::assert_matches;
use std::time::Duration;

use nacp_net::{
    Channel, RequestHeaders, Sockets, Stages, StreamableHttpError, Target, Transport as _,
    TransportError,
};
use nacp_proto::{FrameHeader, MsgId};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};

use crate::proxy::proxy_to;
use crate::support::{Server, Warnings};
use crate::tls::Ca;

/// The head of NASDK's response to a GET, as Node writes it.
const OPENED: &str = "HTTP/1.1 200 OK\r\ncache-control: no-store, no-transform\r\ncontent-type: application/octet-stream\r\n\
    x-accel-buffering: no\r\nx-nact-session: 0b6f2c1e-secret\r\nConnection: keep-alive\r\nKeep-Alive: timeout=5\r\n\
    Transfer-Encoding: chunked\r\n\r\n";
const POSTED: &str =
    "HTTP/1.1 204 No Content\r\nConnection: keep-alive\r\nKeep-Alive: timeout=5\r\n\r\n";
const PREFACE: &[u8] = b"\x01\xcf";

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// The server's end of an HTTP connection.
struct Socket(BufReader<Box<dyn Stream>>);

impl Socket {
    async fn accept(server: &mut Server) -> Self {
        let stream = server.next().await.unwrap().into_stream();
        Self(BufReader::new(Box::new(stream)))
    }

    /// Returns the sorted lines of the head, and the body.
    async fn request(&mut self) -> (Vec<String>, Vec<u8>) {
        let mut head = String::new();
        while self.0.read_line(&mut head).await.unwrap() > 2 {}
        let mut lines = Vec::from_iter(head.trim_end().lines().map(str::to_owned));
        lines.sort();
        let length = lines
            .iter()
            .find_map(|it| it.strip_prefix("content-length: "));
        let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
        self.0.read_exact(&mut body).await.unwrap();
        (lines, body)
    }

    async fn write(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.unwrap();
        self.0.flush().await.unwrap();
    }

    async fn chunk(&mut self, bytes: &[u8]) {
        self.write(&format!("{:x}\r\n", bytes.len())).await;
        self.0.write_all(bytes).await.unwrap();
        self.write("\r\n").await;
    }

    async fn take_post(&mut self) -> Vec<u8> {
        let (_, body) = self.request().await;
        self.write(POSTED).await;
        body
    }

    async fn assert_closed(mut self) {
        assert_eq!(self.0.read(&mut [0]).await.unwrap_or(0), 0);
    }
}

struct Site {
    server: Server,
    sockets: Sockets,
    target: Target,
}

impl Site {
    async fn start() -> Self {
        let server = Server::start(&Sockets::default(), "127.0.0.1:0").await;
        Self {
            target: Target::at(format!("http://{}/nacp?room=1", server.address)),
            sockets: Sockets::default(),
            server,
        }
    }

    /// Returns the outcome, the GET's connection and its head.
    async fn dial(
        &mut self,
        head: &str,
        chunks: &[&[u8]],
    ) -> (Result<Channel, TransportError>, Socket, Vec<String>) {
        let serve = async {
            let mut get = Socket::accept(&mut self.server).await;
            let (lines, _) = get.request().await;
            get.write(head).await;
            for chunk in chunks {
                get.chunk(chunk).await;
            }
            (get, lines)
        };
        let stages = Stages::default();
        let (dialled, (get, lines)) = tokio::join!(self.sockets.dial(&self.target, &stages), serve);
        (dialled, get, lines)
    }

    async fn open(&mut self) -> (impl Stream + use<>, Socket) {
        let (dialled, get, _) = self.dial(OPENED, &[PREFACE]).await;
        (dialled.unwrap().into_stream(), get)
    }

    async fn accept(&mut self) -> Socket {
        Socket::accept(&mut self.server).await
    }
}

fn cause(error: &TransportError) -> &StreamableHttpError {
    let TransportError::Io(error) = error else {
        panic!("{error}");
    };
    error.get_ref().unwrap().downcast_ref().unwrap()
}

async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_session_is_a_get_and_posts_with_its_id_the_headers_and_the_cookies() {
    let mut site = Site::start().await;
    let headers = RequestHeaders::new().with("Authorization", "t").unwrap();
    let headers = headers.with("Cookie", "user=ann; server=old").unwrap();
    site.target = site.target.http_headers(headers);
    let head = OPENED.replace("\r\n\r\n", "\r\nSet-Cookie: server=b; Path=/\r\n\r\n");
    let (dialled, mut get, lines) = site.dial(&head, &[b"\x01", b"\xcfdo"]).await;
    let host = format!("host: {}", site.server.address);
    let common = "accept-encoding: identity|accept: application/octet-stream|authorization: t|cache-control: no-cache";
    assert_eq!(
        lines.join("|"),
        format!("GET /nacp?room=1 HTTP/1.1|{common}|cookie: user=ann; server=old|{host}")
    );
    let channel = dialled.unwrap();
    assert!(channel.is_local() && channel.is_private());
    let mut stream = channel.into_stream();

    stream.write_all(b"up").await.unwrap();
    let mut posts = site.accept().await;
    let (lines, body) = posts.request().await;
    let expected = format!(
        "POST /nacp?room=1 HTTP/1.1|{common}|content-length: 2|content-type: application/octet-stream|\
         cookie: user=ann; server=b|{host}|x-nact-session: 0b6f2c1e-secret"
    );
    assert_eq!((lines.join("|"), &*body), (expected, &b"up"[..]));

    // What is written during a POST goes into the next.
    stream.write_all(b"one ").await.unwrap();
    stream.write_all(b"two").await.unwrap();
    posts.write(POSTED).await;
    assert_eq!(posts.take_post().await, b"one two");

    get.chunk(b"wn").await;
    get.chunk(b"").await;
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    assert_eq!(text, "down");
    posts.assert_closed().await;
}

#[tokio::test]
async fn a_response_that_opens_no_session_fails_the_dial_with_its_reason() {
    let mut site = Site::start().await;
    let no_session = "the server has opened no Streamable HTTP session: check the URL's path";
    for (old, new, message, is_refusal) in [
        (
            "200 OK",
            "403 Forbidden",
            "the server has responded with HTTP 403 Forbidden",
            true,
        ),
        (
            "200 OK",
            "503 Busy",
            "the server has responded with HTTP 503 Service Unavailable",
            false,
        ),
        (
            "200 OK",
            "302 Found\r\nLocation: /a",
            "the server has responded with HTTP 302 Found",
            false,
        ),
        ("application/octet-stream", "text/html", no_session, false),
        ("0b6f2c1e-secret", "", no_session, false),
        (
            "200 OK",
            "200 OK\r\nContent-Encoding: gzip",
            "the session's response is compressed: exclude its path from compression",
            false,
        ),
    ] {
        let (dialled, get, _) = site.dial(&OPENED.replace(old, new), &[]).await;
        let error = dialled.unwrap_err();
        assert_eq!(
            (&*error.to_string(), error.is_refusal()),
            (message, is_refusal)
        );
        get.assert_closed().await;
    }
    for chunks in [&[&b"\xcf\x01"[..]][..], &[b"\x01", b""]] {
        let error = site.dial(OPENED, chunks).await.0.unwrap_err();
        assert_eq!(cause(&error), &StreamableHttpError::Preface);
    }
    let invalid = Target::at(format!("http://{}/a b?token=secret", site.server.address));
    let error = site
        .sockets
        .dial(&invalid, &Stages::default())
        .await
        .unwrap_err();
    assert_eq!(
        (cause(&error), error.is_permanent()),
        (&StreamableHttpError::Url, true)
    );
}

#[tokio::test]
async fn a_failed_post_ends_the_session_and_is_not_repeated() {
    for (response, status) in [
        ("HTTP/1.1 502 No\r\nContent-Length: 0\r\n\r\n", Some(502)),
        ("", None),
    ] {
        let mut site = Site::start().await;
        let (mut stream, get) = site.open().await;
        stream.write_all(b"a").await.unwrap();
        let mut posts = site.accept().await;
        posts.take_post().await;
        stream.write_all(b"b").await.unwrap();
        posts.request().await;
        posts.write(response).await;
        drop(posts);
        let error = TransportError::from(stream.read_u8().await.unwrap_err());
        assert_eq!(error.http_status(), status);
        assert!(!format!("{error} {error:?}").contains("secret"));
        get.assert_closed().await;
        // The next connection is that of the next session.
        let (_, _, lines) = site.dial(OPENED, &[PREFACE]).await;
        assert_eq!(lines[0], "GET /nacp?room=1 HTTP/1.1");
    }
}

#[tokio::test]
async fn the_last_bytes_of_a_closed_session_are_read_after_a_post_has_failed() {
    let mut site = Site::start().await;
    let (mut stream, mut get) = site.open().await;
    stream.write_all(b"a").await.unwrap();
    let mut posts = site.accept().await;
    posts.request().await;
    posts
        .write("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n")
        .await;
    posts.assert_closed().await;
    get.chunk(b"why").await;
    get.chunk(b"").await;
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    assert_eq!(text, "why");
}

#[tokio::test]
async fn a_shutdown_finishes_the_posts_and_a_drop_does_not() {
    let mut site = Site::start().await;
    let (mut stream, get) = site.open().await;
    stream.write_all(b"last").await.unwrap();
    let take = async { site.accept().await.take_post().await };
    let (shut, body) = tokio::join!(stream.shutdown(), take);
    assert_eq!((shut.ok(), &*body), (Some(()), &b"last"[..]));
    get.assert_closed().await;

    let (mut stream, get) = site.open().await;
    stream.write_all(b"a").await.unwrap();
    let mut posts = site.accept().await;
    posts.request().await;
    stream.write_all(b"b").await.unwrap();
    drop(stream);
    posts.assert_closed().await;
    get.assert_closed().await;
}

#[tokio::test]
async fn a_connection_is_not_reused_beyond_its_timeout_and_an_idle_session_gets_an_empty_post() {
    let mut site = Site::start().await;
    let (mut stream, _get) = site.open().await;
    stream.write_all(b"a").await.unwrap();
    let mut first = site.accept().await;
    first.take_post().await;
    stream.write_all(b"b").await.unwrap();
    first.request().await;
    first.write(&POSTED.replace("timeout=5", "timeout=0")).await;
    stream.write_all(b"c").await.unwrap();
    let mut second = site.accept().await;
    first.assert_closed().await;
    second.request().await;
    second
        .write("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
        .await;
    second.assert_closed().await;
    // The client may not have begun to wait yet.
    let (lines, _) = loop {
        skip(Duration::from_secs(61)).await;
        if let Ok(mut third) = tokio::time::timeout(Duration::from_secs(1), site.accept()).await {
            break third.request().await;
        }
    };
    assert!(lines.contains(&"content-length: 0".into()), "{lines:?}");
}

#[tokio::test]
async fn a_burst_to_a_server_without_backpressure_begins_with_one_frame() {
    let frame = FrameHeader::new(MsgId([0; 16]), 0, 0, 0)
        .unwrap()
        .to_bytes();
    let native = OPENED.replace("\r\n\r\n", "\r\nx-nact-backpressure: 1\r\n\r\n");
    for (head, frames) in [(OPENED, 1), (&native, 7)] {
        let mut site = Site::start().await;
        let (dialled, _get, _) = site.dial(head, &[PREFACE]).await;
        let mut stream = dialled.unwrap().into_stream();
        stream.write_all(&frame.repeat(7)).await.unwrap();
        assert_eq!(site.accept().await.take_post().await, frame.repeat(frames));
    }
}

#[tokio::test]
async fn the_next_post_waits_a_second_for_a_large_message_of_such_a_server() {
    let mut site = Site::start().await;
    let (mut stream, mut get) = site.open().await;
    stream.write_all(b"a").await.unwrap();
    let mut posts = site.accept().await;
    posts.request().await;
    let large = FrameHeader::new(MsgId([0; 16]), 0, 1 << 20, 1 << 20).unwrap();
    get.chunk(&large.to_bytes()).await;
    stream.read_exact(&mut [0; 32]).await.unwrap();
    stream.write_all(b"b").await.unwrap();
    let start = tokio::time::Instant::now();
    posts.write(POSTED).await;
    assert_eq!(posts.take_post().await, b"b");
    assert!(start.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn after_the_status_413_later_sessions_post_half_as_much() {
    let mut site = Site::start().await;
    // NASDK ends the GET first, and a proxy does not.
    for (size, is_get_first) in [(16 << 10, false), (8 << 10, true), (4 << 10, false)] {
        let (mut stream, mut get) = site.open().await;
        assert_eq!(stream.write(&vec![0; 1 << 20]).await.unwrap(), size);
        let mut posts = site.accept().await;
        assert_eq!(posts.request().await.1.len(), size);
        if is_get_first {
            get.chunk(b"").await;
            // The client closes the GET once it has read the end.
            get.assert_closed().await;
        }
        posts
            .write("HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n")
            .await;
        posts.assert_closed().await;
    }
}

#[tokio::test]
async fn a_broken_connection_or_a_server_with_backpressure_earns_no_rest() {
    let waiting = OPENED.replace("Connection:", "x-nact-backpressure: 1\r\nConnection:");
    for (head, is_broken) in [(OPENED, true), (&*waiting, false)] {
        let mut site = Site::start().await;
        for _ in 0..4 {
            let (dialled, mut get, _) = site.dial(head, &[PREFACE]).await;
            let mut stream = dialled.unwrap().into_stream();
            let replay = async move {
                get.chunk(&vec![0; 1 << 20]).await;
                if !is_broken {
                    get.chunk(b"").await;
                }
            };
            let mut sink = tokio::io::sink();
            let ((), read) = tokio::join!(replay, tokio::io::copy(&mut stream, &mut sink));
            assert_eq!(read.ok(), (!is_broken).then_some(1 << 20));
        }
    }
}

#[tokio::test]
async fn a_server_whose_replay_ends_each_session_is_left_alone_for_its_grace_period() {
    let (mut site, warnings) = (Site::start().await, Warnings::capture());
    for _ in 0..3 {
        let (mut stream, mut get) = site.open().await;
        let replay = async {
            get.chunk(&vec![0; 1 << 20]).await;
            get.chunk(b"").await;
        };
        let mut sink = tokio::io::sink();
        let ((), read) = tokio::join!(replay, tokio::io::copy(&mut stream, &mut sink));
        assert_eq!(read.unwrap(), 1 << 20);
    }
    let error = site
        .sockets
        .dial(&site.target, &Stages::default())
        .await
        .unwrap_err();
    assert_matches!(cause(&error), StreamableHttpError::Overflowing { .. });
    assert!(!error.is_refusal());
    let [warning] = &warnings.lines()[..] else {
        panic!("{:?}", warnings.lines());
    };
    assert!(warning.ends_with("/nacp\" rest=125s"), "{warning}");
    skip(Duration::from_secs(125)).await;
    site.open().await;
}

#[tokio::test]
async fn both_connections_use_tls_and_the_certificates() {
    let ca = Ca::new();
    let server = Server::start(&ca.sockets("server"), "tls://127.0.0.1:0").await;
    let mut site = Site {
        target: server
            .target()
            .replace("tls://", "https://")
            .parse()
            .unwrap(),
        sockets: ca.sockets("client"),
        server,
    };
    let (mut stream, _get) = site.open().await;
    stream.write_all(b"a").await.unwrap();
    assert_eq!(site.accept().await.take_post().await, b"a");
    let distrusting = Ca::new().sockets("client");
    let error = distrusting
        .dial(&site.target, &Stages::default())
        .await
        .unwrap_err();
    assert!(error.is_refusal() && error.tls().is_some(), "{error}");
}

#[tokio::test]
async fn both_connections_use_the_proxy_through_which_no_header_goes_unencrypted() {
    let mut site = Site::start().await;
    site.sockets = Sockets::default().proxy(proxy_to(&site.server).await);
    site.target = Target::at("http://app.invalid:443");
    let (dialled, _get, _) = site.dial(OPENED, &[PREFACE]).await;
    let channel = dialled.unwrap();
    assert!(!channel.is_local() && !channel.is_private());
    let mut stream = channel.into_stream();
    stream.write_all(b"a").await.unwrap();
    assert_eq!(site.accept().await.take_post().await, b"a");

    let secret = RequestHeaders::new().with("X-Key", "sesame").unwrap();
    let target = site.target.http_headers(secret);
    let dialled = site.sockets.dial(&target, &Stages::default()).await;
    assert_matches!(dialled, Err(TransportError::Exposed));
}
