//! Remembers which hosts and addresses have worked, so that a frozen one delays only one session.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A host name can resolve to ever new addresses. The oldest failure is forgotten first.
const MAX_FAILED: usize = 64;

pub(super) struct Ranking<T>(Mutex<History<T>>);

struct History<T> {
    good: Option<T>,
    /// Oldest failure first.
    failed: Vec<T>,
}

/// An attempt at one candidate. It also counts as failed if it is cancelled: the lease and the health check may give up on a
/// frozen host before its own timeout expires.
pub(super) struct Trial<'a, T: Copy + Eq> {
    ranking: &'a Ranking<T>,
    candidate: T,
    /// `None` if it was cancelled.
    is_good: Option<bool>,
}

impl<T: Copy + Eq> Ranking<T> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(History {
            good: None,
            failed: Vec::new(),
        }))
    }

    /// Puts the last good candidate first, and the latest failure last.
    pub(super) fn sort(&self, candidates: &mut [T]) {
        let History { good, failed } = &*self.lock();
        candidates.sort_by_key(|each| {
            (
                Some(*each) != *good,
                failed.iter().position(|other| other == each),
            )
        });
    }

    pub(super) const fn begin(&self, candidate: T) -> Trial<'_, T> {
        Trial {
            ranking: self,
            candidate,
            is_good: None,
        }
    }

    fn lock(&self) -> MutexGuard<'_, History<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Copy + Eq> Trial<'_, T> {
    pub(super) fn finish(mut self, is_good: bool) {
        self.is_good = Some(is_good);
    }
}

impl<T: Copy + Eq> Drop for Trial<'_, T> {
    fn drop(&mut self) {
        let History { good, failed } = &mut *self.ranking.lock();
        failed.retain(|other| *other != self.candidate);
        if self.is_good == Some(true) {
            *good = Some(self.candidate);
            return;
        }
        // A server that is restarting stays first, until another succeeds.
        good.take_if(|good| self.is_good.is_none() && *good == self.candidate);
        if failed.len() == MAX_FAILED {
            failed.remove(0);
        }
        failed.push(self.candidate);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_good_candidate_goes_first_and_a_cancelled_one_last() {
        let ranking = Ranking::new();
        let order = || {
            let mut hosts = [1, 2, 3];
            ranking.sort(&mut hosts);
            hosts
        };
        ranking.begin(2).finish(true);
        ranking.begin(2).finish(false);
        let trial = ranking.begin(2);
        assert_eq!(order(), [2, 1, 3]);
        drop(trial);
        assert_eq!(order(), [1, 3, 2]);
        drop(ranking.begin(1));
        assert_eq!(order(), [3, 2, 1]);
    }
}
