//! NACT over TCP: encoded messages in, batches of decoded messages out.
//!
//! This crate carries [`nacp_proto`] messages between two peers. Apps, links and protocol timers
//! belong to the layers above it.
//!
//! ```
//! use nacp_proto::{AppId, Body, Message, MessageId};
//! use nacp_transport_tcp::{Address, Close, Lane, Listener, Options, connect};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let options = Options::default();
//! let listener = Listener::bind(&Address::to_listen_on("127.0.0.1:0")?, options.clone()).await?;
//! let address = listener.local_addr().into();
//!
//! let (dialled, accepted) = tokio::join!(connect(&address, &options), listener.accept());
//! let (sender, _, writer) = dialled?.split();
//! let (_replies, mut receiver, replier) = accepted.split();
//! tokio::spawn(writer.run(|accepted| println!("accepted by the system: {accepted:?}")));
//! tokio::spawn(replier.run(|_| ()));
//!
//! let message = Message {
//!     id: MessageId::new("first")?,
//!     from: AppId::new("a")?,
//!     to: AppId::new("b")?,
//!     time: None,
//!     body: Body::Unregister,
//! };
//! sender.queue(Lane::Bulk, message.encode())?;
//! sender.flush();
//!
//! let batch = receiver.recv().await?.ok_or("closed")?;
//! assert_eq!(batch.messages.remove(0).decoded.into_message(), Some(message));
//!
//! sender.close(Close::Flush);
//! assert!(receiver.recv().await?.is_none());
//! # Ok(())
//! # }
//! ```
//!
//! # Concepts
//!
//! ```text
//!   queue ──> control lane ─┐                       ┌─> Batch of messages
//!   queue ──> bulk lane ────┴─> flush ─> socket ─> recv, with progress
//!                                │ what it does not take at once
//!                                └─> WriterTask ─> socket
//! ```
//!
//! A [`Connection`] splits into a [`Sender`], a [`Receiver`] and a [`WriterTask`]. Queueing is
//! separate from writing, so that many messages share one system call and cancelling a send cannot
//! truncate a frame. Flushing writes from the calling thread, which avoids a task switch while the
//! socket is writable. The connection is read only during [`Receiver::recv`].
//!
//! # Guarantees and limits
//!
//! A queued message is written completely, or the connection ends. Each lane preserves order. The
//! caller must bound the send queue; [`Options`] bounds received data. [`Fault::reason`] returns
//! the reason codes of the specification (`docs/protocol.md`, section 2). Control messages cannot
//! overtake data that is already in the operating system's send buffer (section 7).
#![warn(missing_docs)]

mod address;
mod budget;
mod compat;
mod connect;
mod connection;
#[doc(hidden)]
pub mod deadline;
mod fault;
mod gauge;
mod io;
mod lanes;
mod listener;
mod lock;
mod msg_ids;
mod options;
mod outbox;
mod receiver;
mod reuse;
mod sender;
mod shared;
mod socket;
mod write_batch;
mod writer;
mod writer_task;

pub use nacp_proto::{Accepted, Close, Inbound, Lane};

pub use address::{Address, AddressError};
#[doc(hidden)]
#[expect(deprecated, reason = "the API of 0.1")]
pub use compat::{MemoryBudget, MemoryShare};
pub use connect::{Attempt, ConnectError, connect, connect_to, connect_to_any, resolve};
pub use connection::Connection;
pub use fault::Fault;
pub use gauge::LayeredStream;
pub use lanes::{QueueError, Refusal};
pub use listener::Listener;
pub use options::Options;
pub use receiver::{Batch, Receiver};
pub use sender::Sender;
pub use writer_task::WriterTask;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
