//! NACP over WebSocket, for browsers and HTTP proxies.

mod dial;
mod guard;
mod origins;
mod proxies;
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
pub use self::shared_port::{SharedPort, Upgrade};
use crate::channel::{Channel, Proof};
use crate::error::TransportError;
use crate::handshake::{Handshake, HandshakeListener};
use crate::headers::HttpHeaders;
use crate::ip_range::IpRange;
use crate::proxy::Proxy;
use crate::transport::Listener;
use crate::url::SocketUrl;

/// A `ws://` or `wss://` address and the settings for using it.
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

    async fn upgrade(
        &self,
        connection: Connection,
        headers: &mut HttpHeaders,
    ) -> io::Result<Channel> {
        let mut proof = Proof::default();
        #[cfg(feature = "tls")]
        if let Some(encryption) = &self.encryption {
            let mut validity = crate::validity::Validity::default();
            let connecting = connection.layer(async |stream| {
                let (stream, presented) = encryption.accept(stream).await?;
                (proof, validity) = presented;
                self.accept(stream, &mut proof, headers).await
            });
            let connection = connecting.await?;
            return Ok(Channel::from(connection)
                .private()
                .proof(proof)
                .validity(validity));
        }
        let connection =
            connection.layer(async |stream| self.accept(stream, &mut proof, headers).await);
        Ok(Channel::from(connection.await?).proof(proof))
    }

    async fn accept<S>(
        &self,
        stream: S,
        proof: &mut Proof,
        headers: &mut HttpHeaders,
    ) -> io::Result<CloseOnDrop<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let accepted = WebSocket::accept(stream, |request| {
            *headers = request.headers().iter().collect();
            self.decide(request, proof)
        });
        accepted
            .await
            .map(CloseOnDrop)
            .map_err(|error| match (&error, &proof.origin) {
                // Reported like every refusal, so that the listener's owner can limit the log rate.
                (UpgradeError::Refused { .. }, Some(origin)) => foreign_origin(origin),
                _ => into_io(error),
            })
    }

    /// Checks the request's path and origin, and records them in `proof`.
    fn decide(&self, request: &Request<()>, proof: &mut Proof) -> Result<(), StatusCode> {
        let uri = request.uri();
        let path = self.url.path().trim_end_matches('/');
        if !path.is_empty() && path != uri.path().trim_end_matches('/') {
            return Err(StatusCode::NOT_FOUND);
        }
        let Proof { origin, path, .. } = read_proof(request);
        (proof.origin, proof.path) = (origin, path);
        match &proof.origin {
            Some(origin) if !self.origins.allows(origin) => Err(StatusCode::FORBIDDEN),
            _ => Ok(()),
        }
    }
}

#[async_trait]
impl Handshake for WebEndpoint {
    async fn perform(
        &self,
        connection: Connection,
        from: &mut Option<SocketAddr>,
    ) -> io::Result<Channel> {
        let mut headers = HttpHeaders::default();
        let upgraded = self.upgrade(connection, &mut headers).await;
        let client = from.and_then(|peer| {
            proxies::client(&self.trusted_proxies, peer, headers.get("x-forwarded-for")?)
        });
        *from = client.or(*from);
        Ok(upgraded?.headers(headers).forwarded_for(client))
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
            // It is the proxy that is on loopback, not the client.
            self.is_local = false;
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
