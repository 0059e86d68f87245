use std::fmt;

use nacp_proto::AppId;
use nacp_transport_tcp::{Connection, Options};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::headers::HttpHeaders;
use crate::locality::Elsewhere;
use crate::url::without_query;
use crate::validity::Validity;

/// A connection and what the transport knows about its peer.
#[derive(Debug)]
pub struct Channel {
    pub(crate) connection: Connection,
    pub(crate) remote: Option<String>,
    pub(crate) proof: Proof,
    headers: HttpHeaders,
    validity: Validity,
    pub(crate) is_private: bool,
    pub(crate) is_local: bool,
}

/// The peer's transport-level credentials.
#[derive(Clone, Default, PartialEq, Eq)]
#[doc(alias = "credentials")]
pub struct Proof {
    /// The apps named by the peer's certificate, if it presented one issued by a trusted CA.
    pub certificate: Vec<AppId>,
    /// The user id of the peer process, on a Unix socket.
    pub user: Option<u32>,
    /// The requested path and query, on a WebSocket or over HTTP. `Debug` omits the query, which may contain a token.
    pub path: Option<String>,
    /// The `Origin` header that a browser sent, such as `https://example.org`.
    pub origin: Option<String>,
}

impl fmt::Debug for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proof")
            .field("certificate", &self.certificate)
            .field("user", &self.user)
            .field("path", &self.path.as_deref().map(without_query))
            .field("origin", &self.origin)
            .finish()
    }
}

impl Channel {
    /// Wraps a byte stream. Options that concern sockets are ignored.
    pub fn from_io(
        io: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        options: &Options,
    ) -> Self {
        Self {
            connection: Connection::from_io(io, options),
            remote: None,
            proof: Proof::default(),
            headers: HttpHeaders::default(),
            validity: Validity::default(),
            is_private: false,
            is_local: false,
        }
    }

    /// Returns the underlying byte stream, for example to proxy it.
    pub fn into_stream(self) -> impl AsyncRead + AsyncWrite + Send + Unpin + 'static {
        self.connection.into_stream()
    }

    /// Returns the connection, the peer's address and what the transport verified about the peer.
    pub fn into_parts(self) -> (Connection, Option<String>, Proof) {
        (self.connection, self.remote, self.proof)
    }

    /// Returns the peer's address, if the transport knows it.
    pub fn peer_address(&self) -> Option<&str> {
        self.remote.as_deref()
    }

    /// Returns what the transport verified about the peer.
    pub const fn peer_proof(&self) -> &Proof {
        &self.proof
    }

    /// Returns the HTTP headers with which the peer opened the connection.
    pub const fn peer_headers(&self) -> &HttpHeaders {
        &self.headers
    }

    /// Returns the check that the peer's transport-level credentials are still trusted.
    pub const fn peer_validity(&self) -> &Validity {
        &self.validity
    }

    /// Returns whether the connection is safe from eavesdropping.
    pub const fn is_private(&self) -> bool {
        self.is_private
    }

    /// Returns whether the peer is known to be on this machine: on loopback, on a Unix socket or in memory, and with no sign
    /// of a proxy in its [`headers`](Self::headers).
    pub const fn is_local(&self) -> bool {
        self.is_local
    }

    /// Marks the peer as on this machine, such as a child process. An app without a policy lets it do everything, and takes any
    /// other peer that connects for a stranger.
    #[must_use]
    pub const fn local(mut self) -> Self {
        self.is_local = true;
        self
    }

    /// Marks the connection as safe from eavesdropping. Credentials are sent only on such connections, unless
    /// `nacp::Builder::expose_auth` is set.
    #[must_use]
    pub const fn private(mut self) -> Self {
        self.is_private = true;
        self
    }

    /// Sets the peer's transport-level credentials, which register policies see.
    #[must_use]
    pub fn proof(mut self, proof: Proof) -> Self {
        self.proof = proof;
        self
    }

    /// Sets the check that the peer's transport-level credentials are still trusted.
    #[must_use]
    pub fn validity(mut self, validity: Validity) -> Self {
        self.validity = validity;
        self
    }

    /// Sets the HTTP request headers, which register policies see. The peer is not [local](Self::is_local) if they have a reverse
    /// proxy's header, such as `X-Forwarded-For`, or a `Host` that is not on loopback.
    #[must_use]
    pub fn headers(mut self, headers: HttpHeaders) -> Self {
        self.is_local &= Elsewhere::by_headers(&headers).is_none();
        self.headers = headers;
        self
    }

    /// Sets the peer's address as `IP:port`, for policies, logs and the limits on each source, such as the throttle of wrong secrets.
    /// A bare IP address counts too. With one beyond loopback, the peer is not [local](Self::is_local).
    #[must_use]
    pub fn remote(mut self, address: impl Into<String>) -> Self {
        let address = address.into();
        self.is_local &= Elsewhere::by_address(&address).is_none();
        self.remote = Some(address);
        self
    }
}

impl From<Connection> for Channel {
    fn from(connection: Connection) -> Self {
        let peer = connection.peer_addr();
        let is_loopback = is_loopback(&connection);
        Self {
            remote: peer.map(|addr| addr.to_string()),
            proof: Proof::default(),
            headers: HttpHeaders::default(),
            validity: Validity::default(),
            is_private: is_loopback,
            is_local: is_loopback,
            connection,
        }
    }
}

/// Returns whether the peer is on this machine, so that the connection is private without encryption.
pub(crate) fn is_loopback(connection: &Connection) -> bool {
    let peer = connection.peer_addr();
    peer.is_some_and(|addr| addr.ip().to_canonical().is_loopback())
}
