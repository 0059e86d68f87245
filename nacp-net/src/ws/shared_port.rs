//! WebSockets on a port that belongs to an HTTP server.

use std::io;

use nacp_transport_tcp::{Connection, Options};
use nacp_transport_ws::http::Request;
use nacp_transport_ws::{WebSocket, host_of, is_same_origin};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::guard::CloseOnDrop;
use super::origins::{Origins, is_loopback};
use super::{foreign_origin, read_proof};
use crate::channel::{Channel, Proof};
use crate::error::TransportError;
use crate::headers::HttpHeaders;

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
        let is_local = host_of(request).is_some_and(is_loopback);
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
        Ok(Upgrade {
            proof,
            headers: others.chain(host).collect(),
            options: self.options.clone(),
        })
    }
}

impl Upgrade {
    /// Completes the upgrade over a socket, which also gives the peer's address.
    ///
    /// # Errors
    ///
    /// Fails if a socket option cannot be set.
    pub async fn over_tcp(self, stream: TcpStream) -> io::Result<Channel> {
        let connection = Connection::from_tcp(stream, &self.options)?;
        let layered = connection.layer(async |stream| Ok(CloseOnDrop(WebSocket::server(stream))));
        let mut channel = Channel::from(layered.await?);
        // A peer on loopback is likely to be a proxy.
        (channel.is_private, channel.is_local) = (false, false);
        Ok(channel.proof(self.proof).headers(self.headers))
    }

    /// Completes the upgrade over any other stream, such as one with TLS.
    pub fn over(self, stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Channel {
        let channel = Channel::from_io(CloseOnDrop(WebSocket::server(stream)), &self.options);
        channel.proof(self.proof).headers(self.headers)
    }

    /// Describes a stream of plain frames, on which a request that was no upgrade is served.
    #[doc(hidden)]
    pub fn without_upgrade(
        self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> Channel {
        let channel = Channel::from_io(stream, &self.options);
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
