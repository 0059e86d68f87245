//! Deletes outcomes ahead of a failing write. A full store gets their space only after a commit, which that write prevents.
//!
//! Between two tries of that write is a round, which takes each job one [`Step`] further.

use std::collections::VecDeque;

use super::keys::{Location, MAX_CHUNKS, chunk_key, losses_key};
use crate::effect::Change;
use crate::hub::catalog::Group;
use crate::hub::job::record::Field;
use crate::journal::Journal;

/// The most jobs in one write of a round.
const MAX_PURGE: usize = 256;

/// A job must not leave the store before its batches count it as lost, or they would look complete after a crash. But a full
/// store takes only writes that do nothing but delete, so the job's values make room for the counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    DeleteValues,
    CountLoss,
    DeleteAll,
}

#[derive(Debug)]
struct Deletion {
    location: Location,
    groups: Vec<Group>,
    step: Step,
}

impl Deletion {
    /// Returns the entries that its step writes.
    fn keys(&self) -> Vec<Vec<u8>> {
        if self.step == Step::CountLoss {
            return self.groups.iter().map(losses_key).collect();
        }
        let job = self.location.job;
        let mut keys: Vec<_> = (0..MAX_CHUNKS).map(|index| chunk_key(job, index)).collect();
        // A job would return from its leftovers if they outlasted its record.
        for location in [self.location, Location::original(job)] {
            let fields = Field::INPUTS.into_iter().chain(Field::OUTPUTS);
            keys.extend(fields.map(|field| location.value_key(field)));
            keys.extend((self.step == Step::DeleteAll).then(|| location.record_key()));
        }
        keys
    }

    fn advance(self) -> Option<Self> {
        let step = match self.step {
            Step::DeleteValues => Step::CountLoss,
            Step::CountLoss => Step::DeleteAll,
            Step::DeleteAll => return None,
        };
        Some(Self { step, ..self })
    }
}

#[derive(Debug, Clone, Copy)]
struct Round {
    /// How many jobs have yet to take their step. Those that expire meanwhile must not hold the failing write back.
    left: usize,
    /// The most jobs in its next write. Deleting needs space too, so it starts with one.
    limit: usize,
}

#[derive(Debug, Default)]
pub(super) struct Purge {
    /// The jobs whose deletion is not committed.
    jobs: VecDeque<Deletion>,
    /// How many of them are in the write in progress.
    writing: usize,
    round: Option<Round>,
    /// Whether the last write had all changes, and failed.
    is_round_due: bool,
}

impl Purge {
    pub(super) fn push(&mut self, location: Location, groups: Vec<Group>) {
        let step = if groups.is_empty() {
            Step::DeleteAll
        } else {
            Step::DeleteValues
        };
        self.jobs.push_back(Deletion {
            location,
            groups,
            step,
        });
    }

    /// Returns how many deletions wait for a write.
    pub(super) fn waiting(&self) -> usize {
        self.jobs.len() - self.writing
    }

    /// Returns the write that is due: all changes, or a part of a round.
    pub(super) fn next_write<C>(&mut self, journal: &mut Journal<C>) -> Option<Vec<Change>> {
        if !journal.is_due() {
            return None;
        }
        if std::mem::take(&mut self.is_round_due) && !self.jobs.is_empty() {
            // A write that fails ends the round, and the counts are the likeliest to.
            self.jobs
                .make_contiguous()
                .sort_by_key(|it| it.step == Step::CountLoss);
            self.round = Some(Round {
                left: self.jobs.len(),
                limit: 1,
            });
        }
        let Some(Round { left, limit }) = self.round else {
            self.writing = self.jobs.len();
            return journal.flush();
        };
        let counts = |job: &Deletion| job.step == Step::CountLoss;
        let jobs = self.jobs.range(..left.min(limit));
        let jobs = jobs.take_while(|job| counts(job) == counts(&self.jobs[0]));
        self.writing = jobs.clone().count();
        journal.flush_only(jobs.flat_map(Deletion::keys))
    }

    pub(super) fn handle_written(&mut self, is_ok: bool) {
        let count = std::mem::take(&mut self.writing);
        match (self.round.take(), is_ok) {
            (None, true) => drop(self.jobs.drain(..count)),
            (None, false) => self.is_round_due = true,
            (Some(Round { left, limit }), true) => {
                let unfinished = self.jobs.drain(..count).filter_map(Deletion::advance);
                let unfinished: Vec<_> = unfinished.collect();
                self.jobs.extend(unfinished);
                self.round = (left > count).then(|| Round {
                    left: left - count,
                    limit: MAX_PURGE.min(2 * limit),
                });
            }
            // Other deletions may need less space, and the failing write may fit by now.
            (Some(_), false) => self.jobs.rotate_left(count),
        }
    }
}
