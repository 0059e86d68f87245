//! Runs an [`Endpoint`] on tokio.
//!
//! One mutex guards the endpoint and the tables from its ids to futures and connections. Each operation locks, feeds the
//! endpoint, collects its effects, unlocks, and then executes them. Permission checks are the only user code that runs
//! under the lock.
//!
//! A connection's reader task handles a batch, yields to the tasks that it woke, and writes once for all of them. Any other
//! sender writes at once if the connection is idle, and otherwise leaves that to its writer task, so that more can be
//! batched. Bus events and progress, which no future waits for, are sent by the flush task.

mod accept;
mod call;
mod connection;
mod deferred;
mod dial;
mod effects;
mod emit;
mod fabric;
mod handler;
mod handlers;
mod hub;
mod inspect;
mod invocation;
#[cfg(feature = "metrics")]
mod metrics;
mod request;
mod revoke;
mod send;
mod serve;
mod shutdown;
mod store;
mod subscribe;
mod timer;

use std::any::Any;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use hashbrown::HashMap;
use nacp_bus::EventBus;
use nacp_jobs::{CallId, Endpoint, RunId};
use nacp_link::{Answer, DialId, Node, PeerId, RunningId, StreamId, Token};
use nacp_net::{Listener, Transport};
use nacp_proto::{AppId, Instance, Payload};
use nacp_store::JobStorage;
use slotmap::SecondaryMap;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::attempt::Attempt;
use crate::budget::Evicting;
use crate::clock::now;
use crate::events::Value;
use crate::executor::scheduler::Scheduler;
use crate::executor::start_order::StartOrder;
use crate::inbox::Inbox;
use crate::lingering::Lingering;
use crate::links::WatchQueue;
use crate::notices::Notices;
use crate::peer::Peer;
use crate::policy::RegisterPolicy;
use crate::reconnect::Reconnect;
use crate::refusals::Refusals;
use crate::remotes::Remotes;
use crate::run::Run;
use crate::wait_queue::WaitQueues;
use crate::waiters::Waiters;
pub use call::Call;
use deferred::Deferred;
use dial::Reconnector;
pub use fabric::{Arrivals, Fabric};
pub use handler::Handler;
use handlers::Handlers;
pub use handlers::Registration;
pub use hub::Hub;
pub use invocation::Invocation;
pub use request::QueuedRequest;
use shutdown::{Held, RuntimeGuard};
pub use subscribe::EventStream;
use subscribe::Subscribed;

/// Events that may wait for the flush task. The emitter of the next one sends them itself.
const MAX_UNSENT: usize = 1024;

/// After this long the timer task sends them, in case the flush task waits for an emitter that computes.
const MAX_FLUSH_DELAY: Duration = Duration::from_millis(1);

/// The dependencies and settings of a [`Driver`].
#[non_exhaustive]
pub struct Options {
    /// Makes outgoing connections.
    pub transport: Arc<dyn Transport>,
    /// Decides on registrations, if the node is configured to ask.
    pub policy: Option<Arc<dyn RegisterPolicy>>,
    /// Connects a gateway to other gateways.
    pub fabric: Option<Arc<dyn Fabric>>,
    /// Stores keyed jobs, once its contents have been passed to [`Driver::restore`].
    pub storage: Option<Arc<dyn JobStorage>>,
    /// Makes the app a hub, once [`Driver::start_hub`] has been called.
    pub hub: Option<Hub>,
    /// The default reconnect policy.
    pub reconnect: Reconnect,
    /// The default credential.
    pub auth: Option<Payload>,
    /// Whether credentials may be sent over connections that others can read.
    pub exposes_auth: bool,
    /// The form in which the app encodes its values.
    pub form: nacp_proto::Form,
    /// The items that a stream buffers for its reader. Default 1024.
    pub stream_capacity: usize,
    /// A value that is dropped once the driver has terminated, such as a file lock.
    pub guard: Option<Box<dyn Any + Send + Sync>>,
    listening: Vec<(String, Option<SocketAddr>)>,
}

impl Options {
    /// Creates the default options. `listeners` are those that will be passed to [`Driver::accept_from`].
    pub fn new(transport: Arc<dyn Transport>, listeners: &[Box<dyn Listener>]) -> Self {
        Self {
            transport,
            policy: None,
            fabric: None,
            storage: None,
            hub: None,
            reconnect: Reconnect::default(),
            auth: None,
            exposes_auth: false,
            form: nacp_proto::Form::Binary,
            stream_capacity: 1024,
            guard: None,
            listening: listeners
                .iter()
                .map(|listener| (listener.local_address(), listener.local_addr()))
                .collect(),
        }
    }
}

/// A running endpoint. Its tasks keep it alive until it is [terminated](Self::terminate), or its runtime shuts down.
pub struct Driver {
    state: Mutex<State>,
    app: AppId,
    instance: Instance,
    options: Options,
    bus: EventBus<Value>,
    /// The number of subscriptions that remote apps hold here.
    remotes: Arc<AtomicUsize>,
    evicting: Evicting,
    refusals: Refusals,
    held: Mutex<Held>,
    #[cfg(feature = "metrics")]
    published: metrics::Published,
    timer: Notify,
    flush: Notify,
    members_changed: Notify,
    /// Notified after every input while the app drains.
    calls_changed: Notify,
    scheduler: Scheduler,
    /// The tasks that end with the node.
    tasks: TaskTracker,
    ended: CancellationToken,
    /// Cancelled when no handler is waited for any more, because they have returned or the runtime has dropped them.
    released: CancellationToken,
}

/// What the lock guards.
struct State {
    endpoint: Endpoint,
    handlers: Handlers,
    peers: SecondaryMap<PeerId, Peer>,
    lingering: Lingering,
    dials: SecondaryMap<DialId, Weak<Attempt>>,
    reconnectors: HashMap<AppId, Reconnector>,
    waiters: Waiters,
    wait_queues: WaitQueues,
    streams: HashMap<StreamId, Arc<Subscribed>>,
    calls: HashMap<CallId, Arc<Inbox>>,
    abilities: HashMap<RunningId, Arc<Run>>,
    jobs: HashMap<RunId, Arc<Run>>,
    /// The responses to local control commands, until their futures read them.
    controlled: HashMap<Token, Arc<std::sync::OnceLock<Answer>>>,
    start_order: StartOrder<Driver>,
    /// Set once the app drains, to the calls whose handlers wait for that.
    draining: Option<Vec<Arc<Run>>>,
    remotes: Remotes,
    watches: Vec<Weak<WatchQueue>>,
    notices: Notices,
    /// When the timer task wakes next.
    armed: Option<Instant>,
    unsent: usize,
    flush_due: Option<Instant>,
    /// Sends to this app are only queued: a task has yielded so that more can gather, and will then drain the endpoint.
    gathering: Option<AppId>,
    bus_version: Option<u64>,
}

impl State {
    const fn node(&mut self) -> &mut Node {
        self.endpoint.node_mut()
    }
}

impl Driver {
    /// Starts the tasks of an endpoint. Its declaration should list `handlers`, whose names must be distinct.
    ///
    /// # Panics
    ///
    /// Panics outside a tokio runtime with timers enabled.
    pub fn start(
        mut endpoint: Endpoint,
        handlers: Vec<Registration>,
        mut options: Options,
    ) -> Arc<Self> {
        endpoint.node_mut().enable_fast_path();
        let (notices, pending_notices) = Notices::new();
        let (remotes, mut table) = (Arc::default(), Handlers::default());
        table.extend(&mut endpoint, now(), handlers);
        let driver = Arc::new(Self {
            app: endpoint.node().app_id().clone(),
            instance: endpoint.node().instance(),
            state: Mutex::new(State {
                endpoint,
                handlers: table,
                peers: SecondaryMap::new(),
                lingering: Lingering::default(),
                dials: SecondaryMap::new(),
                reconnectors: HashMap::new(),
                waiters: Waiters::default(),
                wait_queues: WaitQueues::default(),
                streams: HashMap::new(),
                calls: HashMap::new(),
                abilities: HashMap::new(),
                jobs: HashMap::new(),
                controlled: HashMap::new(),
                start_order: StartOrder::new(),
                draining: None,
                remotes: Remotes::new(&remotes),
                watches: Vec::new(),
                notices,
                armed: None,
                unsent: 0,
                flush_due: None,
                gathering: None,
                bus_version: None,
            }),
            held: Mutex::new(Held::take_from(&mut options)),
            options,
            bus: EventBus::new(),
            remotes,
            evicting: Evicting::default(),
            refusals: Refusals::default(),
            #[cfg(feature = "metrics")]
            published: metrics::Published::default(),
            timer: Notify::new(),
            flush: Notify::new(),
            members_changed: Notify::new(),
            calls_changed: Notify::new(),
            scheduler: Scheduler::new(Handle::current()),
            tasks: TaskTracker::new(),
            ended: CancellationToken::new(),
            released: CancellationToken::new(),
        });
        driver.spawn(timer::run(Arc::clone(&driver)));
        driver.spawn(timer::flush(Arc::clone(&driver)));
        if let Some(watchdog) = driver.scheduler.watchdog().cloned() {
            driver.spawn(timer::cover_blocked_worker(Arc::clone(&driver), watchdog));
        }
        #[cfg(feature = "metrics")]
        driver.spawn(metrics::publish(Arc::clone(&driver)));
        driver.spawn_tracked(emit::publish_notices(Arc::clone(&driver), pending_notices));
        driver
            .scheduler
            .spawn_boxed(RuntimeGuard::new(&driver).release_at_end());
        if let Some(fabric) = &driver.options.fabric {
            fabric.join(driver.instance, Arrivals::new(&driver));
        }
        driver
    }

    /// Spawns a task that is cancelled when the node ends.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_tracked(self.ended.clone().run_until_cancelled_owned(task).map(drop));
    }

    /// Spawns a task that termination waits for.
    fn spawn_tracked(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.scheduler
            .spawn_wakeable(Box::pin(self.tasks.track_future(task)));
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks, and informs the node if the reports that listeners want have changed.
    fn lock_for_input(&self) -> MutexGuard<'_, State> {
        let (mut state, version) = (self.lock(), Some(self.bus.version()));
        if state.bus_version != version {
            state.bus_version = version;
            state
                .node()
                .set_interest(crate::report::interest(&self.bus));
        }
        state
    }

    /// Feeds the endpoint and executes the effects, for a caller that may compute afterwards.
    fn drive<R>(self: &Arc<Self>, input: impl FnOnce(&mut State, Instant) -> R) -> R {
        // A caller outside the runtime must not depend on a task being scheduled.
        let may_batch = tokio::task::try_id().is_some();
        self.scheduler
            .hand_off(|| self.drive_with(may_batch, input))
    }

    fn drive_with<R>(
        self: &Arc<Self>,
        may_batch: bool,
        input: impl FnOnce(&mut State, Instant) -> R,
    ) -> R {
        let mut deferred = Deferred::reuse(may_batch);
        let result = self.feed(&mut deferred, input);
        self.finish(&mut deferred);
        deferred.recycle();
        result
    }

    /// As [`drive`](Self::drive) for a send, which only queues its message while another task gathers for that app.
    fn drive_send<R>(
        self: &Arc<Self>,
        to: &AppId,
        input: impl FnOnce(&mut State, Instant) -> R,
    ) -> R {
        self.scheduler.hand_off(|| self.send_or_queue(to, input))
    }

    fn send_or_queue<R>(
        self: &Arc<Self>,
        to: &AppId,
        input: impl FnOnce(&mut State, Instant) -> R,
    ) -> R {
        let (result, deferred) = self.feed_send(now(), to, input);
        if let Some(mut deferred) = deferred {
            self.finish(&mut deferred);
            deferred.recycle();
        }
        result
    }

    // Out of line for the same reason as `feed`.
    #[inline(never)]
    fn feed_send<R>(
        self: &Arc<Self>,
        now: Instant,
        to: &AppId,
        input: impl FnOnce(&mut State, Instant) -> R,
    ) -> (R, Option<Box<Deferred>>) {
        let is_task = tokio::task::try_id().is_some();
        let mut state = self.lock_for_input();
        let result = input(&mut state, now);
        if is_task && state.gathering.as_ref() == Some(to) {
            return (result, None);
        }
        let mut deferred = Deferred::reuse(is_task);
        state.drain(now, self, &mut deferred);
        (result, Some(deferred))
    }

    /// Feeds the endpoint, and leaves the effects to the flush task, which batches them with later ones.
    fn drive_later<R>(self: &Arc<Self>, input: impl FnOnce(&mut State, Instant) -> R) -> R {
        let (mut state, now) = (self.lock_for_input(), now());
        let result = input(&mut state, now);
        state.unsent += 1;
        let unsent = state.unsent;
        let needs_timer = self.scheduler.watchdog().is_some() && state.flush_due.is_none();
        if needs_timer {
            state.flush_due = Some(now + MAX_FLUSH_DELAY);
        }
        drop(state);
        if needs_timer {
            self.scheduler.hand_off(|| self.timer.notify_one());
        }
        if unsent > MAX_UNSENT {
            self.scheduler
                .hand_off(|| self.drive_with(false, |_, _| {}));
        } else if unsent == 1 {
            // It runs when the caller yields. On another thread it would send smaller batches and contend for the lock.
            self.flush.notify_one();
        }
        result
    }

    /// Feeds the endpoint, and collects what must be done after unlocking.
    // Out of line, so that a profile shows how much runs under the lock.
    #[inline(never)]
    fn feed<R>(
        self: &Arc<Self>,
        deferred: &mut Deferred,
        input: impl FnOnce(&mut State, Instant) -> R,
    ) -> R {
        let mut state = self.lock_for_input();
        let now = now();
        let result = input(&mut state, now);
        state.drain(now, self, deferred);
        result
    }
}

impl fmt::Debug for Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Driver")
            .field("app", &self.app)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options")
            .field("listening", &self.listening)
            .finish_non_exhaustive()
    }
}
