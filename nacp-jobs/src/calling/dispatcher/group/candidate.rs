//! A worker, as one group sees it.

use std::time::Instant;

use hashbrown::HashMap;
use nacp_proto::Text;

use super::task::Task;
use crate::ids::{CallId, IdSet};
use crate::io::Outstanding;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Presence {
    #[default]
    Reachable,
    /// Unreachable since then, and still waited for.
    Absent(Instant),
    /// Unreachable for longer than the failover delay.
    Expired,
}

/// What is known of a worker's free slots.
#[derive(Debug, Default)]
pub(super) enum Vacancy {
    #[default]
    Unknown,
    Asked(Outstanding),
    /// It responds when a slot has been free for so many milliseconds.
    Full(Outstanding, u32),
    /// These jobs are on their way back, to go to it.
    Expecting(Vec<CallId>, Instant),
    /// It is not asked until then.
    Resting(Instant),
    /// It is a hub, or does not know the question.
    Untold,
}

/// An unanswered `NApp.locate`.
#[derive(Debug)]
pub(super) struct Lookup {
    pub(super) request: Outstanding,
    pub(super) tickets: Vec<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Candidate {
    pub(super) hash: u64,
    pub(super) presence: Presence,
    /// When the group first saw it.
    pub(super) known_since: Option<Instant>,
    pub(super) via_gateway: bool,
    pub(super) has_unregistered: bool,
    /// Whether its link has been dropped since it was last reachable.
    pub(super) is_dropped: bool,
    /// Whether the tasks that wait for it must be looked at again, now that it has expired.
    pub(super) has_tasks_to_move: bool,
    /// Whether it declares the name, or did when it was last reachable.
    pub(super) offers: bool,
    pub(super) at_most: Option<u64>,
    pub(super) assigned: IdSet<CallId>,
    /// Slots in use. Calls with one key share a slot.
    pub(super) load: u64,
    pub(super) keys: HashMap<Text, usize>,
    /// Breaks ties between equal loads in turn.
    pub(super) last_used: u64,
    /// Its place in the first turn, which differs between dispatchers.
    pub(super) rank: u64,
    /// How many of its calls wait there for a slot.
    pub(super) stranded: usize,
    pub(super) vacancy: Vacancy,
    /// Whether the shared queue passes it over, until older work that is stranded has had its chance.
    pub(super) is_held: bool,
    /// The waiting calls that must go to this worker.
    pub(super) queue: IdSet<CallId>,
    /// Whether its link has no capacity.
    pub(super) is_congested: bool,
    /// Whether it has refused work, or a lookup, and has not recovered.
    pub(super) is_unavailable: bool,
    /// When to check on it next after a refusal.
    pub(super) retry_at: Option<Instant>,
    pub(super) refusals: u32,
    /// The last lookup ticket that it has answered.
    pub(super) located: u64,
    pub(super) lookup: Option<Lookup>,
    /// Since when it has owed the response to a lookup.
    pub(super) asked_at: Option<Instant>,
    /// Whether that has taken longer than the failover delay.
    pub(super) is_silent: bool,
}

impl Candidate {
    /// Returns whether a key waits for this worker's response to a lookup.
    pub(super) fn is_awaited(&self) -> bool {
        self.presence != Presence::Expired && !self.is_silent
    }

    /// Returns whether a task whose job it has still waits for it (specification, 15.5.5).
    pub(super) fn keeps(&self, task: &Task) -> bool {
        self.presence != Presence::Expired || (!self.is_dropped && task.is_patient())
    }

    /// Returns whether work may be queued for it.
    pub(super) fn is_eligible(&self) -> bool {
        self.offers && self.is_awaited() && !self.is_unavailable
    }

    pub(super) fn is_usable(&self) -> bool {
        self.is_eligible() && self.presence == Presence::Reachable
    }

    pub(super) fn has_slot(&self) -> bool {
        self.is_usable() && self.at_most.is_none_or(|limit| self.load < limit)
    }

    pub(super) fn runs(&self, key: &str) -> bool {
        self.keys.contains_key(key)
    }

    pub(super) fn acquire(&mut self, call: CallId, key: Option<&Text>) {
        self.assigned.insert(call);
        self.load += u64::from(key.is_none_or(|key| !self.runs(key)));
        if let Some(key) = key {
            *self.keys.entry(key.clone()).or_default() += 1;
        }
    }

    pub(super) fn release(&mut self, call: CallId, key: Option<&Text>) {
        self.assigned.remove(&call);
        if let Some(key) = key {
            self.keys
                .entry(key.clone())
                .and_replace_entry_with(|_, calls| (calls > 1).then(|| calls - 1));
        }
        self.load -= u64::from(key.is_none_or(|key| !self.runs(key)));
    }
}
