//! When the places that are reserved for jobs being stored expire.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::watchdog::{SECOND_REPORT_TICKS, TICK};

/// As long as a blocked handler delays its caller's next request.
const LIMIT: Duration = TICK.saturating_mul(SECOND_REPORT_TICKS as u32);

/// A place belongs to a caller's queue rather than a job, so stored jobs stay in order when some places have expired.
#[derive(Default)]
pub(crate) struct Reservations<Q>(VecDeque<(Instant, Arc<Q>)>);

impl<Q> Reservations<Q> {
    pub(crate) fn push(&mut self, now: Instant, queue: Arc<Q>) {
        self.0.push_back((now + LIMIT, queue));
    }

    /// Removes the oldest reservation in a queue. Returns `false` if there is none.
    pub(crate) fn take(&mut self, queue: &Arc<Q>) -> bool {
        let index = self.0.iter().position(|(_, of)| Arc::ptr_eq(of, queue));
        index.and_then(|index| self.0.remove(index)).is_some()
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.0.front().map(|(deadline, _)| *deadline)
    }

    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<Arc<Q>> {
        let (_, queue) = self.0.pop_front_if(|(deadline, _)| *deadline <= now)?;
        Some(queue)
    }
}
