use std::io;

use http::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, SEC_WEBSOCKET_VERSION};
use http::{HeaderValue, Method, Request, Response, StatusCode, Version};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, join, sink};
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::error::ProtocolError;
use tokio_tungstenite::tungstenite::handshake::{client, server};
use tokio_tungstenite::{accept_hdr_async, client_async};

use crate::{RequestHeaders, WebSocket};

/// An error from a WebSocket handshake.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum UpgradeError {
    /// The URL is not a valid WebSocket URL.
    #[error("`{url}` is not a valid WebSocket URL")]
    Url {
        /// The invalid URL, without its query, which may contain a token.
        url: String,
    },
    /// The server refused the upgrade.
    #[error("the WebSocket upgrade was refused with HTTP {status}")]
    Refused {
        /// The HTTP status of the response.
        status: StatusCode,
    },
    /// The peer did not send a valid WebSocket handshake.
    #[error("invalid WebSocket handshake: {why}")]
    Protocol {
        /// What is wrong.
        why: String,
    },
    /// The stream ended, or failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The server answered as a host of NASDK's HTTP transport does.
    #[error(
        "the host serves Streamable HTTP instead of WebSocket: dial it with http:// or https://"
    )]
    StreamableHttp,
}

impl UpgradeError {
    fn new(error: Error) -> Self {
        let why = error.to_string();
        if let Error::Http(response) = &error {
            if response.headers().contains_key("x-nact-session") {
                return Self::StreamableHttp;
            }
            let status = response.status();
            return Self::Refused { status };
        }
        if let Error::Io(error) = error {
            return Self::Io(error);
        }
        if let Error::Protocol(ProtocolError::HandshakeIncomplete) = error {
            return Self::Io(io::ErrorKind::UnexpectedEof.into());
        }
        Self::Protocol { why }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> WebSocket<S> {
    /// Performs the client handshake for `ws://HOST[:PORT][/PATH]` on a connected stream. The
    /// caller must provide any timeout, and TLS for `wss`.
    ///
    /// # Errors
    ///
    /// [`UpgradeError`] if the URL is invalid, the server refuses, or the handshake fails.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the stream.
    pub async fn connect(io: S, url: &str) -> Result<Self, UpgradeError> {
        Self::connect_with_headers(io, url, &RequestHeaders::new()).await
    }

    /// Like [`connect`](Self::connect), with additional HTTP headers. The caller must ensure that
    /// the stream is private enough for them.
    ///
    /// # Errors
    ///
    /// [`UpgradeError`] if the URL is invalid, the server refuses, or the handshake fails.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the stream.
    pub async fn connect_with_headers(
        mut io: S,
        url: &str,
        headers: &RequestHeaders,
    ) -> Result<Self, UpgradeError> {
        let is_web = url.starts_with("ws://") || url.starts_with("wss://");
        let request = url.into_client_request().ok().filter(|_| is_web);
        let no_url = || UpgradeError::Url {
            url: url.split('?').next().unwrap_or_default().to_owned(),
        };
        let request = request.ok_or_else(no_url)?;
        // tungstenite logs the requests that it encodes, so it never sees the headers. It only
        // verifies the response, and its own copy of the request is discarded.
        let (mut encoded, _) =
            client::generate_request(request.clone()).map_err(UpgradeError::new)?;
        headers.append_to(&mut encoded);
        io.write_all(&encoded).await?;
        io.flush().await?;
        let verifying = client_async(request, join(&mut io, sink()));
        verifying.await.map(drop).map_err(UpgradeError::new)?;
        // A server sends nothing before it receives a register, so nothing has been read too far.
        Ok(Self::client(io))
    }

    /// Performs the server handshake. `decide` can refuse the request with an HTTP status. The
    /// caller must provide any timeout.
    ///
    /// # Errors
    ///
    /// [`UpgradeError`]; a refused or invalid request has received an HTTP error response.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the stream.
    pub async fn accept(
        io: S,
        decide: impl FnOnce(&Request<()>) -> Result<(), StatusCode> + Unpin,
    ) -> Result<Self, UpgradeError> {
        let unexplained = |status| (status, String::new());
        Self::accept_or_explain(io, |request| decide(request).map_err(unexplained)).await
    }

    /// As [`accept`](Self::accept), with a text for the body of a refusal.
    #[doc(hidden)]
    pub async fn accept_or_explain(
        mut io: S,
        decide: impl FnOnce(&Request<()>) -> Result<(), (StatusCode, String)> + Unpin,
    ) -> Result<Self, UpgradeError> {
        let decide = |request: &Request<()>, response: Response<()>| match decide(request) {
            Ok(()) => Ok(response),
            Err((status, why)) => {
                let mut refusal = Response::new(None);
                let headers = refusal.headers_mut();
                headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
                headers.insert(CONTENT_LENGTH, why.len().into());
                *refusal.body_mut() = Some(why);
                *refusal.status_mut() = status;
                Err(refusal)
            }
        };
        match accept_hdr_async(&mut io, decide).await.map(drop) {
            Ok(()) => Ok(Self::server(io)),
            Err(
                error @ (Error::Http(_)
                | Error::Io(_)
                | Error::Protocol(ProtocolError::HandshakeIncomplete)),
            ) => Err(UpgradeError::new(error)),
            Err(error) => {
                // The invalid request is the error to report, even if the client is gone.
                let _ = io.write_all(error_response(&error).as_bytes()).await;
                let _ = io.shutdown().await;
                Err(UpgradeError::new(error))
            }
        }
    }
}

/// Returns the response to a request that is not a valid opening handshake (RFC 6455, sections 4.2.1 and 4.4).
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "every other error is a bad request"
)]
fn error_response(error: &Error) -> String {
    const HINT: &str = "This is a NACP WebSocket endpoint. \
        A reverse proxy must use HTTP/1.1 and forward the Upgrade and Connection headers.\n";
    let (status, headers, body) = match error {
        // The method may be HEAD, whose response must have no body.
        Error::Protocol(ProtocolError::WrongHttpMethod) => (
            StatusCode::METHOD_NOT_ALLOWED,
            "Allow: GET\r\nConnection: close",
            "",
        ),
        Error::Protocol(
            ProtocolError::MissingConnectionUpgradeHeader
            | ProtocolError::MissingUpgradeWebSocketHeader
            | ProtocolError::MissingSecWebSocketVersionHeader,
        ) => (
            StatusCode::UPGRADE_REQUIRED,
            "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nConnection: Upgrade, close",
            HINT,
        ),
        _ => (StatusCode::BAD_REQUEST, "Connection: close", HINT),
    };
    let len = body.len();
    format!(
        "HTTP/1.1 {status}\r\n{headers}\r\nContent-Type: text/plain\r\nContent-Length: {len}\r\n\r\n{body}"
    )
}

/// Builds the upgrade response for use in an existing HTTP server. Send it, then pass the upgraded
/// stream to [`WebSocket::server`].
///
/// Over HTTP/2, the request is an extended CONNECT (RFC 8441). Its `:protocol` is not examined, since `Request` has no place for it.
///
/// # Errors
///
/// [`UpgradeError::Protocol`] if the request is not a WebSocket upgrade.
pub fn respond<B>(request: &Request<B>) -> Result<Response<()>, UpgradeError> {
    if request.version() < Version::HTTP_2 {
        return server::create_response_with_body(request, || ()).map_err(UpgradeError::new);
    }
    let version = request.headers().get(SEC_WEBSOCKET_VERSION);
    let why = if request.method() != Method::CONNECT {
        "over HTTP/2, the method must be CONNECT"
    } else if version.is_none_or(|version| version != "13") {
        "Sec-WebSocket-Version must be 13"
    } else {
        return Ok(Response::new(()));
    };
    Err(UpgradeError::Protocol { why: why.into() })
}

/// Returns the host that a request is for: its `:authority` from HTTP/2 on, and otherwise its `Host`.
#[doc(hidden)]
pub fn host_of<B>(request: &Request<B>) -> Option<&str> {
    match request.uri().authority() {
        Some(authority) if request.version() >= Version::HTTP_2 => Some(authority.as_str()),
        _ => request.headers().get(HOST)?.to_str().ok(),
    }
}

/// Returns whether the request has no `Origin`, or one that matches its host and port. Browsers let
/// any page open a WebSocket to any server, with the user's credentials.
///
/// This does not prevent DNS rebinding. Unless a policy authenticates clients, also check `Host`
/// against your server's names.
pub fn is_same_origin<B>(request: &Request<B>) -> bool {
    let Some(origin) = request.headers().get("origin") else {
        return true;
    };
    let (scheme, served_by) = origin
        .to_str()
        .ok()
        .and_then(|origin| origin.split_once("://"))
        .unwrap_or_default();
    // An origin omits its scheme's default port, which a proxy may add to the host.
    let default_port = if scheme == "https" { ":443" } else { ":80" };
    host_of(request).is_some_and(|host| {
        let bare = host.strip_suffix(default_port).unwrap_or(host);
        host.eq_ignore_ascii_case(served_by) || bare.eq_ignore_ascii_case(served_by)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_may_name_the_default_port_of_the_origin() {
        for (host, origin, is_same) in [
            ("a.example:443", "https://a.example", true),
            ("a.example:80", "http://a.example", true),
            ("a.example:443", "http://a.example", false),
        ] {
            let request = Request::builder()
                .header("host", host)
                .header("origin", origin);
            assert_eq!(
                is_same_origin(&request.body(()).unwrap()),
                is_same,
                "{origin} at {host}"
            );
        }
    }

    #[test]
    fn only_pages_of_the_same_host_and_port_are_of_the_same_origin() {
        for (origin, is_same) in [
            (None, true),
            (Some("http://localhost:8000"), true),
            (Some("https://localhost:8000"), true),
            (Some("http://localhost"), false),
            (Some("http://example.org"), false),
            (Some("null"), false),
        ] {
            let mut request = Request::builder().header("host", "localhost:8000");
            if let Some(origin) = origin {
                request = request.header("origin", origin);
            }
            let request = request.body(()).unwrap();
            assert_eq!(is_same_origin(&request), is_same, "{origin:?}");
        }
    }
}
