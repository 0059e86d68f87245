//! The node: it holds the parts of [`registration`], [`routing`], [`gateway`] and [`memory`], and routes inputs between them.
//!
//! A part owns its fields and deadlines, and never refers to the node.

// The API reference lists the methods in the order of these modules, so those that every driver needs come first.
mod driving;
mod peers;
mod receiving;

mod deadlines;
mod registration;
mod sending;
mod users;
mod visits;

mod apps;
mod capacity;
mod declarations;
mod draining;
mod ending;
mod evicted;
mod eviction;
mod gateway;
mod inspecting;
mod lifecycle;
mod liveness;
mod memory;
mod routing;
mod updating;

use std::sync::Arc;
use std::time::{Duration, Instant};

use nacp_proto::{AppId, Decl, Inbound, Instance, Native};
use slotmap::SlotMap;

use crate::ids::LinkKey;
use crate::link::Link;
use crate::login::Logins;
use crate::out::Out;
use crate::peer::{Peer, Stage};
use crate::report::Interest;
use crate::wire_level::WireLevel;
use crate::{Cause, Config, DialId, Event, PeerId, Source, Transmit};
pub use apps::{Apps, AppsMut};
use draining::Delivery;
pub use draining::Draining;
use ending::Phase;
use evicted::EvictedLinks;
use gateway::{Fabric, ForeignSenders, Senders, Watchers};
use memory::Memory;
pub use memory::MemoryUse;
use registration::{Admission, Admitted, Dials};
use routing::{Absences, Gateways, Links, Refusals};
pub use sending::{Calling, Jobs};
use users::Departed;
pub use users::{Caller, Users, UsersMut};
pub use visits::{Guest, Visits};

/// The ability by which apps behind a gateway introduce themselves.
const INTRODUCE: &str = "NApp.introduce";

/// Which side opened a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a connection has two ends")]
pub enum Origin {
    /// The peer dialled from this source.
    Accepted(Source),
    /// We dialled, for this attempt.
    Dialled(DialId),
}

/// The protocol state machine of one app.
///
/// A driver needs a dozen of its methods. The crate's example `blocking_server` shows the loop.
///
/// | Task | Methods |
/// | --- | --- |
/// | start | [`new`](Self::new) |
/// | dial | [`connect`](Self::connect); at its [`Event::Dial`], open the socket or call [`handle_dial_failed`](Self::handle_dial_failed) |
/// | report a connection | [`handle_connected`](Self::handle_connected), [`handle_disconnected`](Self::handle_disconnected) |
/// | read | [`handle_message`](Self::handle_message), and [`handle_progress`](Self::handle_progress) for a part of one |
/// | write | [`poll_transmit`](Self::poll_transmit), then [`handle_accepted`](Self::handle_accepted) |
/// | keep time | [`poll_timeout`](Self::poll_timeout), [`handle_timeout`](Self::handle_timeout) |
/// | call and serve | [`request`](Self::request), [`poll_event`](Self::poll_event), [`respond`](Self::respond) |
///
/// The node deals in whole messages. On a byte stream, frame them with [`Chunker`](nacp_proto::Chunker) and
/// [`FrameDecoder`](nacp_proto::FrameDecoder).
///
/// The node answers `NApp.heartbeat` and `NApp.introduce` itself. Other built-in abilities, such as `NApp.health`, arrive as an
/// [`Event::Request`]. Respond to them as to any unknown name, with the reason `no-processor`.
///
/// All methods fall into four groups:
/// - *inputs*, `handle_*`: network and timer events;
/// - *commands*, plain verbs: the application's requests;
/// - *outputs*, `poll_*`: work for the driver;
/// - *getters*.
///
/// Outputs keep their order, and need not be drained between calls. If `now` moves backwards, the node treats it as
/// unchanged.
#[derive(Debug)]
pub struct Node {
    config: Arc<Config>,
    /// The declarations of `config` as a register carries them.
    brief_decl: Decl,
    /// What it declares under its alias.
    alias_decl: Decl,
    instance: Instance,
    out: Out,
    /// Boxed, so that spare capacity costs little.
    peers: SlotMap<PeerId, Box<Peer>>,
    admission: Admission,
    admitted: Admitted,
    /// Without it, the node sends no user tags.
    user_hash: Option<fn(&str) -> [u8; 16]>,
    dials: Dials,
    logins: Logins,
    links: Links,
    gateways: Gateways,
    refusals: Refusals,
    absences: Absences,
    memory: Memory,
    evicted: EvictedLinks,
    /// The other gateways, if we share apps with them.
    fabric: Option<Box<Fabric>>,
    watchers: Watchers,
    senders: Senders,
    foreign: ForeignSenders,
    departed: Departed,
    phase: Phase,
    delivery: Option<Box<Delivery>>,
    /// Inputs since links and memory were last updated.
    deferred_updates: u8,
}

/// # Settings
impl Node {
    /// Returns the node's AppId.
    pub fn app_id(&self) -> &AppId {
        &self.config.app_id
    }

    /// Returns its configuration.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the id of this run of the node (specification, section 11).
    pub const fn instance(&self) -> Instance {
        self.instance
    }

    /// Enables `wire` 3 and 4 and batched bookkeeping, which make small calls cheaper. Call it before the first connection.
    ///
    /// The node then uses the compact envelope with directly connected apps that support it, and lets an ability's ACK wait up
    /// to 1 ms for the response that replaces it, and a response's ACK up to 500 ms for the next message (specification,
    /// section 3.3). In return, the driver must:
    ///
    /// - after each batch of inputs and commands, call [`poll_transmit`](Self::poll_transmit) until it returns `None`, before it
    ///   relies on [`poll_event`](Self::poll_event), [`poll_timeout`](Self::poll_timeout) or a getter;
    /// - call [`flush_acks`](Self::flush_acks) before it runs a handler that may block its timer.
    ///
    /// It has no effect under [`Evict`](crate::OverflowPolicy::Evict) and [`Strict`](crate::OverflowPolicy::Strict), where a
    /// delay could evict messages.
    pub fn enable_fast_path(&mut self) {
        self.out.wire = WireLevel::highest(&self.config);
    }

    /// Queues a connection's deferred ACKs for transmission now.
    pub fn flush_acks(&mut self, peer: PeerId) {
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.flush_acks(&mut self.out);
        }
    }

    /// Selects the reports to produce. Initially there are none.
    pub const fn set_interest(&mut self, interest: Interest) {
        self.out.set_interest(interest);
    }

    const fn is_running(&self) -> bool {
        matches!(self.phase, Phase::Running { .. })
    }
}

/// What only the layers above use, by subject. Each view borrows the node and has no state of its own.
#[doc(hidden)]
impl Node {
    #[inline]
    pub const fn apps(&self) -> Apps<'_> {
        Apps { node: self }
    }

    #[inline]
    pub const fn apps_mut(&mut self) -> AppsMut<'_> {
        AppsMut { node: self }
    }

    #[inline]
    pub const fn users(&self) -> Users<'_> {
        Users { node: self }
    }

    #[inline]
    pub const fn users_mut(&mut self) -> UsersMut<'_> {
        UsersMut { node: self }
    }

    #[inline]
    pub const fn visits(&mut self) -> Visits<'_> {
        Visits { node: self }
    }

    #[inline]
    pub const fn memory(&self) -> MemoryUse<'_> {
        MemoryUse { node: self }
    }

    #[inline]
    pub const fn calling(&mut self) -> Calling<'_> {
        Calling { node: self }
    }

    #[inline]
    pub const fn jobs(&mut self) -> Jobs<'_> {
        Jobs { node: self }
    }

    #[inline]
    pub const fn draining(&mut self) -> Draining<'_> {
        Draining { node: self }
    }
}
