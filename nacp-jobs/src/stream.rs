//! The streams of jobs (specification, section 17).
//!
//! A [`sender`] and a [`receiver`] make a [`pair`], and an [`entry`] ties that to its job. [`Streams`] holds the entries. It takes
//! its inputs from the application in [`ends`], from the links in [`transfer`], and from the job machines in [`lifecycle`].

mod api;
mod budget;
mod ends;
mod entry;
mod flight;
mod items;
mod lifecycle;
mod pair;
mod receiver;
mod reorder;
mod segment;
mod sender;
mod transfer;

use std::collections::{BTreeSet, VecDeque};

use hashbrown::HashMap;
use nacp_link::Answer;
use nacp_proto::{AppId, Payload};

use crate::ids::{CallId, RunId, StreamOwner};
use crate::io::Io;
pub use api::{StreamFailure, Streaming, Written};
use budget::Budget;
use entry::{Entry, Role, Serving};
pub(crate) use items::Item;
pub use items::Items;
use segment::Side;
use transfer::Route;

/// What the streams require of the job machines.
#[derive(Debug)]
pub(crate) enum Command {
    Abort(StreamOwner),
    /// The handler runs, so the call must not move to another worker.
    Pin(CallId),
    Fail(CallId, Answer),
    Release(CallId),
    PausePoint(RunId),
    SendPart(RunId, Payload),
    Respond(RunId, Answer),
}

#[derive(Debug, Default)]
pub(crate) struct Streams {
    max_window: u64,
    entries: Entries,
    by_id: HashMap<(AppId, (Side, u64)), StreamOwner>,
    routes: HashMap<AppId, Route>,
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
            max_window,
            ..Self::default()
        }
    }

    pub(crate) fn has(&self, owner: StreamOwner) -> bool {
        self.entries.all.contains_key(&owner)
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
            }
            let Some(app) = self.due.pop_first() else {
                return has_sent;
            };
            has_sent = true;
            self.transmit(io, &app);
        }
    }

    fn review(&mut self, io: &mut Io, owner: StreamOwner) {
        let Some(entry) = self.entries.all.get_mut(&owner) else {
            return;
        };
        entry.is_changed = false;
        account(io, entry, self.max_window);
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
            if let Some(route) = self.routes.get_mut(&entry.app) {
                route.lone_reader.take_if(|reader| *reader == owner);
            }
            self.unbind(owner);
            self.entries.all.remove(&owner);
            self.commands.push_back(command);
        } else if entry.pair.has_segment() && !entry.has_turn {
            entry.has_turn = true;
            self.routes
                .entry(entry.app.clone())
                .or_default()
                .push(owner);
            self.due.insert(entry.app.clone());
        }
    }

    fn insert(&mut self, io: &Io, owner: StreamOwner, mut entry: Entry) {
        // The next one's window depends on this charge.
        account(io, &mut entry, self.max_window);
        self.entries.all.insert(owner, Box::new(entry));
        self.entries.change(owner);
    }

    /// Routes an app's segments to an entry. Returns `false` if another entry has its id.
    fn bind(&mut self, owner: StreamOwner, app: &AppId) -> bool {
        self.unbind(owner);
        self.entries.change(owner).is_some_and(|entry| {
            if entry.app != *app {
                entry.app = app.clone();
                entry.pair.release_charge();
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

fn account(io: &Io, entry: &mut Entry, max_window: u64) {
    let Some(account) = io.node.account_of(&entry.app) else {
        // The link has been dropped, and the other side's pair with it.
        return entry.handle_link_dropped();
    };
    if let Role::Worker(Serving {
        hoard: Some(hoard), ..
    }) = &mut entry.role
    {
        hoard.resize(entry.pair.uncharged());
    }
    let budget = Budget::new(&io.node, &entry.app, entry.pair.charged(), max_window);
    let native = io
        .node
        .native_of(&entry.app)
        .filter(|_| entry.pair.is_open());
    entry
        .pair
        .account(account, budget, native.map(|it| it.max_message_bytes));
}
