//! NACP over WebSocket, for browsers and HTTP proxies.

mod dial;
mod guard;
mod origins;
mod proxies;
#[cfg(feature = "streamable-http")]
mod redial;
mod shared_port;

use std::io;
use std::net::SocketAddr;

use async_trait::async_trait;
use nacp_transport_tcp::{Address, Connection, Options};
use nacp_transport_ws::http::{Request, StatusCode};
use nacp_transport_ws::{UpgradeError, WebSocket};
use tokio::io::{AsyncRead, AsyncWrite};

use self::guard::CloseOnDrop;
pub(crate) use self::origins::Origins;
#[cfg(feature = "streamable-http")]
pub(crate) use self::redial::Redial;
pub use self::shared_port::{SharedPort, Upgrade};
use crate::channel::{Channel, Proof};
use crate::error::TransportError;
use crate::handshake::{Handshake, HandshakeListener};
use crate::headers::HttpHeaders;
use crate::ip_range::IpRange;
use crate::locality::Elsewhere;
use crate::proxy::Proxy;
use crate::transport::Listener;
use crate::url::SocketUrl;

/// A `ws://`, `wss://`, `http://` or `https://` address and the settings for using it.
#[derive(Debug)]
pub(crate) struct WebEndpoint {
    pub(crate) url: SocketUrl,
    pub(crate) proxy: Option<Proxy>,
    pub(crate) origins: Origins,
    pub(crate) trusted_proxies: Vec<IpRange>,
    #[cfg(feature = "tls")]
    pub(crate) encryption: Option<crate::tls::Encryption>,
}

impl WebEndpoint {
    pub(crate) async fn listen(
        self,
        host: &Address,
        options: Options,
    ) -> Result<Box<dyn Listener>, TransportError> {
        #[cfg(feature = "tls")]
        if let Some(encryption) = &self.encryption {
            encryption.server().await?;
        }
        HandshakeListener::bind(host, options, self).await
    }

    async fn upgrade(&self, connection: Connection, seen: &mut Seen) -> io::Result<Channel> {
        #[cfg(feature = "tls")]
        if let Some(encryption) = &self.encryption {
            let mut validity = crate::validity::Validity::default();
            let connecting = connection.layer(async |stream| {
                let (stream, presented) = encryption.accept(stream).await?;
                (seen.proof, validity) = presented;
                self.accept(stream, seen).await
            });
            let connection = connecting.await?;
            return Ok(Channel::from(connection).private().validity(validity));
        }
        let connection = connection.layer(async |stream| self.accept(stream, seen).await);
        Ok(connection.await?.into())
    }

    async fn accept<S>(&self, stream: S, seen: &mut Seen) -> io::Result<CloseOnDrop<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut refusal = None;
        let accepted = WebSocket::accept_or_explain(stream, |request| {
            seen.record(request);
            if !self.serves(request.uri().path()) {
                return Err((StatusCode::NOT_FOUND, String::new()));
            }
            let forbid = |why: io::Error| (StatusCode::FORBIDDEN, refusal.insert(why).to_string());
            self.check(seen).map_err(forbid)
        });
        let accepted = accepted.await.map(CloseOnDrop);
        // Reported like every refusal, so that the listener's owner can limit the log rate.
        accepted.map_err(|error| refusal.unwrap_or_else(|| into_io(error)))
    }

    fn serves(&self, path: &str) -> bool {
        let own = self.url.path().trim_end_matches('/');
        own.is_empty() || own == path.trim_end_matches('/')
    }

    fn check(&self, seen: &Seen) -> io::Result<()> {
        if let Some(origin) = &seen.proof.origin
            && !self.origins.allows(origin)
        {
            return Err(foreign_origin(origin));
        }
        match Elsewhere::by_headers(&seen.headers) {
            Some(elsewhere) if seen.is_local_only => Err(elsewhere.refusal()),
            _ => Ok(()),
        }
    }
}

/// What a handshake has shown of its client, even if it fails, and whether that must be on this machine.
#[derive(Default)]
struct Seen {
    proof: Proof,
    headers: HttpHeaders,
    is_local_only: bool,
}

impl Seen {
    fn record(&mut self, request: &Request<()>) {
        self.headers = request.headers().iter().collect();
        let Proof { origin, path, .. } = read_proof(request);
        (self.proof.origin, self.proof.path) = (origin, path);
    }
}

#[async_trait]
impl Handshake for WebEndpoint {
    async fn perform(
        &self,
        connection: Connection,
        from: &mut Option<SocketAddr>,
        is_local_only: bool,
    ) -> io::Result<Channel> {
        let mut seen = Seen {
            is_local_only,
            ..Seen::default()
        };
        let upgraded = self.upgrade(connection, &mut seen).await;
        let Seen { proof, headers, .. } = seen;
        let client = from.and_then(|peer| {
            proxies::client(&self.trusted_proxies, peer, headers.get("x-forwarded-for")?)
        });
        *from = client.or(*from);
        Ok(upgraded?
            .proof(proof)
            .headers(headers)
            .forwarded_for(client))
    }

    fn address(&self, addr: Address) -> String {
        format!("{}{addr}{}", self.url.scheme().prefix(), self.url.path())
    }
}

impl Channel {
    /// Replaces the peer's address with the client's from `X-Forwarded-For`, if the peer is one of these reverse proxies.
    /// Set [`remote`](Self::remote) and [`headers`](Self::headers) first.
    #[must_use]
    pub fn behind_proxies(self, trusted: &[IpRange]) -> Self {
        let client = self.peer_address().and_then(|peer| {
            let chain = self.peer_headers().get("x-forwarded-for")?;
            proxies::client(trusted, proxies::parse_hop(peer)?, chain)
        });
        self.forwarded_for(client)
    }

    fn forwarded_for(mut self, client: Option<SocketAddr>) -> Self {
        if let Some(client) = client {
            self.remote = Some(client.to_string());
        }
        self
    }
}

/// Returns the origin and the path of an upgrade request.
fn read_proof<B>(request: &Request<B>) -> Proof {
    let origin = request.headers().get("origin");
    Proof {
        origin: origin.map(|origin| String::from_utf8_lossy(origin.as_bytes()).into_owned()),
        path: request.uri().path_and_query().map(ToString::to_string),
        ..Proof::default()
    }
}

fn foreign_origin(origin: &str) -> io::Error {
    let origin = origin.escape_debug().to_string();
    io::Error::other(format!(
        "origin `{origin:.256}` is not allowed: add it to `origins`"
    ))
}

/// Unwraps I/O errors, so that TLS alerts and disconnects stay recognisable.
fn into_io(error: UpgradeError) -> io::Error {
    if let UpgradeError::Io(error) = error {
        error
    } else {
        io::Error::other(error)
    }
}
