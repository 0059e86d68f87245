use std::time::{Duration, Instant};

use nacp_proto::MessageId;

/// The heartbeats of a link (specification, section 4.7).
#[derive(Debug, Default)]
pub(crate) struct Heartbeat {
    /// When the next one is due.
    next: Option<Instant>,
    /// Rare, and so not held by links at rest.
    open: Option<Box<Open>>,
    /// When the last one was sent, whatever has become of it.
    last: Option<Instant>,
    round_trip: Option<Duration>,
}

/// A heartbeat without an answer.
#[derive(Debug)]
struct Open {
    id: MessageId,
    sent: Instant,
    is_accepted: bool,
    is_acked: bool,
    /// The limit of its ACK, or of its answer if it is a probe.
    limit: Option<Instant>,
    is_probe: bool,
}

impl Heartbeat {
    /// One has been sent; the next follows an interval later. A probe is one that must be answered within
    /// a limit, which begins now: whether the transport still takes anything is part of the question.
    pub(crate) fn sent(
        &mut self,
        now: Instant,
        id: MessageId,
        interval: Option<Duration>,
        probe: Option<Duration>,
    ) {
        self.open = Some(Box::new(Open {
            id,
            sent: now,
            is_accepted: probe.is_some(),
            is_acked: false,
            limit: probe.and_then(|limit| now.checked_add(limit)),
            is_probe: probe.is_some(),
        }));
        self.last = Some(now);
        self.next = interval.and_then(|interval| now.checked_add(interval));
    }

    /// Whether the last one is answered, and so long ago.
    pub(crate) fn has_rested(&self, now: Instant, rest: Duration) -> bool {
        let since = |last| now.saturating_duration_since(last);
        self.open.is_none() && self.last.is_none_or(|last| since(last) >= rest)
    }

    /// The transport has accepted the open one: its ACK clock starts.
    pub(crate) fn accepted(&mut self, now: Instant, ack_timeout: Duration) {
        if let Some(open) = self.open.as_mut().filter(|open| !open.is_accepted) {
            open.is_accepted = true;
            open.limit = now.checked_add(ack_timeout).filter(|_| !open.is_acked);
        }
    }

    pub(crate) fn acked(&mut self, id: &MessageId) {
        if let Some(open) = self.open.as_mut().filter(|open| open.id == *id) {
            open.is_acked = true;
            if !open.is_probe {
                open.limit = None;
            }
        }
    }

    /// Any answer proves life. `None` if it answers no heartbeat, else whether that was a probe.
    pub(crate) fn answered(&mut self, now: Instant, id: &MessageId) -> Option<bool> {
        let open = self.open.take_if(|open| open.id == *id)?;
        self.round_trip = Some(now.saturating_duration_since(open.sent));
        Some(open.is_probe)
    }

    /// The first one of a connection is due at `next`.
    pub(crate) fn start(&mut self, next: Option<Instant>) {
        (self.next, self.open) = (next, None);
    }

    pub(crate) const fn next(&self) -> Option<Instant> {
        self.next
    }

    pub(crate) fn limit(&self) -> Option<Instant> {
        self.open.as_ref()?.limit
    }

    /// Returns the id of the heartbeat whose ACK timeout has expired.
    pub(crate) fn overdue(&self, now: Instant) -> Option<&MessageId> {
        let open = self.open.as_ref().filter(|open| !open.is_probe)?;
        (open.limit? <= now).then_some(&open.id)
    }

    pub(crate) fn is_probing(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.is_probe)
    }

    /// Whether the last one is unanswered, and could have been answered.
    pub(crate) fn is_unanswered(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.is_accepted)
    }

    /// The last one has not left yet: it is looked at again at this time.
    pub(crate) fn put_off(&mut self, until: Option<Instant>) -> bool {
        let waits = self.open.as_ref().is_some_and(|open| !open.is_accepted);
        if waits {
            self.next = until;
        }
        waits
    }

    pub(crate) const fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }
}
