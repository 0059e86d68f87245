//! The two HTTP/1.1 connections of a session.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::http::response::Parts;
use hyper::{HeaderMap, Response, StatusCode};
use hyper_util::rt::TokioIo;
use nacp_transport_tcp::Connection;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::requests::{Request, Requests};
use crate::error::StreamableHttpError;
use crate::streamable::PREFACE;
use crate::ws::Redial;

/// How long a connection is reused after its last response, unless the server announces its timeout. Many close it after 5 s, and a
/// POST that crosses that close cannot be repeated.
const REUSE: Duration = Duration::from_secs(4);

/// A NAT or a proxy may have forgotten an older connection, whatever the server announces.
const MAX_REUSE: Duration = Duration::from_secs(30);

/// Dropping it closes the socket.
struct Client {
    sender: SendRequest<Full<Bytes>>,
    _task: JoinSet<hyper::Result<()>>,
}

impl Client {
    async fn over(socket: Connection) -> io::Result<Self> {
        let handshake = http1::handshake(TokioIo::new(socket.into_stream()));
        let (sender, connection) = handshake.await.map_err(into_io)?;
        let mut task = JoinSet::new();
        task.spawn(connection);
        Ok(Self {
            sender,
            _task: task,
        })
    }

    async fn send(&mut self, request: Request) -> io::Result<Response<Incoming>> {
        self.sender.send_request(request).await.map_err(into_io)
    }
}

/// The body of the GET.
pub(super) struct Download {
    body: Incoming,
    /// What has arrived together with the preface.
    first: Bytes,
    _client: Client,
}

impl Download {
    pub(super) async fn start(socket: Connection, get: Request) -> io::Result<(Parts, Self)> {
        let mut client = Client::over(socket).await?;
        let (head, body) = client.send(get).await?.into_parts();
        let download = Self {
            body,
            first: Bytes::new(),
            _client: client,
        };
        Ok((head, download))
    }

    pub(super) async fn read_preface(&mut self) -> io::Result<()> {
        let mut expected = PREFACE;
        while !expected.is_empty() {
            let mut bytes = self.next().await?.ok_or(StreamableHttpError::Preface)?;
            let start = bytes.split_to(bytes.len().min(expected.len()));
            expected = (expected.strip_prefix(&*start)).ok_or(StreamableHttpError::Preface)?;
            self.first = bytes;
        }
        Ok(())
    }

    pub(super) async fn next(&mut self) -> io::Result<Option<Bytes>> {
        if !self.first.is_empty() {
            return Ok(Some(std::mem::take(&mut self.first)));
        }
        while let Some(frame) = self.body.frame().await {
            if let Ok(bytes) = frame.map_err(into_io)?.into_data() {
                return Ok(Some(bytes));
            }
        }
        Ok(None)
    }
}

/// Sends the POSTs, each at most once.
pub(super) struct Poster {
    redial: Redial,
    requests: Requests,
    /// The last connection, and until when it may be reused.
    kept: Option<(Client, Instant)>,
}

impl Poster {
    pub(super) const fn new(redial: Redial, requests: Requests) -> Self {
        Self {
            redial,
            requests,
            kept: None,
        }
    }

    /// Returns the status, and the time that the exchange took, without that of connecting.
    pub(super) async fn post(&mut self, body: Bytes) -> io::Result<(StatusCode, Duration)> {
        let mut began = Instant::now();
        let (client, response) = match self.send_on_kept(&body).await? {
            Some(sent) => sent,
            None => {
                let mut client = Client::over(self.redial.connect().await?).await?;
                began = Instant::now();
                let response = client.send(self.requests.post(body)).await?;
                (client, response)
            }
        };
        self.kept = Some((client, Instant::now() + reuse(response.headers())));
        Ok((response.status(), began.elapsed()))
    }

    /// Returns `None` if there is no such connection, or it has closed before any byte of the request was written.
    async fn send_on_kept(
        &mut self,
        body: &Bytes,
    ) -> io::Result<Option<(Client, Response<Incoming>)>> {
        let kept = self.kept.take();
        let Some((mut client, _)) = kept.filter(|(_, until)| Instant::now() < *until) else {
            return Ok(None);
        };
        if client.sender.ready().await.is_err() {
            return Ok(None);
        }
        let request = self.requests.post(body.clone());
        match client.sender.try_send_request(request).await {
            Ok(response) => Ok(Some((client, response))),
            Err(error) if error.message().is_some() => Ok(None),
            Err(error) => Err(into_io(error.into_error())),
        }
    }
}

/// Leaves a second of the timeout in `Keep-Alive` for the way there.
fn reuse(headers: &HeaderMap) -> Duration {
    let announced = || {
        let mut parameters = headers.get("keep-alive")?.to_str().ok()?.split(',');
        let seconds = parameters.find_map(|it| it.trim().strip_prefix("timeout="))?;
        Some(Duration::from_secs(seconds.parse().ok()?))
    };
    announced().map_or(REUSE, |timeout| {
        let margin = Duration::from_secs(1).min(timeout / 2);
        timeout.saturating_sub(margin).min(MAX_REUSE)
    })
}

/// Keeps the kind of an I/O error and a TLS alert in it, so that they stay recognisable.
fn into_io(error: hyper::Error) -> io::Error {
    let cause = std::error::Error::source(&error).and_then(|it| it.downcast_ref::<io::Error>());
    #[cfg(feature = "tls")]
    if let Some(alert) = cause.and_then(|it| it.get_ref()?.downcast_ref::<rustls::Error>()) {
        return io::Error::new(io::ErrorKind::InvalidData, alert.clone());
    }
    match cause {
        Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
        None if error.is_parse() => io::Error::new(io::ErrorKind::InvalidData, error),
        None => io::Error::new(io::ErrorKind::UnexpectedEof, error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_reused_for_less_than_the_servers_timeout() {
        for (announced, millis) in [
            ("timeout=5", 4000),
            ("max=100, timeout=2", 1000),
            ("timeout=1", 500),
            ("timeout=0", 0),
            ("timeout=18446744073709551615", 30_000),
            ("timeout=soon", 4000),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("keep-alive", announced.parse().unwrap());
            assert_eq!(reuse(&headers).as_millis(), millis, "{announced}");
        }
    }
}
