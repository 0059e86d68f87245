//! Keeps the store's writes together when jobs start out of their order of submission.
//!
//! A store sorts jobs by number. With priorities or concurrency keys, each job of a deep queue would rewrite pages of its own, for
//! its start, its result and its deletion. Such a job therefore moves to the next free position as it starts, beside the jobs
//! that started just before it. The entries that it leaves are ignored, and deleted later in the order of their keys.

use std::num::NonZeroU64;

use nacp_jobs::ids::JobId;
use nacp_jobs::owner::journal::SMALL;
use nacp_jobs::owner::set::JobSet;

use crate::job::record::{Field, Record};

/// Jobs whose numbers are this close probably share a page.
const NEAR: u64 = 4;

/// How many sequences of starts can be in order at once, as those of several names are.
const SEQUENCES: usize = 4;

/// Old entries may remain for one job per this many unfinished jobs. The more remain, the more share a page when they are deleted.
const JOBS_PER_LEFTOVER: u64 = 4;

/// The fewest and the most jobs whose old entries one write deletes. A few would rewrite more branches of a tree than leaves.
const MIN_SWEPT: u64 = 256;
const MAX_SWEPT: u64 = 1024;

/// The values that a moved job has left beside its old record. Deleting an absent one would still cost a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leftovers {
    Argument,
    Inputs,
}

impl Leftovers {
    pub(super) fn of(record: &Record) -> Self {
        match record.input_bytes() == record.size(Field::Argument) {
            true => Self::Argument,
            false => Self::Inputs,
        }
    }

    pub(super) const fn fields(self) -> &'static [Field] {
        match self {
            Self::Argument => &[Field::Argument],
            Self::Inputs => &Field::INPUTS,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Relocation {
    last_position: u64,
    /// The number that each sequence has reached, most recent first.
    recent: [Option<u64>; SEQUENCES],
    /// The jobs that have moved, and whose old entries remain.
    leftovers: JobSet,
    /// Those of them that have left [`Leftovers::Inputs`].
    with_inputs: JobSet,
    /// The job number at which their deletion continues.
    cursor: u64,
}

impl Relocation {
    /// Notes a job that has moved before this run of the hub.
    pub(super) fn restore(&mut self, id: JobId, position: NonZeroU64, left: Option<Leftovers>) {
        self.note_position(position.get());
        self.note_leftovers(id, left);
    }

    pub(super) fn note_position(&mut self, position: u64) {
        self.last_position = self.last_position.max(position);
    }

    pub(super) fn note_leftovers(&mut self, id: JobId, left: Option<Leftovers>) {
        if left.is_some() {
            self.leftovers.insert(id);
        }
        if left == Some(Leftovers::Inputs) {
            self.with_inputs.insert(id);
        }
    }

    /// Notes a start, and returns whether it is far from the previous ones.
    pub(super) fn is_scattered(&mut self, id: JobId) -> bool {
        let is_near = |other: &Option<u64>| other.is_some_and(|it| it.abs_diff(id.0) <= NEAR);
        let sequence = self.recent.iter().position(is_near);
        self.recent[..=sequence.unwrap_or(SEQUENCES - 1)].rotate_right(1);
        self.recent[0] = Some(id.0);
        sequence.is_none()
    }

    /// Returns the position to which a job moves.
    pub(super) fn relocate(&mut self, id: JobId, left: Leftovers) -> NonZeroU64 {
        let position = NonZeroU64::MIN.saturating_add(self.last_position);
        self.restore(id, position, Some(left));
        position
    }

    /// Returns a job's old entries, if any, which the caller must delete.
    pub(super) fn take_leftovers(&mut self, id: JobId) -> Option<Leftovers> {
        let left = match self.with_inputs.remove(id) {
            true => Leftovers::Inputs,
            false => Leftovers::Argument,
        };
        self.leftovers.remove(id).then_some(left)
    }

    /// Returns the jobs whose old entries the caller must [take](Self::take_leftovers) now.
    pub(super) fn sweep(&mut self, unfinished: u64) -> Vec<JobId> {
        let allowed = unfinished / JOBS_PER_LEFTOVER;
        let excess = (self.leftovers.len() as u64).saturating_sub(allowed);
        if excess < allowed.clamp(1, MIN_SWEPT) {
            return Vec::new();
        }
        let cursor = JobId(self.cursor);
        let jobs: Vec<_> = (self.leftovers.range(cursor..JobId(u64::MAX)))
            .chain(self.leftovers.range(JobId(0)..cursor))
            .take(excess.min(MAX_SWEPT) as usize)
            .collect();
        self.cursor = jobs.last().map_or(self.cursor, |id| id.0);
        jobs
    }
}

/// Returns whether a job may move, which it does at most once and with nothing but its inputs.
///
/// Without a plan, it has no priority or concurrency key to start it out of order. Large inputs fill pages of their own, and could fail a write.
pub(super) fn can_move(record: &Record) -> bool {
    record.plan.is_some()
        && record.position.is_none()
        && record.input_bytes() <= SMALL as u64
        && Field::OUTPUTS.iter().all(|it| record.size(*it) == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn four_sequences_of_starts_are_in_order_at_once() {
        let mut relocation = Relocation::default();
        let starts = [10, 100, 11, 12, 13, 14, 200, 300, 104, 18, 400, 201, 109];
        let scattered = starts.map(|id| relocation.is_scattered(JobId(id)).then_some(id));
        let scattered: Vec<_> = scattered.into_iter().flatten().collect();
        assert_eq!(scattered, [10, 100, 200, 300, 400, 201, 109]);
    }

    /// Returns each job, and the number of its values to delete.
    fn sweep(relocation: &mut Relocation, unfinished: u64) -> Vec<(u64, usize)> {
        let jobs = relocation.sweep(unfinished).into_iter();
        jobs.map(|id| (id.0, relocation.take_leftovers(id).unwrap().fields().len()))
            .collect()
    }

    #[test]
    fn a_sweep_deletes_only_the_excess_and_goes_round_in_order() {
        let mut relocation = Relocation::default();
        let positions =
            [70, 10, 50, 30].map(|id| relocation.relocate(JobId(id), Leftovers::Argument).get());
        assert_eq!(positions, [1, 2, 3, 4]);
        assert_eq!(sweep(&mut relocation, 12), []);
        assert_eq!(sweep(&mut relocation, 8), [(10, 1), (30, 1)]);
        relocation.relocate(JobId(20), Leftovers::Inputs);
        assert_eq!(sweep(&mut relocation, 3), [(50, 1), (70, 1), (20, 3)]);
        assert_eq!(sweep(&mut relocation, 0), []);
    }
}
