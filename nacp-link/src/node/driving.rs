//! Creates a node, and hands out its work.

use std::sync::Arc;
use std::time::Instant;

use nacp_proto::Decl;
use slotmap::SlotMap;

use super::ending::Phase;
use super::evicted::EvictedLinks;
use super::gateway::{Fabric, ForeignSenders, Senders, Watchers};
use super::memory::Memory;
use super::registration::{Admission, Admitted, Dials};
use super::routing::{Absences, Gateways, Links, Refusals};
use super::users::Departed;
use super::{Node, declarations};
use crate::login::Logins;
use crate::out::Out;
use crate::{Config, ConfigError, Event, Transmit};

/// # Creating and polling
impl Node {
    /// Creates a node with no peers.
    ///
    /// `unix_ms` is the wall clock at `now` in milliseconds since 1970, for the informative time
    /// in messages. `seed` must be random in production, since ids come from it; the same seed and
    /// inputs give the same outputs.
    ///
    /// # Errors
    /// [`ConfigError`] names the invalid option.
    pub fn new(
        config: Config,
        now: Instant,
        unix_ms: f64,
        seed: [u8; 32],
    ) -> Result<Self, ConfigError> {
        config.validate()?;
        let brief_decl = declarations::in_brief(&config.decl);
        declarations::check(&brief_decl, &config)?;
        let mut out = Out::new(config.app_id.clone(), (now, unix_ms), seed);
        out.alias.clone_from(&config.alias);
        let fabric = (config.is_gateway && config.has_fabric).then(|| Fabric::new(&mut out));
        let memory = Memory::new(&config);
        out.sharing = memory.sharing();
        Ok(Self {
            memory,
            evicted: EvictedLinks::default(),
            watchers: Watchers::new(config.memory_limit()),
            senders: Senders::new(config.memory_limit()),
            foreign: ForeignSenders::new(),
            fabric: fabric.map(Box::new),
            instance: out.begin_instance(),
            config: Arc::new(config),
            brief_decl,
            alias_decl: Decl::default(),
            out,
            peers: SlotMap::with_key(),
            admission: Admission::default(),
            admitted: Admitted::default(),
            user_hash: None,
            departed: Departed::default(),
            dials: Dials::default(),
            logins: Logins::default(),
            links: Links::default(),
            gateways: Gateways::default(),
            refusals: Refusals::default(),
            absences: Absences::default(),
            phase: Phase::Running { flush_limit: None },
            delivery: None,
            deferred_updates: 0,
        })
    }

    /// Returns the next action for a transport.
    ///
    /// Pending ACKs and events from [`notify`](Self::notify) are flushed here. Feed a whole read, or several events,
    /// before polling, so that they are batched into one message.
    #[must_use = "a transmit that is dropped is lost"]
    #[inline]
    pub fn poll_transmit(&mut self) -> Option<Transmit> {
        let is_idle = !self.out.has_transmits();
        if self.out.has_touched() || (is_idle && self.has_deferred_work()) {
            self.finish_batch();
        }
        self.out.poll_transmit()
    }

    #[inline]
    fn has_deferred_work(&self) -> bool {
        self.deferred_updates > 0
            || self.out.has_acking()
            || self.fabric.is_some()
            || self.delivery.is_some()
            || !self.memory.is_ample()
    }

    fn finish_batch(&mut self) {
        self.update_touched();
        self.broadcast_if_due();
        if self.delivery.is_some() {
            self.check_delivery();
        }
        while let Some(peer) = self.out.next_acking() {
            if let Some(peer) = self.peers.get_mut(peer) {
                peer.acks_due(&mut self.out);
            }
        }
    }

    /// Returns the next event for the application.
    #[must_use = "an event that is dropped is lost"]
    #[inline]
    pub fn poll_event(&mut self) -> Option<Event> {
        let event = self.out.poll_event();
        if event.is_none() {
            self.departed.handle_drained();
        }
        event
    }

    /// When [`handle_timeout`](Self::handle_timeout) must be called next; `None` while there is no
    /// deadline. It may be earlier than anything is due.
    #[must_use = "without the timeout nothing ever expires"]
    #[inline]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.out.timers.next()
    }

    /// Returns how many events are waiting for [`poll_event`](Self::poll_event).
    pub fn events(&self) -> usize {
        self.out.events()
    }
}
