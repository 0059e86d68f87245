//! The positions of queued jobs that have one order (specification, 15.2.3).

use nacp_jobs::owner::positions::{FRONT, SWEEP};
use nacp_jobs::owner::set::{JobSet, Numbered};

/// `T` orders the jobs.
#[derive(Debug)]
pub(super) struct Positions<T> {
    queue: JobSet<T>,
    /// Whether positions have changed since the current sweep began.
    is_stale: bool,
    /// The last job that the sweep has visited, and how many jobs are queued up to it.
    sweep: Option<(T, u64)>,
}

impl<T> Default for Positions<T> {
    fn default() -> Self {
        Self {
            queue: JobSet::default(),
            is_stale: false,
            sweep: None,
        }
    }
}

impl<T: Numbered> Positions<T> {
    /// Queues a job in its order, and returns its position or an upper bound of it.
    pub(super) fn push(&mut self, job: T) -> u64 {
        self.queue.insert(job);
        if self.queue.iter().next_back() != Some(job) {
            (self.is_stale, self.sweep) = (true, None);
            if let Some(ahead) = self.queue.iter().take(FRONT).position(|it| it == job) {
                return ahead as u64 + 1;
            }
        }
        self.queue.len() as u64
    }

    pub(super) fn remove(&mut self, job: T) {
        self.queue.remove(job);
        self.is_stale = !self.queue.is_empty();
        if let Some((_, count)) = self.sweep.as_mut().filter(|(last, _)| job <= *last) {
            *count = count.saturating_sub(1);
        }
    }

    /// Returns a bounded number of exact positions, or none if all are up to date.
    pub(super) fn refresh(&mut self) -> Vec<(T, u64)> {
        if self.sweep.is_none() && !std::mem::take(&mut self.is_stale) {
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

    use nacp_jobs::ids::JobId;

    use super::*;

    #[test]
    fn refreshes_are_bounded_and_end_with_exact_positions() {
        let mut pool = Positions::default();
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
