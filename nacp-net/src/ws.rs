//! NACP over WebSocket: for browsers, and for what lets only HTTP through.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use nacp_transport_tcp::{Address, Connection};
use nacp_transport_ws::WebSocket;
use nacp_transport_ws::http::{Request, StatusCode, Uri};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::accepting::{Accepting, Shake};
use crate::tcp::TcpTransport;
use crate::{Channel, Listener, Proof, Stages, Target, Transport, TransportError};

/// `ws://HOST:PORT/PATH`, and `wss://…` with encryption.
#[derive(Debug)]
pub(crate) struct WebTransport {
    pub(crate) tcp: TcpTransport,
    pub(crate) origins: Origins,
    #[cfg(feature = "tls")]
    pub(crate) encryption: Option<crate::tls::Encryption>,
}

#[async_trait]
impl Transport for WebTransport {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        let url = target.address();
        let (address, _) = parts(url);
        #[cfg(feature = "tls")]
        if let Some(encryption) = &self.encryption {
            let encrypt = encryption.client(&address, target.app()).await?;
            let connection = self.tcp.connect(&address, stages).await?;
            let connecting =
                connection.wrap(async |stream| connect(encrypt(stream).await?, url).await);
            return Ok(Channel::from(connecting.await?).private());
        }
        let connection = self.tcp.connect(&address, stages).await?;
        let connecting = connection.wrap(async |stream| connect(stream, url).await);
        Ok(connecting.await?.into())
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        let (address, path) = parts(address);
        #[cfg(feature = "tls")]
        if let Some(encryption) = &self.encryption {
            encryption.check_server().await?;
        }
        let door = Door {
            path: path.map(str::to_owned),
            origins: self.origins.clone(),
            #[cfg(feature = "tls")]
            encryption: self.encryption.clone(),
        };
        Ok(Box::new(Accepting::new(
            self.tcp.bind(&address).await?,
            door,
        )))
    }
}

async fn connect<S>(stream: S, url: &str) -> io::Result<WebSocket<S>>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let connecting = WebSocket::connect(stream, url).await;
    connecting.map_err(io::Error::other)
}

/// The address for TCP in a URL, and the path, if it has one.
fn parts(url: &str) -> (String, Option<&str>) {
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    let (host, path) = match rest.find('/') {
        Some(at) => (&rest[..at], Some(&rest[at..])),
        None => (rest, None),
    };
    let has_port = host
        .rsplit_once(':')
        .is_some_and(|(_, port)| !port.contains(']'));
    let port = if scheme == "wss" { 443 } else { 80 };
    let address = if has_port || host.is_empty() {
        host.to_owned()
    } else {
        format!("{host}:{port}")
    };
    (address, path.filter(|path| *path != "/"))
}

/// Who comes in over WebSocket.
#[derive(Debug)]
struct Door {
    path: Option<String>,
    origins: Origins,
    #[cfg(feature = "tls")]
    encryption: Option<crate::tls::Encryption>,
}

impl Door {
    async fn open<S>(&self, stream: S, proof: &mut Proof) -> io::Result<WebSocket<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let accepting = WebSocket::accept(stream, |request| self.decide(request, proof)).await;
        accepting.map_err(io::Error::other)
    }

    /// Notes what was asked for, and by which page.
    fn decide(&self, request: &Request<()>, proof: &mut Proof) -> Result<(), StatusCode> {
        let uri = request.uri();
        if self.path.as_deref().is_some_and(|path| path != uri.path()) {
            return Err(StatusCode::NOT_FOUND);
        }
        if let Some(origin) = request.headers().get("origin") {
            let origin = String::from_utf8_lossy(origin.as_bytes()).into_owned();
            if !self.origins.have(&origin) {
                tracing::warn!(%origin, "a page may not connect: see `Builder::origins`");
                return Err(StatusCode::FORBIDDEN);
            }
            proof.origin = Some(origin);
        }
        proof.path = uri.path_and_query().map(ToString::to_string);
        Ok(())
    }
}

#[async_trait]
impl Shake for Door {
    async fn shake(&self, connection: Connection) -> io::Result<Channel> {
        let mut proof = Proof::default();
        #[cfg(feature = "tls")]
        if let Some(encryption) = &self.encryption {
            let connecting = connection.wrap(async |stream| {
                let (stream, shown) = encryption.accept(stream).await?;
                proof = shown;
                self.open(stream, &mut proof).await
            });
            let connection = connecting.await?;
            return Ok(Channel::from(connection).private().proof(proof));
        }
        let connection = connection.wrap(async |stream| self.open(stream, &mut proof).await);
        Ok(Channel::from(connection.await?).proof(proof))
    }

    fn address(&self, addr: Address) -> String {
        #[cfg(feature = "tls")]
        let is_secure = self.encryption.is_some();
        #[cfg(not(feature = "tls"))]
        let is_secure = false;
        let scheme = if is_secure { "wss" } else { "ws" };
        let path = self.path.as_deref().unwrap_or_default();
        format!("{scheme}://{addr}{path}")
    }
}

/// The pages that may connect. A browser lets every page try, with the certificate of its user and at addresses that only he
/// can reach.
#[derive(Debug, Clone, Default)]
pub(crate) struct Origins(Arc<[String]>);

impl Origins {
    pub(crate) fn new<O: Into<String>>(origins: impl IntoIterator<Item = O>) -> Self {
        Self(origins.into_iter().map(Into::into).collect())
    }

    fn have(&self, origin: &str) -> bool {
        let is_named = |known: &String| known == "*" || known.eq_ignore_ascii_case(origin);
        self.0.iter().any(is_named) || is_of_this_machine(origin)
    }
}

/// Whether a page was served by this machine, which its name for itself cannot be made to say otherwise.
fn is_of_this_machine(origin: &str) -> bool {
    let Ok(uri) = origin.parse::<Uri>() else {
        return false;
    };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_and_path_of_a_url_may_be_left_out() {
        for (url, address, path) in [
            ("ws://h:7000/nacp", "h:7000", Some("/nacp")),
            ("ws://h", "h:80", None),
            ("wss://h/", "h:443", None),
            ("ws://[::1]", "[::1]:80", None),
            ("ws://[::1]:0", "[::1]:0", None),
            ("ws://", "", None),
        ] {
            assert_eq!(parts(url), (address.to_owned(), path), "{url}");
        }
    }

    #[test]
    fn pages_of_this_machine_may_connect_and_others_that_are_named() {
        let origins = Origins::new(["https://example.org"]);
        for (origin, may) in [
            ("https://example.org", true),
            ("http://example.org", false),
            ("https://example.org.evil.com", false),
            ("http://localhost:8000", true),
            ("http://127.0.0.1", true),
            ("http://[::1]:8000", true),
            ("http://localhost.evil.com", false),
            ("http://127.0.0.1.evil.com", false),
            ("null", false),
        ] {
            assert_eq!(origins.have(origin), may, "{origin}");
        }
        assert!(Origins::new(["*"]).have("null"));
    }
}
