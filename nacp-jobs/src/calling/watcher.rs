//! When the client of a watch opens its stream again (specification, 17.9).

use std::time::{Duration, Instant};

use nacp_proto::AppId;

use crate::decision::{Cause, Decision, Ending, Intent, Kind, Repeat, Routing, decide};
use crate::effect::Outcome;
use crate::io::{after, backoff};
use crate::wire::status::JobState;

/// The first and the longest delay. An attempt that has lasted as long as the latter resets the backoff.
const REOPEN: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

/// After so long without a server, a token in a request's headers may have expired.
const STALE_HEADERS: Duration = Duration::from_secs(1);

/// A wait that slow headers or a slow link cannot explain. It earns a new attempt even directly after another.
const OUTAGE: Duration = Duration::from_secs(15);

/// How many failing servers a watch remembers.
const MAX_AVOIDED: usize = 64;

/// The client's side of one watch. It performs no I/O and reads no clock.
///
/// Each *attempt* is a job with streams and without a time limit. The driver submits it, reads all its items, and reports here
/// what happens. The first attempt begins at once, and each later one at the time that its predecessor's end has returned.
#[derive(Debug)]
pub struct Watcher {
    attempt: Attempt,
    failures: u32,
    avoided: Vec<AppId>,
    intent: Intent,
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
            avoided: Vec::new(),
            intent: Intent::new(Kind::Watch, Routing::Named, Repeat::Idempotent),
            renews_headers: false,
            has_renewed: false,
            random: seed,
        }
    }

    /// Declares that each attempt gets new headers, which may cure the refusal of one that has waited.
    pub const fn renew_headers(&mut self) {
        self.renews_headers = true;
    }

    /// Reopens the watch after any error response, except one that its server has marked as permanent.
    pub const fn keep_trying(&mut self) {
        self.intent.kind = Kind::PersistentWatch;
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
        self.attempt.has_value = true;
        if matches!(self.intent.kind, Kind::Watch) {
            self.intent.kind = Kind::EstablishedWatch;
        }
    }

    /// Reports at which server a dispatched attempt has ended, before [`handle_finished`](Self::handle_finished).
    pub fn handle_server(&mut self, server: AppId) {
        if self.attempt.has_value {
            return self.avoided.clear();
        }
        self.avoided.retain(|it| *it != server);
        if self.avoided.len() == MAX_AVOIDED {
            self.avoided.remove(0);
        }
        self.avoided.push(server);
    }

    /// Returns the next attempt's [`Submission::avoided`](crate::Submission::avoided). A server that fails every watch has the
    /// lowest load, and would otherwise get every attempt.
    pub fn avoided(&self) -> &[AppId] {
        &self.avoided
    }

    /// Reports how the attempt has ended. Returns when the next one begins, or `None` if the watch ends with this outcome.
    #[must_use = "the watch goes stale unless it is reopened or ended"]
    pub fn handle_finished(&mut self, now: Instant, outcome: &Outcome) -> Option<Instant> {
        self.handle_state(now, JobState::Ended);
        let mut ending = Ending::of_outcome(outcome);
        // New headers are the last resort, since they excuse only one attempt in a row.
        self.has_renewed = ending.cause.is_error_response()
            && decide(self.intent, ending) == Decision::Finish
            && self.had_stale_headers();
        if self.has_renewed {
            ending.cause = Cause::StaleHeaders;
        }
        (decide(self.intent, ending) != Decision::Finish).then(|| self.postpone(now))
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

    fn had_stale_headers(&self) -> bool {
        let limit = if self.has_renewed {
            OUTAGE
        } else {
            STALE_HEADERS
        };
        self.renews_headers && self.attempt.waited >= limit && !self.attempt.has_value
    }
}
