//! The NACP node without I/O: links, timers, replay, gateways.
//!
//! A [`Node`] is the whole protocol as a plain data structure. It is fed with what happened (a
//! connection came, a message was read, time has passed) and with what the application wants; it is
//! drained of what has to be done next. It opens no socket, reads no clock, spawns no task and locks
//! nothing: those are its driver's. The crate `nacp` is one such driver, for tokio.
//!
//! ```
//! use std::time::Instant;
//!
//! use nacp_link::{
//!     Answer, Config, Event, Node, Origin, PeerId, Request, Settlement, Source, Token, Transmit,
//! };
//! use nacp_proto::{AppId, Headers, Inbound, Message, Payload, RequestKind};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let now = Instant::now();
//! let mut asker = Node::new(Config::new(AppId::new("asker")?), now, 0.0, [1; 32])?;
//! let mut adder = Node::new(Config::new(AppId::new("adder")?), now, 0.0, [2; 32])?;
//!
//! // The asker dials: to the nodes a connection is a name that both ends have for it.
//! let to = AppId::new("adder")?;
//! let dial = asker.connect(now, Some(to.clone()), None, None).ok_or("online already")?;
//! let at_asker = asker.handle_connected(now, Origin::Dialled(dial));
//! let at_adder = adder.handle_connected(now, Origin::Accepted(Source::Unknown));
//!
//! // A request needs a link, which comes with the app: before, it would end `no-route`.
//! let mut sum = None;
//! let mut asked = false;
//! for _ in 0..8 {
//!     // Whatever one end wants to send, the other end is fed with.
//!     carry(now, &mut asker, at_adder, &mut adder)?;
//!     carry(now, &mut adder, at_asker, &mut asker)?;
//!
//!     while let Some(event) = adder.poll_event() {
//!         if let Event::Request(request) = event {
//!             let (a, b): (i64, i64) = request.payload.decode()?;
//!             adder.respond(now, &request.running, Answer::ok(Payload::new(&(a + b))?), None);
//!         }
//!     }
//!     while let Some(event) = asker.poll_event() {
//!         match event {
//!             Event::Link(_) if !asked => {
//!                 asked = true;
//!                 let request = Request {
//!                     to: to.clone(),
//!                     kind: RequestKind::Ability,
//!                     target: "add".into(),
//!                     payload: Payload::new(&(1, 2))?,
//!                     limit: None,
//!                     key: None,
//!                     headers: Headers::default(),
//!                 };
//!                 asker.request(now, &request, Token(7))?;
//!             }
//!             Event::Settled { token: Token(7), settlement: Settlement::Answered(answered) } => {
//!                 sum = Some(answered.response.payload.decode::<i64>()?);
//!             }
//!             _ => {}
//!         }
//!     }
//! }
//! assert_eq!(sum, Some(3));
//!
//! fn carry(now: Instant, from: &mut Node, at: PeerId, to: &mut Node) -> Result<(), Box<dyn std::error::Error>> {
//!     while let Some(transmit) = from.poll_transmit() {
//!         let Transmit::Send { encoded, .. } = transmit else { continue };
//!         let bytes = encoded.to_bytes();
//!         let decoded = Message::decode(&bytes)?;
//!         to.handle_message(now, at, Inbound { bytes, decoded });
//!     }
//!     Ok(())
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # How a message survives a broken connection
//!
//! ```text
//!  Node ── who is who, and how reached
//!   ├── Link, one for each remote app ── Outbox: [ ack-pending │ in flight │ backlog ]
//!   └── Peer, one for each connection ── lanes, what the transport has accepted
//! ```
//!
//! A message is encoded once and put at the end of its link's outbox. Handing it to a transport, and the
//! transport's taking it, move two marks over it; its ACK takes it out, and so does its answer, which implies
//! the ACK. A lost connection sets both marks back to the start. When the app is back, everything goes out
//! again: in its old order, with its old ids and bytes, so that the other side acknowledges repeats and
//! handles none twice. Behind a gateway all this is the same; an introduction takes the place of the register.
//!
//! # Driving a node
//!
//! One loop, in this order: feed what was read and accepted, call
//! [`handle_timeout`](Node::handle_timeout) if [`poll_timeout`](Node::poll_timeout) has come, drain
//! [`poll_transmit`](Node::poll_transmit) and [`poll_event`](Node::poll_event), sleep. A driver that is
//! late or lazy delays things; it breaks nothing. What it owes the node:
//!
//! - each [`Transmit::Send`] is written in the order of its lane, or its peer is reported ended;
//! - the totals of what was accepted, by [`handle_accepted`](Node::handle_accepted): without them
//!   windows stay shut, and ACK limits do not begin;
//! - a connection, or its failure, for each [`Event::Dial`], and
//!   [`handle_disconnected`](Node::handle_disconnected) when one ends;
//! - [`handle_progress`](Node::handle_progress) while a large message arrives: it is a sign of life;
//! - [`handle_authorized`](Node::handle_authorized) for each [`Event::Authorize`];
//! - an answer to each [`Event::Request`] by [`respond`](Node::respond), also when its handler panicked or
//!   gave none.
//!
//! # Guarantees and limits
//!
//! - Every token that was taken settles exactly once. `undelivered` is not `never handled`.
//! - Within one instance of the other side, a reliable message is handled at most once; while that
//!   instance comes back within the grace, what was taken is handled, unless its token says why not.
//! - What a peer sends costs at most that peer: nothing panics, and no table passes its cap.
//! - Work per message does not grow with links or queue depth; deadlines cost O(log n).
//! - The same seed and the same inputs give the same outputs.
//!
//! The rules are those of the specification,
//! [`docs/protocol.md`](https://github.com/nacp-rs/nacp/blob/main/docs/protocol.md).
#![warn(missing_docs)]

mod answer;
mod change;
mod compat;
mod config;
mod dial;
mod dial_error;
mod event;
mod exposure;
mod fabric;
mod ids;
mod info;
mod legacy_wire;
mod link;
mod members;
mod node;
mod out;
mod peer;
mod record;
mod report;
mod request;
mod rights;
mod tell;
mod timers;
mod transmit;
mod undelivered;
mod watchers;

pub use answer::{ANSWER_LOST, Answer};
pub use change::{Cause, LinkChange, LinkState};
#[doc(hidden)]
#[expect(deprecated, reason = "the API of 0.1")]
pub use compat::{Accepted, Close, Inbound, Lane, LinkSnapshot, NodeSnapshot, Table, Trust};
pub use config::{Admittance, Config, ConfigError, OverflowPolicy};
pub use dial_error::DialError;
pub use event::{Answered, Authorize, Event, Requested, Settlement, StreamEnd, Verdict};
pub use ids::{AuthorizeId, DialId, PeerId, RunningId, StreamId, SubscriptionId, Token};
pub use info::{LinkInfo, NodeInfo, Times, Totals};
pub use members::{Members, MembersPage, Seen};
pub use nacp_proto::Source;
pub use nacp_queue::Load;
pub use node::{Node, Origin};
pub use report::{Interest, MessageReport, Reason, Report, Subject};
pub use request::Request;
pub use rights::{JobAccess, JobAction, Rights, Wish};
pub use tell::Tell;
pub use transmit::Transmit;
pub use undelivered::{Refused, Undelivered};
