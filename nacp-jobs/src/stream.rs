//! The streams of jobs (specification, section 17).
//!
//! A [`sender`] and a [`receiver`] make a [`pair`], and an [`entry`] ties that to its job. [`Streams`] holds the entries. It takes
//! its inputs from the application in [`ends`], from the links in [`transfer`], and from the job machines in [`lifecycle`].
//! The [`holdings`] counts their memory, from which follow each pair's [`budget`] and the grants for [`claims`] of large items.

mod api;
mod budget;
mod claims;
mod ends;
mod entry;
mod flight;
mod holdings;
#[cfg(feature = "http")]
mod input;
mod items;
mod lifecycle;
mod limit;
mod marker;
mod pace;
mod pair;
mod receiver;
mod reorder;
mod segment;
mod sender;
mod transfer;
mod values;

use std::collections::{BTreeSet, VecDeque};

use hashbrown::HashMap;
use nacp_link::Answer;
use nacp_proto::{AppId, Payload};

use crate::ids::{CallId, RunId, StreamOwner};
use crate::io::{Io, Timer};
pub use api::{StreamFailure, Streaming, Written};
use budget::MemoryMax;
use claims::Claims;
use entry::{Entry, Role};
use holdings::Holdings;
#[cfg(feature = "http")]
pub(crate) use input::Input;
pub(crate) use items::Item;
pub use items::Items;
use pair::Pair;
use segment::Side;
use transfer::LinkUse;
use values::Values;

/// What the streams require of the job machines.
#[derive(Debug)]
pub(crate) enum Command {
    Abort(StreamOwner),
    /// The handler runs, so the call must not move to another worker.
    Pin(CallId),
    /// The output has ended ahead of the response.
    Succeed(CallId),
    Fail(CallId, Answer),
    Release(CallId),
    /// The deadline of its caller has passed.
    Expire(RunId),
    PausePoint(RunId),
    SendPart(RunId, Payload),
    Respond(RunId, Answer),
}

#[derive(Debug, Default)]
pub(crate) struct Streams {
    entries: Entries,
    /// How many of them are calls.
    calls: u64,
    holdings: Holdings,
    claims: Claims,
    values: Values,
    by_id: HashMap<(AppId, (Side, u64)), StreamOwner>,
    routes: HashMap<AppId, Box<LinkUse>>,
    /// The apps whose links may take more segments.
    due: BTreeSet<AppId>,
    commands: VecDeque<Command>,
}

#[derive(Debug, Default)]
struct Entries {
    all: HashMap<StreamOwner, Box<Entry>>,
    changed: VecDeque<StreamOwner>,
}

impl Entries {
    /// Returns an entry, which the next [`Streams::advance`] will review.
    #[inline]
    fn change(&mut self, owner: StreamOwner) -> Option<&mut Entry> {
        let entry = self.all.get_mut(&owner)?;
        if !entry.is_changed {
            entry.is_changed = true;
            self.changed.push_back(owner);
        }
        Some(entry)
    }
}

impl Streams {
    pub(crate) fn new(max_window: u64) -> Self {
        Self {
            holdings: Holdings::new(max_window),
            ..Self::default()
        }
    }

    pub(crate) fn has(&self, owner: StreamOwner) -> bool {
        self.entries.all.contains_key(&owner)
    }

    /// Cuts a run off from its caller's id, which may already have a new link and another user.
    pub(crate) fn handle_request_cancelled(&mut self, run: RunId) {
        if let Some(entry) = self.entries.change(StreamOwner::Run(run)) {
            entry.handle_link_dropped();
        }
    }

    pub(crate) fn poll_command(&mut self) -> Option<Command> {
        self.commands.pop_front()
    }

    /// Sends what can be sent, wakes the ends that can continue, and ends the jobs that are done. Returns whether it may have sent.
    pub(crate) fn advance(&mut self, io: &mut Io) -> bool {
        let mut has_sent = false;
        loop {
            while let Some(owner) = self.entries.changed.pop_front() {
                self.review(io, owner);
                if !self.values.is_empty() {
                    self.review_value(io, owner);
                }
            }
            let Some(app) = self.due.pop_first() else {
                return has_sent;
            };
            has_sent = true;
            self.transmit(io, &app);
            if let Some(route) = self.routes.get_mut(&app) {
                route.account(&io.node, &app);
            }
        }
    }

    pub(crate) fn handle_memory_due(&mut self, io: &mut Io) {
        for owner in self.claims.handle_due(io) {
            self.review_claim(io, owner);
        }
    }

    /// Grants more of an entry's large item if that is due, or forgets one that has ended.
    fn review_claim(&mut self, io: &mut Io, owner: StreamOwner) {
        let entry = self.entries.all.get_mut(&owner);
        let Some((item, entry)) = entry.and_then(|it| Some((it.pair.large_item()?, it))) else {
            return self.claims.remove(owner);
        };
        let budget = self.holdings.budget(&io.node, &entry.charges);
        let step = self.claims.next_step(io, owner, item, &budget);
        if step > 0 {
            entry.pair.grant(step);
            entry.account(&io.node, &mut self.holdings);
            self.entries.change(owner);
        }
    }

    /// An app's queued items wait only for its other entries, so they need no timer.
    fn admit_claims(&mut self, io: &Io, app: &AppId) {
        if io.node.link_state(app).is_some() {
            let (share, max) = (self.holdings.share(app), MemoryMax(io.node.memory().max()));
            while let Some(admitted) = self.claims.admit(app, share, max) {
                self.entries.change(admitted);
            }
        }
    }

    fn review(&mut self, io: &mut Io, owner: StreamOwner) {
        let Some(entry) = self.entries.all.get_mut(&owner) else {
            return;
        };
        entry.is_changed = false;
        entry.complete_output();
        entry.account(&io.node, &mut self.holdings);
        entry.wake(io, owner);
        let last = match (owner, &entry.role) {
            (StreamOwner::Call(call), Role::Caller(calling)) => {
                let is_done = calling.is_finished && calling.is_released && entry.pair.is_idle();
                is_done.then_some(Command::Release(call))
            }
            (StreamOwner::Run(run), _) => entry
                .take_answer()
                .map(|answer| Command::Respond(run, answer)),
            (StreamOwner::Call(_), Role::Worker(_)) => None,
        };
        if let Some(command) = last {
            entry.wake_ends(io, owner, true, true);
            if let (StreamOwner::Run(run), Some(serving)) = (owner, entry.serving()) {
                io.set(&mut serving.deadline, Timer::StreamDeadline(run), None);
            }
            self.commands.push_back(command);
            return self.remove(io, owner);
        }
        if entry.has_lost_reader() {
            self.commands.push_back(Command::Abort(owner));
        }
        if entry.pair.has_segment() && !entry.has_turn {
            entry.has_turn = true;
            self.routes
                .entry(entry.app.clone())
                .or_default()
                .push(owner);
            self.due.insert(entry.app.clone());
        }
        if !self.claims.is_empty() {
            let app = entry.app.clone();
            self.review_claim(io, owner);
            self.admit_claims(io, &app);
        }
    }

    /// Frees what a watch no longer needs of its app's limit.
    fn review_value(&mut self, io: &mut Io, owner: StreamOwner) {
        let Some(entry) = self.entries.all.get(&owner).filter(|it| it.is_watch()) else {
            return;
        };
        let app = entry.app.clone();
        if entry.pair.sender().is_flushed() {
            self.values.release(&app, owner);
        }
        if entry.is_paused() || entry.check_writable().is_err() {
            self.values.dequeue(&app, owner);
        }
        self.wake_next_watch(io, &app);
    }

    fn wake_next_watch(&mut self, io: &mut Io, app: &AppId) {
        if let Some(next) = self.values.next(app, MemoryMax(io.node.memory().max()))
            && let Some(entry) = self.entries.all.get_mut(&next)
        {
            entry.wake_ends(io, next, true, false);
        }
    }

    fn remove(&mut self, io: &mut Io, owner: StreamOwner) {
        self.unbind(owner);
        self.claims.remove(owner);
        if let Some(app) = self.entries.all.remove(&owner).map(|entry| entry.app) {
            self.calls -= u64::from(matches!(owner, StreamOwner::Call(_)));
            self.admit_claims(io, &app);
            self.holdings.release_share(&app);
            self.values.release(&app, owner);
            self.values.dequeue(&app, owner);
            self.wake_next_watch(io, &app);
        }
    }

    fn insert(&mut self, io: &Io, owner: StreamOwner, pair: Pair, app: AppId, role: Role) {
        let mut entry = Entry::new(pair, app, role, self.holdings.add_pair());
        // The next one's window depends on this charge.
        entry.account(&io.node, &mut self.holdings);
        self.entries.all.insert(owner, Box::new(entry));
        self.entries.change(owner);
    }

    /// Routes an app's segments to an entry. Returns `false` if another entry has its id.
    fn bind(&mut self, io: &Io, owner: StreamOwner, app: &AppId) -> bool {
        self.unbind(owner);
        self.entries.change(owner).is_some_and(|entry| {
            if let StreamOwner::Call(_) = owner {
                // Even the same app may have a new link.
                let before = std::mem::replace(&mut entry.app, app.clone());
                entry.charges.unassign();
                entry.account(&io.node, &mut self.holdings);
                self.holdings.release_share(&before);
            }
            *self
                .by_id
                .entry((app.clone(), entry.pair.id()))
                .or_insert(owner)
                == owner
        })
    }

    fn unbind(&mut self, owner: StreamOwner) {
        if let Some(entry) = self.entries.all.get(&owner) {
            let bound = self.by_id.entry((entry.app.clone(), entry.pair.id()));
            bound.and_replace_entry_with(|_, other| (other != owner).then_some(other));
        }
    }
}
