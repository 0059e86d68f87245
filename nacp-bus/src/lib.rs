//! An event bus with wildcard patterns matched by a trie, generic over the payload.
//!
//! The bus dispatches named events to callbacks and streams within one process. It does not depend on
//! a payload format, an async runtime or a transport.
//!
//! # Example
//!
//! ```
//! use std::num::NonZeroUsize;
//! use nacp_bus::{EventBus, Pattern};
//!
//! let bus = EventBus::new();
//!
//! // A callback runs on the emitting thread.
//! let id = bus.listen(&Pattern::parse("sensor:*:temperature")?, |event| {
//!     assert!(event.name().starts_with("sensor:"));
//!     assert!(*event.payload() < 100.0);
//! });
//!
//! // A stream buffers events for a task to read later.
//! let mut stream = bus.stream(&Pattern::parse("sensor:kitchen:*")?, NonZeroUsize::MIN);
//!
//! assert_eq!(bus.emit("sensor:kitchen:temperature", &21.5).called(), 2);
//! assert_eq!(bus.emit("sensor:kitchen:humidity", &40.0).called(), 1);
//!
//! // The capacity is one, so the first event was dropped and counted as missed.
//! let item = stream.try_recv()?;
//! assert_eq!((&*item.name, item.payload, item.missed), ("sensor:kitchen:humidity", 40.0, 1));
//!
//! bus.off(id);
//! drop(stream);
//! assert!(!bus.has_listener("sensor:kitchen:temperature"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Names and patterns
//!
//! A name consists of segments separated by `:`. In a [`Pattern`], a segment that is exactly `*`
//! matches any one segment. There is no multi-segment wildcard.
//!
//! | pattern | matches | does not match |
//! | --- | --- | --- |
//! | `a:*:c` | `a:b:c`, `a::c`, `a:*:c` | `a:c`, `a:b:b:c`, `a:b:c:` |
//! | `*` | `a`, the empty name | `a:b`, `:` |
//! | `a:b*` | `a:b*` | `a:bc` |
//! | `**` | `**` | `a` |
//!
//! Any string is a valid name, and names are compared byte for byte. [`escape_segment`] converts a
//! string that may contain `:` or `*` to a single segment.
//!
//! # Structure
//!
//! ```text
//!  EventBus      listen, off, emit; one lock, callbacks outside of it
//!   │  EventStream   a listener with a bounded queue
//!   ▼
//!  Matcher       pattern -> value, found by name; no lock, no callback
//!   ▼
//!  Pattern       parsed once; matches
//! ```
//!
//! Exact patterns are found with one hash of the whole name. Wildcard patterns form a trie, which is
//! walked level by level through the nodes that match so far. For `a:b:c`:
//!
//! ```text
//!  root ── a ──── * ──── c     a:*:c     1st level   a, *
//!     │     └──── b ──── *     a:b:*     2nd level   a:*, a:b, *:b
//!     └─── * ──── b ──── c     *:b:c     3rd level   a:*:c, a:b:*, *:b:c (the matches)
//! ```
//!
//! # Guarantees and limits
//!
//! - Listeners run on the emitting thread, in registration order. Callbacks may re-enter the bus; see
//!   [`EventBus`](EventBus#delivery).
//! - Removing a listener does not wait for emits on other threads; see [`EventBus::off`].
//! - A panic in one listener does not affect the emitter or other listeners.
//! - The cost of an emit depends on the name and the matches, not on the number of listeners; see
//!   [`Matcher`].
//! - Streams are bounded, never block an emit, and count the events they drop.
//! - No input causes a panic, and there is no unsafe code.
//! - The number of listeners is not limited.
//!
//! The crate has no Cargo features.
#![warn(missing_docs)]

mod bus;
mod compat;
mod matcher;
mod pattern;
mod segment;
mod stream;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

pub use bus::{Emitted, Event, EventBus, ListenerId, ListenerPanic};
#[doc(hidden)]
#[expect(deprecated, reason = "the API of 0.1")]
pub use compat::{InsertError, Interest, Subscriptions};
pub use matcher::{Key, Matcher};
pub use pattern::{Pattern, PatternError, Segment};
pub use segment::{escape_segment, unescape_segment};
pub use stream::{EventStream, StreamItem, TryRecvError};
