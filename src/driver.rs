//! What lives at the rim of the node: one lock, the tasks of its peers, the clock.
//!
//! **Who writes to a socket.** The task that reads a peer handles a batch, gives a turn to whom it has woken, and then
//! writes once for all. Whoever else sends writes at once if nothing else is under way to that peer, and leaves it to the
//! peer's writer task if something is: that lets others queue more first. Events of the bus, for which nobody waits, are
//! sent by the node's own task.

mod accept;
mod after;
mod dial;
mod directory;
mod jobs;
mod journal;
mod keep;
mod members;
mod notices;
mod peer;
mod refusals;
mod remotes;
mod restore;
mod room;
mod sequencer;
mod serve;
mod state;
mod task;
mod turns;
mod waiters;
mod work;

use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use nacp_bus::EventBus;
use nacp_link::Node;
use nacp_proto::{AppId, Instance, Payload};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::name::Name;
use crate::{Arrivals, Fabric, Handlers, Reconnect, RegisterPolicy, Transport, Value};

use refusals::Refusals;
use remotes::Remotes;
use sequencer::Sequencer;

pub(crate) use after::After;
pub(crate) use dial::Attempt;
pub(crate) use directory::{Directory, Offer, Subject};
pub(crate) use jobs::{JOIN, JobKey, is_key};
pub(crate) use journal::Journal;
pub(crate) use keep::Backoff;
pub(crate) use members::Page;
pub(crate) use notices::{Notices, Overflow};
#[cfg(feature = "metrics")]
pub(crate) use serve::HandlerAnswer;
pub(crate) use serve::{Handler, Served};
pub(crate) use state::State;
pub(crate) use turns::Turns;
pub(crate) use waiters::{Outcome, WaitsFor};

/// What a running node consists of.
pub(crate) struct Core {
    state: Mutex<State>,
    instance: Instance,
    pub(crate) bus: EventBus<Value>,
    pub(crate) parts: Parts,
    /// How many subscriptions remote apps hold here.
    remotes: Arc<AtomicUsize>,
    refusals: Refusals,
    sequencer: Sequencer,
    #[cfg(feature = "metrics")]
    pub(crate) told: crate::metrics::Told,
    /// Wakes the node's own task.
    task: Notify,
    pub(crate) runtime: Handle,
    /// Tasks that end with the node.
    pub(crate) tasks: TaskTracker,
    /// Jobs that are stored or wait for their turn, which may go on for a while when the node ends.
    pub(crate) jobs: TaskTracker,
    /// The others, which end with their links.
    brief_jobs: TaskTracker,
    /// Fires when the node has ended.
    pub(crate) ended: CancellationToken,
}

/// What the builder has put together.
pub(crate) struct Parts {
    pub(crate) app: AppId,
    /// Nobody else has it while this lives.
    pub(crate) _name: Option<Name>,
    pub(crate) policy: Option<Arc<dyn RegisterPolicy>>,
    pub(crate) transport: Arc<dyn Transport>,
    /// Of a gateway that shares its apps with others.
    pub(crate) fabric: Option<Arc<dyn Fabric>>,
    pub(crate) reconnect: Reconnect,
    pub(crate) auth: Option<Payload>,
    /// Whether credentials may go where others can read them.
    pub(crate) exposes_auth: bool,
    /// Items that a stream holds for its reader.
    pub(crate) stream_capacity: usize,
    /// Where jobs with a key are stored.
    pub(crate) journal: Option<Arc<Journal>>,
    /// How long the result of a job with a key answers whoever asks for it again.
    pub(crate) keep_results: Duration,
    /// Where it listens: in the transport's form, and as an address of the internet.
    pub(crate) listens: Vec<(String, Option<SocketAddr>)>,
}

/// The clock of the runtime, which tests can pause.
pub(crate) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

impl Core {
    pub(crate) fn start((node, handlers): (Node, Handlers), parts: Parts) -> Arc<Self> {
        let (notices, told) = Notices::new();
        let remotes = Arc::default();
        let instance = node.instance();
        let state = State::new((node, handlers), notices, Remotes::new(&remotes), &parts);
        let core = Arc::new(Self {
            sequencer: state.sequencer.clone(),
            state: Mutex::new(state),
            instance,
            bus: EventBus::new(),
            parts,
            remotes,
            refusals: Refusals::default(),
            #[cfg(feature = "metrics")]
            told: crate::metrics::Told::default(),
            task: Notify::new(),
            runtime: Handle::current(),
            tasks: TaskTracker::new(),
            jobs: TaskTracker::new(),
            brief_jobs: TaskTracker::new(),
            ended: CancellationToken::new(),
        });
        core.spawn(task::run(Arc::clone(&core)));
        core.spawn(task::cover_blocked_worker(Arc::clone(&core)));
        #[cfg(feature = "metrics")]
        core.spawn(crate::metrics::publish(Arc::clone(&core)));
        core.tasks.spawn(notices::tell(Arc::clone(&core), told));
        if let Some(fabric) = &core.parts.fabric {
            fabric.join(core.instance, Arrivals::new(&core));
        }
        core
    }

    /// Runs a task that ends when the node does.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let ended = self.ended.clone();
        let task = async move {
            ended.run_until_cancelled_owned(task).await;
        };
        self.tasks.spawn_on(task, &self.runtime);
    }

    /// The lock. Nobody runs foreign code, touches a socket or waits while holding it.
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Feeds the node something, and does what follows from it.
    pub(crate) fn turn<R>(self: &Arc<Self>, feed: impl FnOnce(&mut State, Instant) -> R) -> R {
        // Who blocks a thread of his own is not to wait for a task.
        let leaves = tokio::task::try_id().is_some();
        let after = After {
            leaves,
            ..After::default()
        };
        self.turn_with(after, feed)
    }

    /// The same for a task that writes itself whatever follows.
    fn turn_at_once<R>(self: &Arc<Self>, feed: impl FnOnce(&mut State, Instant) -> R) -> R {
        self.turn_with(After::default(), feed)
    }

    fn turn_with<R>(
        self: &Arc<Self>,
        mut after: After,
        feed: impl FnOnce(&mut State, Instant) -> R,
    ) -> R {
        let result = self.feed(&mut after, feed);
        self.finish(&mut after);
        result
    }

    /// Feeds the node events, for which nobody waits: the node's own task sends them, with those that come until then.
    pub(crate) fn leave<R>(self: &Arc<Self>, feed: impl FnOnce(&mut State, Instant) -> R) -> R {
        let mut state = self.lock();
        state.note_interest(&self.bus);
        let result = feed(&mut state, now());
        let is_much = state.leave();
        drop(state);
        if is_much {
            self.turn_at_once(|_, _| {});
        } else {
            self.task.notify_one();
        }
        result
    }

    /// Feeds the node, and collects what is to be done when the lock is free again.
    fn feed<R>(
        self: &Arc<Self>,
        after: &mut After,
        feed: impl FnOnce(&mut State, Instant) -> R,
    ) -> R {
        let mut state = self.lock();
        state.note_interest(&self.bus);
        let now = now();
        let result = feed(&mut state, now);
        state.drain(now, self, after);
        result
    }

    /// Whether any remote app listens on our bus.
    pub(crate) fn has_remotes(&self) -> bool {
        self.remotes.load(Ordering::Acquire) > 0
    }

    /// The node has ended: so do its tasks.
    fn end(&self) {
        self.ended.cancel();
        self.tasks.close();
        self.jobs.close();
    }
}

impl fmt::Debug for Core {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Core")
            .field("app", &self.parts.app)
            .finish_non_exhaustive()
    }
}
