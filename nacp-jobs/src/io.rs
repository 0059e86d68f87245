//! What the state machines act on: the node, the clock, timers and the effect queue.

mod erased;
mod loopback;

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use hashbrown::{HashMap, HashSet};
use nacp_link::{
    Answer, Event, LinkState, Node, Refused, Request, RunningId, Settlement, Token, Undelivered,
};
use nacp_proto::{AppId, Headers, Instance, MessageId, Payload, RequestKind, Text};

use crate::calling::submission::Made;
use crate::effect::Effect;
use crate::ids::{CallId, GroupId, HandlerId, JobId, JobKey, ReaderId, RunId, StreamOwner};
use crate::wire;
pub use erased::Erased;
use loopback::Loopback;

/// Set in the tokens that the endpoint issues, and clear in the driver's.
const INTERNAL: u64 = 1 << 63;

/// Longer delays are shortened to this, so that adding one to an instant cannot overflow.
const FOREVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// The delays between attempts to reach an app that has no link.
pub(crate) const PROBE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(4));

/// Resending an evicted message at once would evict another.
pub(crate) const EVICTION_DELAY: Duration = Duration::from_millis(100);

/// How often a drain checks whether a caller has been offline for too long.
pub(crate) const DRAIN_CHECK: Duration = Duration::from_secs(1);

/// A heartbeat's response is not replayed after a disconnect, so the call would otherwise stay open as long as its link.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(60);

/// The most denied offers that are logged. Any app can declare any name.
const MAX_DENIED: usize = 256;

/// Returns the instant `delay` after `start`.
pub fn after(start: Instant, delay: Duration) -> Instant {
    start + delay.min(FOREVER)
}

/// What an internal token waits for.
#[derive(Debug, Clone)]
pub enum Purpose {
    Status(ReaderId),
    Item(ReaderId),
    /// A part that was sent without queueing, with the token of the driver.
    Part(Token),
    /// The delivery of a retained failure.
    Report(JobId),
    Call(CallId),
    /// With its sequence number, and the token of the driver.
    Signal(CallId, u64, Option<Token>),
    Members(AppId),
    Declare(AppId),
    Locate(GroupId, AppId),
    Vacancy(GroupId, AppId),
    Supersede(AppId, Box<JobKey>),
    /// A checkpoint or log text on its way to a hub.
    AttemptReport(JobId),
    Hub(Erased),
    /// A client's signal on its way to this replica's hub.
    RelayedSignal(CallId),
    /// A call of this replica to its hub.
    RelayQuery,
    Segment(AppId),
    /// An item of output for a caller without streams.
    StreamPart(RunId),
    /// A response that a drain need not deliver, because the end of the link tells its caller as much.
    OptionalResponse,
    /// A request whose response does not matter.
    Probe,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    Retention,
    Uptime,
    StoreRetry,
    StoreLinger,
    Positions(HandlerId),
    Vacancies,
    Delivery,
    Readers(AppId),
    /// A caller has had its time to return to a job.
    Absence,
    /// A replica's call to its hub has waited for too long.
    Relay,
    Control(JobId),
    Call(CallId),
    Probe(AppId),
    Watch(AppId),
    Members(AppId),
    Feed,
    Declare(AppId),
    Group(GroupId),
    Task(CallId),
    Supersede(AppId),
    Routes,
    Shutdown,
    AttemptReport(JobId),
    HubSilent(AppId),
    Hub(Erased),
    StreamStop(StreamOwner),
    StreamMemory,
    StreamDrain(RunId),
    StreamDeadline(RunId),
    StreamPause(AppId),
    StreamMarker(AppId),
    /// A held request expires.
    Held(Token),
    Holder(AppId),
}

/// The deadline of one timer, held by its owner.
#[derive(Debug, Default)]
pub struct Alarm(Option<Instant>);

impl Alarm {
    pub const fn is_set(&self) -> bool {
        self.0.is_some()
    }

    pub const fn deadline(&self) -> Option<Instant> {
        self.0
    }
}

#[derive(Debug)]
pub struct Io {
    pub node: Node,
    pub now: Instant,
    effects: VecDeque<Effect>,
    timers: BTreeSet<(Instant, Timer)>,
    purposes: HashMap<Token, Purpose>,
    /// Set at a hub.
    loopback: Option<Box<Loopback>>,
    last_id: u64,
    denied_offers: HashSet<(AppId, Text)>,
}

impl Io {
    // In line, so that this module needs no code to drop a node.
    #[inline]
    pub(crate) fn new(node: Node, now: Instant) -> Self {
        Self {
            node,
            now,
            // An app without jobs has one at a time.
            effects: VecDeque::with_capacity(1),
            timers: BTreeSet::new(),
            purposes: HashMap::new(),
            loopback: None,
            last_id: 0,
            denied_offers: HashSet::new(),
        }
    }

    pub const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub fn after(&self, delay: Duration) -> Instant {
        after(self.now, delay)
    }

    pub fn emit(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    #[inline]
    pub(crate) fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Settles a token of the driver.
    pub fn settle(&mut self, token: Token, result: Result<(), Undelivered>) {
        let settlement = result.map_or_else(Settlement::Undelivered, |()| Settlement::Delivered);
        self.emit(Effect::Node(Event::Settled { token, settlement }));
    }

    /// Moves or clears a timer.
    pub fn set(&mut self, alarm: &mut Alarm, timer: Timer, at: Option<Instant>) {
        if let Some(before) = std::mem::replace(&mut alarm.0, at) {
            self.timers.remove(&(before, timer.clone()));
        }
        self.timers.extend(at.map(|at| (at, timer)));
    }

    /// Starts a short timer that is never cancelled.
    pub fn wake_after(&mut self, delay: Duration, timer: Timer) {
        self.timers.insert((self.after(delay), timer));
    }

    #[inline]
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    pub(crate) fn pop_due(&mut self) -> Option<Timer> {
        self.next_deadline().filter(|at| *at <= self.now)?;
        self.timers.pop_first().map(|(_, timer)| timer)
    }

    pub(crate) const fn is_internal(token: Token) -> bool {
        token.0 & INTERNAL != 0
    }

    pub(crate) const fn internal(id: u64) -> Token {
        Token(INTERNAL | id)
    }

    pub(crate) fn token(&mut self, purpose: Purpose) -> Token {
        let token = Self::internal(self.next_id());
        self.purposes.insert(token, purpose);
        token
    }

    pub fn purpose(&self, token: Token) -> Option<&Purpose> {
        self.purposes.get(&token)
    }

    pub(crate) fn wait_delivered(&mut self, token: Token) {
        let is_optional = |it| matches!(self.purposes.get(&it), Some(Purpose::OptionalResponse));
        self.node
            .draining()
            .wait_delivered_except(self.now, token, &is_optional);
    }

    /// Stops waiting for a token.
    pub(crate) fn take(&mut self, token: Token) -> Option<Purpose> {
        self.purposes.remove(&token)
    }

    /// Sends a message whose token settles only if the node accepts it.
    pub fn send<T>(
        &mut self,
        purpose: Purpose,
        send: impl FnOnce(&mut Node, Instant, Token) -> Result<T, Refused>,
    ) -> Result<(T, Token), Refused> {
        self.send_routed(purpose, |io, token| send(&mut io.node, io.now, token))
    }

    /// As [`send`](Self::send), for a message that may be addressed to this app.
    pub(crate) fn send_routed<T>(
        &mut self,
        purpose: Purpose,
        send: impl FnOnce(&mut Self, Token) -> Result<T, Refused>,
    ) -> Result<(T, Token), Refused> {
        let token = self.token(purpose);
        let sent = send(self, token);
        if sent.is_err() {
            self.take(token);
        }
        Ok((sent?, token))
    }

    /// Calls a reserved ability.
    pub fn call(
        &mut self,
        purpose: Purpose,
        to: &AppId,
        name: &'static str,
        payload: Payload,
    ) -> Result<Outstanding, Refused> {
        self.call_within(purpose, to, name, payload, None)
    }

    fn call_within(
        &mut self,
        purpose: Purpose,
        to: &AppId,
        name: &'static str,
        payload: Payload,
        limit: Option<Duration>,
    ) -> Result<Outstanding, Refused> {
        let request = Request {
            to: to.clone(),
            kind: RequestKind::Ability,
            target: Text::from_static(name),
            payload,
            limit,
            key: None,
            headers: Headers::default(),
        };
        self.send(purpose, |node, now, token| {
            // These only read, or name a state that the other app checks.
            (node.request(now, &request, token)).inspect(|id| node.set_idempotent(to, id))
        })
    }

    /// Sends an ability call of the application.
    #[inline]
    pub(crate) fn send_call(
        &mut self,
        now: Instant,
        made: Made,
        request: &Request,
        token: Token,
    ) -> Result<MessageId, Refused> {
        let id = self
            .node
            .calling()
            .request_as(now, made.login, request, token)?;
        if made.is_idempotent {
            self.node.set_idempotent(&request.to, &id);
        }
        Ok(id)
    }

    /// Sends a heartbeat, which opens a link behind a gateway and tests an existing one. A failure is ignored.
    pub(crate) fn probe(&mut self, app: &AppId) {
        if !self.node.apps().is_absent(self.now, app) {
            let _ = self.heartbeat(Purpose::Probe, app);
        }
    }

    pub fn heartbeat(&mut self, purpose: Purpose, app: &AppId) -> Result<Outstanding, Refused> {
        let payload = wire::encode(&wire::Heartbeat {
            from: self.node.app_id(),
        });
        self.call_within(
            purpose,
            app,
            wire::HEARTBEAT,
            payload,
            Some(HEARTBEAT_TIMEOUT),
        )
    }

    pub fn respond(&mut self, request: &RunningId, answer: Answer) {
        self.respond_awaited(request, answer, None);
    }

    /// Returns whether an app may be given work that it declares, and logs the first refusal for each name and kind of app.
    pub(crate) fn may_offer(&mut self, app: &AppId, name: &Text) -> bool {
        let is_allowed = self.node.users().may_offer(app, name);
        if !is_allowed && self.denied_offers.len() < MAX_DENIED {
            let kind = app.kind().unwrap_or_else(|| app.clone());
            if self.denied_offers.insert((kind.clone(), name.clone())) {
                tracing::warn!(%app, name = name.as_str(), "this app gets no load-balanced work for a name that it declares: if it is a worker that should, grant it `Allowed::offer`, or add `offer = [{:?}]` under [apps.{:?}] in a configuration file", name.as_str(), kind.as_str());
            }
        }
        is_allowed
    }

    /// Returns whether an app must not read the text of an internal error.
    pub fn is_outsider(&self, app: &AppId) -> bool {
        match self.node.users().user_of(app) {
            Some(user) => self.node.users().is_outsider(user),
            None => app != self.node.app_id(),
        }
    }

    pub fn is_online(&self, app: &AppId) -> bool {
        self.node.link_state(app) == Some(LinkState::Online) || self.is_local(app)
    }

    /// Returns whether an app is native; `false` if it is foreign or not known yet.
    pub fn is_native(&self, app: &AppId) -> bool {
        self.node.apps().native_of(app).is_some() || self.is_local(app)
    }

    pub(crate) fn instance(&self, app: &AppId) -> Option<Instance> {
        self.node
            .apps()
            .native_of(app)
            .map(|native| native.instance)
    }
}

/// A message that the node has accepted and not yet settled.
pub type Outstanding = (MessageId, Token);

/// Returns the payload of a successful response.
pub fn result_of(settlement: &Settlement) -> Option<&Payload> {
    let Settlement::Answered(answered) = settlement else {
        return None;
    };
    answered
        .response
        .outcome
        .is_ok()
        .then_some(&answered.response.payload)
}

/// Returns `first` doubled once for each earlier failure, up to `longest`.
pub fn backoff(failures: &mut u32, (first, longest): (Duration, Duration)) -> Duration {
    let delay = first.saturating_mul(2_u32.saturating_pow(*failures));
    *failures = failures.saturating_add(1);
    delay.min(longest)
}

/// Returns whether a reader has taken a part or a progress update.
pub(crate) fn consumed(settlement: &Settlement) -> Result<(), Undelivered> {
    if *settlement == Settlement::Delivered || result_of(settlement).is_some() {
        return Ok(());
    }
    Err(settlement.undelivered().unwrap_or(Undelivered::Discarded))
}
