//! What the endpoint has yet to send, and when the timer task wakes.

use std::time::{Duration, Instant};

use nacp_proto::AppId;

/// Events that may wait for the flush task. The emitter of the next one sends them itself.
const MAX_UNSENT: usize = 1024;

/// After this long the timer task sends them, in case the flush task waits for an emitter that computes.
const MAX_DELAY: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(crate) struct Flusher {
    /// When the timer task wakes next.
    armed: Option<Instant>,
    unsent: usize,
    /// When the first of them was left to the flush task.
    since: Option<Instant>,
    batch: u8,
    due: Option<Instant>,
    /// Sends to this app are only queued: a task has yielded so that more can gather, and will then drain the endpoint. If tokio
    /// resumed that task before the ready ones, writes would only be smaller.
    gathering: Option<AppId>,
}

pub(crate) enum Unsent {
    First,
    More,
    TooMany,
}

impl Flusher {
    /// Counts an event that is left to the flush task.
    pub(crate) const fn postpone(&mut self, now: Instant) -> Unsent {
        self.unsent += 1;
        match self.unsent {
            1 => {
                self.since = Some(now);
                self.batch = self.batch.wrapping_add(1);
                Unsent::First
            }
            2..=MAX_UNSENT => Unsent::More,
            _ => Unsent::TooMany,
        }
    }

    /// Returns whether the flush task is about to run anyway.
    pub(crate) const fn has_unsent(&self) -> bool {
        self.unsent > 0
    }

    /// Returns the sequence number of the unsent batch. It wraps around.
    pub(crate) const fn batch(&self) -> u8 {
        self.batch
    }

    /// Returns whether neither task has run in time.
    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        self.has_unsent() && self.since.is_some_and(|since| since + MAX_DELAY <= now)
    }

    /// Limits how long events wait. Returns whether the timer task must be woken.
    pub(crate) fn limit_delay(&mut self, now: Instant) -> bool {
        let is_first = self.due.is_none();
        if is_first {
            self.due = Some(now + MAX_DELAY);
        }
        is_first
    }

    pub(crate) const fn gathering(&self) -> Option<&AppId> {
        self.gathering.as_ref()
    }

    pub(crate) fn gather(&mut self, app: Option<AppId>) {
        self.gathering = app;
    }

    /// Notes that everything has been sent. Returns whether the timer task must be woken for the `next` deadline.
    #[inline]
    pub(crate) fn handle_drained(&mut self, next: Option<Instant>) -> bool {
        self.unsent = 0;
        let is_sooner = next.is_some_and(|next| self.armed.is_none_or(|armed| next < armed));
        if is_sooner {
            self.arm(next);
        }
        is_sooner
    }

    /// Returns when the timer task must wake, given the `next` deadline of the other parts.
    pub(crate) fn arm(&mut self, next: Option<Instant>) -> Option<Instant> {
        self.armed = next.into_iter().chain(self.due).min();
        self.armed
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        self.due.take_if(|due| *due <= now);
    }
}
