use std::collections::BTreeSet;
use std::time::Instant;

use crate::ids::{DialId, LinkKey, PeerId};

/// Who has a deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    Link(LinkKey),
    Peer(PeerId),
    Dial(DialId),
    /// Delayed ACKs.
    Acks,
    /// The ACKs of heartbeats.
    Beats,
    /// The other gateways.
    Fabric,
    /// The foreign senders that a gateway does not read.
    Pauses,
    /// The responses that a drain waits for.
    Delivery,
    /// The node itself, while it terminates.
    Node,
}

/// When an owner of deadlines is called next.
///
/// A postponed deadline, such as the oldest ACK's, does not move the alarm. The owner wakes early
/// once, finds nothing due, and re-arms it.
#[derive(Debug)]
pub(crate) struct Alarm {
    owner: Timer,
    at: Option<Instant>,
}

impl Alarm {
    pub(crate) const fn of(owner: Timer) -> Self {
        Self { owner, at: None }
    }

    /// Returns whether it would fire too late for a deadline.
    pub(crate) fn misses(&self, deadline: Instant) -> bool {
        self.at.is_none_or(|set| deadline < set)
    }
}

/// The alarms of a node, the earliest first.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    set: BTreeSet<(Instant, Timer)>,
    /// The time of the first, which a driver asks for after every input.
    next: Option<Instant>,
}

impl Timers {
    /// An owner must be called at `at`, if that is before its alarm.
    #[inline]
    pub(crate) fn set(&mut self, alarm: &mut Alarm, at: Option<Instant>) {
        if let Some(at) = at
            && alarm.misses(at)
        {
            self.advance(alarm, at);
        }
    }

    fn advance(&mut self, alarm: &mut Alarm, at: Instant) {
        self.clear(alarm);
        alarm.at = Some(at);
        self.set.insert((at, alarm.owner));
        self.next = self.set.first().map(|(at, _)| *at);
    }

    /// An owner has been called, or is no more.
    pub(crate) fn clear(&mut self, alarm: &mut Alarm) {
        if let Some(at) = alarm.at.take() {
            self.set.remove(&(at, alarm.owner));
            self.next = self.set.first().map(|(at, _)| *at);
        }
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.next
    }

    /// The earliest alarm that is due. It stays set until its owner clears it.
    pub(crate) fn due(&self, now: Instant) -> Option<(Instant, Timer)> {
        self.set.first().copied().filter(|(at, _)| *at <= now)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[expect(clippy::disallowed_methods, reason = "std offers no other epoch")]
    fn epoch() -> Instant {
        Instant::now()
    }

    #[test]
    fn an_alarm_moves_forward_and_not_back() {
        let (mut timers, mut alarm, start) = (Timers::default(), Alarm::of(Timer::Node), epoch());
        let at = |seconds| start + Duration::from_secs(seconds);
        timers.set(&mut alarm, Some(at(5)));
        timers.set(&mut alarm, Some(at(9)));
        timers.set(&mut alarm, None);
        assert_eq!(timers.next(), Some(at(5)));
        timers.set(&mut alarm, Some(at(3)));
        assert_eq!(timers.due(at(2)), None);
        assert_eq!(timers.due(at(3)), Some((at(3), Timer::Node)));
        timers.clear(&mut alarm);
        assert_eq!(timers.next(), None);
    }
}
