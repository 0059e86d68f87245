//! The registered handlers.

use std::any::Any;
use std::fmt;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hashbrown::HashMap;
use nacp_jobs::{Endpoint, Failure, HandlerId};
use nacp_link::Answer;
use nacp_proto::{Decl, Entry, Payload, RequestKind, Text};

use super::invocation::Invocation;
use super::{Driver, Hub};
use crate::clock::now;

/// A longer first poll delays the requests behind it.
const SLOW_POLL: Duration = Duration::from_micros(200);

/// A handler with longer polls after its first gains more from running in parallel than from sharing a task.
const HEAVY_POLL: Duration = Duration::from_micros(20);

/// For how many requests a slow poll counts. A preempted thread looks slow too, so this is short.
const SLOW_REQUESTS: u32 = 64;

/// Serves an ability or runs a job.
pub trait Handler: Send + Sync + 'static {
    /// Handles one request. A panic becomes an error response.
    fn call(
        &self,
        invocation: Invocation,
        argument: Payload,
    ) -> impl Future<Output = Answer> + Send;
}

/// A handler with its entry in the declaration.
#[non_exhaustive]
pub struct Registration {
    /// Whether it is an ability or a job.
    pub kind: RequestKind,
    /// Its name, description and concurrency limit.
    pub entry: Entry,
    handler: SharedHandler,
}

impl Registration {
    /// Pairs a handler with its entry.
    pub fn new(kind: RequestKind, entry: Entry, handler: impl Handler) -> Self {
        Self {
            kind,
            entry,
            handler: Arc::new(Timed {
                handler,
                slow_requests: AtomicU32::new(1),
                heavy_requests: AtomicU32::new(1),
            }),
        }
    }

    /// Adds the entry to a declaration.
    pub fn declare(&self, decl: &mut Decl) {
        entries(decl, self.kind).push(self.entry.clone());
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration")
            .field("entry", &self.entry)
            .finish_non_exhaustive()
    }
}

pub(super) type SharedHandler = Arc<dyn DynHandler>;

pub(super) trait DynHandler: Send + Sync {
    /// Runs no user code until the future is polled.
    fn start(
        self: Arc<Self>,
        invocation: Invocation,
        argument: Payload,
    ) -> BoxFuture<'static, Answer>;

    /// Returns whether recent first polls were short enough to be batched.
    fn is_fast(&self) -> bool;

    /// Returns whether recent later polls were short enough to share a task.
    fn is_light(&self) -> bool;
}

struct Timed<H> {
    handler: H,
    /// How many more requests get a task of their own from the start.
    slow_requests: AtomicU32,
    /// How many more requests get a task of their own after their first poll.
    heavy_requests: AtomicU32,
}

impl<H: Handler> DynHandler for Timed<H> {
    fn start(
        self: Arc<Self>,
        invocation: Invocation,
        argument: Payload,
    ) -> BoxFuture<'static, Answer> {
        Box::pin(async move {
            #[cfg(feature = "metrics")]
            let measured = invocation.clone();
            let (began, mut is_first) = (now(), true);
            let mut call = pin!(
                AssertUnwindSafe(async { self.handler.call(invocation, argument).await })
                    .catch_unwind()
            );
            let caught = poll_fn(|cx| {
                let since = if is_first { began } else { now() };
                let poll = call.as_mut().poll(cx);
                let took = now().saturating_duration_since(since);
                if std::mem::take(&mut is_first) {
                    note_poll(&self.slow_requests, took > SLOW_POLL);
                } else if took > HEAVY_POLL || poll.is_ready() {
                    note_poll(&self.heavy_requests, took > HEAVY_POLL);
                }
                poll
            });
            let answer = caught.await.unwrap_or_else(|panic| panicked(&*panic));
            #[cfg(feature = "metrics")]
            measured
                .driver()
                .record_handler(&measured.run, began, &answer);
            answer
        })
    }

    fn is_fast(&self) -> bool {
        self.slow_requests.load(Relaxed) == 0
    }

    fn is_light(&self) -> bool {
        self.heavy_requests.load(Relaxed) == 0
    }
}

fn note_poll(slow_requests: &AtomicU32, is_slow: bool) {
    if is_slow {
        slow_requests.store(SLOW_REQUESTS, Relaxed);
    } else {
        // This fails at zero, which is the usual case.
        let _ = slow_requests.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1));
    }
}

fn panicked(panic: &(dyn Any + Send)) -> Answer {
    let owned = || panic.downcast_ref::<String>().map(String::as_str);
    let text = panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(owned)
        .unwrap_or("no message");
    tracing::error!(message = %text, "a handler panicked");
    Failure::new(format!("the handler panicked: {text}"))
        .of_kind(Failure::PANICKED)
        .failed()
}

#[derive(Default)]
pub(super) struct Handlers {
    abilities: HashMap<Text, SharedHandler>,
    /// Includes removed handlers that still have jobs.
    jobs: HashMap<HandlerId, SharedHandler>,
    decl: Decl,
}

impl Handlers {
    pub(super) fn extend(
        &mut self,
        endpoint: &mut Endpoint,
        now: Instant,
        handlers: Vec<Registration>,
    ) {
        for registration in handlers {
            registration.declare(&mut self.decl);
            let Registration {
                kind,
                entry,
                handler,
            } = registration;
            let limit = entry
                .at_most
                .map(|limit| usize::try_from(limit).unwrap_or(usize::MAX));
            match kind {
                RequestKind::Ability => self.abilities.insert(entry.name, handler),
                RequestKind::Event => self
                    .jobs
                    .insert(endpoint.add_handler(now, entry.name, limit), handler),
            };
        }
    }

    /// Declares a hub's jobs, so that no handler can take their names.
    pub(super) fn reserve(&mut self, jobs: impl Iterator<Item = Entry>) {
        self.decl.events.extend(jobs);
    }

    pub(super) fn ability(&self, name: &str) -> Option<SharedHandler> {
        self.abilities.get(name).cloned()
    }

    pub(super) fn job(&self, id: HandlerId) -> Option<SharedHandler> {
        self.jobs.get(&id).cloned()
    }

    pub(super) fn release(&mut self, id: HandlerId) -> Option<SharedHandler> {
        self.jobs.remove(&id)
    }

    fn contains(&self, kind: RequestKind, name: &str) -> bool {
        match kind {
            RequestKind::Ability => self.abilities.contains_key(name),
            RequestKind::Event => self.decl.events.iter().any(|entry| entry.name == name),
        }
    }

    /// Returns the response to a request for a handler that does not exist.
    pub(super) fn not_found(&self, kind: RequestKind, name: &str) -> Answer {
        let (noun, other, hint) = match kind {
            RequestKind::Event if self.decl.events.is_empty() => {
                return Answer::not_ok("no-processor", Payload::empty());
            }
            RequestKind::Event => ("job", RequestKind::Ability, ": it is an ability"),
            RequestKind::Ability => ("ability", RequestKind::Event, ": it is a job"),
        };
        let hint = if self.contains(other, name) { hint } else { "" };
        Failure::new(format!("no {noun} handler registered for '{name}'{hint}"))
            .of_kind(Failure::NOT_FOUND)
            .failed()
    }
}

const fn entries(decl: &mut Decl, kind: RequestKind) -> &mut Vec<Entry> {
    match kind {
        RequestKind::Ability => &mut decl.abilities,
        RequestKind::Event => &mut decl.events,
    }
}

impl Driver {
    /// Adds handlers with distinct names, all or none, and announces them.
    ///
    /// # Errors
    ///
    /// Returns the kind and the name of a handler that already exists.
    pub fn add_handlers(
        self: &Arc<Self>,
        mut handlers: Vec<Registration>,
    ) -> Result<(), (RequestKind, Text)> {
        // Rejected handlers are dropped outside the lock.
        self.drive(|state, now| {
            if let Some(taken) = handlers
                .iter()
                .find(|new| state.handlers.contains(new.kind, &new.entry.name))
            {
                return Err((taken.kind, taken.entry.name.clone()));
            }
            state
                .handlers
                .extend(&mut state.endpoint, now, std::mem::take(&mut handlers));
            state.endpoint.declare(now, state.handlers.decl.clone());
            Ok(())
        })
    }

    /// Removes a handler; accepted requests still use it. Returns `false` if it was not registered.
    pub fn remove_handler(self: &Arc<Self>, kind: RequestKind, name: &str) -> bool {
        let mut of_hub = self.options.hub.iter().flat_map(Hub::entries);
        if kind == RequestKind::Event && of_hub.any(|entry| entry.name == name) {
            return false;
        }
        let mut removed = None;
        self.drive(|state, now| {
            if !state.handlers.contains(kind, name) {
                return false;
            }
            match kind {
                RequestKind::Ability => removed = state.handlers.abilities.remove(name),
                RequestKind::Event => state.endpoint.remove_handler(now, name),
            }
            entries(&mut state.handlers.decl, kind).retain(|entry| entry.name != name);
            state.endpoint.declare(now, state.handlers.decl.clone());
            true
        })
    }
}
