//! WebSockets on a port that belongs to an HTTP server.

use std::io;
use std::net::SocketAddr;

use nacp_transport_tcp::{Connection, Options};
use nacp_transport_ws::http::{Request, Version};
use nacp_transport_ws::{WebSocket, host_of, is_same_origin};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::guard::CloseOnDrop;
use super::origins::{Origins, is_loopback};
use super::{foreign_origin, read_proof};
use crate::channel::{Channel, Proof};
use crate::error::TransportError;
use crate::headers::HttpHeaders;
use crate::locality::{Elsewhere, is_loopback_host};

const UNKNOWN_CLIENT: &str = "the client's address is unknown, and the app serves only this machine: \
    serve the router with `into_make_service_with_connect_info::<SocketAddr>()`";

/// Gives the WebSockets of an HTTP server the settings of a listener. [`Sockets::shared_port`](crate::Sockets::shared_port) returns it.
#[derive(Debug, Clone)]
pub struct SharedPort {
    pub(crate) origins: Origins,
    pub(crate) options: Options,
}

/// An upgrade request that may proceed, and what a policy will see of it.
#[derive(Debug)]
pub struct Upgrade {
    proof: Proof,
    headers: HttpHeaders,
    remote: Option<SocketAddr>,
    /// What the request itself says against a client on this machine.
    elsewhere: Option<Elsewhere>,
    options: Options,
}

impl SharedPort {
    /// Checks the origin of an upgrade request.
    ///
    /// # Errors
    ///
    /// Fails if the request has an `Origin` that is neither that of its host, nor listed in
    /// [`origins`](crate::Sockets::origins). Another port on loopback is allowed if the host is on loopback too.
    pub fn check<B>(&self, request: &Request<B>) -> Result<Upgrade, TransportError> {
        let proof = read_proof(request);
        let is_local = host_of(request).is_some_and(is_loopback_host);
        if let Some(origin) = &proof.origin
            && !is_same_origin(request)
            && !self.origins.lists(origin)
            && !(is_local && is_loopback(origin))
        {
            return Err(TransportError::Io(foreign_origin(origin)));
        }
        // A policy finds the host in one place, whichever version of HTTP the client speaks.
        let host = host_of(request).map(|host| ("host", host.as_bytes()));
        let others = request.headers().iter();
        let others = others.map(|(name, value)| (name.as_str(), value.as_bytes()));
        let others = others.filter(|(name, _)| host.is_none() || *name != "host");
        let headers = others.chain(host).collect();
        // An nginx that is told nothing but `proxy_pass` adds no header. It may speak HTTP/1.0, which clients no longer do.
        let is_old = request.version() < Version::HTTP_11;
        Ok(Upgrade {
            proof,
            elsewhere: Elsewhere::by_headers(&headers)
                .or_else(|| is_old.then_some(Elsewhere::Forwarded)),
            headers,
            remote: None,
            options: self.options.clone(),
        })
    }
}

impl Upgrade {
    /// Sets the client's address, if the HTTP server knows it.
    #[must_use]
    pub const fn remote(mut self, address: Option<SocketAddr>) -> Self {
        self.remote = address;
        self
    }

    /// Gives a browser's request the origin of its host, if it has none. A browser names no origin in a GET from that host's own pages.
    #[cfg(feature = "http-sessions")]
    #[doc(hidden)]
    #[must_use]
    pub fn with_own_origin(mut self) -> Self {
        let header = |name| self.headers.get(name).unwrap_or_default();
        let (host, has_site) = (header("host"), !header("sec-fetch-site").is_empty());
        if self.proof.origin.is_none() && (has_site || header("user-agent").starts_with("Mozilla/"))
        {
            // Beyond loopback, a browser sends `Sec-Fetch-Site` only over TLS.
            let is_secure =
                header("referer").starts_with("https:") || (has_site && !is_loopback_host(host));
            let scheme = if is_secure { "https" } else { "http" };
            self.proof.origin = Some(format!("{scheme}://{host}"));
        }
        self
    }

    /// Checks that the client is [on this machine](Channel::is_local), as an app without a policy demands.
    ///
    /// # Errors
    ///
    /// Fails if the request was forwarded, or if its `Host` or its [`remote`](Self::remote) is not on loopback, or that is unknown.
    pub fn check_local(&self) -> Result<(), TransportError> {
        let by_address = || Elsewhere::by_address(&self.remote?.to_string());
        match (self.elsewhere.or_else(by_address), self.remote) {
            (Some(elsewhere), _) => Err(elsewhere.refusal().into()),
            (None, Some(_)) => Ok(()),
            (None, None) => Err(io::Error::other(UNKNOWN_CLIENT).into()),
        }
    }

    /// Completes the upgrade over a socket, which also gives the peer's address.
    ///
    /// # Errors
    ///
    /// Fails if a socket option cannot be set.
    pub async fn over_tcp(self, stream: TcpStream) -> io::Result<Channel> {
        let connection = Connection::from_tcp(stream, &self.options)?;
        let layered = connection.layer(async |stream| Ok(CloseOnDrop(WebSocket::server(stream))));
        let mut channel = Channel::from(layered.await?);
        // A peer on loopback may be a proxy.
        channel.is_private = false;
        Ok(self.describe(channel))
    }

    /// Completes the upgrade over any other stream, such as one with TLS.
    pub fn over(self, stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Channel {
        let channel = Channel::from_io(CloseOnDrop(WebSocket::server(stream)), &self.options);
        self.describe(channel)
    }

    /// Describes a stream of plain frames, on which a request that was no upgrade is served.
    #[doc(hidden)]
    pub fn without_upgrade(
        self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> Channel {
        let channel = Channel::from_io(stream, &self.options);
        self.describe(channel)
    }

    fn describe(self, mut channel: Channel) -> Channel {
        if let Some(remote) = self.remote {
            channel = channel.local().remote(remote.to_string());
        }
        channel.is_local &= self.elsewhere.is_none();
        channel.proof(self.proof).headers(self.headers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_connects_from_its_own_site_or_a_listed_one() {
        let port = SharedPort {
            origins: Origins::new(["https://app.example"]),
            options: Options::default(),
        };
        for (host, origin, is_allowed) in [
            ("api.example", "https://api.example", true),
            ("api.example", "https://app.example", true),
            ("api.example", "https://api.example:8443", false),
            ("api.example", "https://evil.example", false),
            ("api.example", "null", false),
            ("api.example", "http://localhost:5173", false),
            ("127.0.0.1:8000", "http://localhost:5173", true),
            ("[::1]:8000", "http://localhost:5173", true),
            ("127.0.0.1:8000", "https://evil.example", false),
        ] {
            let request = Request::builder().header("host", host);
            let request = request.header("origin", origin).body(()).unwrap();
            assert_eq!(
                port.check(&request).is_ok(),
                is_allowed,
                "{origin} at {host}"
            );
        }
    }
}
