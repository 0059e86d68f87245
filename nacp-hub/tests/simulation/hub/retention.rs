//! The bounds on deleting outcomes, and on what a batch remembers (specification, 16.1.7 and 16.8.9).

use std::ops::Range;
use std::time::Duration;

use nacp_hub::{HubConfig, HubEndpoint as _};
use nacp_jobs::{BulkAction, JobOptions, JobQuery, JobSelection, JobStage, wire};
use nacp_link::Answer;
use nacp_proto::Payload;

use super::rig::{Hub, add, encode};

pub(super) fn hub() -> Hub {
    let mut config = HubConfig::new(["render", "encode"]);
    config.keep_results = Duration::from_secs(20);
    Hub::new(config, None)
}

pub(super) fn in_batch(batch: &str) -> JobOptions {
    JobOptions::default().batch(batch)
}

impl Hub {
    pub(super) fn submit(&mut self, batch: &str, keys: Range<u64>) {
        for first in keys.clone().step_by(1000) {
            let request = add("render", in_batch(batch), first..keys.end.min(first + 1000));
            assert_eq!(self.call(wire::ADD, &request).why(), None);
        }
    }

    pub(super) fn submit_aborted(&mut self, batch: &str, keys: Range<u64>) {
        self.submit(batch, keys);
        self.apply(&JobQuery::default(), BulkAction::Abort);
    }

    /// Returns the stage of a new job that waits for a batch, or `None` if it is refused.
    pub(super) fn follow(&mut self, batch: &str, key: u64) -> Option<JobStage> {
        let request = add("encode", JobOptions::default().after(batch), key..=key);
        self.call(wire::ADD, &request).result()?;
        Some(self.history().jobs[0].stage)
    }

    pub(super) fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.wait(Duration::from_secs(1), Duration::ZERO);
        }
    }

    pub(super) fn limit_results(&mut self, max_results: usize) {
        self.config.max_results = max_results;
        self.endpoint
            .reconfigure_hub(self.now, self.config.clone())
            .unwrap();
        self.run();
    }

    fn fill_store(&mut self) {
        let sizes = self
            .store
            .iter()
            .map(|(key, value)| key.len() + value.len());
        self.capacity = Some(sizes.sum());
    }

    pub(super) fn lost(&mut self, batch: &str) -> [u64; 2] {
        let batch = self.batch(batch).unwrap();
        [batch.lost, batch.lost_unsuccessful]
    }
}

#[test]
fn a_write_deletes_at_most_1024_expired_or_evicted_outcomes() {
    let causes: [fn(&mut Hub); 3] = [
        |hub| hub.limit_results(0),
        |hub| hub.pass(20),
        |hub| {
            hub.config.max_results = 0;
            hub.restart();
        },
    ];
    for cause in causes {
        let mut hub = hub();
        hub.submit_aborted("june", 0..2500);
        hub.commits.clear();
        cause(&mut hub);
        let records = hub
            .commits
            .iter()
            .map(|it| it.iter().filter(|(key, _)| key.starts_with(b"HR")).count());
        assert_eq!(
            records.filter(|it| *it > 0).collect::<Vec<_>>(),
            [1024, 1024, 452]
        );
    }
}

#[test]
fn a_batch_recovers_from_up_to_4096_losses_across_a_restart() {
    for (lost, left) in [(4096, 0), (4097, 4097)] {
        let mut hub = hub();
        hub.submit_aborted("june", 0..lost + 1);
        hub.limit_results(1);
        hub.restart();
        assert_eq!(hub.lost("june"), [lost; 2]);
        hub.submit("june", 0..lost + 1);
        assert_eq!(hub.lost("june"), [left; 2]);
    }
}

#[test]
fn a_failure_that_leaves_for_later_batches_is_lost_to_its_first() {
    let mut hub = hub().with_worker();
    hub.submit("first", 0..2);
    hub.finish(0, Answer::failed("broken"));
    hub.finish(0, Answer::ok(encode(&0)));
    for later in 0..16 {
        assert_eq!(hub.lost("first"), [0, 0]);
        hub.submit(&later.to_string(), 0..1);
    }
    assert_eq!(
        (hub.lost("first"), hub.follow("first", 0)),
        ([1, 1], Some(JobStage::Failed))
    );
}

#[test]
fn a_lost_failure_that_has_returned_but_not_succeeded_still_fails_an_older_dependent() {
    let mut hub = hub().with_worker();
    hub.submit("june", 0..2);
    assert_eq!(hub.follow("june", 10), Some(JobStage::Delayed));
    hub.finish(0, Answer::failed("broken"));
    hub.pass(20);
    assert_eq!(hub.lost("june"), [1, 1]);
    hub.submit("june", 0..1);
    hub.finish(0, Answer::ok(encode(&0)));
    assert_eq!(hub.history().jobs[1].stage, JobStage::Failed);
}

#[test]
fn a_store_that_is_full_of_small_failures_is_freed_and_no_crash_hides_one() {
    // Five writes delete 1, 2, 4, 8 and 15 jobs. Those that a crash leaves are counted again.
    for (crash_after, lost) in (1..).zip([59, 57, 53, 45, 30, 30, 30]) {
        let mut hub = hub();
        hub.submit_aborted("june", 0..30);
        hub.submit("june", 30..31);
        hub.fill_store();
        assert_eq!(
            hub.try_call(wire::ADD, &add("encode", JobOptions::default(), 0..20)),
            None
        );
        hub.crash_after = Some(crash_after);
        hub.pass(90);
        assert_eq!(
            (hub.crash_after, hub.endpoint.health().store_error),
            (None, None)
        );
        assert_eq!(hub.lost("june"), [lost; 2]);
    }
}

#[test]
fn a_job_that_leaves_a_batch_in_a_failing_write_is_counted_when_it_is_purged() {
    let mut hub = hub().with_worker();
    hub.submit("first", 0..2);
    for later in 1..16 {
        hub.submit(&later.to_string(), 0..1);
    }
    hub.finish(0, Answer::ok(encode(&0)));
    hub.fill_store();
    assert_eq!(
        hub.try_call(wire::ADD, &add("render", in_batch("16"), 0..1)),
        None
    );
    hub.crash_after = Some(1);
    hub.pass(30);
    assert_eq!(
        (hub.has_crashed_in_purge, hub.lost("first")),
        (true, [1, 0])
    );
}

#[test]
fn a_damaged_count_is_taken_for_a_lost_failure() {
    let mut hub = hub();
    hub.submit_aborted("june", 0..3);
    hub.limit_results(1);
    hub.store.insert(hub.keys(b"HO").remove(0), vec![0xff]);
    hub.restart();
    assert_eq!(hub.lost("june"), [1, 1]);
}

#[test]
fn a_job_that_keeps_its_age_is_not_retried_past_a_younger_lost_failure() {
    let mut hub = hub().with_worker();
    hub.submit("june", 0..1);
    hub.call(
        wire::ADD,
        &add("encode", in_batch("merged").after("june"), 10..12),
    );
    hub.follow("merged", 12);
    hub.submit("june", 1..2);
    hub.finish(1, Answer::failed("broken"));
    hub.pass(20);
    let mut query = JobQuery::default();
    query.key = Some("10".to_owned());
    assert_eq!(hub.apply(&query, BulkAction::Abort), [1, 0]);
    assert_eq!(
        (hub.lost("june"), hub.apply(&query, BulkAction::Retry)),
        ([1, 1], [0, 1])
    );
}

#[test]
fn a_full_store_deletes_its_whole_backlog_without_pauses_and_then_backs_off() {
    let mut hub = hub();
    hub.submit_aborted("june", 0..5000);
    hub.capacity = Some(0);
    hub.try_call(wire::ADD, &add("encode", JobOptions::default(), 0..1));
    hub.limit_results(0);
    hub.pass(1);
    assert_eq!(hub.keys(b"HR").len(), 0);
    hub.pass(10);
    hub.failed_writes = 0;
    hub.pass(60);
    assert_eq!(hub.failed_writes, 12);
}

#[test]
fn a_failure_is_lost_if_it_is_deleted_before_its_dependent_has_failed_in_the_store() {
    let mut hub = hub().with_worker();
    hub.submit("june", 0..2);
    hub.finish(0, Answer::ok(encode(&0)));
    hub.follow("june", 2);
    // The store fills up between the two failures.
    hub.full_after = Some(1);
    hub.finish(0, Answer::failed("broken"));
    let mut query = JobQuery::default();
    query.key = Some("1".to_owned());
    hub.try_call(
        wire::SELECT,
        &JobSelection::new(&query, BulkAction::Delete)
            .next_request()
            .unwrap(),
    );
    hub.pass(1);
    hub.capacity = None;
    hub.restart();
    assert_eq!(
        (hub.lost("june"), hub.history().jobs[0].stage),
        ([1, 1], JobStage::Failed)
    );
}

#[test]
fn a_selection_aborts_the_jobs_whose_arguments_a_full_store_refuses() {
    let mut hub = hub();
    hub.submit("june", 0..2);
    hub.capacity = Some(10_000);
    let mut items: Vec<_> = add("render", in_batch("june"), 2..6).items().collect();
    // The arguments of the first and the third job.
    for index in [2, 6] {
        items[index] = encode(&"x".repeat(10_000));
    }
    assert_eq!(hub.try_call(wire::ADD, &Payload::array(&items)), None);
    hub.pass(5);
    let all = JobQuery::default();
    let abort = JobSelection::new(&all, BulkAction::Abort)
        .next_request()
        .unwrap();
    assert_eq!(hub.try_call(wire::SELECT, &abort), None);
    hub.pass(5);
    assert_eq!(hub.apply(&all, BulkAction::Abort), [4, 0]);
}
