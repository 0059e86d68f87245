use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_bus::EventBus;
use nacp_link::{
    Answer, DialId, Event, LinkChange, Node, PeerId, Refused, Requested, RunningId, Settlement,
    StreamId, Tell, Token, Transmit, Undelivered,
};
use nacp_proto::{Accepted, AppId, ChunkSize, Encoded, Lane, Payload, RequestKind, Signal};
use nacp_transport_tcp::Fault;
use slotmap::SecondaryMap;

use super::after::{After, Wake};
use super::directory::Directory;
use super::jobs::Jobs;
use super::journal::Unfinished;
use super::keep::Keeper;
use super::members::Gateway;
use super::peer::{Order, Peer};
use super::remotes::Remotes;
use super::room::Line;
use super::sequencer::Sequencer;
use super::waiters::{Outcome, Waiters, WaitsFor};
use super::{Attempt, Core, Notices, Parts};
use crate::job::Standing;
use crate::links::WatchQueue;
use crate::run::Run;
use crate::subscription::StreamState;
use crate::{HandlerError, Handlers, Interrupted, Value, Wish, report};

/// Events that are left to the node's own task before whoever emits more sends them himself.
const MOST_LEFT: usize = 1024;

/// What the lock protects: the node, and what its names stand for out here.
pub(crate) struct State {
    pub(crate) node: Node,
    pub(crate) handlers: Handlers,
    pub(super) peers: SecondaryMap<PeerId, Peer>,
    pub(crate) waiters: Waiters,
    pub(super) dials: SecondaryMap<DialId, Weak<Attempt>>,
    pub(crate) streams: HashMap<StreamId, Arc<StreamState>>,
    pub(super) runs: HashMap<RunningId, Arc<Run>>,
    /// Tickets are taken under the lock, so their order is the delivery order, even across connections.
    pub(super) sequencer: Sequencer,
    pub(super) jobs: Jobs,
    /// Stored jobs that nothing runs here yet.
    pub(super) unserved: Vec<Unfinished>,
    pub(super) keep_results: Duration,
    /// It is ending, and waits for its jobs.
    pub(crate) is_draining: bool,
    pub(crate) remotes: Remotes,
    watches: Vec<Weak<WatchQueue>>,
    pub(super) keepers: HashMap<AppId, Keeper>,
    /// Of a gateway.
    pub(super) gateway: Option<Gateway>,
    /// Since somebody has asked who is there.
    pub(super) directory: Option<Directory>,
    pub(super) lines: HashMap<AppId, Line>,
    pub(crate) notices: Notices,
    /// Until when the node's own task sleeps.
    armed: Option<Instant>,
    /// Events that were left to it.
    left: usize,
    has_ended: bool,
    known_listeners: Option<u64>,
}

impl State {
    pub(super) fn new(
        (node, handlers): (Node, Handlers),
        notices: Notices,
        remotes: Remotes,
        parts: &Parts,
    ) -> Self {
        let gateway = node.is_gateway().then(Gateway::new);
        Self {
            node,
            handlers,
            peers: SecondaryMap::new(),
            waiters: Waiters::default(),
            dials: SecondaryMap::new(),
            streams: HashMap::new(),
            runs: HashMap::new(),
            sequencer: Sequencer::new(tokio::runtime::Handle::current()),
            jobs: Jobs::new(parts.journal.as_ref()),
            unserved: Vec::new(),
            keep_results: parts.keep_results,
            is_draining: false,
            remotes,
            watches: Vec::new(),
            keepers: HashMap::new(),
            gateway,
            directory: None,
            lines: HashMap::new(),
            notices,
            armed: None,
            left: 0,
            has_ended: false,
            known_listeners: None,
        }
    }

    /// Sends something whose token settles only if it is taken.
    pub(crate) fn wait_if_sent<T>(
        &mut self,
        waits_for: WaitsFor,
        send: impl FnOnce(&mut Self, Token) -> Result<T, Refused>,
    ) -> Result<(T, Outcome), Refused> {
        let outcome = self.waiters.wait(waits_for);
        match send(self, outcome.token) {
            Ok(sent) => Ok((sent, outcome)),
            Err(refused) => {
                self.waiters.forget(outcome.token);
                Err(refused)
            }
        }
    }

    /// Tells the node which reports are wanted, if the listeners have changed.
    pub(super) fn note_interest(&mut self, bus: &EventBus<Value>) {
        let version = Some(bus.version());
        if self.known_listeners != version {
            self.known_listeners = version;
            self.node.set_interest(report::interest(bus));
        }
    }

    /// Leaves an event to the node's own task. `true` if that has enough to do already.
    pub(super) const fn leave(&mut self) -> bool {
        self.left += 1;
        self.left > MOST_LEFT
    }

    /// The deadline that the node's own task sleeps until from now on.
    pub(super) fn arm(&mut self) -> Option<Instant> {
        self.armed = self.next_deadline();
        self.armed
    }

    fn next_deadline(&self) -> Option<Instant> {
        let (node, jobs) = (self.node.poll_timeout(), self.jobs.next_deadline());
        node.into_iter().chain(jobs).min()
    }

    /// A deadline has come.
    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.node.handle_timeout(now);
        self.jobs.forget(now);
    }

    /// Takes out of the node what it has to say: bytes go to their senders, results and orders to who waits for them,
    /// and what must not be done under the lock into `after`.
    pub(super) fn drain(&mut self, now: Instant, core: &Arc<Core>, after: &mut After) {
        self.left = 0;
        loop {
            while let Some(transmit) = self.node.poll_transmit() {
                self.transmit(now, transmit, after);
            }
            let Some(event) = self.node.poll_event() else {
                break;
            };
            self.tell(now, event, core, after);
        }
        let is_busy = |(peer, _): &(PeerId, _)| self.node.unacknowledged(*peer) > 1;
        after.leaves = after.leaves && after.flushes.iter().any(is_busy);
        let next = self.next_deadline();
        if next.is_some_and(|next| self.armed.is_none_or(|armed| next < armed)) {
            self.armed = next;
            core.task.notify_one();
        }
    }

    fn transmit(&mut self, now: Instant, transmit: Transmit, after: &mut After) {
        match transmit {
            Transmit::Send {
                peer,
                lane,
                encoded,
            } => self.send(now, peer, lane, encoded, after),
            Transmit::Registered { peer, native } => {
                if let Some(known) = self.peers.get(peer) {
                    known.io.sender.set_chunk_size(if native {
                        ChunkSize::NATIVE
                    } else {
                        ChunkSize::FOREIGN
                    });
                }
                let account = self.node.account(peer).cloned();
                self.order(peer, Order::Registered { native, account });
            }
            Transmit::Pause { peer } => self.order(peer, Order::Pause),
            Transmit::Resume { peer } => self.order(peer, Order::Resume),
            Transmit::Carry { to, encoded } => after.carried.push((to, encoded)),
            Transmit::Close { peer, how } => {
                if let Some(known) = self.peers.get(peer) {
                    after.closes.push((Arc::clone(&known.io), how));
                }
                self.order(peer, Order::Close);
            }
            _ => {}
        }
    }

    fn order(&self, peer: PeerId, order: Order) {
        if let Some(known) = self.peers.get(peer) {
            known.io.order(order);
        }
    }

    fn send(
        &mut self,
        now: Instant,
        peer: PeerId,
        lane: Lane,
        encoded: Encoded,
        after: &mut After,
    ) {
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        if let Err(index) = known.queue(lane, encoded) {
            self.node.handle_send_failed(now, peer, index);
        }
        after.flush(peer, &known.io);
    }

    fn tell(&mut self, now: Instant, event: Event, core: &Arc<Core>, after: &mut After) {
        match event {
            Event::Settled { token, settlement } => {
                if let Settlement::Connected(app) = &settlement
                    && let Some(attempt) = self.waiters.attempt(token)
                {
                    self.keep_online(core, app, &attempt);
                }
                if matches!(settlement, Settlement::Delivered)
                    && let Some(failure) = self.waiters.failure(token)
                {
                    self.jobs.forget_failure(&failure);
                }
                self.waiters.settle(token, settlement, after);
            }
            Event::Dial(dial) => {
                if let Some(attempt) = self.dials.get(dial).and_then(Weak::upgrade) {
                    core.spawn_dial(dial, &attempt);
                }
            }
            Event::Room(app) => self.has_room(&app, after),
            Event::Authorize(authorize) => {
                let known = self.peers.get(authorize.peer);
                core.ask_policy(*authorize, known);
            }
            Event::Request(requested) => self.requested(now, requested, after),
            Event::Signal {
                running,
                from,
                signal,
            } => {
                if let Some(run) = self.runs.get(&running).cloned() {
                    self.signal(core, &run, &from, signal);
                    after.wakes.push(Wake::Handler(run));
                }
            }
            Event::Cancelled { running, reason } => {
                if let Some(run) = self.runs.remove(&running)
                    && !run.leave(&running)
                {
                    run.cancel(reason);
                    after.wakes.push(Wake::Handler(run));
                }
            }
            Event::Process {
                request,
                token,
                payload,
                missed,
            } => {
                if let Some(job) = self.waiters.job(token) {
                    after.pushed(job.report(&request, payload, missed, &mut self.notices));
                }
            }
            Event::Told {
                running,
                token,
                what,
                payload,
            } => {
                let waits = match (what, self.waiters.job(token)) {
                    (Tell::Part, Some(job)) => {
                        let (pushed, waits) = job.part((running.clone(), payload));
                        after.pushed(pushed);
                        waits
                    }
                    (Tell::State, Some(job)) => {
                        let standing = Standing::read(&payload);
                        after.wakes.push(Wake::Stands(Arc::clone(job), standing));
                        false
                    }
                    (Tell::Part | Tell::State, None) => false,
                };
                if !waits {
                    let taken = Answer::ok(Payload::empty());
                    self.node.respond(now, &running, taken, None);
                }
            }
            Event::Notified {
                stream,
                from,
                hit_sub_name,
                payload,
                missed,
            } => {
                if let Some(stream) = self.streams.get(&stream) {
                    let item = (from, hit_sub_name, payload);
                    after.pushed(stream.push(item, missed, &mut self.notices));
                }
            }
            Event::StreamEnded { stream, reason } => {
                if let Some(stream) = self.streams.remove(&stream) {
                    after.wake(stream.end(reason));
                }
            }
            Event::Subscribed {
                subscription,
                app,
                pattern,
            } => self.remotes.add(subscription, app, &pattern),
            Event::Unsubscribed { subscription } => self.remotes.remove(&subscription),
            Event::Elsewhere(app) => self.member_changed(core, &app),
            Event::Link(change) => self.link_changed(core, &change, after),
            Event::Report(report) => self.notices.report(report),
            Event::Terminated => self.terminated(core, after),
            _ => {}
        }
    }

    /// A handler is to be started.
    pub(super) fn start(&mut self, requested: Requested, run: Arc<Run>, after: &mut After) {
        self.runs
            .insert(requested.running.clone(), Arc::clone(&run));
        let served = self.handlers.find(&requested);
        let served = served.filter(|_| !self.is_late(&run));
        let served = served.map(|served| (served, self.sequencer.ticket(&run.from)));
        after.requests.push((requested, run, served));
    }

    /// Whether it is too late for a job, since the app is ending. One that is stored begins at the next start.
    fn is_late(&self, run: &Run) -> bool {
        let is_late = self.is_draining && run.kind == RequestKind::Event;
        if is_late {
            run.cancel(Undelivered::Terminated);
        }
        is_late && !(run.shared().is_some() && self.jobs.are_stored())
    }

    /// What whoever asks for something is told that nobody does here.
    pub(super) fn refuse(&self, requested: &Requested) -> HandlerError {
        if self.is_draining && requested.kind == RequestKind::Event {
            HandlerError::rejected("the app is ending, and begins no more jobs")
        } else {
            self.handlers.refuse(requested)
        }
    }

    /// One request is over, whatever becomes of what it asked for. `true` if that goes on without it.
    pub(crate) fn turn_away(
        &mut self,
        now: Instant,
        (running, run): (&RunningId, &Run),
        answer: Answer,
    ) -> bool {
        self.runs.remove(running);
        self.node.respond(now, running, answer, None);
        run.leave(running)
    }

    /// Tells a handler something, and the bus of it. Its run is to be woken afterwards.
    pub(crate) fn signal(&mut self, core: &Core, run: &Run, from: &AppId, signal: Signal) {
        if core.has_audience() {
            self.notices.signal(&run.id, &signal);
        }
        self.jobs.store_signal(run, &signal);
        run.signal(signal, self.node.account_of(from));
    }

    /// The requests that their apps may not ask for any more.
    pub(super) fn withdrawn(&self) -> Vec<(RunningId, Arc<Run>)> {
        let is_withdrawn = |(running, run): &(&RunningId, &Arc<Run>)| {
            let wish = Wish::of(run.kind, &run.name);
            let asked = wish.zip(run.asker(running));
            asked.is_some_and(|(wish, asker)| !self.node.may(&asker, wish))
        };
        let withdrawn = self.runs.iter().filter(is_withdrawn);
        let withdrawn = withdrawn.map(|(running, run)| (running.clone(), Arc::clone(run)));
        withdrawn.collect()
    }

    /// The jobs that run or wait here.
    pub(crate) fn running_jobs(&self) -> impl Iterator<Item = &Arc<Run>> {
        let is_own = |run: &&Arc<Run>| run.kind == RequestKind::Event && run.request().is_some();
        self.jobs.running().chain(self.runs.values().filter(is_own))
    }

    fn link_changed(&mut self, core: &Arc<Core>, change: &LinkChange, after: &mut After) {
        self.watches.retain(|watch| match watch.upgrade() {
            Some(watch) => {
                after.wake(watch.push(change.clone(), None).reader);
                true
            }
            None => false,
        });
        self.member_changed(core, &change.app);
        // Those in line wait for its return, or fail with it.
        self.has_room(&change.app, after);
        if let Some(keeper) = self.keepers.get(&change.app) {
            keeper.link_changed();
        }
    }

    /// The changes of all links from now on.
    pub(crate) fn watch(&mut self) -> Arc<WatchQueue> {
        let queue = Arc::new(WatchQueue::new(crate::links::CAPACITY));
        if self.has_ended {
            queue.end(());
        } else {
            if self.watches.len() == self.watches.capacity() {
                self.watches.retain(|watch| watch.strong_count() > 0);
            }
            self.watches.push(Arc::downgrade(&queue));
        }
        queue
    }

    /// The node has ended, and all its waiters have settled.
    fn terminated(&mut self, core: &Core, after: &mut After) {
        self.has_ended = true;
        self.give_up_all();
        self.jobs.end(after);
        self.notices.end();
        for watch in self.watches.drain(..).filter_map(|watch| watch.upgrade()) {
            after.wake(watch.end(()));
        }
        let waiting: Vec<_> = self.lines.keys().cloned().collect();
        waiting.iter().for_each(|app| self.has_room(app, after));
        core.end();
    }

    /// Answers everybody who waits for a handler; it hears of nothing more.
    pub(crate) fn respond(
        &mut self,
        now: Instant,
        run: &Run,
        answer: Answer,
        token: Option<Token>,
    ) {
        let Some(shared) = run.shared() else {
            if let Some(running) = run.request() {
                self.runs.remove(running);
                self.node.respond(now, running, answer, token);
            }
            return;
        };
        let until = now + self.keep_results;
        for caller in run.callers() {
            self.runs.remove(&caller.running);
            let answer = answer.clone().joined(caller.is_joined);
            self.tell_result(now, &caller.running, answer, (until, shared.key.clone()));
        }
        // Nobody needs to hear of an abort but those who wait.
        let is_kept = answer.result().is_some() || run.interrupted() != Some(Interrupted::Aborted);
        self.job_ended(&shared.key, run, answer, is_kept.then_some(until));
    }

    /// A transport has taken so much since the connection was made.
    pub(super) fn accepted(&mut self, now: Instant, peer: PeerId, accepted: Accepted) {
        if let Some(known) = self.peers.get(peer) {
            let accepted = known.with_refused(accepted);
            self.node.handle_accepted(now, peer, accepted);
        }
    }

    /// A connection has ended. Only the first to say so counts.
    pub(super) fn disconnected(&mut self, now: Instant, peer: PeerId, fault: Option<Fault>) {
        let reason = fault.as_ref().map(Fault::reason);
        if let Some(known) = self.peers.remove(peer) {
            let accepted = known.with_refused(known.io.sender.accepted());
            self.node.handle_accepted(now, peer, accepted);
            if let (Some(fault), Some(attempt)) = (fault, known.attempt.upgrade()) {
                attempt.failed(fault.into());
            }
            self.node.handle_disconnected(now, peer, reason);
        }
    }
}
