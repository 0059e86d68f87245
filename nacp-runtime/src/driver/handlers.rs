//! The registered handlers.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use hashbrown::{HashMap, HashSet};
use nacp_jobs::{Endpoint, Failure, HandlerId};
use nacp_link::Answer;
use nacp_proto::{Decl, Entry, Payload, RequestKind, Text};

use super::Driver;
use super::handler::{Handler, Missing, Sequential, Timed};
use crate::executor::SharedHandler;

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
    handler: SharedHandler<Driver>,
}

impl Registration {
    /// Pairs a handler with its entry.
    pub fn new(kind: RequestKind, entry: Entry, handler: impl Handler) -> Self {
        Self {
            kind,
            entry,
            is_sequential: false,
            shared_slots: None,
            handler: Arc::new(Timed::new(handler)),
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

#[derive(Default)]
pub(super) struct Handlers {
    abilities: HashMap<Text, SharedHandler<Driver>>,
    /// Includes removed handlers that still have jobs.
    jobs: HashMap<HandlerId, SharedHandler<Driver>>,
    pub(super) decl: Decl,
    /// The declared jobs that are a hub's, and have no handler here.
    pub(super) reserved: HashSet<Text>,
}

impl Handlers {
    pub(super) fn extend(
        &mut self,
        endpoint: &mut Endpoint,
        now: Instant,
        handlers: Vec<Registration>,
    ) {
        let mut shared = HashMap::new();
        for registration in handlers {
            registration.declare(&mut self.decl);
            let Registration {
                kind,
                entry,
                is_sequential,
                shared_slots,
                mut handler,
            } = registration;
            if is_sequential {
                handler = Arc::new(Sequential::new(handler));
            }
            let limit = entry
                .at_most
                .map(|limit| usize::try_from(limit).unwrap_or(usize::MAX));
            if kind == RequestKind::Ability {
                self.abilities.insert(entry.name, handler);
                continue;
            }
            let id = match shared_slots {
                Some((label, count)) => {
                    let slots = shared.entry(label);
                    let slots = *slots.or_insert_with(|| endpoint.shared_slots(count));
                    endpoint.add_sharing_handler(now, entry.name, limit, slots)
                }
                None => endpoint.add_handler(now, entry.name, limit),
            };
            self.jobs.insert(id, handler);
        }
    }

    /// Declares a hub's jobs, in place of its earlier ones, so that no handler can take their names.
    pub(super) fn reserve(&mut self, jobs: impl Iterator<Item = Entry>) {
        let earlier = std::mem::take(&mut self.reserved);
        self.decl.events.retain(|job| !earlier.contains(&job.name));
        for job in jobs {
            self.reserved.insert(job.name.clone());
            self.decl.events.push(job);
        }
    }

    pub(super) fn ability(&self, name: &str) -> Option<SharedHandler<Driver>> {
        self.abilities.get(name).cloned()
    }

    pub(super) fn job(&self, id: HandlerId) -> Option<SharedHandler<Driver>> {
        self.jobs.get(&id).cloned()
    }

    pub(super) fn release(&mut self, id: HandlerId) -> Option<SharedHandler<Driver>> {
        self.jobs.remove(&id)
    }

    fn contains(&self, kind: RequestKind, name: &str) -> bool {
        match kind {
            RequestKind::Ability => self.abilities.contains_key(name),
            RequestKind::Event => self.decl.events.iter().any(|entry| entry.name == name),
        }
    }

    /// Returns a handler that responds that there is none.
    pub(super) fn not_found(&self, kind: RequestKind, name: &str) -> SharedHandler<Driver> {
        Arc::new(Missing(self.refusal(kind, name)))
    }

    fn refusal(&self, kind: RequestKind, name: &str) -> Answer {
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
        let mut removed = None;
        self.drive(|state, now| {
            let is_reserved = kind == RequestKind::Event && state.handlers.reserved.contains(name);
            if is_reserved || !state.handlers.contains(kind, name) {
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
