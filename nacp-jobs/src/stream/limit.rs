//! How many bytes of segments one link may leave unacknowledged (specification, 17.4.3).
//!
//! Too few leave a long path idle, and any beyond what the path holds wait in a queue ahead of the link's calls. So the limit
//! follows a measured rate. Doubling until the delay rises would overshoot, since that shows only a round trip later.

use std::time::{Duration, Instant};

const FIRST: u64 = 64 << 10;
const MIN: u64 = 8 << 10;
/// What the most segments carry.
const MAX: u64 = 16 << 20;
/// So much of the limit may delay an ACK by [`JITTER`], so that a short, noisy link keeps its throughput.
const SMALL: u64 = 512 << 10;
const JITTER: Duration = Duration::from_millis(50);
/// A shaper may pass a short burst far above its rate, so the limit is at most this multiple of what has been measured.
const GAIN: u64 = 16;
/// The round trips in which TCP's window grows from 10 packets to [`MAX`].
const SLOW_START: u32 = 10;

#[derive(Debug)]
pub(super) struct Limit {
    bytes: u64,
    /// `None` before the connection's first ACK.
    path: Option<Path>,
}

#[derive(Debug)]
struct Path {
    shortest_round_trip: Duration,
    /// When the first data was acknowledged.
    first_data: Option<Instant>,
    round: Round,
}

#[derive(Debug)]
struct Round {
    /// When its first segment was sent, and when that was acknowledged.
    sent_at: Instant,
    began_at: Instant,
    bytes: u64,
}

impl Default for Limit {
    fn default() -> Self {
        Self {
            bytes: FIRST,
            path: None,
        }
    }
}

impl Limit {
    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// `others` is the bytes of the segments that are still in flight.
    pub(super) fn handle_acknowledged(
        &mut self,
        now: Instant,
        sent_at: Instant,
        bytes: u64,
        others: u64,
    ) {
        let took = now.saturating_duration_since(sent_at);
        let round = Round {
            sent_at,
            began_at: now,
            bytes,
        };
        let Some(path) = &mut self.path else {
            self.path = Some(Path {
                shortest_round_trip: took,
                first_data: (bytes > 0).then_some(now),
                round,
            });
            return;
        };
        path.measure(took, round);
        let (target, relaxed) = path.target_delays();
        let allowed = if self.bytes < SMALL { relaxed } else { target };
        if took <= allowed || path.is_starting(now) {
            let small = path.carried(now, relaxed).min(SMALL);
            self.bytes = path.carried(now, target).clamp(small.max(self.bytes), MAX);
        } else if self.bytes > MIN {
            // An unused part would keep a long queue for more rounds. A late grant says nothing of that.
            let used = if bytes > 0 {
                SMALL.max(bytes + others)
            } else {
                MAX
            };
            self.bytes = self.bytes.min(used).saturating_sub(bytes / 2).max(MIN);
        } else {
            // So little data cannot have caused the delay: the path has changed.
            path.shortest_round_trip = took;
        }
    }

    /// The next connection may take another path.
    pub(super) fn handle_offline(&mut self) {
        (self.bytes, self.path) = ((self.bytes / 2).clamp(MIN, FIRST), None);
    }
}

impl Path {
    /// `ack` is the round that this ACK would begin.
    fn measure(&mut self, took: Duration, ack: Round) {
        self.shortest_round_trip = self.shortest_round_trip.min(took);
        if ack.bytes > 0 {
            self.first_data.get_or_insert(ack.began_at);
        }
        if ack.sent_at >= self.round.began_at {
            self.round = ack;
        } else {
            self.round.bytes += ack.bytes;
        }
    }

    /// Returns the target delay, and that for a [`SMALL`] limit.
    fn target_delays(&self) -> (Duration, Duration) {
        let shortest = self.shortest_round_trip;
        (2 * shortest, shortest + shortest.max(JITTER))
    }

    fn is_starting(&self, now: Instant) -> bool {
        self.first_data.is_none_or(|first| {
            now.saturating_duration_since(first) < SLOW_START * self.shortest_round_trip
        })
    }

    /// Returns the bytes that the path carries in this time. ACKs that arrive bunched do not raise the estimate, since it counts
    /// from the sending.
    fn carried(&self, now: Instant, within: Duration) -> u64 {
        let Round { sent_at, bytes, .. } = self.round;
        let elapsed = now.saturating_duration_since(sent_at);
        let busy = elapsed.saturating_sub(self.shortest_round_trip);
        let carried = (u128::from(bytes) * within.as_nanos()).checked_div(busy.as_nanos());
        let carried = carried.and_then(|it| it.try_into().ok());
        carried.unwrap_or(u64::MAX).min(GAIN * bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIB: u64 = 1 << 10;

    /// A limit on a connection whose first ACK of data has taken 100 ms. Times are milliseconds from that ACK.
    struct Link(Limit, Instant);

    impl Link {
        #[expect(clippy::disallowed_methods, reason = "virtual time needs an origin")]
        fn new() -> Self {
            let (mut limit, sent_at) = (Limit::default(), Instant::now());
            let now = sent_at + Duration::from_millis(100);
            limit.handle_acknowledged(now, sent_at, 8 * KIB, 0);
            Self(limit, now)
        }

        /// Acknowledges a burst whose bytes have passed at an even rate, and returns the limit in KiB.
        fn burst(&mut self, sent_at: u64, kib: u64, first: u64, last: u64) -> u64 {
            let at = |ms| self.1 + Duration::from_millis(ms);
            for n in 0..8 {
                let now = at(sent_at + first + (last - first) * n / 7);
                let (bytes, others) = (kib * KIB / 8, kib * KIB / 8 * 7);
                self.0.handle_acknowledged(now, at(sent_at), bytes, others);
            }
            self.0.bytes() / KIB
        }
    }

    #[test]
    fn the_first_ack_raises_nothing() {
        assert_eq!(Link::new().0.bytes(), FIRST);
    }

    #[test]
    fn an_empty_path_raises_the_limit_sixteenfold_in_each_round() {
        let mut link = Link::new();
        let limits =
            [(0, 64), (100, 1024), (200, 8192)].map(|(at, kib)| link.burst(at, kib, 100, 100));
        assert_eq!(limits, [1024, 16_384, 16_384]);
    }

    #[test]
    fn a_bottleneck_sets_the_limit_to_two_round_trips_of_its_rate() {
        // 64 KiB in 40 ms.
        assert_eq!(Link::new().burst(0, 64, 105, 140), 320);
    }

    #[test]
    fn acks_that_arrive_together_do_not_hide_the_bottleneck() {
        assert_eq!(Link::new().burst(0, 64, 140, 140), 320);
    }

    #[test]
    fn late_acks_halve_the_limit_only_after_the_slow_start() {
        let mut link = Link::new();
        assert_eq!(
            [0, 699, 1000].map(|at| link.burst(at, 64, 300, 300)),
            [64, 64, 32]
        );
    }

    #[test]
    fn late_data_first_removes_the_unused_part_of_the_limit() {
        let mut link = Link::new();
        link.burst(0, 1024, 100, 100);
        let limits = [(1000, 0), (2000, 2048)].map(|(at, kib)| link.burst(at, kib, 300, 300));
        assert_eq!(limits, [16_384, 1024]);
    }

    #[test]
    fn the_smallest_limit_adopts_a_longer_path() {
        let mut link = Link::new();
        let limits = [(1000, 64), (2000, 32), (3000, 16), (4000, 8), (5000, 8)];
        assert_eq!(
            limits.map(|(at, kib)| link.burst(at, kib, 500, 500)),
            [32, 16, 8, 128, 128]
        );
    }

    #[test]
    fn a_disconnect_halves_the_limit_and_forgets_the_path() {
        let mut link = Link::new();
        link.burst(0, 64, 100, 100);
        let limits = [(); 5].map(|()| {
            link.0.handle_offline();
            link.0.bytes() / KIB
        });
        assert_eq!((limits, link.0.path.is_none()), ([64, 32, 16, 8, 8], true));
    }
}
