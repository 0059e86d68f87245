//! Notices that everything fails, and then allows only probes: single calls, with backoff.

use std::time::{Duration, Instant};

use super::{Source, Verdict};
use crate::log::Place;
use crate::random::Random;

/// So many failures in a row are taken for an outage. Retries are counted apart, so one record cannot cause that.
pub(super) const OUTAGE: u8 = 8;

/// The time between the starts of two probes doubles from the first to the last, and is shortened by up to half at random.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const LAST_DELAY: Duration = Duration::from_secs(10);

/// The pause between probes if the app's link will report its return.
const REST: Duration = Duration::from_secs(60);

/// Probes take turns, since any one record may be at fault.
const ROTATION: [Source; 6] = [
    Source::Returned,
    Source::Fresh,
    Source::Suspect,
    Source::Sweep,
    Source::Ahead,
    Source::Method,
];

/// When the next probe is due.
#[derive(Debug, Default)]
pub(super) struct Backoff {
    next: Option<Instant>,
    delay: Duration,
}

impl Backoff {
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.next.is_none_or(|at| at <= now)
    }

    pub(super) fn start(&mut self, now: Instant, random: &mut Random) {
        self.start_up_to(now, LAST_DELAY, random);
    }

    fn start_up_to(&mut self, now: Instant, last: Duration, random: &mut Random) {
        self.delay = (2 * self.delay).clamp(FIRST_DELAY, last);
        let jitter = self.delay / 2 * (random.next() % 1024) as u32 / 1024;
        self.next = Some(now + (self.delay - jitter));
    }
}

#[derive(Debug, Default)]
pub(super) struct Health {
    /// The failures since the last success, of first attempts and of retries.
    first_failures: u8,
    retry_failures: u8,
    last_failure: Option<Verdict>,
    /// Whether the destination has not been online since a call failed to reach it.
    is_away: bool,
    probe: Option<Place>,
    backoff: Backoff,
    turn: usize,
    /// Selects the kind of the next look ahead.
    looks_ahead: u64,
    /// While calls do not arrive, probes back off as far as the app's reconnects, if that is further.
    longest_backoff: Duration,
}

impl Health {
    pub(super) fn new(longest_backoff: Duration) -> Self {
        Self {
            longest_backoff,
            ..Self::default()
        }
    }

    pub(super) const fn is_away(&self) -> bool {
        self.is_away
    }

    /// Returns whether retries keep failing although they arrive.
    pub(super) const fn retries_fail(&self) -> bool {
        self.retry_failures >= OUTAGE && !self.is_unreachable()
    }

    pub(super) const fn is_unreachable(&self) -> bool {
        matches!(
            self.last_failure,
            Some(Verdict::Interrupted | Verdict::Unreachable | Verdict::NoHeaders)
        )
    }

    const fn is_down(&self) -> bool {
        self.is_unreachable() || self.first_failures >= OUTAGE
    }

    /// Returns the sources that may fill the window, in the order of their priority.
    pub(super) const fn open_sources(&self) -> &'static [Source] {
        if self.is_down() {
            &[]
        } else if self.retry_failures >= OUTAGE {
            &[Source::Fresh]
        } else {
            &[
                Source::Returned,
                Source::Suspect,
                Source::Sweep,
                Source::Fresh,
            ]
        }
    }

    /// Returns the sources from which a probe may be taken now, in the order of their priority.
    pub(super) fn probes(&self, now: Instant) -> impl Iterator<Item = Source> {
        let is_due = self.probe.is_none() && self.backoff.is_due(now);
        // No record is at fault while none leaves, so the same one probes and the order is kept.
        let turn = if self.is_unreachable() { 0 } else { self.turn };
        let has_arrived = matches!(
            self.last_failure,
            Some(Verdict::Failed | Verdict::Unanswered)
        );
        let sources = ROTATION.into_iter().cycle().skip(turn).take(ROTATION.len());
        [Source::Scout]
            .into_iter()
            .chain(sources)
            .filter(move |source| match source {
                Source::Scout => self.probe.is_none() && self.is_down() && !self.is_unreachable(),
                Source::Ahead | Source::Method => is_due && has_arrived && self.is_down(),
                Source::Returned | Source::Suspect | Source::Fresh | Source::Sweep => {
                    is_due && !self.open_sources().contains(source)
                }
                Source::CutOff => false,
            })
    }

    pub(super) fn start_probe(
        &mut self,
        now: Instant,
        place: Place,
        source: Source,
        random: &mut Random,
    ) {
        self.probe = Some(place);
        if let Some(index) = ROTATION.iter().position(|it| *it == source) {
            let last = match self.is_unreachable() {
                true => LAST_DELAY.max(self.longest_backoff),
                false => LAST_DELAY,
            };
            self.backoff.start_up_to(now, last, random);
            self.turn = index + 1;
        }
    }

    pub(super) const fn is_probing(&self) -> bool {
        self.probe.is_some()
    }

    /// Leaves it to [`handle_online`](Self::handle_online) to end the wait.
    pub(super) fn rest(&mut self, now: Instant) {
        self.backoff.next = Some(now + REST);
    }

    pub(super) const fn looks_ahead(&self) -> u64 {
        self.looks_ahead
    }

    /// Counts a look ahead. The next one waits for another failure.
    pub(super) const fn look_ahead(&mut self) {
        self.looks_ahead += 1;
        self.last_failure = None;
    }

    pub(super) fn finish(&mut self, place: Place, verdict: Verdict, is_retry: bool) {
        self.probe.take_if(|probe| *probe == place);
        self.is_away = verdict.is_outage();
        let failures = match is_retry {
            true => &mut self.retry_failures,
            false => &mut self.first_failures,
        };
        match verdict {
            Verdict::Delivered | Verdict::Dead => return self.succeed(is_retry),
            Verdict::Failed | Verdict::Unanswered => *failures = failures.saturating_add(1),
            Verdict::Interrupted | Verdict::Unreachable | Verdict::NoHeaders => {}
            // It says nothing of the other records.
            Verdict::CutOff | Verdict::OtherUser => return,
        }
        self.last_failure = Some(verdict);
    }

    /// If only retries fail, a new record's success earns them one probe. So they never outnumber the useful calls by much.
    fn succeed(&mut self, is_retry: bool) {
        if is_retry || self.is_down() || self.retry_failures < OUTAGE {
            self.retry_failures = 0;
            self.backoff.delay = Duration::ZERO;
        }
        (self.first_failures, self.last_failure, self.backoff.next) = (0, None, None);
        // The same look is likely to find another good record.
        self.looks_ahead = self.looks_ahead.saturating_sub(1);
    }

    /// The window stays closed until a probe succeeds. So a record that crashes the server takes no others with it.
    pub(super) fn handle_online(&mut self) {
        (self.is_away, self.backoff) = (false, Backoff::default());
    }

    pub(super) const fn next_probe(&self) -> Option<Instant> {
        self.backoff.next
    }
}
