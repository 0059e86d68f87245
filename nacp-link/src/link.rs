//! The state kept for one remote app, whether it is reached directly or through a gateway.
//!
//! [`sending`] encodes a message once and appends it to the outbox, and [`Link::submit`] hands it to a transport. It
//! stays until its ACK or response arrives. [`Link::go_offline`] rewinds the outbox, and [`Link::come_online`] replays
//! it in order with the same ids, by which the receiver deduplicates. [`session`] detects whether the app has lost its
//! state.

// What it consists of.
mod calls;
mod early;
mod heartbeat;
mod introduction;
mod items;
mod lifecycle;
mod sentinel;
mod served;
mod streams;
mod suspicion;

// What it does.
mod abandoning;
mod beating;
mod compact;
mod delays;
mod incoming;
mod joining;
mod overflow;
mod probes;
mod progress;
mod sending;
mod session;
mod settling;
mod submitting;
mod telling;
mod weight;

pub(crate) use beating::{BeatDue, HEARTBEAT};
pub(crate) use compact::fast_wire;
pub(crate) use introduction::Made;
pub(crate) use sending::{signal_body, subscribe_body};
pub(crate) use submitting::Turn;
pub(crate) use weight::Unread;

use std::sync::Arc;
use std::time::{Duration, Instant};

use nacp_proto::{Account, AppId, Charge, Decl, LinkId, MessageId, Native, PeerInfo};
use nacp_queue::{Caps, Load, Outbox, Part, Received};

use crate::ids::{LinkKey, RunningId, StreamId, SubscriptionId};
use crate::legacy_wire::LegacySession;
use crate::link::abandoning::Abandoned;
use crate::link::calls::Calls;
use crate::link::delays::Delay;
use crate::link::early::Early;
use crate::link::heartbeat::Heartbeat;
use crate::link::introduction::Introduction;
use crate::link::joining::Joining;
use crate::link::probes::Probes;
use crate::link::sentinel::Sentinel;
use crate::link::served::Served;
use crate::link::streams::Streams;
use crate::link::suspicion::Suspicion;
use crate::link::weight::{Neighbours, cost_of};
use crate::out::Out;
use crate::record::Record;
use crate::report::Reason;
use crate::timers::{Alarm, Timer};
use crate::{Cause, Config, Event, LinkChange, LinkInfo, LinkState, PeerId, Token, Undelivered};

/// Ids of the app's messages that are remembered, to recognise repeats.
const RECEIVED: usize = 4096;

/// A limit that falls due while the other side shows life, or while this node was late, is looked at again
/// so much later.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// How an app is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Way {
    /// By which messages to it leave.
    pub(crate) peer: PeerId,
    /// The gateway whose peer that is; `None` if it is the app's own.
    pub(crate) gateway: Option<LinkKey>,
    /// The largest message that this way takes.
    pub(crate) max_message_bytes: u64,
}

/// What is due on a link. At one instant, what stands first comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Due {
    /// The grace has ended.
    Grace,
    /// The answer to our unregister has not come.
    Leaving,
    /// A record has not been acknowledged.
    Ack,
    /// A heartbeat has not been acknowledged, or a probe not answered.
    HeartbeatLimit,
    /// The next heartbeat.
    Heartbeat,
    /// The next introduction.
    Introduction,
    /// A foreign app does not say whether it knows us.
    Sentinel,
    /// The limit of a call.
    Call,
    /// There may be room again.
    Room,
}

/// We have unregistered, or are about to.
#[derive(Debug)]
struct Leaving {
    tokens: Vec<Token>,
    limit: Option<Instant>,
}

#[derive(Debug)]
pub(crate) struct Link {
    key: LinkKey,
    app: AppId,
    /// Our random id for the link, sent to the app (specification, section 11).
    id: LinkId,
    /// The app's register information; `None` until it has identified itself.
    info: Option<PeerInfo>,
    /// The last session that another instance of the app has replaced. Its process may be alive, and unaware.
    displaced: Option<Box<Native>>,
    state: LinkState,
    /// While it is online.
    way: Option<Way>,
    /// Whether the link has ever been reported as online.
    was_online: bool,
    /// When an offline link is dropped.
    grace: Option<Instant>,
    leaving: Option<Box<Leaving>>,
    /// Events that go into the outbox together.
    joining: Joining,
    outbox: Outbox<Record>,
    /// Counts the times that the marks of the outbox were set back: what a transport accepts of an earlier
    /// connection means nothing.
    connection: u32,
    suspicion: Suspicion,
    /// The size of a send that found no room, until there is room for it.
    wants_room: Option<u64>,
    /// When it is looked at whether others have given memory back.
    ask_for_room: Option<Instant>,
    /// Set when a send finds the backlog full, until half of it is free again.
    is_congested: bool,
    /// Counts the app's restarts: a new instance may reuse the id of a cancelled request.
    generation: u32,
    calls: Calls,
    /// `Some` while a notice of dropped calls is unanswered.
    abandoned: Option<Box<Abandoned>>,
    streams: Streams,
    served: Served,
    received: Received<MessageId>,
    heartbeat: Heartbeat,
    probes: Option<Box<Probes>>,
    delay: Option<Box<Delay>>,
    introduction: Introduction,
    sentinel: Sentinel,
    /// Advances when everything received so far is known to come from the app's present or an earlier session.
    epoch: u32,
    early: Option<Box<Early>>,
    legacy_session: Option<Box<LegacySession>>,
    /// Limits that judge the other side wait until then.
    look_again: Option<Instant>,
    /// Peers with registers of the same app, which wait until this one's connection has shown life.
    claims: Vec<PeerId>,
    /// What is known of the app and waits for it, as far as it is no message that came.
    weight: Charge,
    /// `Some` if it shares the account of its source.
    neighbours: Option<Box<Neighbours>>,
    /// Counts the payloads in the outbox that are charged once for all links that hold them.
    discounts: Option<Account>,
    /// Its declarations, in bytes.
    declared: u32,
    /// Of the longest id that it has sent, in bytes.
    longest_id: u32,
    messages_in: u64,
    /// Counts what else has arrived: parts of messages, and messages for other apps.
    other_input: u64,
    messages_out: u64,
    replayed: u64,
    alarm: Alarm,
    config: Arc<Config>,
}

impl Link {
    pub(crate) fn new(
        (key, id): (LinkKey, LinkId),
        app: AppId,
        account: &Account,
        config: Arc<Config>,
    ) -> Self {
        let dedup_window = config.legacy.dedup_window.unwrap_or(RECEIVED);
        let caps = Caps::new(config.queue_max_count, config.queue_max_bytes);
        Self {
            key,
            app,
            id,
            info: None,
            displaced: None,
            state: LinkState::Offline,
            way: None,
            was_online: false,
            grace: None,
            leaving: None,
            joining: Joining::default(),
            outbox: Outbox::new(caps.unwrap_or(Caps::NONE)),
            connection: 0,
            suspicion: Suspicion::default(),
            wants_room: None,
            ask_for_room: None,
            is_congested: false,
            generation: 0,
            calls: Calls::default(),
            abandoned: None,
            streams: Streams::default(),
            served: Served::default(),
            received: Received::new(dedup_window),
            heartbeat: Heartbeat::default(),
            probes: None,
            delay: None,
            introduction: Introduction::default(),
            sentinel: Sentinel::default(),
            epoch: 0,
            early: None,
            legacy_session: None,
            look_again: None,
            claims: Vec::new(),
            weight: account.charge(0),
            neighbours: None,
            discounts: None,
            declared: 0,
            longest_id: 0,
            messages_in: 0,
            other_input: 0,
            messages_out: 0,
            replayed: 0,
            alarm: Alarm::of(Timer::Link(key)),
            config,
        }
    }

    // ---- who it is and how it is reached

    pub(crate) const fn app(&self) -> &AppId {
        &self.app
    }

    pub(crate) const fn id(&self) -> LinkId {
        self.id
    }

    /// What the app says of itself, once it has.
    pub(crate) const fn peer_info(&self) -> Option<&PeerInfo> {
        self.info.as_ref()
    }

    pub(crate) const fn state(&self) -> LinkState {
        self.state
    }

    /// Returns the extension fields of a native app.
    pub(crate) fn native(&self) -> Option<&Native> {
        self.info.as_ref()?.native.as_ref()
    }

    /// Returns whether the app supports batched ACKs, batched events and job messages.
    pub(crate) fn knows_additions(&self) -> bool {
        self.native().is_some_and(|native| native.wire >= 1)
    }

    pub(crate) fn says_gateway(&self) -> bool {
        self.info.as_ref().is_some_and(|info| info.is_gateway)
    }

    /// The peer that messages to it leave by.
    pub(crate) fn peer(&self) -> Option<PeerId> {
        self.way.map(|way| way.peer)
    }

    /// The app's own connection.
    pub(crate) fn own_peer(&self) -> Option<PeerId> {
        self.way
            .filter(|way| way.gateway.is_none())
            .map(|way| way.peer)
    }

    /// The gateway that it is reached through.
    pub(crate) fn gateway(&self) -> Option<LinkKey> {
        self.way?.gateway
    }

    pub(crate) fn max_message_bytes(&self) -> u64 {
        let own = self
            .native()
            .map_or(u64::MAX, |native| native.max_message_bytes);
        self.way.map_or(own, |way| own.min(way.max_message_bytes))
    }

    /// Whether it has said who it is at all.
    pub(crate) const fn is_known(&self) -> bool {
        self.info.is_some()
    }

    /// The app has registered once more: what it declares now counts. Our id for it stays.
    pub(crate) fn refresh(&mut self, decl: Decl) -> LinkId {
        self.declared = cost_of(&decl);
        if let Some(info) = &mut self.info {
            info.decl = decl;
        }
        self.id
    }

    /// How many records it holds.
    pub(crate) fn waiting(&self) -> usize {
        self.outbox.len()
    }

    /// Returns whether more messages are likely to follow. Responses that only await their ACK do not suggest that.
    pub(crate) fn is_busy(&self) -> bool {
        let own = self.outbox.len() - self.outbox.exempt();
        let unwritten = self.outbox.in_flight().count + self.served.running.len();
        self.outbox.len() > 1 && own.max(unwritten) > 1
    }

    /// Whether nothing waits on it.
    pub(crate) fn is_idle(&self) -> bool {
        let is_unused = self.calls.len() + self.streams.len() == 0;
        is_unused && self.outbox.is_empty() && self.served.is_empty()
    }

    /// Another connection wants its place.
    pub(crate) fn claim(&mut self, peer: PeerId) {
        self.claims.push(peer);
    }

    pub(crate) const fn is_claimed(&self) -> bool {
        !self.claims.is_empty()
    }

    pub(crate) fn take_claims(&mut self) -> Vec<PeerId> {
        std::mem::take(&mut self.claims)
    }

    pub(crate) const fn is_leaving(&self) -> bool {
        self.leaving.is_some()
    }

    pub(crate) fn is_introduced_by(&self, introduction: &MessageId) -> bool {
        self.introduction.is_ours(introduction)
    }

    pub(crate) fn awaits_introduction(&self, introduction: &MessageId) -> bool {
        self.introduction.unanswered_by().is_some() && self.is_introduced_by(introduction)
    }

    pub(crate) const fn introduction(&mut self) -> &mut Introduction {
        &mut self.introduction
    }

    // ---- online, offline, dropped

    /// It is kept for the grace period, from its first message on, also before the app was ever found.
    pub(crate) fn begin_grace(&mut self, out: &mut Out) {
        self.grace = out.after(self.config.reconnect_grace);
        self.introduction.begin(out.now());
        out.touch(self.key);
    }

    /// Messages leave by this way from now on, the oldest first.
    pub(crate) fn come_online(
        &mut self,
        way: Way,
        resumed: Option<bool>,
        first_heartbeat: Option<Instant>,
        out: &mut Out,
    ) {
        self.set_back(None, out);
        self.way = Some(way);
        self.grace = None;
        self.look_again = None;
        self.introduction.rest();
        self.heartbeat.start(first_heartbeat);
        (self.probes, self.delay) = (None, None);
        self.check_sentinel(out);
        self.repeat_reports();
        if lifecycle::next(self.state, Cause::Registered).is_some() {
            self.was_online = true;
            self.change(LinkState::Online, Cause::Registered, resumed, out);
        }
        out.touch(self.key);
    }

    /// Its way is lost. What is un-ACKed goes back to the start of the backlog.
    ///
    /// `false` if that changes nothing.
    pub(crate) fn go_offline(&mut self, cause: Cause, out: &mut Out) -> bool {
        if lifecycle::next(self.state, cause) != Some(LinkState::Offline) {
            return false;
        }
        let is_closed = cause == Cause::Disconnected && self.own_peer().is_some();
        self.set_back(is_closed.then_some(1), out);
        self.way = None;
        self.look_again = None;
        self.heartbeat.start(None);
        self.introduction.begin_anew(out.now());
        self.grace = out.after(self.config.reconnect_grace);
        self.change(LinkState::Offline, cause, None, out);
        self.enforce_caps(out);
        out.touch(self.key);
        true
    }

    /// It is forgotten: everything that waits for the app ends, and everything that runs for it.
    pub(crate) fn drop_all(&mut self, cause: Cause, out: &mut Out) {
        let reason = if cause == Cause::NoRoute {
            Undelivered::NoRoute
        } else {
            Undelivered::PeerGone
        };
        out.timers.clear(&mut self.alarm);
        self.joining = Joining::default();
        for record in self.outbox.drain() {
            self.fail(record, reason, out);
        }
        for id in self.calls.ids(|_| true) {
            self.reject(&id, reason, out);
        }
        for id in self.streams.open_ones() {
            self.end_stream(&id, crate::StreamEnd::Undelivered(reason), out);
        }
        self.end_served(None, reason, out);
        // Also for whoever waits for room and for the app's return.
        out.tell(Event::Room(self.app.clone()));
        if self.was_online {
            self.change(LinkState::Dropped, cause, None, out);
        }
        for token in self
            .leaving
            .take()
            .into_iter()
            .flat_map(|leaving| leaving.tokens)
        {
            out.delivered(Some(token));
        }
    }

    fn change(&mut self, state: LinkState, cause: Cause, resumed: Option<bool>, out: &mut Out) {
        self.state = state;
        let reason = match state {
            LinkState::Online => Reason::Bound,
            LinkState::Offline => Reason::Offline,
            LinkState::Dropped => Reason::Dropped,
        };
        let change = LinkChange {
            app: self.app.clone(),
            state,
            cause,
            resumed,
            is_gateway: self.says_gateway(),
        };
        out.link_changed(change, reason);
    }

    // ---- we disconnect

    /// Stops accepting sends. Returns `true` if an unregister must still be sent.
    pub(crate) fn leave(&mut self, token: Option<Token>, out: &mut Out) -> bool {
        out.touch(self.key);
        let is_first = self.leaving.is_none();
        let leaving = self.leaving.get_or_insert_with(|| {
            Box::new(Leaving {
                tokens: Vec::new(),
                limit: out.after(self.config.response_timeout),
            })
        });
        leaving.tokens.extend(token);
        is_first && self.state == LinkState::Online
    }

    // ---- deadlines

    fn next_deadline(&self) -> Option<(Instant, Due)> {
        let mut next = None;
        let mut add = |at: Option<Instant>, due| {
            if let Some(at) = at
                && next.is_none_or(|(first, _)| at < first)
            {
                next = Some((at, due));
            }
        };
        let judging = |at: Option<Instant>| at.map(|at| at.max(self.look_again.unwrap_or(at)));
        add(self.grace, Due::Grace);
        let leaving = self.leaving.as_ref().and_then(|leaving| leaving.limit);
        add(leaving, Due::Leaving);
        if self.state == LinkState::Online {
            add(judging(self.outbox.next_deadline()), Due::Ack);
        }
        add(judging(self.heartbeat.limit()), Due::HeartbeatLimit);
        add(judging(self.heartbeat.next()), Due::Heartbeat);
        add(self.introduction.next(), Due::Introduction);
        add(judging(self.sentinel.limit()), Due::Sentinel);
        add(self.calls.next_limit(), Due::Call);
        add(self.ask_for_room, Due::Room);
        next
    }

    /// Re-arms the link's timer.
    pub(crate) fn set_alarm(&mut self, out: &mut Out) {
        let next = self.next_deadline().map(|(at, _)| at);
        out.timers.set(&mut self.alarm, next);
    }

    /// Its alarm of `at` has come; what is due then, if anything is.
    pub(crate) fn due(&mut self, at: Instant, out: &mut Out) -> Option<Due> {
        out.timers.clear(&mut self.alarm);
        let (first, due) = self.next_deadline()?;
        if first > at {
            out.timers.set(&mut self.alarm, Some(first));
            return None;
        }
        out.touch(self.key);
        Some(due)
    }

    /// Whether a limit that is due at this time was put off before.
    pub(crate) fn has_looked_again(&self, at: Instant) -> bool {
        self.look_again == Some(at)
    }

    /// Limits that judge the other side wait for another second.
    pub(crate) fn look_again(&mut self, out: &Out) {
        self.look_again = out.after(LOOK_AGAIN);
    }

    // ---- what the user calls its parts

    const fn stream_id(&self, number: u64) -> StreamId {
        let link = self.key;
        StreamId { link, number }
    }

    const fn running_id(&self, request: MessageId) -> RunningId {
        let link = self.key;
        RunningId {
            link,
            generation: self.generation,
            request,
        }
    }

    /// Whether the request came from the current instance of the app.
    pub(crate) const fn is_current(&self, running: &RunningId) -> bool {
        running.generation == self.generation
    }

    const fn subscription_id(&self, subscribe: MessageId) -> SubscriptionId {
        let link = self.key;
        SubscriptionId { link, subscribe }
    }

    // ---- what it holds

    #[expect(deprecated, reason = "fills the fields of 0.1")]
    pub(crate) fn info(&self, gateway: Option<AppId>) -> LinkInfo {
        let (backlog, pending) = (self.outbox.load(Part::Backlog), self.outbox.ack_pending());
        let load = |count, bytes| Load { count, bytes };
        let decl = self.info.as_ref().map(|info| info.decl.clone());
        LinkInfo {
            app: self.app.clone(),
            state: self.state,
            gateway,
            is_gateway: self.says_gateway(),
            is_native: self.native().is_some(),
            decl: decl.unwrap_or_default(),
            memory: self.account().used(),
            backlog,
            in_flight: self.outbox.in_flight(),
            ack_pending: load(pending.count, pending.bytes),
            calls: self.calls.len(),
            running: self.served.running.len(),
            subscriptions: self.served.subscriptions.len(),
            streams: self.streams.len(),
            round_trip: self.heartbeat.round_trip(),
            messages_in: self.messages_in,
            messages_out: self.messages_out,
            replayed: self.replayed,
            submitted: self.outbox.in_flight(),
            blocked: 0,
        }
    }
}
