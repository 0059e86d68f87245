//! A client of HTTP/1.1 that can also send what it should not.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use nacp_test_support::deadline::within;
use serde_json::Value;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::net::TcpStream;
use tower::ServiceExt as _;

#[derive(Clone)]
pub(super) struct Request {
    address: SocketAddr,
    line: String,
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) headers: BTreeMap<String, String>,
    pub(super) body: String,
}

pub(super) struct Growing {
    pub(super) head: Response,
    stream: BufReader<TcpStream>,
}

impl Growing {
    /// Returns the next chunk, which is empty at the end, or `None` if the body is cut off.
    pub(super) async fn chunk(&mut self) -> Option<Vec<u8>> {
        let mut line = String::new();
        within("a chunk", self.stream.read_line(&mut line))
            .await
            .ok()?;
        let length = usize::from_str_radix(line.trim(), 16).ok()?;
        let mut chunk = vec![0; length + 2];
        within("its bytes", self.stream.read_exact(&mut chunk))
            .await
            .ok()?;
        chunk.truncate(length);
        Some(chunk)
    }

    /// Returns the next event, which is one chunk.
    pub(super) async fn event(&mut self) -> String {
        String::from_utf8(self.chunk().await.unwrap()).unwrap()
    }

    /// Returns the rest of the body, and whether that is complete.
    pub(super) async fn rest(mut self) -> (Vec<u8>, bool) {
        let mut body = Vec::new();
        loop {
            match self.chunk().await {
                Some(chunk) if !chunk.is_empty() => body.extend(chunk),
                end => return (body, end.is_some()),
            }
        }
    }
}

impl Request {
    pub(super) fn new(address: SocketAddr, method: &str, path: &str) -> Self {
        let request = Self {
            address,
            line: format!("{method} {path} HTTP/1.1"),
            headers: BTreeMap::new(),
            body: Vec::new(),
        };
        request.header("host", "shop.example")
    }

    pub(super) fn header(mut self, name: &str, value: impl ToString) -> Self {
        self.headers.insert(name.into(), value.to_string());
        self
    }

    pub(super) fn without(mut self, name: &str) -> Self {
        self.headers.remove(name);
        self
    }

    pub(super) fn user(self, user: &str) -> Self {
        self.header("authorization", format!("Bearer of {user}"))
    }

    pub(super) fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        let length = self.body.len();
        self.header("content-length", length)
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let headers = self.headers.iter();
        let headers = String::from_iter(headers.map(|(name, it)| format!("{name}: {it}\r\n")));
        let head = format!("{}\r\n{headers}\r\n", self.line);
        [head.as_bytes(), &self.body].concat()
    }

    /// Sends the request, and leaves the response unread.
    pub(super) async fn start(self) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.write_all(&self.to_bytes()).await.unwrap();
        stream
    }

    /// Sends the request, and reads the head of a response whose body grows.
    pub(super) async fn follow(self) -> Growing {
        let mut stream = BufReader::new(self.start().await);
        let head = Response::read_head(&mut stream).await;
        assert_eq!(
            head.header("transfer-encoding"),
            Some("chunked"),
            "{head:?}"
        );
        Growing { head, stream }
    }

    /// Passes the request to the app's router, without a connection.
    pub(super) async fn serve(self, app: &nacp::NApp) -> axum::response::Response {
        let (method, path) = self.line.split_once(" /api").unwrap();
        let mut request = http::Request::builder().method(method);
        for (name, value) in self.headers {
            request = request.header(name, value);
        }
        let request = request.uri(path.strip_suffix(" HTTP/1.1").unwrap());
        let request = request.body(axum::body::Body::from(self.body)).unwrap();
        nacp::axum::http(app)
            .unwrap()
            .oneshot(request)
            .await
            .unwrap()
    }

    pub(super) async fn send(self) -> Response {
        Response::read(self.start().await).await
    }
}

impl Response {
    async fn read_head(mut stream: impl AsyncRead + Unpin) -> Self {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(within("a head", stream.read_u8()).await.unwrap().into());
        }
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        let response = Self {
            status: head["HTTP/1.1 ".len()..][..3].parse().unwrap(),
            headers: headers.map(|(name, it)| (name.into(), it.into())).collect(),
            body: String::new(),
        };
        assert_eq!(response.header("cache-control"), Some("no-store"), "{head}");
        response
    }

    /// Reads one response, or as much of its body as arrives.
    pub(super) async fn read(mut stream: impl AsyncRead + Unpin) -> Self {
        let mut response = Self::read_head(&mut stream).await;
        let length = response.header("content-length").unwrap_or("0").parse();
        let mut body = stream.take(length.unwrap());
        let read = within("a body", body.read_to_string(&mut response.body));
        read.await.unwrap();
        response
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    /// Returns the body of a success.
    #[track_caller]
    pub(super) fn json(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{self:?}");
        assert_eq!(self.header("content-type"), Some("application/json"));
        serde_json::from_str(&self.body).unwrap()
    }

    /// Returns the body of a failure.
    #[track_caller]
    pub(super) fn problem(&self, status: u16, reason: &str) -> Value {
        let content_type = self.header("content-type");
        assert_eq!(content_type, Some("application/problem+json"), "{self:?}");
        let problem: Value = serde_json::from_str(&self.body).unwrap();
        let found = (self.status, problem["reason"].as_str());
        assert_eq!(found, (status, Some(reason)), "{problem}");
        assert_eq!(problem["status"], status);
        let retry = [429, 503].contains(&status).then_some("1");
        assert_eq!(self.header("retry-after"), retry);
        problem
    }
}
