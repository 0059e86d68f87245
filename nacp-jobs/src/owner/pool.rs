//! The positions of queued jobs that have one order (specification, 15.2.3).

use std::time::Duration;

use super::set::{JobSet, Numbered};
use crate::ids::JobId;
use crate::io::{Io, Timer};

/// Positions refreshed each time at the front of the queue, and further back.
pub(crate) const FRONT: usize = 32;
pub(crate) const SWEEP: usize = 96;

/// The shortest time between two refreshes of one queue's positions.
pub(crate) const POSITION_INTERVAL: Duration = Duration::from_millis(100);

/// `T` orders the jobs.
#[derive(Debug)]
pub struct Pool<T = JobId> {
    queue: JobSet<T>,
    /// Whether positions have changed since the current sweep began.
    is_stale: bool,
    /// The last job that the sweep has visited, and how many jobs are queued up to it.
    sweep: Option<(T, u64)>,
    /// Whether the last refresh was too recent for another.
    pub is_throttled: bool,
}

impl<T> Default for Pool<T> {
    fn default() -> Self {
        Self {
            queue: JobSet::default(),
            is_stale: false,
            sweep: None,
            is_throttled: false,
        }
    }
}

impl<T: Numbered> Pool<T> {
    /// Queues a job in its order, and returns its position or an upper bound of it.
    pub fn push(&mut self, job: T) -> u64 {
        self.queue.insert(job);
        if self.queue.iter().next_back() != Some(job) {
            (self.is_stale, self.sweep) = (true, None);
            if let Some(ahead) = self.queue.iter().take(FRONT).position(|it| it == job) {
                return ahead as u64 + 1;
            }
        }
        self.queue.len() as u64
    }

    pub fn remove(&mut self, job: T) {
        self.queue.remove(job);
        self.is_stale = !self.queue.is_empty();
        if let Some((_, count)) = self.sweep.as_mut().filter(|(last, _)| job <= *last) {
            *count = count.saturating_sub(1);
        }
    }

    /// Refreshes positions, and if there were any, stays throttled until `timer` fires.
    pub fn refresh_throttled(
        &mut self,
        io: &mut Io,
        timer: impl FnOnce() -> Timer,
    ) -> Vec<(T, u64)> {
        let places = self.refresh();
        if !places.is_empty() {
            self.is_throttled = true;
            io.wake_after(POSITION_INTERVAL, timer());
        }
        places
    }

    /// Returns a bounded number of exact positions, or none if all are up to date.
    fn refresh(&mut self) -> Vec<(T, u64)> {
        if self.is_throttled || (self.sweep.is_none() && !std::mem::take(&mut self.is_stale)) {
            return Vec::new();
        }
        let mut places: Vec<_> = self.queue.iter().zip(1..).take(FRONT).collect();
        if let Some((last, count)) = self.sweep.take().max(places.last().copied()) {
            let rest = self.queue.after(last);
            places.extend(rest.zip(count + 1..).take(SWEEP));
            self.sweep = places.get(FRONT + SWEEP - 1).copied();
        }
        places
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn refreshes_are_bounded_and_end_with_exact_positions() {
        let mut pool = Pool::default();
        let mut known: BTreeMap<_, _> =
            (0..1000).map(|n| (JobId(n), pool.push(JobId(n)))).collect();
        assert_eq!(pool.refresh(), []);
        let mut removals = [0, 100, 900, 1].map(JobId).into_iter();
        for _ in 0..22 {
            if let Some(job) = removals.next() {
                pool.remove(job);
                known.remove(&job);
            }
            let places = pool.refresh();
            assert!(places.len() <= 128);
            known.extend(places);
        }
        assert_eq!(pool.refresh(), []);
        assert!(known.into_values().eq(1..=996));
    }
}
