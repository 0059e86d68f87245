#![doc = include_str!("../README.md")]
//!
//! ## A call between two nodes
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
//! // The asker dials. Each node identifies the connection by its own `PeerId`.
//! let to = AppId::new("adder")?;
//! let dial = asker.connect(now, Some(to.clone()), None, None).ok_or("online already")?;
//! let at_asker = asker.handle_connected(now, Origin::Dialled(dial));
//! let at_adder = adder.handle_connected(now, Origin::Accepted(Source::Unknown));
//!
//! // Register first: without a link, a request fails with `no-route`.
//! let mut sum = None;
//! let mut asked = false;
//! for _ in 0..8 {
//!     // Feed each node's output to the other.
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
//! ## How a message survives a broken connection
//!
//! ```text
//!  Node ── who is who, and how reached
//!   ├── Link, one for each remote app ── Outbox: [ ack-pending │ in flight │ backlog ]
//!   └── Peer, one for each connection ── lanes, what the transport has accepted
//! ```
//!
//! A message is encoded once and appended to its link's outbox. Submission and acceptance by the transport advance two
//! cursors past it; its ACK or response removes it. A disconnect rewinds both cursors. After the reconnect, the outbox
//! is replayed in order with the same ids and bytes, and the receiver deduplicates it. The same holds behind a gateway,
//! where an introduction replaces the register.
//!
//! ## Driving a node
//!
//! Run one loop: feed what was read and accepted, call [`handle_timeout`](Node::handle_timeout) if
//! [`poll_timeout`](Node::poll_timeout) is due, drain [`poll_transmit`](Node::poll_transmit) and
//! [`poll_event`](Node::poll_event), then sleep. A late driver only causes delay. The driver must:
//!
//! - write each [`Transmit::Send`] in the order of its lane, or report that the connection ended;
//! - close a connection at [`Transmit::Close`], and read none between [`Transmit::Pause`] and [`Transmit::Resume`];
//! - count a [`Transmit::Progress`] as progress, if it limits how long a write may block;
//! - report acceptance with [`handle_accepted`](Node::handle_accepted), which opens windows and starts ACK timeouts;
//! - connect, or report the failure, for each [`Event::Dial`], and call
//!   [`handle_disconnected`](Node::handle_disconnected) when a connection ends;
//! - call [`handle_progress`](Node::handle_progress) while a large message arrives, which defers timeouts;
//! - call [`handle_authorized`](Node::handle_authorized) for each [`Event::Authorize`];
//! - [`respond`](Node::respond) to each [`Event::Request`], even if its handler panics.
#![warn(missing_docs)]

mod alias;
mod answer;
mod arena;
mod change;
mod config;
mod consumer;
mod dial_error;
mod event;
mod exposure;
mod extra_keys;
mod farewell;
mod grants;
mod ids;
mod info;
#[doc(hidden)]
pub mod internal;
mod leftovers;
mod lingering;
mod link;
mod local;
mod login;
mod members;
mod node;
mod out;
mod peer;
mod record;
mod relay_window;
mod report;
mod request;
mod retained;
mod rights;
mod sharing;
mod tell;
mod terms;
mod timers;
mod transmit;
mod undelivered;
mod user;
mod wire_level;

pub use answer::Answer;
#[doc(hidden)]
pub use answer::{ANSWER_LOST, is_handed_back};
pub use change::{Cause, LinkChange, LinkState};
#[doc(hidden)]
pub use config::Waits;
pub use config::{Admittance, Config, ConfigError, OverflowPolicy};
#[doc(hidden)]
pub use consumer::Consumer;
pub use dial_error::DialError;
#[doc(hidden)]
pub use event::Evidence;
pub use event::{Answered, Authorize, Event, Requested, Settlement, StreamEnd, Verdict};
#[doc(hidden)]
pub use exposure::{feeds_back, hears_requests};
pub use grants::{Allowed, Grants};
pub use ids::{AuthorizeId, DialId, PeerId, RunningId, StreamId, SubscriptionId, Token};
pub use info::{LinkInfo, NodeInfo, Times, Totals};
pub use leftovers::Leftovers;
pub use lingering::HandlerCharge;
#[doc(hidden)]
pub use link::SegmentLimits;
#[doc(hidden)]
pub use login::{KnownUser, Login};
#[doc(hidden)]
pub use members::{Members, MembersPage, Seen};
pub use nacp_proto::Source;
pub use nacp_queue::Load;
#[doc(hidden)]
pub use node::Caller;
pub use node::{Node, Origin};
#[doc(hidden)]
pub use peer::TRANSFER_PAUSE;
pub use report::{Interest, MessageReport, Reason, Report, Subject};
#[doc(hidden)]
pub use request::OPEN_STREAMS;
pub use request::Request;
#[doc(hidden)]
pub use retained::ArgumentCharge;
pub use rights::{JobAccess, JobAction, Rights, Wish};
#[doc(hidden)]
pub use tell::Tell;
pub use terms::{PolicyValue, Terms};
pub use transmit::Transmit;
pub use undelivered::{Refused, Undelivered};
pub use user::UserId;
#[doc(hidden)]
pub use user::{Role, User};
