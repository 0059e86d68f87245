//! Deletes outcomes ahead of a failing write. A full store gets their space only after a commit, which that write prevents.
//!
//! Between two tries of that write is a round of smaller ones. A full store takes only writes that delete, and otherwise store
//! a few bytes. That is enough to count a job as lost while deleting it, so that no crash makes its batch look complete.

use std::collections::{BTreeSet, VecDeque};

use nacp_jobs::Change;
use nacp_jobs::ids::JobId;
use nacp_jobs::owner::journal::Journal;
use nacp_jobs::wire::encode;

use super::keys::{Location, MAX_CHUNKS, MEMBERS, chunk_key, evicted_key, losses_key};
use crate::catalog::{Group, Losses};
use crate::job::record::Field;

/// The most expired and evicted jobs in one write.
const MAX_DELETIONS: usize = 1024;

/// The most jobs in one write of a round.
const MAX_PURGE: usize = 256;

#[derive(Debug, Default, Clone, Copy)]
enum Phase {
    /// All changes are written together.
    #[default]
    Whole,
    /// That has failed.
    Failed,
    /// `left` jobs are still to be deleted, at most `limit` in one write. Those that expire meanwhile wait for the next round.
    Deleting { left: usize, limit: usize },
    /// The keys of the lost jobs are stored, for which there may be room now.
    Remembering,
}

#[derive(Debug, Default)]
pub(super) struct Purge {
    /// The jobs whose deletion is not committed, with the batches that have lost them.
    jobs: VecDeque<(Location, Vec<Group>)>,
    /// How many of them the write in progress deletes.
    writing: usize,
    /// The jobs that have left a batch for later ones, until that is committed. The store still has them as its members.
    departures: Vec<(JobId, Group)>,
    /// How many of them the write in progress commits.
    departing: usize,
    phase: Phase,
    /// Whether the last write of deletions has succeeded, and the store has not recovered since.
    has_deleted: bool,
    /// The entries of losses that have been stored without their keys.
    abridged: BTreeSet<Vec<u8>>,
}

impl Purge {
    pub(super) fn push(&mut self, location: Location, groups: Vec<Group>) {
        self.jobs.push_back((location, groups));
    }

    pub(super) fn note_departure(&mut self, id: JobId, group: Group) {
        self.departures.push((id, group));
    }

    /// Returns whether the next write has room for more deletions. It will include those of a write that fails.
    pub(super) fn has_room(&self, is_failing: bool) -> bool {
        self.jobs.len() - if is_failing { 0 } else { self.writing } < MAX_DELETIONS
    }

    /// Returns whether the next round should follow at once, since the last has succeeded and more jobs wait.
    pub(super) fn is_advancing(&self) -> bool {
        self.has_deleted && !self.jobs.is_empty()
    }

    /// Returns the write that is due: all changes, or a part of a round.
    pub(super) fn next_write<C>(&mut self, journal: &mut Journal<C>) -> Option<Vec<Change>> {
        if !journal.is_due() {
            return None;
        }
        self.phase = match (self.phase, self.jobs.len()) {
            (Phase::Failed, 0) => Phase::Whole,
            // Deleting needs space too.
            (Phase::Failed, left) => Phase::Deleting { left, limit: 1 },
            (Phase::Remembering, _) if self.abridged.is_empty() => Phase::Whole,
            (phase, _) => phase,
        };
        match self.phase {
            Phase::Whole | Phase::Failed => {
                (self.writing, self.departing) = (self.jobs.len(), self.departures.len());
                journal.flush()
            }
            Phase::Deleting { left, limit } => self.delete(journal, left.min(limit)),
            Phase::Remembering => journal.flush_only(self.abridged.iter().cloned(), Vec::new()),
        }
    }

    fn delete<C>(&mut self, journal: &mut Journal<C>, count: usize) -> Option<Vec<Change>> {
        self.writing = count;
        let jobs = self.jobs.range(..count);
        // A stub would stand in for its job. Without its members, a start rebuilds a segment from the records.
        let mut interim: Vec<Change> = journal
            .pending(MEMBERS)
            .map(|key| (key.clone(), None))
            .collect();
        let ids: BTreeSet<_> = jobs.clone().map(|(location, _)| location.job).collect();
        let departures = self.departures.iter().filter(|(id, _)| ids.contains(id));
        let mut groups: BTreeSet<_> = departures.map(|(_, group)| group).collect();
        groups.extend(jobs.clone().flat_map(|(_, groups)| groups));
        for key in groups.into_iter().map(losses_key) {
            if let Some(Some(value)) = journal.uncommitted(&key)
                && let Ok(losses) = value.decode::<Losses>()
            {
                interim.push((key.clone(), Some(encode(&losses.counts()))));
                self.abridged.insert(key);
            }
        }
        journal.flush_only(jobs.flat_map(|(location, _)| keys_of(*location)), interim)
    }

    pub(super) fn handle_written(&mut self, is_ok: bool) {
        let count = std::mem::take(&mut self.writing);
        let departed = std::mem::take(&mut self.departing);
        if is_ok {
            self.departures.drain(..departed);
            self.jobs.drain(..count);
        }
        match self.phase {
            Phase::Deleting { .. } => self.has_deleted = is_ok,
            Phase::Whole | Phase::Failed => self.has_deleted &= !is_ok,
            Phase::Remembering => {}
        }
        self.phase = match (self.phase, is_ok) {
            (Phase::Deleting { left, .. }, true) if left == count => Phase::Remembering,
            (Phase::Deleting { left, limit }, true) => Phase::Deleting {
                left: left - count,
                limit: MAX_PURGE.min(2 * limit),
            },
            (Phase::Whole | Phase::Failed | Phase::Remembering, true) => {
                self.abridged.clear();
                Phase::Whole
            }
            (Phase::Whole | Phase::Failed, false) => Phase::Failed,
            // Other deletions may need less space, and all changes may fit by now.
            (Phase::Deleting { .. } | Phase::Remembering, false) => {
                self.jobs.rotate_left(count);
                Phase::Whole
            }
        };
    }
}

fn keys_of(location: Location) -> impl Iterator<Item = Vec<u8>> {
    let entries = |at: Location| at.keys(Field::INPUTS.into_iter().chain(Field::OUTPUTS));
    let chunks = (0..MAX_CHUNKS).map(move |index| chunk_key(location.job, index));
    // A job would return from its leftovers if they outlasted its record.
    entries(location)
        .chain(chunks)
        .chain([evicted_key(location.job)])
        .chain(entries(Location::original(location.job)))
}
