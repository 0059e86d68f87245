#![doc = include_str!("../README.md")]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

mod address_order;
mod channel;
mod error;
#[cfg(any(feature = "tls", feature = "ws"))]
mod handshake;
mod headers;
#[cfg(feature = "ws")]
mod ip_range;
mod locality;
mod memory;
#[cfg(feature = "ws")]
mod proxy;
mod sockets;
mod stages;
#[cfg(any(feature = "http-sessions", feature = "streamable-http"))]
mod streamable;
mod target;
mod tcp;
#[cfg(feature = "tls")]
pub mod text;
#[cfg(feature = "tls")]
mod tls;
mod transport;
#[cfg(unix)]
mod unix;
mod url;
mod validity;
#[cfg(feature = "http-sessions")]
mod wind_down;
#[cfg(feature = "ws")]
mod ws;

pub use channel::{Channel, Proof};
#[cfg(feature = "ws")]
pub use error::ProxyError;
#[cfg(feature = "ws")]
pub use error::StreamableHttpError;
#[cfg(feature = "tls")]
pub use error::TlsError;
pub use error::TransportError;
pub use headers::HttpHeaders;
#[cfg(feature = "ws")]
pub use ip_range::{IpRange, IpRangeError};
pub use memory::MemoryTransport;
#[cfg(feature = "ws")]
pub use nacp_transport_ws::{HeaderError, RequestHeaders};
#[cfg(feature = "ws")]
pub use proxy::Proxy;
pub use sockets::Sockets;
pub use stages::{ConnectStage, Stages};
#[cfg(feature = "http-sessions")]
#[doc(hidden)]
pub use streamable::Sessions;
pub use target::{Target, TargetError};
#[cfg(feature = "tls")]
pub use tls::Tls;
pub use transport::{Listener, OnRefused, Transport};
pub use url::{Scheme, SocketUrl};
pub use validity::Validity;
#[cfg(feature = "http-sessions")]
#[doc(hidden)]
pub use wind_down::wind_down;
#[cfg(feature = "ws")]
pub use ws::{SharedPort, Upgrade};
