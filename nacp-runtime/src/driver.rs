//! Runs an [`Endpoint`] on tokio.
//!
//! One mutex guards the endpoint and the parts of [`State`], which map its ids to futures and connections. An operation with
//! effects is a [`Driver::feed`]: it locks, gives the endpoint an input, routes the [`effects`] to the parts, unlocks, and does the
//! [`deferred`] work. The user code that runs under the lock is permission checks, the log's subscriber and the drop of shared `Bytes`.
//!
//! A task that an effect starts feeds its result back, so it belongs here too. The parts lie below the driver and cannot reach it. The
//! operations lie above it, and it names none of them.

pub(crate) mod authorize;
pub(crate) mod backstop;
mod commands;
pub(crate) mod connection;
pub(crate) mod deferred;
pub(crate) mod dial;
mod effects;
mod emit;
pub(crate) mod fabric;
mod flush;
#[cfg(feature = "hub")]
mod hub;
pub(crate) mod options;
mod redial;
pub(crate) mod responses;
mod shutdown;
pub(crate) mod store;
mod tasks;
pub(crate) mod waits;

use std::any::Any;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard, Weak};
use std::time::Instant;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp_bus::EventBus;
use nacp_jobs::Endpoint;
use nacp_link::Node;
use nacp_proto::{AppId, Instance};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::clock::now;
use crate::connections::Connections;
use crate::dialler::Dialler;
use crate::encodings::Encodings;
use crate::events::Value;
use crate::events::observers::Observers;
use crate::events::observers::links::Watches;
use crate::events::observers::notices::Notices;
use crate::events::observers::remotes::{Audience, Remotes};
use crate::executor::budget::Evicting;
use crate::executor::{scheduler::Scheduler, start_order::StartOrder};
use crate::pending::Pending;
use crate::policy::refusals::Refusals;
use crate::serving::Serving;
use crate::serving::table::Handlers;
use crate::sync::mutex::Mutex;
use backstop::Backstop;
use deferred::Deferred;
use fabric::Arrivals;
use flush::Flusher;
use options::Options;
use shutdown::{Held, RuntimeGuard};
use waits::Waits;

/// A running endpoint. Its tasks keep it alive until it is [terminated](Self::terminate), or its runtime shuts down.
pub struct Driver {
    state: Mutex<State>,
    pub(crate) app: AppId,
    instance: Instance,
    pub(crate) options: Options,
    pub(crate) waits: Waits,
    pub(crate) bus: EventBus<Value>,
    /// Whether remote apps hold subscriptions here.
    pub(crate) remotes: Arc<Audience>,
    pub(crate) evicting: Evicting,
    pub(crate) encodings: Encodings,
    pub(crate) refusals: Refusals,
    pub(crate) held: Mutex<Held>,
    /// What [`Route::shared`](crate::Route::shared) has last returned. The driver only keeps it.
    pub(crate) route: Mutex<Option<Weak<dyn Any + Send + Sync>>>,
    /// The ACK times that have already been published.
    #[cfg(feature = "metrics")]
    pub(crate) published: Mutex<nacp_link::Times>,
    timer: Notify,
    flush: Notify,
    backstop: Backstop,
    pub(crate) members_changed: Notify,
    /// Notified when the network or the credentials change, which ends every wait between two attempts.
    pub(crate) network: Notify,
    /// A copy of the node's login, so that making a request needs no lock.
    pub(crate) login: AtomicU64,
    /// Whether any kind of shutdown has begun.
    pub(crate) is_draining: AtomicBool,
    /// Notified when a shutdown begins, and after every input while the app drains.
    pub(crate) calls_changed: Notify,
    pub(crate) scheduler: Scheduler,
    /// The tasks that end with the node.
    pub(crate) tasks: TaskTracker,
    pub(crate) ended: CancellationToken,
    /// Cancelled when no handler is waited for any more, because they have returned or the runtime has dropped them.
    released: CancellationToken,
}

/// What the lock guards.
pub(crate) struct State {
    pub(crate) endpoint: Endpoint,
    pub(crate) connections: Connections,
    pub(crate) dialler: Dialler,
    pub(crate) pending: Pending,
    pub(crate) handlers: Handlers<Driver>,
    pub(crate) serving: Serving,
    start_order: StartOrder<Driver>,
    pub(crate) observers: Observers,
    pub(crate) flusher: Flusher,
    #[cfg(feature = "http")]
    pub(crate) visitors: crate::visitors::Visitors,
}

/// When the effects of an input are carried out. Waiting lets many messages share one system call.
pub(crate) enum Flush<'a> {
    /// Before `feed` returns.
    Now,
    /// As `Now`, but a busy connection's write is left to its writer task.
    Soon,
    /// By the task that is gathering messages for this app, and `Soon` if there is none.
    AfterGathering(&'a AppId),
    /// By the flush task. This is for events, progress and streams.
    Later,
    /// When the caller finishes this work.
    Into(&'a mut Deferred),
}

impl State {
    pub(crate) const fn node(&mut self) -> &mut Node {
        self.endpoint.node_mut()
    }
}

impl Driver {
    /// Starts the driver's own tasks. `endpoint` must already know the jobs in `handlers`.
    pub(crate) fn launch(
        endpoint: Endpoint,
        handlers: Handlers<Self>,
        mut options: Options,
    ) -> Arc<Self> {
        let (notices, pending_notices) = Notices::new();
        let remotes = Arc::default();
        let driver = Arc::new(Self {
            app: endpoint.node().app_id().clone(),
            instance: endpoint.node().instance(),
            login: AtomicU64::new(endpoint.node().users().login().0),
            waits: Waits::new(endpoint.node().config()),
            state: Mutex::new(State {
                endpoint,
                connections: Connections::default(),
                dialler: Dialler::default(),
                pending: Pending::default(),
                handlers,
                serving: Serving::default(),
                start_order: StartOrder::new(),
                observers: Observers {
                    remotes: Remotes::new(&remotes),
                    watches: Watches::default(),
                    notices,
                },
                flusher: Flusher::default(),
                #[cfg(feature = "http")]
                visitors: crate::visitors::Visitors::default(),
            }),
            held: Mutex::new(Held::take_from(&mut options)),
            route: Mutex::default(),
            options,
            bus: EventBus::new(),
            remotes,
            evicting: Evicting::default(),
            encodings: Encodings::default(),
            refusals: Refusals::default(),
            #[cfg(feature = "metrics")]
            published: Mutex::default(),
            timer: Notify::new(),
            flush: Notify::new(),
            backstop: Backstop::default(),
            members_changed: Notify::new(),
            network: Notify::new(),
            is_draining: AtomicBool::new(false),
            calls_changed: Notify::new(),
            scheduler: Scheduler::new(Handle::current()),
            tasks: TaskTracker::new(),
            ended: CancellationToken::new(),
            released: CancellationToken::new(),
        });
        driver.spawn(tasks::fire_timers(Arc::clone(&driver)));
        driver.spawn(tasks::flush(Arc::clone(&driver)));
        if let Some(watchdog) = driver.scheduler.watchdog().cloned() {
            driver.spawn(tasks::cover_blocked_worker(Arc::clone(&driver), watchdog));
        }
        driver.spawn_tracked(emit::publish_notices(Arc::clone(&driver), pending_notices));
        let guard = RuntimeGuard(Arc::clone(&driver));
        driver.scheduler.spawn_boxed(guard.release_at_end());
        if let Some(fabric) = &driver.options.fabric {
            fabric.join(driver.instance, Arrivals(Arc::downgrade(&driver)));
        }
        driver
    }

    /// Spawns a task that is cancelled when the node ends.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Unboxed, it would be stored twice in the wrapper, which would be compiled for each task.
        let task: BoxFuture<'static, ()> = Box::pin(task);
        self.spawn_tracked(self.ended.clone().run_until_cancelled_owned(task).map(drop));
    }

    /// Returns [`Options::extension`], if it has this type.
    #[doc(hidden)]
    pub fn extension<T: 'static>(&self) -> Option<&T> {
        self.options.extension.as_ref()?.downcast_ref()
    }

    /// Internal to this workspace, and not covered by semantic versioning.
    #[doc(hidden)]
    pub const fn options(&self) -> &Options {
        &self.options
    }

    /// Spawns a task that termination waits for.
    pub(crate) fn spawn_tracked(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.scheduler
            .spawn_wakeable(Box::pin(self.tasks.track_future(task)));
    }

    /// Completes [`Invocation::draining`](crate::Invocation::draining).
    fn announce_drain(&self) {
        self.is_draining.store(true, Ordering::SeqCst);
        self.calls_changed.notify_waiters();
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Gives the endpoint an input, and has its effects carried out.
    // Out of line, so that a profile shows how much runs under the lock.
    #[inline(never)]
    pub(crate) fn feed<R>(
        self: &Arc<Self>,
        flush: Flush<'_>,
        input: impl FnOnce(&mut State, Instant) -> R,
    ) -> R {
        let (mut state, now) = (self.lock(), now());
        if let Some(interest) = state.observers.notices.poll_interest(&self.bus) {
            state.node().set_interest(interest);
        }
        let result = input(&mut state, now);
        self.unlock(state, now, flush);
        result
    }

    /// The usual [`feed`](Self::feed), for a caller that may compute afterwards.
    pub(crate) fn drive<R>(self: &Arc<Self>, input: impl FnOnce(&mut State, Instant) -> R) -> R {
        self.scheduler.hand_off(|| self.feed(Flush::Soon, input))
    }

    #[inline]
    pub(crate) fn unlock(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        now: Instant,
        flush: Flush<'_>,
    ) {
        // A caller outside the runtime must not depend on a task being scheduled.
        let is_task = || tokio::task::try_id().is_some();
        let mut deferred = match flush {
            Flush::AfterGathering(to) if state.flusher.gathering() == Some(to) && is_task() => {
                return;
            }
            Flush::Soon | Flush::AfterGathering(_) => Deferred::new(is_task()),
            Flush::Now => Deferred::new(false),
            Flush::Later => return tasks::postpone(self, state, now),
            Flush::Into(deferred) => return state.route_effects(now, self, deferred),
        };
        state.route_effects(now, self, &mut deferred);
        drop(state);
        self.unlocked(deferred);
    }

    // Marks the end of the lock in a profile.
    #[inline(never)]
    fn unlocked(self: &Arc<Self>, deferred: Box<Deferred>) {
        deferred.finish(self);
    }
}

impl fmt::Debug for Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Driver")
            .field("app", &self.app)
            .finish_non_exhaustive()
    }
}
