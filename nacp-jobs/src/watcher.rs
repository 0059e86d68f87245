//! When the client of a watch opens its stream again (specification, 17.9).

use std::time::{Duration, Instant};

use nacp_link::Undelivered;
use nacp_proto::{Outcome as Verdict, Payload};

use crate::effect::Outcome;
use crate::failure::{Failure, FailureClass};
use crate::io::{after, backoff, is_transient};
use crate::status::JobState;

/// The first and the longest delay. An attempt that has lasted as long as the latter resets the backoff.
const REOPEN: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

/// After so long without a server, a token in a request's headers may have expired.
const STALE_HEADERS: Duration = Duration::from_secs(1);

/// A wait that slow headers or a slow link cannot explain. It earns a new attempt even directly after another.
const OUTAGE: Duration = Duration::from_secs(15);

/// The client's side of one watch. It performs no I/O and reads no clock.
///
/// Each *attempt* is a job with streams and without a time limit. The driver submits it, reads all its items, and reports here
/// what happens. The first attempt begins at once, and each later one at the time that its predecessor's end has returned.
#[derive(Debug)]
pub struct Watcher {
    attempt: Attempt,
    failures: u32,
    has_had_value: bool,
    renews_headers: bool,
    /// Whether the last attempt was repeated only for new headers.
    has_renewed: bool,
    random: u64,
}

#[derive(Debug)]
struct Attempt {
    began: Instant,
    state: JobState,
    has_value: bool,
    /// The time until it last stopped waiting for its server or its slot.
    waited: Duration,
}

impl Attempt {
    const fn new(began: Instant) -> Self {
        Self {
            began,
            state: JobState::Away,
            has_value: false,
            waited: Duration::ZERO,
        }
    }
}

impl Watcher {
    /// Begins the first attempt. `seed` spreads the delays of clients that lose their server together.
    pub const fn new(now: Instant, seed: u64) -> Self {
        Self {
            attempt: Attempt::new(now),
            failures: 0,
            has_had_value: false,
            renews_headers: false,
            has_renewed: false,
            random: seed,
        }
    }

    /// Declares that each attempt gets new headers, which may cure the refusal of one that has waited.
    pub const fn renew_headers(&mut self) {
        self.renews_headers = true;
    }

    /// Returns whether the present attempt has delivered a value, and its server is online and sending.
    pub fn is_connected(&self) -> bool {
        self.attempt.has_value && self.attempt.state == JobState::Runs
    }

    /// Reports the state of the attempt's job, when it is submitted and after each change.
    pub fn handle_state(&mut self, now: Instant, state: JobState) {
        let attempt = &mut self.attempt;
        if !matches!(attempt.state, JobState::Runs | JobState::Ended) {
            attempt.waited = now.saturating_duration_since(attempt.began);
        }
        attempt.state = state;
    }

    /// Reports that an item has arrived.
    pub const fn handle_value(&mut self) {
        (self.attempt.has_value, self.has_had_value) = (true, true);
    }

    /// Reports how the attempt has ended. Returns when the next one begins, or `None` if the watch ends with this outcome.
    #[must_use = "the watch goes stale unless it is reopened or ended"]
    pub fn handle_finished(&mut self, now: Instant, outcome: &Outcome) -> Option<Instant> {
        self.handle_state(now, JobState::Ended);
        let had_renewed = std::mem::take(&mut self.has_renewed);
        let is_curable = match outcome {
            Outcome::Response {
                outcome: Verdict::Ok,
                ..
            }
            | Outcome::NoWorker
            | Outcome::TimedOutAfterRefusal(_) => false,
            Outcome::Response {
                outcome: Verdict::NotOk { why },
                payload,
                ..
            } => {
                let is_temporary = self.is_temporary(why.as_deref(), payload);
                self.has_renewed = !is_temporary && self.had_stale_headers(had_renewed);
                is_temporary || self.has_renewed
            }
            Outcome::Unanswered(reason) => is_outage(*reason),
            Outcome::Unreachable(_) => true,
        };
        is_curable.then(|| self.postpone(now))
    }

    /// Gives up an attempt that cannot be made now, such as for lack of headers. Returns when the next one begins.
    #[must_use = "the watch goes stale unless it is reopened"]
    pub fn postpone(&mut self, now: Instant) -> Instant {
        if now >= after(self.attempt.began, REOPEN.1) {
            self.failures = 0;
        }
        let half = backoff(&mut self.failures, REOPEN) / 2;
        // The high bits of a linear congruential generator are random enough for jitter.
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        let jitter = half * (self.random >> 48) as u32 / (1 << 16);
        self.attempt = Attempt::new(after(now, half + jitter));
        self.attempt.began
    }

    fn is_temporary(&self, why: Option<&str>, payload: &Payload) -> bool {
        // At first a missing method is a mistake. Later it is a server that was rolled back, or has yet to add its handlers.
        let is_missing =
            self.has_had_value && FailureClass::of(why, payload) == FailureClass::NotFound;
        is_missing || why == Some("limit-reached") || Failure::read(payload).is_temporary()
    }

    fn had_stale_headers(&self, had_renewed: bool) -> bool {
        let limit = if had_renewed { OUTAGE } else { STALE_HEADERS };
        self.renews_headers && self.attempt.waited >= limit && !self.attempt.has_value
    }
}

const fn is_outage(reason: Undelivered) -> bool {
    is_transient(reason)
        || matches!(
            reason,
            Undelivered::Unreachable | Undelivered::SendFailed | Undelivered::Poisoned
        )
}
