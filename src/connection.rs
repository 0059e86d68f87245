//! Addresses, transports, reconnects and the limits of links.
//!
//! The defaults dial and listen on sockets, and reconnect with backoff. Come here to tune that, to add TLS or a proxy, to test with a
//! [`MemoryTransport`], or to implement a [`Transport`].

pub use nacp_link::{Config, ConfigError, DialError, OverflowPolicy};
pub use nacp_net::{
    Channel, ConnectStage, Listener, MemoryTransport, OnRefused, Sockets, Stages, Target,
    TargetError, Transport, TransportError,
};
#[cfg(feature = "ws")]
pub use nacp_net::{HeaderError, Proxy, ProxyError, RequestHeaders, StreamableHttpError};
#[cfg(feature = "tls")]
pub use nacp_net::{Tls, TlsError};
pub use nacp_runtime::{Arrivals, CredentialError, Fabric, Reconnect};
