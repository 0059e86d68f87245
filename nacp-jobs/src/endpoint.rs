//! The node together with the job machines.

mod advancing;
mod calling;
mod holding;
#[cfg(feature = "http")]
mod http;
mod hub;
mod lazy;
mod relay;
mod requests;
mod reserved;
mod routing;
mod shutdown;
mod startup;
mod streams;
mod users;

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use nacp_link::{Answer, Node, Token, Undelivered};
use nacp_proto::{AppId, Decl, MessageId, Payload, Signal, Text};

use crate::calling::caller::Caller;
use crate::calling::dispatcher::{DispatcherInputs, Parts};
use crate::calling::holder::Holder;
use crate::config::{Config, WORKER_REDIAL};
use crate::directory::{Announcer, Directory, Feed};
use crate::hub::HubInputs;
use crate::ids::{HandlerId, RunId, StreamOwner};
use crate::io::Io;
use crate::owner::controls::Operator;
use crate::relay::Relay;
use crate::service;
use crate::stream::Streams;
use crate::wire::Control;
use crate::wire::status::{Health, JobInfo};
use crate::worker::{SharedSlots, Worker};
use lazy::{Lazy, lazy};
use shutdown::{Delivery, Shutdown};
use startup::Startup;

/// A [`Node`] with jobs, dispatching and membership. It performs no I/O and reads no clock.
///
/// Connections and messages go straight to [`node_mut`](Self::node_mut). Ability calls, their responses and subscriptions go through
/// [`request`](Self::request), [`respond_to_call`](Self::respond_to_call) and [`subscribe`](Self::subscribe). Use
/// [`poll_effect`](Self::poll_effect), [`poll_timeout`](Self::poll_timeout) and
/// [`handle_timeout`](Self::handle_timeout) in place of the node's own.
///
/// After each batch of inputs, and before the next command, drain [`Node::poll_transmit`] and take one effect, in
/// turn, until there is no effect. The driver's tokens must be below 2⁶³.
#[derive(Debug)]
pub struct Endpoint {
    io: Io,
    worker: Lazy<Worker>,
    hub: Option<Box<dyn HubInputs>>,
    /// Set if the keyed jobs are at a hub.
    relay: Option<Box<Relay>>,
    /// Created for the first job that this app submits.
    caller: Option<Box<Caller>>,
    /// Created for the first call that names no worker.
    dispatcher: Option<Box<dyn DispatcherInputs>>,
    /// Created for the first peer that requests wait for.
    holder: Option<Box<Holder>>,
    streams: Lazy<Streams>,
    directory: Directory,
    announcer: Announcer,
    /// Set at a gateway.
    feed: Option<Box<Feed>>,
    config: Config,
    startup: Startup,
    delivery: Option<Box<Delivery>>,
    shutdown: Option<Shutdown>,
    /// Whether a machine has had an input since they were last advanced. Ability calls leave it unset.
    is_dirty: bool,
    /// The same for the streams, whose segments leave the other machines alone.
    has_stream_work: bool,
    reports_starts: bool,
    is_closing: bool,
    has_terminated: bool,
}

impl Endpoint {
    /// Wraps a new node. `unix` is the wall clock at `now`, as the time since 1970. If the node has an alias at an app, that is the hub
    /// which keeps its keyed jobs.
    pub fn new(mut node: Node, config: Config, now: Instant, unix: Duration) -> Self {
        node.calling().report_evidence();
        node.users_mut().tag_users(users::tag);
        let (limits, window) = (config.clone(), config.stream_window);
        let mut io = Io::new(node, now);
        service::declare(&mut io);
        Self {
            feed: io.node.is_gateway().then(|| Box::new(Feed::new(unix))),
            relay: Relay::new(&io, &config).map(Box::new),
            io,
            worker: lazy(move || Worker::new(limits, now, unix)),
            hub: None,
            streams: lazy(move || Streams::new(window)),
            caller: None,
            dispatcher: None,
            holder: None,
            directory: Directory::new(now),
            announcer: Announcer::default(),
            config,
            startup: Startup::default(),
            delivery: None,
            shutdown: None,
            is_dirty: false,
            has_stream_work: false,
            reports_starts: false,
            is_closing: false,
            has_terminated: false,
        }
    }

    /// Returns the node.
    pub const fn node(&self) -> &Node {
        &self.io.node
    }

    /// Returns the node, for its inputs and for commands that do not concern jobs.
    pub const fn node_mut(&mut self) -> &mut Node {
        &mut self.io.node
    }

    /// Prepares for an input to the machines.
    fn touch(&mut self, now: Instant) {
        self.io.now = self.io.now.max(now);
        self.is_dirty = true;
    }

    fn with_worker(&mut self, input: impl FnOnce(&mut Worker, &mut Io)) {
        if let Some(worker) = LazyLock::get_mut(&mut self.worker) {
            input(worker, &mut self.io);
        }
    }

    fn with_caller(&mut self, input: impl FnOnce(&mut Caller, &mut Io)) {
        if let Some(caller) = self.caller.as_deref_mut() {
            input(caller, &mut self.io);
        }
    }

    fn with_dispatcher(&mut self, input: impl FnOnce(&mut dyn DispatcherInputs, &mut Parts<'_>)) {
        if let Some((dispatcher, caller)) = self.dispatcher.as_mut().zip(self.caller.as_deref_mut())
        {
            let mut parts = Parts {
                io: &mut self.io,
                caller,
                directory: &self.directory,
            };
            input(dispatcher.as_mut(), &mut parts);
        }
    }

    /// Reports the wall clock. A step is corrected in the stored expiry times and in a hub's later dates; no timer depends on it.
    pub fn set_wall_clock(&mut self, now: Instant, unix: Duration) {
        self.touch(now);
        self.worker.set_wall_clock(&self.io, unix);
        self.set_hub_clock(now, unix);
    }

    /// Reports that an app has refused this one for a reason that reconnecting cannot fix. The attempts of the hubs that can
    /// no longer be reached are interrupted, because other workers will get their jobs.
    #[doc(hidden)]
    pub fn handle_refused(&mut self, now: Instant, app: &AppId) {
        self.touch(now);
        self.worker.handle_refused(&mut self.io, app);
        self.with_relay(|relay, _| relay.handle_register_refused(app));
    }

    /// Replaces the declaration, and announces it to the connected apps.
    pub fn declare(&mut self, now: Instant, decl: Decl) {
        self.touch(now);
        self.announcer.declare(&mut self.io, decl);
    }

    /// Keeps the [`directory`](Self::directory) up to date from now on.
    #[doc(hidden)]
    pub fn track_members(&mut self, now: Instant) {
        self.touch(now);
        self.directory.track(&mut self.io);
    }

    /// Returns the reachable apps.
    #[doc(hidden)]
    pub const fn directory(&self) -> &Directory {
        &self.directory
    }

    /// Returns whether a send that fails `no-route` should wait for [`Effect::RoutesChanged`](crate::Effect::RoutesChanged)
    /// instead, because restored jobs have started before the app could connect.
    #[doc(hidden)]
    pub const fn awaits_routes(&self) -> bool {
        self.startup.is_active()
    }

    /// Returns how long the driver should wait at most between two dials, if this app has jobs or outcomes. A dispatcher that is
    /// new since their gateway's restart does not know of them, and waits only for its failover delay.
    #[doc(hidden)]
    pub fn max_redial_delay(&self) -> Option<Duration> {
        let has_work = LazyLock::get(&self.worker).is_some_and(|worker| worker.has_work());
        has_work.then_some(WORKER_REDIAL)
    }

    /// Reports that the app has begun (`true`) or ended (`false`) an attempt to connect.
    #[doc(hidden)]
    pub fn handle_connecting(&mut self, now: Instant, has_begun: bool) {
        self.touch(now);
        self.startup.handle_connecting(&mut self.io, has_begun);
    }
}

/// The worker.
impl Endpoint {
    /// Registers a handler that runs at most `limit` jobs at a time. It does not change the declaration.
    pub fn add_handler(&mut self, now: Instant, name: Text, limit: Option<usize>) -> HandlerId {
        self.touch(now);
        self.worker.add_handler(&mut self.io, name, limit, None)
    }

    /// Creates slots for [`add_sharing_handler`](Self::add_sharing_handler). A `count` of 0 counts as 1.
    #[doc(hidden)]
    pub fn shared_slots(&mut self, count: usize) -> SharedSlots {
        SharedSlots {
            id: self.io.next_id(),
            count: count.max(1),
        }
    }

    /// As [`add_handler`](Self::add_handler), for a handler whose jobs each also need one of `slots`.
    ///
    /// A hub learns of them when the declaration changes. Declare no limit above their number, since others know only that.
    #[doc(hidden)]
    pub fn add_sharing_handler(
        &mut self,
        now: Instant,
        name: Text,
        limit: Option<usize>,
        slots: SharedSlots,
    ) -> HandlerId {
        self.touch(now);
        self.worker
            .add_handler(&mut self.io, name, limit, Some(slots))
    }

    /// Has a handler's jobs without a key aborted when their caller releases them, or stops reading their only stream. Call it
    /// directly after adding the handler.
    #[doc(hidden)]
    pub fn set_cancellable(&mut self, handler: HandlerId) {
        self.worker.set_cancellable(handler);
    }

    /// Accepts no more jobs of this name. Those already accepted keep their handler.
    pub fn remove_handler(&mut self, now: Instant, name: &str) {
        self.touch(now);
        self.worker.remove_handler(&mut self.io, name);
    }

    /// Stores keyed jobs from now on, and resumes those in `entries`. Call it once, before the first connection.
    ///
    /// Entries that cannot be decoded are quarantined, so this cannot fail.
    pub fn restore(&mut self, now: Instant, entries: Vec<(Vec<u8>, Vec<u8>)>) {
        self.touch(now);
        if self.worker.restore(&mut self.io, entries) {
            self.startup.begin(&mut self.io);
        }
    }

    /// Returns the next write early, so that the store works while [`handle_written`](Self::handle_written) runs. Optional.
    ///
    /// Call it only when the outstanding write has succeeded. Both writes must still be reported, in order.
    #[must_use = "the write must be executed"]
    pub fn next_write(&mut self) -> Option<Vec<crate::effect::Change>> {
        self.worker.flush_early()
    }

    /// Reports the result of the outstanding [`Effect::Write`](crate::Effect::Write).
    pub fn handle_written(&mut self, now: Instant, result: Result<(), &str>) {
        self.touch(now);
        match result {
            Ok(()) => self.worker.handle_committed(&mut self.io),
            Err(error) => self.worker.handle_write_failed(&mut self.io, error),
        }
    }

    /// Returns whether the store is working, and whether the app drains.
    pub fn health(&self) -> Health {
        Health {
            store_error: self
                .worker
                .store_error()
                .or_else(|| self.hub.as_ref()?.store_error())
                .map(str::to_owned),
            discarded_results: self.worker.discarded_results(),
            forgotten_keys: self.worker.forgotten_keys()
                + self.hub.as_ref().map_or(0, |hub| hub.forgotten_keys()),
            is_draining: self.worker.is_draining(),
        }
    }

    /// Sends a progress update without waiting.
    pub fn progress(&mut self, now: Instant, run: RunId, update: &Payload) {
        self.touch(now);
        self.worker.progress(&mut self.io, run, update);
    }

    /// Sends a progress update. The token settles when the callers' links have had capacity for it.
    pub fn send_progress(&mut self, now: Instant, run: RunId, update: Payload, token: Token) {
        self.touch(now);
        self.worker
            .send_item(&mut self.io, run, update, false, token);
    }

    /// Sends a partial result. The token settles when it has been consumed.
    pub fn send_part(&mut self, now: Instant, run: RunId, part: Payload, token: Token) {
        self.touch(now);
        self.worker.send_item(&mut self.io, run, part, true, token);
    }

    /// Withdraws a part or a progress update that no link has taken. Otherwise its token still settles.
    #[doc(hidden)]
    pub fn cancel_item(&mut self, now: Instant, run: RunId, token: Token) {
        self.touch(now);
        self.worker.cancel_item(&mut self.io, run, token);
    }

    /// Records a checkpoint. The token settles when it is committed, or fails if a write fails while the job is stopping.
    ///
    /// For an attempt it fails with [`Undelivered::Discarded`] once that is superseded, and with [`Undelivered::Refused`] if the
    /// hub refuses the checkpoint.
    pub fn checkpoint(&mut self, now: Instant, run: RunId, state: Payload, token: Token) {
        self.touch(now);
        self.worker.checkpoint(&mut self.io, run, state, token);
    }

    /// Appends to the log of a hub's job. Returns `false` if the run is not an attempt, and so has no log.
    pub fn log(&mut self, now: Instant, run: RunId, text: &str) -> bool {
        self.touch(now);
        self.worker.log(&mut self.io, run, text, false)
    }

    /// Replaces the unfinished line after the end of an attempt's log. The next [`log`](Self::log) removes it.
    #[doc(hidden)]
    pub fn redraw_log(&mut self, now: Instant, run: RunId, line: &str) {
        self.touch(now);
        self.worker.log(&mut self.io, run, line, true);
    }

    /// Reports that a handler cannot decode its checkpoint. If it then fails, a restored job is quarantined.
    pub fn handle_bad_checkpoint(&mut self, run: RunId, error: &str) {
        self.worker.handle_decode_error(run, error);
    }

    /// Reports that a handler waits at a pause point.
    pub fn handle_paused(&mut self, now: Instant, run: RunId) {
        self.touch(now);
        self.worker.pause_point(&mut self.io, run);
    }

    /// Completes a job before its handler returns. The token settles when the result is committed or, without a key,
    /// acknowledged. It fails for a job with streams, whose output would look complete.
    pub fn respond(&mut self, now: Instant, run: RunId, result: Payload, token: Token) {
        self.touch(now);
        if self.streams.has(StreamOwner::Run(run)) {
            return self.io.settle(token, Err(Undelivered::Refused));
        }
        self.worker.respond(&mut self.io, run, result, token);
    }

    /// Reports that a handler has returned or panicked. The result of one with streams waits until its output is acknowledged.
    pub fn handle_returned(&mut self, now: Instant, run: RunId, answer: Answer) {
        self.touch(now);
        if self.streams.has(StreamOwner::Run(run)) {
            return self.streams(now).handle_returned(run, answer);
        }
        self.worker.handle_returned(&mut self.io, run, answer);
    }

    /// Returns this app's unfinished jobs, oldest first.
    pub fn jobs(&mut self, now: Instant) -> Vec<JobInfo> {
        self.touch(now);
        self.list(self.io.node.app_id())
    }

    /// Signals one of this app's jobs as its operator. [`Effect::Controlled`](crate::Effect::Controlled) follows.
    pub fn control(&mut self, now: Instant, job: &MessageId, signal: Signal, token: Token) {
        self.control_with(now, &Control::new(job, signal), token);
    }

    /// As [`control`](Self::control), with everything that [`STEER`](crate::wire::STEER) takes.
    #[doc(hidden)]
    pub fn control_with(&mut self, now: Instant, control: &Control, token: Token) {
        self.touch(now);
        let app = self.io.node.app_id().clone();
        self.control_as(&app, control, Operator::Local(token));
    }

    /// Ends the job requests that the permissions no longer allow.
    pub fn revise_rights(&mut self, now: Instant) {
        self.touch(now);
        self.worker.revise_rights(&mut self.io);
        self.with_hub(|hub, io| hub.revise_rights(io));
        self.with_relay(Relay::revise_rights);
        if let Some(feed) = &mut self.feed {
            feed.revise_rights(&mut self.io);
        }
        self.directory.revisit();
    }

    /// Starts no more jobs, and refuses the queued ones that are not stored. Running jobs continue, but watches and
    /// resumable downloads end.
    pub fn stop_accepting(&mut self, now: Instant) {
        self.touch(now);
        self.worker.stop_accepting(&mut self.io);
        self.end_aborted_reopenable();
    }

    /// Starts no more jobs, interrupts the stored ones, and refuses the others that are queued.
    pub fn drain(&mut self, now: Instant) {
        self.touch(now);
        self.worker.drain(&mut self.io);
        self.end_aborted_reopenable();
    }

    /// Settles the token when no handler runs and nothing remains to be written. After termination, only the handlers
    /// of jobs that are stored or have a concurrency limit count.
    pub fn wait_idle(&mut self, now: Instant, token: Token) {
        self.touch(now);
        self.worker.wait_idle(token);
    }
}
