//! NACT over WebSocket (specification, section 14), for browsers and HTTP-only networks.
//!
//! Each binary message carries one [`nacp_proto`] frame. [`WebSocket`] presents them as a byte
//! stream, so a stream transport works over it with the same lanes, limits and memory accounting as
//! over TCP.
//!
//! ```
//! use nacp_transport_tcp::{Connection, Options};
//! use nacp_transport_ws::WebSocket;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // Any stream works, such as TCP or TLS.
//! let (near, far) = tokio::io::duplex(4096);
//! let (dialled, accepted) = tokio::join!(
//!     WebSocket::connect(near, "ws://example.org/nacp"),
//!     WebSocket::accept(far, |request| match request.uri().path() {
//!         "/nacp" => Ok(()),
//!         _ => Err(http::StatusCode::NOT_FOUND),
//!     }),
//! );
//! let connection = Connection::from_io(dialled?, &Options::default());
//! let other_end = Connection::from_io(accepted?, &Options::default());
//! # drop((connection, other_end));
//! # Ok(())
//! # }
//! ```
//!
//! # Streaming
//!
//! WebSocket libraries buffer whole messages. A frame can be 100 MiB, so any client could make the
//! server hold that much unaccounted memory. This crate uses
//! [`tungstenite`](tokio_tungstenite::tungstenite) only for the handshake and frame headers, and
//! streams message bodies as they arrive.
#![warn(missing_docs)]

mod handshake;
mod headers;
mod mask;
mod reading;
mod socket;
mod writing;

pub use handshake::{UpgradeError, is_same_origin, respond};
pub use headers::{HeaderError, RequestHeaders};
pub use http;
pub use socket::WebSocket;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
