//! Reporting through the `metrics` crate.

#[cfg(feature = "hub")]
mod hub;

use std::sync::Arc;
use std::time::{Duration, Instant};

use metrics::{
    Histogram, Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge,
    histogram,
};
use nacp_jobs::Interrupted;
use nacp_link::{Answer, LinkState, Reason};
use nacp_proto::{MessageType, RequestKind};
use tokio::time::interval;

use crate::clock::now;
use crate::driver::Driver;
use crate::executor::run_state::Run;
use crate::sync::mutex::Mutex;

/// The interval of automatic publication.
const EVERY: Duration = Duration::from_secs(5);

/// Automatic publication declares the zeros once a minute, because they are most of its cost.
const ZEROS_EVERY: u32 = 12;

const HANDSHAKE_FAILED: &str = "handshake-failed";

/// The results of [`outcome`].
const OUTCOMES: [&str; 4] = ["ok", "failed", "aborted", "given-up"];

/// An exporter may forget an idle series, so a handle is looked up again after this long.
const HANDLE_LIFETIME: Duration = Duration::from_millis(100);

/// The histogram in which a handler's last duration was recorded.
#[derive(Default)]
pub(crate) struct Durations(Mutex<Option<Cached>>);

struct Cached {
    /// The recorder's address, since one may be installed at any time, and the outcome.
    key: (usize, &'static str),
    expires: Instant,
    histogram: Histogram,
}

impl Durations {
    fn histogram(
        &self,
        now: Instant,
        outcome: &'static str,
        look_up: impl FnOnce() -> Histogram,
    ) -> Histogram {
        let recorder = metrics::with_recorder(|recorder| std::ptr::from_ref(recorder).addr());
        let key = (recorder, outcome);
        let mut cached = self.0.lock();
        cached.take_if(|cached| cached.key != key || cached.expires <= now);
        let cached = cached.get_or_insert_with(|| Cached {
            key,
            expires: now + HANDLE_LIFETIME,
            histogram: look_up(),
        });
        cached.histogram.clone()
    }
}

impl Driver {
    /// Publishes the metrics now. They are also published every 5 s.
    pub fn publish_metrics(&self) {
        self.declare_zeros();
        self.publish_values();
    }

    /// Creates the series that nothing has counted yet. `rate()` cannot see the increase with which a series first appears.
    fn declare_zeros(&self) {
        let app = self.app.to_string();
        for reason in Reason::all().map(Reason::as_str).chain([HANDSHAKE_FAILED]) {
            counter!("nacp_reports_total", "app" => app.clone(), "reason" => reason).increment(0);
        }
        let decl = {
            let handlers = &self.lock().handlers;
            let mut decl = handlers.decl();
            decl.events.retain(|job| !handlers.is_reserved(&job.name));
            decl
        };
        for (kind, entries) in [
            (RequestKind::Ability, &decl.abilities),
            (RequestKind::Event, &decl.events),
        ] {
            for entry in entries {
                for outcome in OUTCOMES {
                    drop(self.handler_seconds(kind, &entry.name, outcome));
                }
            }
        }
    }

    fn publish_values(&self) {
        #[cfg(feature = "hub")]
        hub::publish(self);
        let app = self.app.to_string();
        let (info, totals, links) = {
            let mut state = self.lock();
            let links: Vec<_> = state.node().links().map(|link| link.state).collect();
            (state.node().info(), *state.node().totals(), links)
        };
        let set = |name: &'static str, value: f64| gauge!(name, "app" => app.clone()).set(value);
        set(
            "nacp_store_failing",
            f64::from(self.health().store_error.is_some()),
        );
        set("nacp_connections", info.peers as f64);
        set("nacp_memory_bytes", info.memory as f64);
        for state in [LinkState::Online, LinkState::Offline] {
            let count = links.iter().filter(|link| **link == state).count();
            let links = gauge!("nacp_links", "app" => app.clone(), "state" => state.as_str());
            links.set(count as f64);
        }
        let stages = [
            ("backlog", info.backlog),
            ("in-flight", info.in_flight),
            ("ack-pending", info.ack_pending),
        ];
        for (stage, load) in stages {
            let labels = [("app", app.clone()), ("stage", stage.to_owned())];
            gauge!("nacp_queue_messages", &labels).set(load.count as f64);
            gauge!("nacp_queue_bytes", &labels).set(load.bytes as f64);
        }
        for of in MessageType::ALL.map(Some).into_iter().chain([None]) {
            let known = of.map(MessageType::as_str);
            let count = |name: &'static str, other: &'static str, value: u64| {
                let kind = known.unwrap_or(other);
                counter!(name, "app" => app.clone(), "type" => kind).absolute(value);
            };
            count("nacp_received_total", "unknown", totals.received_of(of));
            count("nacp_sent_total", "relayed", totals.sent_of(of));
        }
        counter!("nacp_replayed_total", "app" => app.clone()).absolute(totals.replayed());
        for (reason, times) in totals.reasons() {
            let reason = reason.as_str();
            counter!("nacp_reports_total", "app" => app.clone(), "reason" => reason)
                .absolute(times);
        }
        let mut published = self.published.lock();
        let acks = histogram!("nacp_ack_seconds", "app" => app);
        for ((took, times), (_, before)) in totals.ack_times().iter().zip(published.iter()) {
            let new = usize::try_from(times.saturating_sub(before)).unwrap_or(usize::MAX);
            if new > 0 {
                acks.record_many(took.as_secs_f64(), new);
            }
        }
        *published = *totals.ack_times();
    }

    /// Counts a connection that was refused before the NACP handshake.
    pub(crate) fn count_failed_handshake(&self) {
        let app = self.app.to_string();
        counter!("nacp_reports_total", "app" => app, "reason" => HANDSHAKE_FAILED).increment(1);
    }

    pub(crate) fn record_handler(
        &self,
        durations: &Durations,
        run: &Run,
        began: Instant,
        answer: &Answer,
    ) {
        let (is_ok, now) = (answer.result().is_some(), now());
        let outcome = outcome(is_ok, if is_ok { None } else { run.interrupted() });
        let look_up = || self.handler_seconds(run.kind, &run.name, outcome);
        let took = now.saturating_duration_since(began);
        durations
            .histogram(now, outcome, look_up)
            .record(took.as_secs_f64());
    }

    fn handler_seconds(&self, kind: RequestKind, name: &str, outcome: &'static str) -> Histogram {
        histogram!(
            "nacp_handler_seconds",
            "app" => self.app.to_string(),
            "kind" => kind_of(kind),
            "name" => name.to_owned(),
            "outcome" => outcome,
        )
    }
}

/// A handler that stops because it was interrupted does not count as failed.
const fn outcome(is_ok: bool, interrupted: Option<Interrupted>) -> &'static str {
    match (is_ok, interrupted) {
        (true, _) => "ok",
        (false, None) => "failed",
        (false, Some(Interrupted::Aborted)) => "aborted",
        (false, Some(_)) => "given-up",
    }
}

const fn kind_of(kind: RequestKind) -> &'static str {
    match kind {
        RequestKind::Ability => "ability",
        RequestKind::Event => "job",
    }
}

/// Publishes the metrics periodically.
pub(crate) async fn publish(driver: Arc<Driver>) {
    describe();
    let mut clock = interval(EVERY);
    for tick in (0..ZEROS_EVERY).cycle() {
        clock.tick().await;
        if tick == 0 {
            driver.declare_zeros();
        }
        driver.publish_values();
    }
}

fn describe() {
    #[cfg(feature = "hub")]
    hub::describe();
    describe_gauge!(
        "nacp_connections",
        "Open connections, including unregistered ones."
    );
    describe_gauge!(
        "nacp_store_failing",
        "1 while the job store cannot be written, otherwise 0."
    );
    describe_gauge!("nacp_links", "Links to other apps, by state.");
    describe_gauge!("nacp_memory_bytes", Unit::Bytes, "Memory held for peers.");
    let queue = "Outbound messages that are queued or unacknowledged.";
    describe_gauge!("nacp_queue_messages", queue);
    describe_gauge!("nacp_queue_bytes", Unit::Bytes, queue);
    describe_counter!("nacp_received_total", "Messages received.");
    describe_counter!("nacp_sent_total", "Messages sent.");
    let replayed = "Messages retransmitted after a reconnect.";
    describe_counter!("nacp_replayed_total", replayed);
    let reports = "Message and registration reports; see `nacp-cli explain REASON`.";
    describe_counter!("nacp_reports_total", reports);
    let acks = "Time from transmitting a message to receiving its ACK, except for small responses.";
    describe_histogram!("nacp_ack_seconds", Unit::Seconds, acks);
    let handlers = "Duration of ability and job handlers.";
    describe_histogram!("nacp_handler_seconds", Unit::Seconds, handlers);
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacp_link::Undelivered;

    #[test]
    fn a_histogram_is_looked_up_again_for_another_outcome_or_recorder_and_when_it_expires() {
        let (durations, start) = (Durations::default(), now());
        let looks_up = |ms, outcome| {
            let mut has_looked = false;
            drop(
                durations.histogram(start + Duration::from_millis(ms), outcome, || {
                    has_looked = true;
                    Histogram::noop()
                }),
            );
            has_looked
        };
        assert_eq!(
            [0, 99, 100].map(|ms| looks_up(ms, "ok")),
            [true, false, true]
        );
        assert_eq!([100; 2].map(|ms| looks_up(ms, "failed")), [true, false]);
        let recorder = metrics::NoopRecorder;
        assert!(metrics::with_local_recorder(&recorder, || looks_up(
            100, "failed"
        )));
    }

    #[test]
    fn only_what_goes_wrong_by_itself_has_failed() {
        let given_up = Some(Interrupted::Cancelled(Undelivered::Timeout));
        assert_eq!(outcome(true, given_up), "ok");
        assert_eq!(outcome(false, given_up), "given-up");
        assert_eq!(outcome(false, Some(Interrupted::Aborted)), "aborted");
        assert_eq!(outcome(false, None), "failed");
    }
}
