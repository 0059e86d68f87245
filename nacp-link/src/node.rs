//! The node: it owns links and connections, and implements registration, routing and memory limits.

mod dialling;
mod ending;
mod eviction;
mod fabric;
mod gateway;
mod links;
mod liveness;
mod memory;
mod presence;
mod receiving;
mod registering;
mod sending;

use std::sync::Arc;
use std::time::{Duration, Instant};

use hashbrown::{HashMap, HashSet};
use nacp_proto::{
    Accepted, AppId, Close, Compact, Decl, Inbound, Instance, LinkId, MessageId, Native, PeerInfo,
    Register,
};
use nacp_queue::Load;
use slotmap::SlotMap;
use std::collections::VecDeque;

use crate::dial::Dial;
use crate::fabric::Fabric;
use crate::ids::LinkKey;
use crate::link::{BeatDue, Due, Link, Made, Turn, Way};
use crate::out::Out;
use crate::peer::{Ack, Peer, Stage, Submitter};
use crate::report::Interest;
use crate::timers::{Alarm, Timer};
use crate::watchers::Watchers;
use crate::{
    AuthorizeId, Cause, Config, ConfigError, DialError, DialId, Event, LinkInfo, LinkState,
    NodeInfo, OverflowPolicy, PeerId, Source, Token, Totals, Transmit, Wish,
};
use memory::Memory;

/// A timer this late means that the process was suspended and has unread input, so it is no
/// evidence against a peer.
const LATE: Duration = Duration::from_millis(50);

/// The most inputs that share one update of links and memory.
const MAX_DEFERRED_UPDATES: u8 = 32;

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
/// Its methods form four groups:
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
    instance: Instance,
    out: Out,
    /// Boxed, so that the map's spare room costs little; so are links.
    peers: SlotMap<PeerId, Box<Peer>>,
    /// Accepted peers that have not registered, the oldest first.
    unregistered: VecDeque<PeerId>,
    links: SlotMap<LinkKey, Box<Link>>,
    by_app: HashMap<AppId, LinkKey>,
    dials: SlotMap<DialId, Dial>,
    dial_of: HashMap<AppId, DialId>,
    /// Link ids that a connection attempt has announced before the link exists.
    link_ids: HashMap<AppId, LinkId>,
    /// Apps that [`connect`](Self::connect) was called for: those that are gateways are ours.
    chosen: HashSet<AppId>,
    /// Our gateways, in the order in which we got them.
    gateways: Vec<LinkKey>,
    /// What the policy is asked.
    asked: SlotMap<AuthorizeId, Asked>,
    memory: Memory,
    /// The other gateways, if we share apps with them.
    fabric: Option<Box<Fabric>>,
    watchers: Watchers,
    phase: Phase,
    /// Inputs since links and memory were last updated.
    deferred_updates: u8,
}

/// Whom the policy is asked about.
#[derive(Debug, Clone)]
enum Asked {
    /// The register that waits on this peer.
    Register(PeerId),
    /// An app that has introduced itself.
    Introduction(Introduced),
}

/// An introduction that has come by a gateway.
#[derive(Debug, Clone)]
struct Introduced {
    app: AppId,
    id: MessageId,
    gateway: LinkKey,
    peer: PeerId,
    native: Native,
    made: Made,
}

/// Whether the node takes calls.
#[derive(Debug)]
enum Phase {
    Running,
    /// Waits for the answers to its unregisters.
    Terminating {
        tokens: Vec<Token>,
        limit: Option<Instant>,
        alarm: Alarm,
    },
    Ended,
}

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
        let config = config.merge_legacy()?;
        let mut out = Out::new(config.app_id.clone(), (now, unix_ms), seed);
        let mut fabric = (config.is_gateway && config.has_fabric).then(|| Fabric::new(now));
        if let Some(fabric) = &mut fabric {
            out.timers.set(&mut fabric.alarm, Some(now));
        }
        let memory = Memory::new(&config);
        out.sharing = memory.sharing();
        Ok(Self {
            memory,
            watchers: Watchers::new(config.memory_limit()),
            fabric: fabric.map(Box::new),
            instance: out.instance(),
            config: Arc::new(config),
            out,
            peers: SlotMap::with_key(),
            unregistered: VecDeque::new(),
            links: SlotMap::with_key(),
            by_app: HashMap::new(),
            dials: SlotMap::with_key(),
            dial_of: HashMap::new(),
            link_ids: HashMap::new(),
            chosen: HashSet::new(),
            gateways: Vec::new(),
            asked: SlotMap::with_key(),
            phase: Phase::Running,
            deferred_updates: 0,
        })
    }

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

    /// Replaces the declarations that later registers and introductions carry.
    pub fn set_decl(&mut self, decl: Decl) {
        Arc::make_mut(&mut self.config).decl = decl;
    }

    /// Replaces the declarations of a linked app. Returns `false`, and changes nothing, if the app has not identified itself
    /// or `decl` exceeds [`Config::max_decl_bytes`].
    pub fn set_peer_decl(&mut self, now: Instant, app: &AppId, decl: Decl) -> bool {
        self.out.set_now(now);
        let fits = decl.encoded_len() <= self.config.max_decl_bytes;
        let Some(&key) = self.by_app.get(app) else {
            return false;
        };
        let Some(link) = self
            .links
            .get_mut(key)
            .filter(|link| fits && link.is_known())
        else {
            return false;
        };
        link.refresh(decl);
        if link.own_peer().is_some() {
            self.tell_of(app, true);
        }
        self.out.touch(key);
        self.update_touched();
        true
    }

    /// Returns what a linked native app announced; `None` if it is foreign or unknown.
    pub fn native_of(&self, app: &AppId) -> Option<&Native> {
        self.link_of(app)?.native()
    }

    /// Returns how many connections closed with [`Close::Refuse`] the driver may keep open until their peers close them. It
    /// equals [`Config::max_unregistered_peers`].
    pub fn max_lingering_peers(&self) -> usize {
        self.config.max_unregistered_peers
    }

    /// Enables `wire` 3 and batched bookkeeping, which make small calls cheaper. Call it before the first connection.
    ///
    /// The node then uses the compact envelope with directly connected apps that support it, and lets an ability's ACK wait up
    /// to 1 ms for the response that replaces it (specification, section 3.3). In return, the driver must:
    ///
    /// - after each batch of inputs and commands, call [`poll_transmit`](Self::poll_transmit) until it returns `None`, before it
    ///   relies on [`poll_event`](Self::poll_event), [`poll_timeout`](Self::poll_timeout) or a getter;
    /// - call [`flush_acks`](Self::flush_acks) before it runs a handler that may block its timer.
    ///
    /// It has no effect under [`OverflowPolicy::Evict`] and [`OverflowPolicy::Strict`], where a delay could evict messages.
    pub fn enable_fast_path(&mut self) {
        self.out.has_fast_path = !matches!(
            self.config.overflow,
            OverflowPolicy::Evict | OverflowPolicy::Strict
        );
    }

    /// Queues a connection's deferred ACKs for transmission now.
    pub fn flush_acks(&mut self, peer: PeerId) {
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.flush_acks(&mut self.out);
        }
    }

    /// Enables [`Event::Unsent`].
    pub const fn report_unsent(&mut self) {
        self.out.reports_unsent = true;
    }

    /// Returns whether the [permissions](Config::rights) allow the app this action.
    pub fn may(&self, app: &AppId, wish: Wish<'_>) -> bool {
        self.config.may(app, wish)
    }

    /// Returns whether a policy authenticates registers.
    pub fn has_policy(&self) -> bool {
        self.config.admittance == crate::Admittance::Ask
    }

    /// Selects the reports to produce. Initially there are none.
    pub const fn set_interest(&mut self, interest: Interest) {
        self.out.set_interest(interest);
    }

    // ---- outputs

    /// Returns the next action for a transport.
    ///
    /// Pending ACKs and events from [`notify`](Self::notify) are flushed here. Feed a whole read, or several events,
    /// before polling, so that they are batched into one message.
    #[must_use = "a transmit that is dropped is lost"]
    pub fn poll_transmit(&mut self) -> Option<Transmit> {
        if !self.out.has_touched()
            && let Some(transmit) = self.out.poll_transmit()
        {
            return Some(transmit);
        }
        self.update_touched();
        self.tell_first_news();
        while let Some(peer) = self.out.next_acking() {
            if let Some(peer) = self.peers.get_mut(peer) {
                peer.acks_due(&mut self.out);
            }
        }
        self.out.poll_transmit()
    }

    /// Returns the next event for the application.
    #[must_use = "an event that is dropped is lost"]
    pub fn poll_event(&mut self) -> Option<Event> {
        self.out.poll_event()
    }

    /// Returns how many events are waiting for [`poll_event`](Self::poll_event).
    pub fn events(&self) -> usize {
        self.out.events()
    }

    /// When [`handle_timeout`](Self::handle_timeout) must be called next; `None` while there is no
    /// deadline. It may be earlier than anything is due.
    #[must_use = "without the timeout nothing ever expires"]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.out.timers.next()
    }

    // ---- time

    /// Fires every deadline that is due at `now`, earliest first. Calling it late, early or
    /// without need is harmless.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.out.set_now(now);
        while let Some((at, timer)) = self.out.timers.due(now) {
            tracing::trace!(?timer, late = ?now.saturating_duration_since(at), "deadline");
            match timer {
                Timer::Link(key) => self.link_due(at, key),
                Timer::Peer(peer) => self.peer_due(peer),
                Timer::Dial(dial) => self.dial_due(dial),
                Timer::Acks => self.out.acks_due(),
                Timer::Beats => self.out.beats_due(),
                Timer::Fabric => self.fabric_due(at),
                Timer::Node => self.termination_due(),
            }
            self.update_touched();
        }
    }

    fn link_due(&mut self, at: Instant, key: LinkKey) {
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        let Some(due) = link.due(at, &mut self.out) else {
            return;
        };
        let late = self.out.now().saturating_duration_since(at);
        let is_late = late >= LATE && !link.has_looked_again(at);
        match due {
            Due::Grace => self.drop_link(key, Cause::GraceEnded),
            Due::Leaving => self.drop_link_and_close(key, Cause::Disconnecting, Close::Abort),
            Due::Ack => self.limit_passed(key, Cause::AckTimeout, is_late),
            Due::HeartbeatLimit => self.limit_passed(key, Cause::HeartbeatTimeout, is_late),
            Due::Heartbeat => match link.beat_due(&self.out) {
                BeatDue::Free => {
                    link.renew_sentinel(&mut self.out);
                    self.beat(key, None);
                }
                BeatDue::Unanswered => self.limit_passed(key, Cause::HeartbeatTimeout, is_late),
                BeatDue::Waits => {}
            },
            Due::Introduction => self.send_introduction(key, None),
            Due::Sentinel if is_late => link.look_again(&self.out),
            Due::Sentinel => link.sentinel_checked(false, &mut self.out),
            Due::Call => link.call_timed_out(&mut self.out),
            // Whatever is due has the link looked at.
            Due::Room => {}
        }
    }

    /// Sends a heartbeat. With a `limit`, it is a probe that must be answered within that time.
    fn beat(&mut self, key: LinkKey, limit: Option<Duration>) {
        if let Some(link) = self.links.get_mut(key)
            && let Some(peer) = link.peer().and_then(|peer| self.peers.get_mut(peer))
        {
            link.beat(limit, peer, &mut self.out);
        }
    }

    /// Is the connection of this app alive? That is known within `takeover_probe`.
    fn challenge(&mut self, key: LinkKey) {
        let (link, limit) = (self.links.get(key), self.config.takeover_probe);
        let is_probed = link.is_none_or(|link| link.own_peer().is_none() || link.is_probing());
        if !is_probed && !limit.is_zero() {
            self.beat(key, Some(limit));
        }
    }

    // ---- what follows from every input and command

    /// Lets go out what may, sets the alarms of the links that have changed, and sees to it that there is memory left.
    fn update_touched(&mut self) {
        self.deferred_updates = 0;
        loop {
            self.update_links();
            if !self.relieve() {
                return;
            }
        }
    }

    /// Leaves the update to `poll_transmit` if the input was small, so that it runs once per batch.
    fn update_or_defer(&mut self, is_small: bool) {
        self.deferred_updates += 1;
        if !(is_small && self.out.has_fast_path) || self.deferred_updates >= MAX_DEFERRED_UPDATES {
            self.update_touched();
        }
    }

    fn update_links(&mut self) {
        while let Some(key) = self.out.next_touched() {
            let Some(link) = self.links.get_mut(key) else {
                continue;
            };
            link.send_joined(&mut self.out);
            link.send_reports(&mut self.out);
            link.weigh();
            link.tell_room(&mut self.out);
            link.set_alarm(&mut self.out);
            if let Some(peer) = link.wants_turn()
                && self
                    .peers
                    .get_mut(peer)
                    .is_some_and(|peer| peer.line_up(key))
            {
                self.write(peer);
            }
        }
    }

    /// The links that wait at a peer hand it their records in turn, while it has room.
    fn write(&mut self, peer: PeerId) {
        let Some(peer) = self.peers.get_mut(peer) else {
            return;
        };
        while let Some(key) = peer.first_in_line() {
            let link = self.links.get_mut(key);
            let Some(link) = link.filter(|link| link.peer() == Some(peer.id())) else {
                peer.leave_line();
                continue;
            };
            match link.submit(peer, &mut self.out) {
                Turn::Sent => peer.pass_turn(),
                // It stays the first, so that a large message gets its room.
                Turn::NoRoom => return,
                Turn::Done => {
                    peer.leave_line();
                    if link.is_foreign() {
                        // The sentinel's timeout may have started.
                        link.set_alarm(&mut self.out);
                    }
                }
            }
        }
    }

    // ---- peers

    /// Adds a new connection. It is closed at once if it exceeds a limit.
    pub fn handle_connected(&mut self, now: Instant, origin: Origin) -> PeerId {
        self.out.set_now(now);
        let source = match origin {
            Origin::Accepted(source) => source,
            Origin::Dialled(_) => Source::Unknown,
        };
        let account = self.memory.of_source(source);
        let id = self
            .peers
            .insert_with_key(|id| Box::new(Peer::new(id, source, account)));
        self.out.connected(id);
        let has_peer = |link: &Link| link.own_peer().is_some();
        let is_over = self.peers.len() > self.config.max_peers && !self.thin_out(has_peer);
        if is_over {
            self.out.peer_error(id, "limit-reached");
        }
        match origin {
            Origin::Accepted(_) if !is_over && self.is_running() => self.admit_unregistered(id),
            Origin::Dialled(dial) if !is_over && self.is_running() => self.send_register(id, dial),
            Origin::Accepted(_) | Origin::Dialled(_) => {
                self.close_peer(id, Close::Abort);
                if let Origin::Dialled(dial) = origin {
                    self.fail_dial(dial, DialError::TransportClosed);
                }
            }
        }
        self.update_touched();
        id
    }

    fn peer_due(&mut self, id: PeerId) {
        let Some(peer) = self.peers.get_mut(id) else {
            return;
        };
        if !peer.is_due(&mut self.out) {
            return;
        }
        if let Stage::Unregistered { link, .. } = peer.stage() {
            let link = *link;
            return self.drop_link(link, Cause::Unregistered);
        }
        self.close_for(id, "handshake-timeout");
    }

    /// Reports that a connection has ended. Optional after [`Transmit::Close`]. `fault` is the
    /// reason code if the transport closed it for a protocol error.
    pub fn handle_disconnected(&mut self, now: Instant, peer: PeerId, fault: Option<&'static str>) {
        self.out.set_now(now);
        if let Some(reason) = fault.filter(|_| self.peers.contains_key(peer)) {
            self.out.peer_error(peer, reason);
        }
        match self.forget_peer(peer) {
            None | Some(Stage::New | Stage::Applying(_)) => {}
            Some(Stage::Dialled { dial, .. }) => self.fail_dial(dial, DialError::TransportClosed),
            // A reset may be the other side's end as well as the line's.
            Some(Stage::Bound(link)) => match fault {
                None | Some("transport-error") => self.take_offline(link, Cause::Disconnected),
                Some(_) => self.take_offline(link, Cause::Fault),
            },
            Some(Stage::Unregistered { link, .. }) => self.drop_link(link, Cause::Unregistered),
        }
        self.update_touched();
    }

    /// Closes a peer, whatever it was for.
    fn close_peer(&mut self, id: PeerId, how: Close) {
        if let Some(peer) = self.peers.get_mut(id) {
            peer.close(how, &mut self.out);
            self.forget_peer(id);
        }
    }

    /// Closes a connection for a peer fault, and reports it.
    fn close_for(&mut self, id: PeerId, why: &'static str) {
        self.out.peer_error(id, why);
        self.close_peer(id, Close::Abort);
    }

    /// Takes a peer out of the books; how far it had come.
    fn forget_peer(&mut self, id: PeerId) -> Option<Stage> {
        let mut peer = *self.peers.remove(id)?;
        self.out.disconnected(id);
        if peer.is_unregistered() {
            self.unregistered.retain(|other| *other != id);
        }
        if let Some(asked) = peer.applicant().and_then(|applicant| applicant.asked) {
            self.asked.remove(asked);
        }
        Some(peer.enter(Stage::New, None, &mut self.out))
    }

    /// Reports how many messages of each lane the transport has accepted on this connection in total.
    ///
    /// Reports may be delayed or repeated; only a higher total counts. Make the last one before
    /// [`handle_disconnected`](Self::handle_disconnected).
    pub fn handle_accepted(&mut self, now: Instant, peer: PeerId, accepted: Accepted) {
        self.out.set_now(now);
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        while let Some(link) = known.accept_control(accepted.control, &mut self.out) {
            if let Some(link) = self.links.get_mut(link) {
                link.beat_accepted(&mut self.out);
            }
        }
        while let Some(of) = known.accept_bulk(accepted.bulk) {
            if let Submitter::Record {
                link,
                place,
                connection,
            } = of
                && let Some(link) = self.links.get_mut(link)
            {
                link.accepted(place, connection, &mut self.out);
            }
        }
        if let Some(link) = known.farewell_accepted() {
            self.drop_link(link, Cause::Unregistered);
        }
        self.write(peer);
        self.update_touched();
    }

    /// Reports that a bulk message can never be sent. `index` is its position, from zero, in this connection's bulk
    /// lane.
    pub fn handle_send_failed(&mut self, now: Instant, peer: PeerId, index: u64) {
        self.out.set_now(now);
        let submitted = self.peers.get(peer).and_then(|peer| peer.submitted(index));
        if let Some(Submitter::Record {
            link,
            place,
            connection,
        }) = submitted
            && let Some(link) = self.links.get_mut(link)
        {
            link.send_failed(place, connection, &mut self.out);
        }
        self.update_touched();
    }

    // ---- getters

    /// Returns a snapshot of the node.
    pub fn info(&self) -> NodeInfo {
        let mut info = NodeInfo {
            peers: self.peers.len(),
            unregistered_peers: self
                .peers
                .values()
                .filter(|peer| peer.is_unregistered())
                .count(),
            links: self.links.len(),
            memory: self.memory.used(),
            ..NodeInfo::default()
        };
        let add = |sum: &mut Load, part: Load| {
            sum.count += part.count;
            sum.bytes = sum.bytes.saturating_add(part.bytes);
        };
        for link in self.links() {
            add(&mut info.backlog, link.backlog);
            add(&mut info.in_flight, link.in_flight);
            add(&mut info.ack_pending, link.ack_pending);
            info.calls += link.calls;
            info.running += link.running;
            info.subscriptions += link.subscriptions;
            info.streams += link.streams;
        }
        info
    }

    pub(crate) fn armed_timers(&self) -> usize {
        self.out.timers.len()
    }

    /// Returns a snapshot of each link, in no particular order.
    pub fn links(&self) -> impl Iterator<Item = LinkInfo> + '_ {
        self.links.values().map(|link| self.link_info(link))
    }

    /// Returns a snapshot of the link to one app.
    pub fn link(&self, app: &AppId) -> Option<LinkInfo> {
        self.link_of(app).map(|link| self.link_info(link))
    }

    /// Returns the directly connected apps and their register information.
    pub fn online(&self) -> impl Iterator<Item = (&AppId, &PeerInfo)> {
        let links = self.links.values();
        links.filter_map(|link| Some((link.app(), self.here(link.app())?)))
    }

    /// Returns the register information of a directly connected app.
    pub fn here(&self, app: &AppId) -> Option<&PeerInfo> {
        let link = self.link_of(app)?;
        let is_here = link.state() == LinkState::Online && link.gateway().is_none();
        link.peer_info().filter(|_| is_here)
    }

    /// Returns this node's native gateways that are online.
    pub fn gateways(&self) -> impl Iterator<Item = &AppId> {
        let links = self.gateways.iter().filter_map(|key| self.links.get(*key));
        links.filter_map(|link| {
            let info = self.here(link.app())?;
            info.native.is_some().then(|| link.app())
        })
    }

    /// Whether it forwards messages between other apps.
    pub fn is_gateway(&self) -> bool {
        self.config.is_gateway
    }

    /// Returns how many messages to a connection's app are queued or unacknowledged.
    pub fn unacknowledged(&self, peer: PeerId) -> usize {
        self.link_at(peer).map_or(0, Link::waiting)
    }

    /// Returns whether more messages to a connection's app are likely to follow soon, so that delaying a write may batch them.
    pub fn is_busy(&self, peer: PeerId) -> bool {
        self.link_at(peer).is_some_and(Link::is_busy)
    }

    fn link_at(&self, peer: PeerId) -> Option<&Link> {
        let Stage::Bound(key) = self.peers.get(peer)?.stage() else {
            return None;
        };
        self.links.get(*key).map(Box::as_ref)
    }

    /// Returns the state of the link to one app.
    pub fn link_state(&self, app: &AppId) -> Option<LinkState> {
        self.link_of(app).map(Link::state)
    }

    fn link_info(&self, link: &Link) -> LinkInfo {
        let gateway = link.gateway().and_then(|gateway| self.links.get(gateway));
        link.info(gateway.map(|gateway| gateway.app().clone()))
    }

    /// Returns the counters since the node was created.
    pub const fn totals(&self) -> &Totals {
        &self.out.totals
    }

    const fn is_running(&self) -> bool {
        matches!(self.phase, Phase::Running)
    }
}
