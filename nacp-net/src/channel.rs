use std::error::Error;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use nacp_proto::AppId;
use nacp_transport_tcp::{AddressError, Connection, Options};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{Stages, Target};

/// Makes connections for a node. [`Sockets`](crate::Sockets) is the usual one,
/// [`MemoryTransport`](crate::MemoryTransport) serves tests; bring another to run NACP over any
/// ordered stream of bytes.
#[async_trait]
pub trait Transport: fmt::Debug + Send + Sync + 'static {
    /// Makes a connection to the address of a target, where its app is expected if it names one. What happens on the way
    /// may be told to `stages`.
    ///
    /// The node drops the future when the attempt is over or the node ends, so dropping it must leave
    /// nothing behind.
    ///
    /// # Errors
    ///
    /// Why there is no connection.
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError>;

    /// Listens on an address.
    ///
    /// # Errors
    ///
    /// Why it cannot.
    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError>;
}

/// Accepts connections.
#[async_trait]
pub trait Listener: fmt::Debug + Send + Sync + 'static {
    /// Waits for the next connection. What goes wrong with one is no concern of the others.
    ///
    /// Dropping the future loses no connection. `None` ends the listener.
    async fn accept(&mut self) -> Option<Channel>;

    /// Where it listens, in the form that can be dialled.
    fn local_address(&self) -> String;

    /// Where it listens, if that is an address of the internet.
    fn local_addr(&self) -> Option<SocketAddr> {
        None
    }

    /// Called once, before the first [`accept`](Self::accept), by whoever wants to hear of those that the listener refuses
    /// itself, as TLS does. By default it refuses nobody.
    fn on_refused(&mut self, _listener: OnRefused) {}
}

/// Hears of connections that a [`Listener`] has refused before NACP was spoken on them.
#[derive(Clone, Default)]
pub struct OnRefused(Option<Arc<Hears>>);

type Hears = dyn Fn(SocketAddr, &TransportError) + Send + Sync;

impl OnRefused {
    /// Calls `listener` with the peer's address and the reason for each refusal.
    pub fn new(listener: impl Fn(SocketAddr, &TransportError) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(listener)))
    }

    /// Tells who was refused, and why. For listeners.
    pub fn tell(&self, from: SocketAddr, why: &TransportError) {
        if let Some(listener) = &self.0 {
            listener(from, why);
        }
    }
}

impl fmt::Debug for OnRefused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OnRefused").finish_non_exhaustive()
    }
}

/// A connection with what is known of its other end.
#[derive(Debug)]
pub struct Channel {
    pub(crate) connection: Connection,
    pub(crate) remote: Option<String>,
    pub(crate) proof: Proof,
    pub(crate) is_private: bool,
    /// Set for loopback and in-memory connections, and by the deprecated `trust`.
    pub(crate) is_trusted: bool,
}

/// What a connection proves of whoever is at its other end.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proof {
    /// The apps that its certificate names, if it has shown one that a trusted authority has signed.
    pub certificate: Vec<AppId>,
    /// The user whose process it is, if it came over a Unix socket.
    pub user: Option<u32>,
    /// What was asked for, if it came over a WebSocket: a path, and perhaps a query.
    pub path: Option<String>,
    /// The page that has connected, as its browser says: `https://example.org`. Only pages have one.
    pub origin: Option<String>,
}

impl Channel {
    /// NACT over a stream of bytes. Of the options, those of sockets do not apply.
    pub fn from_io(
        io: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        options: &Options,
    ) -> Self {
        Self {
            connection: Connection::from_io(io, options),
            remote: None,
            proof: Proof::default(),
            is_private: false,
            is_trusted: false,
        }
    }

    /// The stream under it, for whoever passes bytes on instead of messages.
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

    /// Whether nobody but the two ends can read what goes over it.
    pub const fn is_private(&self) -> bool {
        self.is_private
    }

    /// Says that nobody but the two ends can read what goes over it. Only there credentials are sent, unless
    /// `nacp::Builder::expose_auth` is set.
    #[must_use]
    pub const fn private(mut self) -> Self {
        self.is_private = true;
        self
    }

    /// Says what it proves of its other end, for policies.
    #[must_use]
    pub fn proof(mut self, proof: Proof) -> Self {
        self.proof = proof;
        self
    }

    /// Says where the other end is, for policies and logs.
    #[must_use]
    pub fn remote(mut self, address: impl Into<String>) -> Self {
        self.remote = Some(address.into());
        self
    }
}

impl From<Connection> for Channel {
    fn from(connection: Connection) -> Self {
        let peer = connection.peer_addr();
        let is_loopback = peer.is_some_and(|addr| addr.ip().to_canonical().is_loopback());
        Self {
            remote: peer.map(|addr| addr.to_string()),
            proof: Proof::default(),
            is_private: is_loopback,
            is_trusted: is_loopback,
            connection,
        }
    }
}

impl From<io::Error> for TransportError {
    fn from(error: io::Error) -> Self {
        #[cfg(feature = "tls")]
        if let Some(error) = crate::tls::TlsError::of(&error) {
            return error.into();
        }
        Self::Io(error)
    }
}

/// Why a transport has no connection, or cannot listen.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TransportError {
    /// The text is no address of this transport.
    #[error("`{address}` is no address: {why}")]
    Address {
        /// The text.
        address: String,
        /// What is wrong with it.
        why: AddressError,
    },
    /// The name could not be resolved, or no address of it could be connected to.
    #[error(transparent)]
    Connect(#[from] nacp_transport_tcp::ConnectError),
    /// The operating system refused, or the other side did.
    #[error(transparent)]
    Io(io::Error),
    /// Something of a transport that is not ours.
    #[error(transparent)]
    Other(Box<dyn Error + Send + Sync>),
}

impl TransportError {
    /// Returns whether retrying is futile until an address, a certificate or a feature is changed.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Address { .. } => true,
            Self::Connect(error) => {
                matches!(error, nacp_transport_tcp::ConnectError::PortZero)
            }
            Self::Io(error) => error.kind() == io::ErrorKind::Unsupported,
            #[cfg(feature = "tls")]
            Self::Other(error) => error.is::<crate::TlsError>(),
            #[cfg(not(feature = "tls"))]
            Self::Other(_) => false,
        }
    }
}
