//! Keeps the store's writes together when jobs start out of their order of submission.
//!
//! A store sorts jobs by number. With priorities or concurrency keys, each job of a deep queue would rewrite pages of its own, for
//! its start, its result and its deletion. Such a job therefore moves to the next free position as it starts, beside the jobs
//! that started just before it. The entries that it leaves are ignored, and deleted later in the order of their keys.

use std::num::NonZeroU64;

use super::record::{Field, Record};
use crate::ids::JobId;
use crate::journal::SMALL;
use crate::set::JobSet;

/// Jobs whose numbers are this close probably share a page.
const NEAR: u64 = 4;

/// How many sequences of starts can be in order at once, as those of several names are.
const SEQUENCES: usize = 4;

/// Old entries may remain for one job per this many unfinished jobs. The more remain, the more share a page when they are deleted.
const JOBS_PER_LEFTOVER: u64 = 4;

/// The fewest and the most jobs whose old entries one write deletes. A few would rewrite more branches of a tree than leaves.
const MIN_SWEPT: u64 = 256;
const MAX_SWEPT: u64 = 1024;

#[derive(Debug, Default)]
pub(super) struct Relocation {
    last_position: u64,
    /// The number that each sequence has reached, most recent first.
    recent: [Option<u64>; SEQUENCES],
    /// The jobs that have moved, and whose old entries remain.
    leftovers: JobSet,
    /// The job number at which their deletion continues.
    cursor: u64,
}

impl Relocation {
    /// Notes a job that has moved before this run of the hub.
    pub(super) fn restore(&mut self, id: JobId, position: NonZeroU64, has_leftovers: bool) {
        self.last_position = self.last_position.max(position.get());
        if has_leftovers {
            self.leftovers.insert(id);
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
    pub(super) fn relocate(&mut self, id: JobId) -> NonZeroU64 {
        let position = NonZeroU64::MIN.saturating_add(self.last_position);
        self.restore(id, position, true);
        position
    }

    /// Returns whether a job had old entries, which the caller must delete.
    pub(super) fn take_leftovers(&mut self, id: JobId) -> bool {
        self.leftovers.remove(id)
    }

    /// Returns the jobs whose old entries the caller must delete now.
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
        for id in &jobs {
            self.leftovers.remove(*id);
            self.cursor = id.0;
        }
        jobs
    }
}

/// Returns whether a job may move, which it does at most once and with nothing but its inputs.
///
/// Without a plan, its store may be one that earlier releases read. Large inputs fill pages of their own, and could fail a write.
pub(super) fn can_move(record: &Record) -> bool {
    let inputs: u64 = Field::INPUTS.map(|it| record.size(it)).iter().sum();
    record.plan.is_some()
        && record.position.is_none()
        && inputs <= SMALL as u64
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

    #[test]
    fn a_sweep_deletes_only_the_excess_and_goes_round_in_order() {
        let mut relocation = Relocation::default();
        let positions = [70, 10, 50, 30].map(|id| relocation.relocate(JobId(id)).get());
        assert_eq!(positions, [1, 2, 3, 4]);
        assert_eq!(relocation.sweep(12), []);
        assert_eq!(relocation.sweep(8), [10, 30].map(JobId));
        relocation.relocate(JobId(20));
        assert_eq!(relocation.sweep(3), [50, 70, 20].map(JobId));
        assert_eq!(relocation.sweep(0), []);
    }
}
