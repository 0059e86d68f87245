//! The state kept for one remote app, whether it is reached directly or through a gateway.
//!
//! Start with [`state`] and [`lifecycle`]. A link consists of these parts:
//!
//! | Part | Owns |
//! | --- | --- |
//! | [`state`] | online, offline or dropped, with the route or the end of the grace period |
//! | [`outbound`] | the backlog, in-flight and ack-pending records, and their caps |
//! | [`inbound`] | deduplication, and the requests and subscriptions that we serve |
//! | [`calls`] | response waiters, and our subscriptions |
//! | [`liveness`] | heartbeats |
//! | [`session`] | who the app is, and whether it has lost its state |
//! | [`drain`] | whether and when it leaves a draining app |
//! | [`unregister_deadline`] | how long our unregister waits |
//! | [`memory`] | what the link is charged for |
//!
//! A part changes only its own fields, reads the [`Context`], and returns what concerns the others. [`Link`] routes
//! between the parts, in [`lifecycle`], [`leaving`], [`send`], [`serve`], [`segments`], [`receive`] and [`delivery`].

mod calls;
mod context;
mod delivery;
mod drain;
mod inbound;
mod leaving;
mod lifecycle;
mod liveness;
mod memory;
mod outbound;
mod receive;
mod segments;
mod send;
mod serve;
mod session;
mod state;
mod unregister_deadline;

pub(crate) use liveness::{Deferral, HEARTBEAT, KEEPALIVE, LastHeartbeat, RoundTrip};
pub(crate) use memory::cost_of_handler;
pub(crate) use outbound::{Submission, Unread};
pub use segments::SEGMENT;
pub use segments::SegmentLimits;
pub(crate) use send::{signal_body, subscribe_body};
pub(crate) use session::{CurrentMessages, Stamp};
pub(crate) use state::{RelayLimits, Route};
pub(crate) use unregister_deadline::Flush;

use std::sync::Arc;
use std::time::{Duration, Instant};

use nacp_proto::{Account, AppId, LinkId};
use nacp_queue::Part;

use crate::consumer::Consumer;
use crate::ids::LinkKey;
use crate::out::Out;
use crate::peer::{Ack, Peer, receipt_validity};
use crate::timers::{Alarm, Timer};
use crate::{Config, LinkInfo, LinkState, Login, PeerId, Role, User};
use calls::Calls;
use context::Context;
use inbound::Inbound;
use liveness::Liveness;
use memory::Memory;
use outbound::Outbound;
use session::Session;
use state::State;

#[derive(Debug)]
pub(crate) struct Link {
    cx: Context,
    outbound: Outbound,
    inbound: Inbound,
    calls: Calls,
    liveness: Liveness,
    alarm: Alarm,
    /// Our login when it last came online or, before that, the one of its requests.
    login: Login,
}

/// A link's deadlines. Those of one instant fire in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Due {
    /// The grace period has ended.
    Grace,
    /// Our unregister has no response.
    Leaving,
    /// Our relayed unregister may have been lost.
    Unregister,
    /// A record has no ACK.
    Ack,
    /// A heartbeat has no ACK, or a challenge no response.
    HeartbeatTimeout,
    /// The next heartbeat.
    Heartbeat,
    /// The next introduction.
    Introduction,
    /// A foreign app has not confirmed its session.
    Sentinel,
    /// A call has no response.
    Call,
    /// The app drains, and the link is idle.
    Departure,
    /// Other links may have released memory.
    Room,
}

impl Link {
    /// Creates a link that is dropped at `grace` unless it comes online.
    pub(crate) fn new(
        (key, id): (LinkKey, LinkId),
        app: AppId,
        grace: Option<Instant>,
        account: &Account,
        config: Arc<Config>,
    ) -> Self {
        Self {
            outbound: Outbound::new(&config),
            inbound: Inbound::new(),
            calls: Calls::default(),
            liveness: Liveness::default(),
            alarm: Alarm::of(Timer::Link(key)),
            login: Login::default(),
            cx: Context {
                key,
                app,
                user: None,
                state: State::Connecting { grace },
                session: Session::new(id),
                is_dialled: false,
                visits: None,
                drain: None,
                memory: Memory::new(account, config.memory_reserve()),
                config,
            },
        }
    }

    /// Follows every change: queues what was held back, wakes a waiting sender, and re-arms the timer.
    #[inline]
    pub(crate) fn update(&mut self, out: &mut Out) {
        self.flush_events(out);
        if self.inbound.next_progress().is_some() {
            self.flush_progress(out);
        }
        self.charge();
        self.outbound.announce_room(&self.cx, out);
        self.set_alarm(out);
    }

    // ---- deadlines

    /// Visits the deadlines in the order of [`Due`], before any postponement.
    #[inline]
    fn each_deadline(&self, mut visit: impl FnMut(Option<Instant>, Due)) {
        let Context { state, session, .. } = &self.cx;
        match *state {
            State::Connecting { grace } | State::Offline { grace, .. } => visit(grace, Due::Grace),
            State::Leaving { deadline, .. } => {
                visit(deadline, Due::Leaving);
                visit(self.calls.next_unregister(), Due::Unregister);
            }
            State::Online { .. } => visit(self.departure(), Due::Departure),
            State::Dropped => {}
        }
        if state.is_online() {
            visit(self.outbound.ack_deadline(&self.cx), Due::Ack);
        }
        visit(self.liveness.deadline(), Due::HeartbeatTimeout);
        visit(self.liveness.next_heartbeat(), Due::Heartbeat);
        visit(session.introduction().next(), Due::Introduction);
        visit(
            session.sentinel_deadline().filter(|_| state.is_online()),
            Due::Sentinel,
        );
        visit(self.calls.next_deadline(), Due::Call);
        visit(self.outbound.next_room_check(), Due::Room);
    }

    fn next_deadline(&self) -> Option<(Instant, Due)> {
        let mut next = None;
        self.each_deadline(|at, due| {
            let at = match due {
                Due::Ack | Due::HeartbeatTimeout | Due::Heartbeat | Due::Sentinel => {
                    self.liveness.postponed(at)
                }
                Due::Grace
                | Due::Leaving
                | Due::Unregister
                | Due::Introduction
                | Due::Call
                | Due::Departure
                | Due::Room => at,
            };
            if let Some(at) = at
                && next.is_none_or(|(first, _)| at < first)
            {
                next = Some((at, due));
            }
        });
        next
    }

    #[inline]
    pub(crate) fn set_alarm(&mut self, out: &mut Out) {
        // An alarm moves only to an earlier time, and most messages bring none.
        let mut is_late = false;
        self.each_deadline(|at, _| is_late |= at.is_some_and(|at| self.alarm.misses(at)));
        if is_late {
            let next = self.next_deadline().map(|(at, _)| at);
            out.timers.set(&mut self.alarm, next);
        }
    }

    /// Handles the alarm that was set for `at`. Returns the first deadline that had passed by then.
    pub(crate) fn due(&mut self, at: Instant, out: &mut Out) -> Option<Due> {
        out.timers.clear(&mut self.alarm);
        let (first, due) = self.next_deadline()?;
        if first > at {
            out.timers.set(&mut self.alarm, Some(first));
            return None;
        }
        out.touch(self.cx.key);
        Some(due)
    }

    // ---- liveness

    /// Sends a heartbeat. With a `timeout`, it is a challenge that must be answered within that time.
    pub(crate) fn send_heartbeat(
        &mut self,
        timeout: Option<Duration>,
        peer: &mut Peer,
        out: &mut Out,
    ) {
        self.liveness.send_heartbeat(&self.cx, timeout, peer, out);
        self.set_alarm(out);
    }

    pub(crate) fn heartbeat_due(&mut self, out: &Out) -> LastHeartbeat {
        self.liveness.heartbeat_due(&self.cx, out)
    }

    /// Returns how long a response may take on the link's route, or zero if that is unknown.
    pub(crate) fn response_time(&self) -> Duration {
        self.liveness.response_time(&self.cx.config)
    }

    pub(crate) fn heartbeat_accepted(&mut self, out: &mut Out) {
        self.liveness.heartbeat_accepted(&self.cx, out);
    }

    pub(crate) fn report_heartbeat_ack_timeout(&self, out: &mut Out) {
        self.liveness.report_ack_timeout(&self.cx, out);
    }

    pub(crate) fn check(&mut self, peer: &mut Peer, out: &mut Out) {
        self.liveness.check(&self.cx, peer, out);
    }

    pub(crate) fn check_blocked(&mut self, peer: &mut Peer, out: &mut Out) {
        self.liveness.check_blocked(&self.cx, peer, out);
    }

    pub(crate) fn probe(&mut self, peer: &mut Peer, out: &mut Out) {
        self.liveness.probe(&self.cx, peer, out);
    }

    /// Handles a message that earns no ACK. A series of them gets keepalive ACKs, so that the app sees its queue move.
    #[inline]
    pub(crate) fn keep_alive(&mut self, route: &mut Peer, out: &mut Out) {
        let (config, submitted) = (&self.cx.config, self.outbound.submitted());
        if self
            .liveness
            .is_keepalive_due(submitted, config.ack_timeout, out.now())
            && self.cx.session.is_native()
        {
            route.acknowledge(&self.cx.app, KEEPALIVE, Ack::AtOnce, out);
        }
    }

    /// Returns why the timeout that has expired does not count yet. `is_gateway` says whether the app is one of this node's gateways.
    pub(crate) fn deferral(
        &mut self,
        route: &mut Peer,
        is_gateway: bool,
        out: &mut Out,
    ) -> Option<Deferral> {
        let (now, timeout) = (out.now(), self.cx.config.ack_timeout);
        // A challenge must not wait for the traffic that a crash or a change of network has ended.
        let is_urgent = self.cx.session.is_claimed() || self.liveness.is_urgent();
        let is_transferring = if self.gateway().is_some() {
            let deadline = self.outbound.ack_deadline(&self.cx);
            let sent = [Part::InFlight, Part::AckPending].map(|it| self.outbound.load(it).bytes);
            let pending = (deadline, sent.iter().sum());
            self.liveness.is_delayed(&self.cx, pending, route, now)
        } else {
            let window = if is_urgent {
                receipt_validity(self.cx.config.ack_timeout)
            } else {
                timeout
            };
            route.is_receiving(now) || route.has_moved(window, now) || route.is_held()
        };
        // A gateway is challenged to learn whether its connection works, which any later message shows.
        let do_messages_count = !self.liveness.is_challenging()
            || (is_gateway && !is_urgent && self.liveness.has_heard_since_heartbeat());
        let oldest = self.outbound.transmitted().next();
        let until = do_messages_count
            .then(|| self.liveness.deferred_until(&self.cx, oldest, now))
            .flatten();
        let deferral = if is_transferring {
            Deferral::Transfer
        } else {
            Deferral::Messages { until: until? }
        };
        (!self.has_lost_record(route, out)).then_some(deferral)
    }

    /// Probes the queues of the app's own connection. Returns whether they are long.
    pub(crate) fn has_long_queue(&self, peer: &mut Peer, out: &mut Out) -> bool {
        if !self.cx.session.is_native() || self.is_leaving() {
            peer.skip_probe();
            return false;
        }
        self.liveness.has_long_queue(&self.cx, peer, out)
    }

    /// Returns whether a gateway has lost an overdue record, and otherwise sends the marker that will tell.
    fn has_lost_record(&mut self, route: &mut Peer, out: &mut Out) -> bool {
        let overdue = self
            .gateway()
            .and_then(|_| self.outbound.overdue(&self.cx, out.now()));
        overdue.is_some_and(|record| self.liveness.is_lost(&self.cx, record, route, out))
    }

    // ---- memory

    #[inline]
    fn charge(&mut self) {
        let other = self.inbound.cost() + self.cx.session.cost();
        self.cx.memory.charge(self.outbound.own_cost(), other);
    }

    /// Moves the link's charges to the account of a source or a user.
    pub(crate) fn belongs_to(&mut self, consumer: Consumer, account: &Account, outboxes: &Account) {
        let outbox = outboxes.charge(self.outbound.own_cost());
        self.cx.memory.move_to(consumer, account, outbox);
    }

    /// Returns whether the app is behind with its messages, and how. `is_moving`: a slow transfer explains a delay.
    pub(crate) fn unread(&self, is_moving: bool, now: Instant) -> Option<Unread> {
        self.outbound.unread(&self.cx, is_moving, now)
    }

    // ---- getters

    pub(crate) const fn app(&self) -> &AppId {
        &self.cx.app
    }

    pub(crate) const fn user(&self) -> Option<&User> {
        self.cx.user.as_ref()
    }

    pub(crate) fn set_user(&mut self, user: Option<User>) {
        self.cx.user = user;
    }

    /// Records that we dial the app. That says nothing of a stranger or a principal that has its id.
    pub(crate) fn set_dialled(&mut self) {
        let is_app = |user: &User| user.role != Role::Stranger && user.name == self.cx.app;
        self.cx.is_dialled = self.user().is_some_and(is_app);
    }

    pub(crate) const fn is_dialled(&self) -> bool {
        self.cx.is_dialled
    }

    #[inline]
    pub(crate) fn is_addressable(&self) -> bool {
        self.user().is_none_or(|user| user.is_addressable)
    }

    pub(crate) const fn login(&self) -> Login {
        self.login
    }

    pub(crate) const fn set_login(&mut self, login: Login) {
        self.login = login;
    }

    pub(crate) const fn session(&self) -> &Session {
        &self.cx.session
    }

    pub(crate) const fn session_mut(&mut self) -> &mut Session {
        &mut self.cx.session
    }

    pub(crate) const fn liveness(&self) -> &Liveness {
        &self.liveness
    }

    pub(crate) const fn liveness_mut(&mut self) -> &mut Liveness {
        &mut self.liveness
    }

    pub(crate) const fn outbound(&self) -> &Outbound {
        &self.outbound
    }

    pub(crate) const fn memory(&self) -> &Memory {
        &self.cx.memory
    }

    pub(crate) const fn state(&self) -> LinkState {
        self.cx.state.public()
    }

    pub(crate) const fn is_leaving(&self) -> bool {
        self.cx.state.is_leaving()
    }

    /// Returns the connection that carries messages to the app.
    pub(crate) fn peer(&self) -> Option<PeerId> {
        self.cx.state.route().map(|route| route.peer)
    }

    pub(crate) fn own_peer(&self) -> Option<PeerId> {
        self.cx.state.own_peer()
    }

    /// Returns the app's own connection, even if the link is offline because that is silent.
    pub(crate) fn connection(&self) -> Option<PeerId> {
        self.own_peer().or_else(|| self.cx.state.silent_peer())
    }

    pub(crate) fn gateway(&self) -> Option<LinkKey> {
        self.cx.state.gateway()
    }

    pub(crate) fn max_message_bytes(&self) -> u64 {
        self.cx.max_message_bytes()
    }

    pub(crate) fn is_compact(&self, out: &Out) -> bool {
        self.cx.is_compact(out)
    }

    pub(crate) fn is_patient(&self, out: &Out) -> bool {
        self.cx.is_patient(out)
    }

    /// Returns whether more messages are likely to follow. Responses that only await their ACK do not suggest that.
    #[inline]
    pub(crate) fn is_busy(&self) -> bool {
        let own = self.outbound.len() - self.outbound.exempt();
        let unwritten = self.outbound.load(Part::InFlight).count + self.inbound.running();
        self.outbound.len() > 1 && own.max(unwritten) > 1
    }

    /// Returns whether nothing depends on the link. A visit's client may still be sending or reading.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_visited()
            && self.calls.is_empty()
            && self.outbound.len() == 0
            && self.inbound.is_empty()
    }

    pub(crate) fn info(&self, gateway: Option<AppId>, bytes_saved: Option<i64>) -> LinkInfo {
        let session = self.session();
        let decl = session.info().map(|info| info.decl.clone());
        LinkInfo {
            app: self.cx.app.clone(),
            state: self.state(),
            gateway,
            is_gateway: session.is_gateway(),
            is_native: session.is_native(),
            decl: decl.unwrap_or_default(),
            memory: self.memory().used(),
            max_message_bytes: self.max_message_bytes(),
            backlog: self.outbound.load(Part::Backlog),
            in_flight: self.outbound.load(Part::InFlight),
            ack_pending: self.outbound.load(Part::AckPending),
            calls: self.calls.len(),
            running: self.inbound.running(),
            subscriptions: self.inbound.subscriptions(),
            streams: self.calls.streams().len(),
            round_trip: self.liveness.round_trip(),
            measured_round_trip: self.liveness.measured_round_trip(),
            messages_in: self.liveness.messages(),
            messages_out: self.outbound.submitted(),
            replayed: self.outbound.replayed(),
            bytes_saved,
        }
    }
}
