#![doc = include_str!("../README.md")]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(any(feature = "tls", feature = "ws"))]
mod accepting;
mod channel;
mod compat;
mod memory;
mod sockets;
mod stages;
mod target;
mod tcp;
#[cfg(feature = "tls")]
mod tls;
#[cfg(unix)]
mod unix;
#[cfg(feature = "ws")]
mod ws;

pub use channel::{Channel, Listener, OnRefused, Proof, Transport, TransportError};
pub use memory::MemoryTransport;
pub use sockets::Sockets;
pub use stages::{ConnectStage, Stages};
pub use target::{Target, TargetError};
#[cfg(feature = "tls")]
pub use tls::{Tls, TlsError};
