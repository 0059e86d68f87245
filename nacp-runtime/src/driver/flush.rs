//! What the endpoint has yet to send, and when the timer task wakes.

use std::time::{Duration, Instant};

use nacp_proto::AppId;

/// Events that may wait for the flush task. The emitter of the next one sends them itself.
const MAX_UNSENT: usize = 1024;

#[derive(Default)]
pub(crate) struct Flusher {
    /// When the timer task wakes next.
    armed: Option<Instant>,
    unsent: usize,
    /// When the first of them was left to the flush task.
    since: Option<Instant>,
    /// Sends to this app are only queued: a task has yielded so that more can gather, and will then route the effects.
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

    /// Returns whether the flush task has failed to run for so long.
    pub(crate) fn has_waited(&self, time: Duration, now: Instant) -> bool {
        self.has_unsent() && self.since.is_some_and(|since| since + time <= now)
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

    /// Notes when the timer task wakes next.
    pub(crate) const fn arm(&mut self, next: Option<Instant>) {
        self.armed = next;
    }
}
