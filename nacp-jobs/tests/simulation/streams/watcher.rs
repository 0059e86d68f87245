//! When a [`Watcher`] is connected, and when it reopens its stream (specification, 17.9.4 to 17.9.6).

use std::time::{Duration, Instant};

use nacp_jobs::{Effect, Failure, JobState, Outcome, Watcher};
use nacp_link::{ANSWER_LOST, Answer, Undelivered};
use nacp_proto::{AppId, Payload};

use super::hand::{Job, connect};

const OUTAGE: Outcome = Outcome::Unanswered(Undelivered::PeerGone);

struct Watch {
    watcher: Watcher,
    now: Instant,
}

impl Watch {
    #[expect(clippy::disallowed_methods, reason = "virtual time needs an origin")]
    fn new(seed: u64) -> Self {
        let now = Instant::now();
        Self {
            watcher: Watcher::new(now, seed),
            now,
        }
    }

    fn with_header_function() -> Self {
        let mut watch = Self::new(0);
        watch.watcher.renew_headers();
        watch
    }

    fn spend(&mut self, millis: u64, state: JobState) -> &mut Self {
        self.watcher.handle_state(self.now, state);
        self.now += Duration::from_millis(millis);
        self
    }

    /// Ends the attempt, and waits for the next. Returns that delay in milliseconds.
    fn finish(&mut self, outcome: &Outcome) -> Option<u128> {
        let delay = self.watcher.handle_finished(self.now, outcome)? - self.now;
        self.now += delay;
        Some(delay.as_millis())
    }
}

/// Returns what a caller reports for this response.
fn response(answer: Answer) -> Outcome {
    let mut peer = connect();
    let job = Job::called(&mut peer);
    job.send(&mut peer, 0, 0, &[]);
    job.finish(&mut peer, answer);
    let outcome = peer.effects.into_iter().find_map(|effect| match effect {
        Effect::Finished { outcome, .. } => Some(outcome),
        _ => None,
    });
    outcome.unwrap()
}

/// An error from a worker that knows streams (17.1.5).
#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct Refusal {
    error: &'static str,
    kind: Option<&'static str>,
    is_understood: bool,
}

fn refusal(why: &'static str, kind: Option<&'static str>) -> Outcome {
    let refusal = Refusal {
        error: "refused",
        kind,
        is_understood: true,
    };
    response(Answer::not_ok(why, Payload::new(&refusal).unwrap()))
}

#[test]
fn it_is_connected_while_a_stream_that_has_had_a_value_runs() {
    use JobState::{Away, Ended, Paused, Runs};
    let mut watch = Watch::new(0);
    assert!(!watch.spend(0, Runs).watcher.is_connected());
    watch.watcher.handle_value();
    let seen =
        [Runs, Away, Paused, Runs, Ended].map(|it| watch.spend(0, it).watcher.is_connected());
    assert_eq!(seen, [true, false, false, true, false]);
    watch.finish(&OUTAGE);
    assert!(!watch.spend(0, Runs).watcher.is_connected());
}

#[test]
fn an_outage_reopens_it() {
    use Undelivered::{Evicted, NoRoute, PeerGone, Poisoned, SendFailed, SessionLost, Unreachable};
    let reasons = [
        PeerGone,
        SessionLost,
        NoRoute,
        Unreachable,
        Evicted,
        SendFailed,
        Poisoned,
    ];
    for outcome in reasons.map(Outcome::Unanswered) {
        assert_eq!(Watch::new(0).finish(&outcome), Some(50), "{outcome:?}");
    }
    assert_eq!(
        Watch::new(0).finish(&Outcome::Unreachable("refused".into())),
        Some(50)
    );
}

#[test]
fn any_other_end_without_a_response_ends_it() {
    use Undelivered::{
        AbortPending, Discarded, Refused, SelfAddressed, Terminated, Timeout, TooLarge,
    };
    let reasons = [
        SelfAddressed,
        Refused,
        Terminated,
        Timeout,
        TooLarge,
        Discarded,
        AbortPending,
    ];
    let others = [
        Outcome::NoWorker,
        Outcome::TimedOutAfterRefusal(Box::new(Answer::rejected("busy"))),
    ];
    for outcome in reasons.map(Outcome::Unanswered).iter().chain(&others) {
        let mut watch = Watch::with_header_function();
        assert_eq!(
            watch.spend(1000, JobState::Away).finish(outcome),
            None,
            "{outcome:?}"
        );
    }
}

#[test]
fn only_a_temporary_error_reopens_it() {
    let mut unavailable = Failure::new("busy");
    unavailable.is_unavailable = true;
    for (outcome, delay) in [
        (response(unavailable.failed()), Some(50)),
        (refusal("limit-reached", None), Some(50)),
        (refusal("processor-rejected", Some(ANSWER_LOST)), Some(50)),
        (refusal("forbidden", None), None),
        (
            refusal("processor-rejected", Some(Failure::UNSUPPORTED)),
            None,
        ),
        (response(Answer::failed("broken")), None),
        (response(Answer::ok(Payload::null())), None),
    ] {
        assert_eq!(Watch::new(0).finish(&outcome), delay, "{outcome:?}");
        let mut watch = Watch::new(0);
        watch.watcher.handle_value();
        assert_eq!(watch.finish(&outcome), delay, "{outcome:?} after a value");
    }
}

#[test]
fn one_that_keeps_trying_reopens_after_every_error_that_is_not_permanent() {
    for (outcome, delay) in [
        (refusal("forbidden", None), Some(50)),
        (refusal("processor-rejected", None), Some(50)),
        (refusal("no-processor", None), Some(50)),
        (
            refusal("processor-failed", Some(Failure::ABORTED)),
            Some(50),
        ),
        (response(Answer::failed("broken")), Some(50)),
        (refusal("processor-failed", Some(Failure::PERMANENT)), None),
        (response(Answer::ok(Payload::null())), None),
        (Outcome::Unanswered(Undelivered::Terminated), None),
    ] {
        let mut watch = Watch::new(0);
        watch.watcher.keep_trying();
        assert_eq!(watch.finish(&outcome), delay, "{outcome:?}");
    }
}

#[test]
fn a_bad_argument_is_the_only_permanent_failure_after_which_it_keeps_trying() {
    for (why, kind, delay) in [
        ("processor-rejected", Failure::BAD_ARGUMENT, Some(50)),
        ("processor-failed", Failure::PERMANENT, None),
    ] {
        assert!(Failure::new("").of_kind(kind).is_permanent());
        let outcome = refusal(why, Some(kind));
        assert_eq!(Watch::new(0).finish(&outcome), None);
        let mut watch = Watch::new(0);
        watch.watcher.keep_trying();
        assert_eq!(watch.finish(&outcome), delay);
    }
}

#[test]
fn it_avoids_the_last_64_servers_that_have_failed_since_a_value() {
    let server = |n| AppId::new(format!("s{n}")).unwrap();
    let mut watcher = Watch::new(0).watcher;
    for n in (0..70).chain([8]) {
        watcher.handle_server(server(n));
    }
    let expected = (6..8).chain(9..70).chain([8]).map(server);
    assert_eq!(watcher.avoided(), Vec::from_iter(expected));
    watcher.handle_value();
    watcher.handle_server(server(0));
    assert!(watcher.avoided().is_empty());
}

#[test]
fn a_missing_method_reopens_it_only_after_a_value() {
    for missing in [
        refusal("no-processor", None),
        refusal("processor-failed", Some(Failure::NOT_FOUND)),
    ] {
        assert_eq!(Watch::new(0).finish(&missing), None);
        let mut watch = Watch::new(0);
        watch.watcher.handle_value();
        let delays = [&OUTAGE, &missing, &missing].map(|it| watch.finish(it));
        assert_eq!(delays, [50, 134, 350].map(Some));
    }
}

#[test]
fn a_failure_of_the_header_function_counts_for_the_backoff() {
    let mut watch = Watch::with_header_function();
    assert_eq!(
        watch.watcher.postpone(watch.now),
        watch.now + Duration::from_millis(50)
    );
    assert_eq!(watch.spend(50, JobState::Away).finish(&OUTAGE), Some(134));
}

#[test]
fn an_error_after_a_second_of_waiting_renews_the_headers() {
    let forbidden = refusal("forbidden", None);
    for (millis, state, delay) in [
        (999, JobState::Away, None),
        (1000, JobState::Away, Some(50)),
        (999, JobState::Waits { place: 1 }, None),
        (1000, JobState::Waits { place: 1 }, Some(50)),
        (1000, JobState::Runs, None),
    ] {
        let mut watch = Watch::with_header_function();
        watch.spend(millis, state).spend(10, JobState::Runs);
        assert_eq!(watch.finish(&forbidden), delay, "{millis} ms, {state}");
    }
}

#[test]
fn headers_are_not_renewed_without_a_function_or_after_an_item() {
    let (forbidden, mut served) = (refusal("forbidden", None), Watch::with_header_function());
    served.watcher.handle_value();
    for mut watch in [Watch::new(0), served] {
        assert_eq!(watch.spend(1000, JobState::Away).finish(&forbidden), None);
    }
}

#[test]
fn a_second_renewal_in_a_row_needs_fifteen_seconds_of_waiting() {
    let forbidden = refusal("forbidden", None);
    for (millis, delay) in [(14_999, None), (15_000, Some(67))] {
        let mut watch = Watch::with_header_function();
        let delays = [1000, millis].map(|it| watch.spend(it, JobState::Away).finish(&forbidden));
        assert_eq!(delays, [Some(50), delay]);
    }
}

#[test]
fn an_outage_between_two_renewals_restores_the_short_wait() {
    let (forbidden, mut watch) = (refusal("forbidden", None), Watch::with_header_function());
    let delays = [&forbidden, &OUTAGE, &forbidden, &forbidden]
        .map(|it| watch.spend(1000, JobState::Away).finish(it));
    assert_eq!(delays, [Some(50), Some(134), Some(350), None]);
}

#[test]
fn the_delay_doubles_up_to_five_seconds_and_spans_its_upper_half() {
    let mut watches: Vec<_> = (0..1000).map(Watch::new).collect();
    for limit in [100, 200, 400, 800, 1600, 3200]
        .into_iter()
        .chain([5000; 30])
    {
        let percents = watches
            .iter_mut()
            .map(|it| it.finish(&OUTAGE).unwrap() * 100 / limit);
        let span = percents.fold((100, 0), |(min, max), it| (it.min(min), it.max(max)));
        assert_eq!(span, (50, 99), "{limit} ms");
    }
}

#[test]
fn a_request_of_five_seconds_resets_the_delay() {
    for (millis, delay) in [(4999, 134), (5000, 67)] {
        let mut watch = Watch::new(0);
        assert_eq!(watch.finish(&OUTAGE), Some(50));
        watch.watcher.handle_value();
        assert_eq!(
            watch.spend(millis, JobState::Runs).finish(&OUTAGE),
            Some(delay)
        );
    }
}
