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
/// The acknowledged bytes that raise the cap by one. It then doubles in about eleven rounds.
const RECOVERY: u64 = 16;

#[derive(Debug)]
pub(super) struct Limit {
    bytes: u64,
    /// `None` before the connection's first ACK.
    path: Option<Path>,
    /// `None` until the route has lost a segment. Boxed to keep an idle route small.
    cap: Option<Box<Cap>>,
    /// The bytes that the route is known to buffer. Beyond them, the limit only doubles in a round.
    buffer: u64,
}

/// A gateway's buffer can overflow before any delay shows, so the rate alone would overflow it in every round.
#[derive(Debug)]
struct Cap {
    bytes: u64,
    lowered_at: Instant,
}

#[derive(Debug)]
struct Path {
    /// The ACK with the shortest round trip.
    fastest: Sample,
    /// When the first data was acknowledged.
    first_data: Option<Instant>,
    /// The ACK that has begun the round, and all bytes acknowledged from then on.
    round: Ack,
    round_bytes: u64,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    round_trip: Duration,
    bytes: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Ack {
    pub(super) sent_at: Instant,
    pub(super) arrived_at: Instant,
    /// The data of its segment.
    pub(super) bytes: u64,
}

impl Ack {
    fn sample(self) -> Sample {
        Sample {
            round_trip: self.arrived_at.saturating_duration_since(self.sent_at),
            bytes: self.bytes,
        }
    }
}

impl Default for Limit {
    fn default() -> Self {
        Self {
            bytes: FIRST,
            path: None,
            cap: None,
            buffer: MAX,
        }
    }
}

impl Limit {
    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// `others` is the bytes of the segments that are still in flight.
    pub(super) fn handle_ack(&mut self, ack: Ack, others: u64) {
        let path = self.path.get_or_insert_with(|| Path::new(ack));
        let (now, begins_round) = (ack.arrived_at, path.measure(ack));
        let (target, relaxed) = path.target_delays();
        let allowed = if self.bytes < SMALL { relaxed } else { target };
        if ack.sample().round_trip <= allowed || path.is_starting(now) {
            let small = path.carried(now, relaxed).min(SMALL);
            let carried = path.carried(now, target).clamp(small, MAX);
            let measured = path.round_bytes;
            let most = self.buffer.clamp(2 * measured, GAIN * measured);
            self.bytes = self.bytes.max(carried.min(most));
        } else if self.bytes > MIN {
            // An unused part would keep a long queue for more rounds. At every ACK, this would stop all sending.
            if begins_round && ack.bytes > 0 {
                self.bytes = self.bytes.min(SMALL.max(ack.bytes + others));
            }
            self.bytes = self.bytes.saturating_sub(ack.bytes / 2).max(MIN);
        } else {
            // So little data cannot have caused the delay: the path has changed.
            path.fastest = ack.sample();
        }
        if let Some(cap) = &mut self.cap {
            cap.bytes += ack.bytes / RECOVERY;
            self.bytes = self.bytes.min(cap.bytes);
        }
    }

    /// `in_flight` is the bytes that were in flight once the lost segment had been sent.
    pub(super) fn handle_loss(&mut self, sent_at: Instant, now: Instant, in_flight: u64) {
        // A smaller flight is not the cause. What was sent before the last reduction does not show whether that was enough.
        if in_flight > FIRST && self.cap.as_ref().is_none_or(|cap| sent_at > cap.lowered_at) {
            let (bytes, lowered_at) = ((in_flight / 2).max(FIRST), now);
            self.bytes = self.bytes.min(bytes);
            self.cap = Some(Box::new(Cap { bytes, lowered_at }));
        }
    }

    /// A gateway's largest message is at most an eighth of its memory, so a burst takes at most 1/64. It drops beyond 3/8 (6.2.6).
    pub(super) const fn handle_relayed(&mut self, largest_payload: u64) {
        self.buffer = largest_payload / 8;
    }

    /// A direct connection has backpressure, so it loses nothing.
    pub(super) fn handle_direct(&mut self) {
        (self.cap, self.buffer) = (None, MAX);
    }

    /// The next connection may take another path.
    pub(super) fn handle_offline(&mut self) {
        *self = Self {
            bytes: (self.bytes / 2).clamp(MIN, FIRST),
            ..Self::default()
        };
    }
}

impl Path {
    fn new(first: Ack) -> Self {
        Self {
            fastest: first.sample(),
            first_data: None,
            round: first,
            round_bytes: 0,
        }
    }

    /// Returns whether the ACK begins a round.
    fn measure(&mut self, ack: Ack) -> bool {
        if ack.sample().round_trip < self.fastest.round_trip {
            self.fastest = ack.sample();
        }
        if ack.bytes > 0 {
            self.first_data.get_or_insert(ack.arrived_at);
        }
        // Under a coarse clock, each ACK of a fast path would otherwise be a round of its own.
        let began_at = self.round.arrived_at;
        let begins_round = ack.sent_at >= began_at && ack.arrived_at > began_at;
        if begins_round {
            (self.round, self.round_bytes) = (ack, 0);
        }
        self.round_bytes += ack.bytes;
        begins_round
    }

    /// Returns the target delay, and that for a [`SMALL`] limit.
    fn target_delays(&self) -> (Duration, Duration) {
        let shortest = self.fastest.round_trip;
        (2 * shortest, shortest + shortest.max(JITTER))
    }

    fn is_starting(&self, now: Instant) -> bool {
        self.first_data.is_none_or(|first| {
            now.saturating_duration_since(first) < SLOW_START * self.fastest.round_trip
        })
    }

    /// Returns the bytes that the path carries in this time. ACKs that arrive bunched do not raise the estimate, since it counts
    /// from the sending.
    fn carried(&self, now: Instant, within: Duration) -> u64 {
        // The shortest round trip includes the time of its own bytes.
        let bytes = self.round_bytes - self.fastest.bytes.min(self.round.bytes);
        let elapsed = now.saturating_duration_since(self.round.sent_at);
        let busy = elapsed.saturating_sub(self.fastest.round_trip);
        if bytes == 0 {
            return 0;
        }
        let carried = (u128::from(bytes) * within.as_nanos()).checked_div(busy.as_nanos());
        let carried = carried.and_then(|it| it.try_into().ok());
        carried.unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIB: u64 = 1 << 10;

    /// A limit, and the origin of its times, which are in milliseconds.
    struct Link(Limit, Instant);

    impl Link {
        #[expect(clippy::disallowed_methods, reason = "virtual time needs an origin")]
        fn new() -> Self {
            Self(Limit::default(), Instant::now())
        }

        /// Its shortest round trip is 100 ms.
        fn measured() -> Self {
            let mut link = Self::new();
            link.ack(0, 100, 0, 0);
            link
        }

        /// Returns the limit in KiB.
        fn ack(&mut self, sent_at: u64, took: u64, kib: u64, others: u64) -> u64 {
            let at = |ms| self.1 + Duration::from_millis(ms);
            let ack = Ack {
                sent_at: at(sent_at),
                arrived_at: at(sent_at + took),
                bytes: kib * KIB,
            };
            self.0.handle_ack(ack, others * KIB);
            self.0.bytes() / KIB
        }

        /// Acknowledges eight segments that were sent together, at even intervals.
        fn burst(&mut self, sent_at: u64, kib: u64, first: u64, last: u64) -> u64 {
            for n in 0..8 {
                self.ack(
                    sent_at,
                    first + (last - first) * n / 7,
                    kib / 8,
                    kib / 8 * (7 - n),
                );
            }
            self.0.bytes() / KIB
        }
    }

    #[test]
    fn the_bytes_of_the_shortest_round_trip_do_not_count_towards_the_rate() {
        let mut link = Link::new();
        assert_eq!(
            [100, 110, 120].map(|took| link.ack(0, took, 8, 0)),
            [64, 160, 160]
        );
    }

    #[test]
    fn an_empty_path_raises_the_limit_sixteenfold_in_each_round() {
        let mut link = Link::measured();
        let limits =
            [(100, 64), (200, 1024), (300, 8192)].map(|(at, kib)| link.burst(at, kib, 100, 100));
        assert_eq!(limits, [1024, 16_384, 16_384]);
    }

    #[test]
    fn beyond_an_eighth_of_a_relayed_payload_the_limit_only_doubles() {
        let mut link = Link::measured();
        link.0.handle_relayed(2048 * KIB);
        let limits =
            [(100, 64), (200, 256), (300, 512)].map(|(at, kib)| link.burst(at, kib, 100, 100));
        assert_eq!(limits, [256, 512, 1024]);
        link.0.handle_direct();
        assert_eq!(link.burst(400, 512, 100, 100), 8192);
    }

    #[test]
    fn a_bottleneck_sets_the_limit_to_two_round_trips_of_its_rate() {
        // 64 KiB in 40 ms.
        assert_eq!(Link::measured().burst(100, 64, 105, 140), 320);
    }

    #[test]
    fn acks_that_arrive_together_do_not_hide_the_bottleneck() {
        assert_eq!(Link::measured().burst(100, 64, 140, 140), 320);
    }

    #[test]
    fn late_acks_halve_the_limit_only_after_the_slow_start() {
        let mut link = Link::measured();
        assert_eq!(
            [100, 1099, 1400].map(|at| link.burst(at, 64, 300, 300)),
            [64, 64, 32]
        );
    }

    #[test]
    fn late_data_removes_the_unused_part_of_the_limit_once_in_a_round() {
        let mut link = Link::measured();
        link.burst(100, 1024, 100, 100);
        let limits = [(2000, 0), (3000, 2048)].map(|(at, kib)| link.burst(at, kib, 300, 300));
        assert_eq!(limits, [16_384, 1024]);
    }

    #[test]
    fn the_smallest_limit_adopts_a_longer_path() {
        let mut link = Link::measured();
        link.ack(100, 100, 1, 0);
        let limits = [(2000, 64), (3000, 32), (4000, 16), (5000, 8)];
        assert_eq!(
            limits.map(|(at, kib)| link.burst(at, kib, 500, 500)),
            [32, 16, 8, 128]
        );
    }

    #[test]
    fn a_loss_caps_the_limit_at_half_of_the_flight_once_in_a_round() {
        let mut link = Link::measured();
        link.burst(100, 64, 100, 100);
        let limits = [
            (200, 300, 1024),
            (300, 400, 512),
            (301, 401, 512),
            (402, 502, 64),
            (402, 502, 65),
        ]
        .map(|(sent_at, now, kib)| {
            let at = |ms| link.1 + Duration::from_millis(ms);
            link.0.handle_loss(at(sent_at), at(now), kib * KIB);
            link.0.bytes() / KIB
        });
        assert_eq!(limits, [512, 512, 256, 256, 64]);
        assert_eq!(link.burst(600, 64, 100, 100), 68);
        link.0.handle_offline();
        link.ack(700, 100, 0, 0);
        assert_eq!(link.burst(800, 32, 100, 100), 512);
    }

    #[test]
    fn a_disconnect_halves_the_limit_and_forgets_the_path() {
        let mut link = Link::measured();
        link.burst(100, 64, 100, 100);
        let limits = [(); 5].map(|()| {
            link.0.handle_offline();
            link.0.bytes() / KIB
        });
        assert_eq!((limits, link.0.path.is_none()), ([64, 32, 16, 8, 8], true));
    }
}
