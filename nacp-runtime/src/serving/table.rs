//! The registered handlers, and the declaration that lists them.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use hashbrown::{HashMap, HashSet};
#[cfg(feature = "http")]
use nacp_jobs::http::Signature;
use nacp_jobs::{Failure, HandlerId, Start};
use nacp_link::{Answer, Requested};
use nacp_proto::{Decl, Entry, Payload, RequestKind, Text};

use crate::executor::pace::Pace;
use crate::executor::run_state::Run;
use crate::executor::{DynHandler, SharedHandler};

pub(crate) struct Handlers<H> {
    abilities: HashMap<Text, Registered<H>>,
    /// Includes removed handlers that still have jobs.
    jobs: HashMap<HandlerId, Registered<H>>,
    decl: Decl,
    /// The declared jobs that are a hub's, and have no handler here.
    reserved: HashSet<Text>,
}

pub(crate) struct Registered<H> {
    pub(crate) handler: SharedHandler<H>,
    #[cfg(feature = "http")]
    pub(crate) signature: Signature,
}

impl<H> Handlers<H> {
    pub(crate) fn new() -> Self {
        Self {
            abilities: HashMap::new(),
            jobs: HashMap::new(),
            decl: Decl::default(),
            reserved: HashSet::new(),
        }
    }

    pub(crate) fn decl(&self) -> Decl {
        self.decl.clone()
    }

    pub(crate) fn add_ability(&mut self, entry: Entry, handler: Registered<H>) {
        self.abilities.insert(entry.name.clone(), handler);
        self.decl.abilities.push(entry);
    }

    pub(crate) fn add_job(&mut self, entry: Entry, id: HandlerId, handler: Registered<H>) {
        self.jobs.insert(id, handler);
        self.decl.events.push(entry);
    }

    /// Returns the signature of the ability with this name, if there is one, and that of the job.
    #[cfg(feature = "http")]
    pub(crate) fn signatures(
        &self,
        name: &str,
        job: Option<HandlerId>,
    ) -> (Option<Signature>, Signature) {
        let (call, job) = (
            self.abilities.get(name),
            job.and_then(|id| self.jobs.get(&id)),
        );
        (
            call.map(|it| it.signature),
            job.map_or_default(|it| it.signature),
        )
    }

    /// Returns `None` if there is no such handler. A job's stays until it is [released](Self::release), and an ability's is returned.
    pub(crate) fn remove(
        &mut self,
        kind: RequestKind,
        name: &str,
    ) -> Option<Option<SharedHandler<H>>> {
        let removed = match kind {
            RequestKind::Ability => Some(self.abilities.remove(name)?.handler),
            RequestKind::Event if self.contains(kind, name) && !self.is_reserved(name) => None,
            RequestKind::Event => return None,
        };
        entries(&mut self.decl, kind).retain(|entry| entry.name != name);
        Some(removed)
    }

    pub(crate) fn is_reserved(&self, job: &str) -> bool {
        self.reserved.contains(job)
    }

    /// Declares a hub's jobs, in place of its earlier ones, so that no handler can take their names.
    #[cfg(feature = "hub")]
    pub(crate) fn reserve(&mut self, jobs: impl Iterator<Item = Entry>) {
        let earlier = std::mem::take(&mut self.reserved);
        self.decl.events.retain(|job| !earlier.contains(&job.name));
        for job in jobs {
            self.reserved.insert(job.name.clone());
            self.decl.events.push(job);
        }
    }

    #[inline]
    pub(crate) fn of_request(&self, request: &Requested) -> SharedHandler<H> {
        let (kind, name) = (request.kind, request.target.as_deref());
        let ability = name.filter(|_| kind == RequestKind::Ability);
        let handler = ability.and_then(|name| Some(Arc::clone(&self.abilities.get(name)?.handler)));
        handler.unwrap_or_else(|| self.not_found(kind, name.unwrap_or_default()))
    }

    pub(crate) fn of_job(&self, start: &Start) -> SharedHandler<H> {
        let handler = self
            .jobs
            .get(&start.handler)
            .map(|it| Arc::clone(&it.handler));
        handler.unwrap_or_else(|| self.not_found(RequestKind::Event, &start.name))
    }

    pub(crate) fn release(&mut self, id: HandlerId) -> Option<SharedHandler<H>> {
        Some(self.jobs.remove(&id)?.handler)
    }

    pub(crate) fn contains(&self, kind: RequestKind, name: &str) -> bool {
        match kind {
            RequestKind::Ability => self.abilities.contains_key(name),
            RequestKind::Event => self.decl.events.iter().any(|entry| entry.name == name),
        }
    }

    /// Returns a handler that responds that there is none.
    fn not_found(&self, kind: RequestKind, name: &str) -> SharedHandler<H> {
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

pub(crate) const fn entries(decl: &mut Decl, kind: RequestKind) -> &mut Vec<Entry> {
    match kind {
        RequestKind::Ability => &mut decl.abilities,
        RequestKind::Event => &mut decl.events,
    }
}

/// Stands in for a handler that does not exist.
struct Missing(Answer);

impl<H> DynHandler<H> for Missing {
    fn start(self: Arc<Self>, _: &Arc<H>, _: &Arc<Run>, _: Payload) -> BoxFuture<'static, Answer> {
        Box::pin(std::future::ready(self.0.clone()))
    }

    fn pace(&self) -> Pace {
        Pace::Short
    }
}
