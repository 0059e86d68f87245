//! The records that need longer than their link's connections last (specification, 19.3.8).
//!
//! A link replays its oldest message first. Left there, such a record would be paid for on every connection, and hold up all else.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use crate::log::{Place, Queue};

/// Nothing crosses a link on which a single packet does not.
pub(crate) const MIN_LEN: u32 = 1 << 10;

/// A smaller record is more likely to have met bad luck, and to have arrived after all.
const LARGE: u32 = 16 << 10;

/// The pause between two retries doubles from the first to the last.
const FIRST_DELAY: Duration = Duration::from_secs(10);
const LAST_DELAY: Duration = Duration::from_secs(15 * 60);

/// Further records are retried as after a timeout.
const CAPACITY: usize = 4096;

#[derive(Debug)]
struct Record {
    len: u32,
    /// The connections that have ended since it was last cut off, in any attempt.
    cuts: u8,
    was_cut_off: bool,
}

/// They take turns and share one pause, so that many cost no more than one.
#[derive(Debug, Default)]
pub(super) struct CutOff {
    /// Those that have been at the head of a link when its connection ended.
    records: BTreeMap<Place, Record>,
    waiting: VecDeque<Place>,
    delay: Duration,
    /// The end of the pause.
    next: Option<Instant>,
    /// How long a retry then waits for a new connection, which gives it the best chance. One that lasts so long may be stable.
    patience: Duration,
    /// Whether the link has come online since the last turn, and whether the present turn may use that connection.
    has_reconnected: bool,
    is_at_start: bool,
}

impl Record {
    /// The first connection may have been about to end anyway.
    const fn max_cuts(&self) -> u8 {
        if self.len >= LARGE { 2 } else { 4 }
    }
}

impl CutOff {
    /// Counts a connection that has ended with this record at the head of its link. Returns whether to cancel its attempt.
    pub(super) fn handle_cut(&mut self, place: Place, len: u32) -> bool {
        let is_full = self.records.len() >= CAPACITY && !self.records.contains_key(&place);
        if len < MIN_LEN || is_full {
            return false;
        }
        let record = self.records.entry(place).or_insert(Record {
            len,
            cuts: 0,
            was_cut_off: false,
        });
        record.cuts = record.cuts.saturating_add(1);
        record.cuts >= record.max_cuts()
    }

    /// Queues a record whose attempt has been cancelled after running so long.
    pub(super) fn defer(&mut self, now: Instant, place: Place, took: Duration) {
        if let Some(record) = self.records.get_mut(&place) {
            (record.cuts, record.was_cut_off) = (0, true);
            self.waiting.push_back(place);
            self.delay = (2 * self.delay).clamp(FIRST_DELAY, LAST_DELAY);
            self.next = Some(now + self.delay);
            self.patience = self.patience.max(took).min(LAST_DELAY);
        }
    }

    /// A record has arrived. So the link may now carry one that is no larger, or any if this one had been cut off too.
    pub(super) fn handle_crossed(&mut self, now: Instant, place: Place, len: u32) {
        if self.records.remove(&place).is_some_and(|it| it.was_cut_off) {
            (self.delay, self.patience, self.next) = (Duration::ZERO, Duration::ZERO, Some(now));
        } else if len >= MIN_LEN
            && let Some(turn) = self.waiting.iter().position(|it| self.is_within(*it, len))
        {
            self.waiting.rotate_left(turn);
            (self.patience, self.next) = (Duration::ZERO, Some(now));
        }
    }

    pub(super) const fn handle_online(&mut self) {
        self.has_reconnected = true;
    }

    fn is_within(&self, place: Place, len: u32) -> bool {
        self.records.get(&place).is_some_and(|it| it.len <= len)
    }

    /// Also forgets the records that have been evicted, buried or moved.
    pub(super) fn begin_turn(&mut self, queue: &Queue) {
        self.is_at_start = std::mem::take(&mut self.has_reconnected);
        if !self.records.is_empty() {
            self.records.retain(|place, _| queue.contains(*place));
            self.waiting.retain(|it| self.records.contains_key(it));
        }
    }

    pub(super) fn due(&self, now: Instant) -> Option<Place> {
        let at = if self.is_at_start {
            self.next
        } else {
            self.deadline()
        };
        self.waiting.front().copied().filter(|_| at <= Some(now))
    }

    /// The record that was due has been picked. With a whole connection, one cut decides.
    pub(super) fn consume(&mut self, now: Instant) {
        let record = (self.waiting.pop_front()).and_then(|place| self.records.get_mut(&place));
        if let Some(record) = record.filter(|_| self.is_at_start) {
            record.cuts = record.max_cuts() - 1;
        }
        self.next = Some(now + self.delay.max(FIRST_DELAY));
    }

    pub(super) fn is_waiting(&self, place: Place) -> bool {
        self.records.contains_key(&place) && self.waiting.contains(&place)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.waiting.is_empty()).then_some(self.next? + self.patience)
    }

    pub(super) fn count(&self, queue: &Queue) -> u64 {
        let records = self.records.iter();
        let live = records.filter(|(place, it)| it.was_cut_off && queue.contains(**place));
        live.count() as u64
    }
}
