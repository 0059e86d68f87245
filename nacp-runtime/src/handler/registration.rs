//! Adding and removing handlers.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use hashbrown::HashMap;
use nacp_jobs::{Endpoint, Streaming};
use nacp_proto::{Decl, Entry, RequestKind, Text};

use super::cancelling::Cancelling;
use super::delivering::Delivering;
use super::middleware::{Chain, HandlerKind, Layer};
use super::{Handler, Sequential, SkipAbandoned, Timed, Wrappable};
use crate::driver::Driver;
use crate::driver::options::Middleware;
use crate::executor::SharedHandler;
use crate::serving::table::{Handlers, Registered, entries};

/// A handler with its entry in the declaration.
#[non_exhaustive]
pub struct Registration {
    /// Whether it is an ability or a job.
    pub kind: RequestKind,
    /// Its name, description and concurrency limit.
    pub entry: Entry,
    /// Whether each of a caller's requests waits until its previous one has returned. Default `false`.
    pub is_sequential: bool,
    /// A label and a number of slots, which the jobs that are added together with that label share. Default `None`.
    pub shared_slots: Option<(Text, usize)>,
    /// Which streams a job's handler takes from its [`Invocation`](crate::Invocation::streams). Default `None`.
    pub streaming: Option<Streaming>,
    /// Whether the handler is dropped if its caller gives up, unless the job has a key. That of a watch or a resumable
    /// download always is. Default `false`.
    pub cancels_abandoned: bool,
    /// Runs around the handler, the outermost first.
    pub middleware: Vec<Middleware>,
    /// What HTTP needs to know of its types.
    #[cfg(feature = "http")]
    #[doc(hidden)]
    pub signature: nacp_jobs::http::Signature,
    handler: Arc<dyn Wrappable>,
}

impl Registration {
    /// Pairs a handler with its entry.
    pub fn new(kind: RequestKind, entry: Entry, handler: impl Handler) -> Self {
        Self {
            kind,
            entry,
            is_sequential: false,
            shared_slots: None,
            streaming: None,
            cancels_abandoned: false,
            middleware: Vec::new(),
            #[cfg(feature = "http")]
            signature: nacp_jobs::http::Signature::default(),
            handler: Arc::new(Timed::new(handler)),
        }
    }

    /// Adds the entry to a declaration.
    pub fn declare(&self, decl: &mut Decl) {
        entries(decl, self.kind).push(self.entry.clone());
    }

    fn is_cancellable(&self) -> bool {
        self.cancels_abandoned || self.streaming.is_some_and(Streaming::is_reopenable)
    }

    const fn handler_kind(&self) -> HandlerKind {
        match (self.kind, self.streaming) {
            (RequestKind::Ability, _) => HandlerKind::Call,
            (RequestKind::Event, None) => HandlerKind::Job,
            (RequestKind::Event, Some(Streaming::Watch)) => HandlerKind::Watch,
            (RequestKind::Event, Some(_)) => HandlerKind::Stream,
        }
    }

    /// Adds the wrappers that it needs, from the inside out. `outer` is the app's middleware.
    fn wrapped(&self, outer: &[Middleware]) -> SharedHandler<Driver> {
        let middleware = outer.iter().chain(&self.middleware);
        let middleware = Vec::from_iter(middleware.filter_map(Middleware::layer));
        let mut inner = Arc::clone(&self.handler);
        let has_streams = self.streaming.is_some();
        if self.is_cancellable() {
            inner = Arc::new(Timed::new(Cancelling {
                handler: inner,
                has_streams,
            }));
        }
        if has_streams {
            inner = Arc::new(Timed::new(Delivering(inner)));
        }
        let mut handler: SharedHandler<Driver> = match middleware.first() {
            None => inner,
            Some(&Layer { handler_of, .. }) => handler_of(Chain {
                middleware,
                handler: inner,
                kind: self.handler_kind(),
            }),
        };
        handler = Arc::new(SkipAbandoned(handler));
        if self.is_sequential {
            handler = Arc::new(Sequential::new(handler));
        }
        handler
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration")
            .field("entry", &self.entry)
            .finish_non_exhaustive()
    }
}

/// Adds handlers to the table and the endpoint, without announcing them.
pub(crate) fn register(
    table: &mut Handlers<Driver>,
    endpoint: &mut Endpoint,
    now: Instant,
    handlers: Vec<Registration>,
    middleware: &[Middleware],
) {
    let mut shared = HashMap::new();
    for new in handlers {
        let is_cancellable = new.is_cancellable();
        let handler = Registered {
            handler: new.wrapped(middleware),
            #[cfg(feature = "http")]
            signature: new.signature,
        };
        let entry = new.entry;
        if new.kind == RequestKind::Ability {
            table.add_ability(entry, handler);
            continue;
        }
        let limit = entry
            .at_most
            .map(|limit| usize::try_from(limit).unwrap_or(usize::MAX));
        let id = match new.shared_slots {
            Some((label, count)) => {
                let slots = shared.entry(label);
                let slots = *slots.or_insert_with(|| endpoint.shared_slots(count));
                endpoint.add_sharing_handler(now, entry.name.clone(), limit, slots)
            }
            None => endpoint.add_handler(now, entry.name.clone(), limit),
        };
        if let Some(streaming) = new.streaming {
            endpoint.set_streaming(id, streaming);
        }
        if is_cancellable {
            endpoint.set_cancellable(id);
        }
        table.add_job(entry, id, handler);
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
            let handlers = std::mem::take(&mut handlers);
            register(
                &mut state.handlers,
                &mut state.endpoint,
                now,
                handlers,
                &self.options.middleware,
            );
            state.endpoint.declare(now, state.handlers.decl());
            Ok(())
        })
    }

    /// Removes a handler; accepted requests still use it. Returns `false` if it was not registered.
    pub fn remove_handler(self: &Arc<Self>, kind: RequestKind, name: &str) -> bool {
        // The handler is dropped outside the lock.
        let removed = self.drive(|state, now| {
            let removed = state.handlers.remove(kind, name)?;
            if kind == RequestKind::Event {
                state.endpoint.remove_handler(now, name);
            }
            state.endpoint.declare(now, state.handlers.decl());
            Some(removed)
        });
        removed.is_some()
    }
}
