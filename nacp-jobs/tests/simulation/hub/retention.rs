//! The bounds on deleting outcomes, and on what a batch remembers (specification, 16.1.7, 16.8.9 and 16.8.11).

use std::ops::Range;
use std::time::Duration;

use nacp_jobs::{BulkAction, HubConfig, JobOptions, JobQuery, JobStage, Upload, wire};
use nacp_link::Answer;

use super::rig::{Hub, add, encode};

fn hub() -> Hub {
    let mut config = HubConfig::new(["render", "encode"]);
    config.keep_results = Duration::from_secs(20);
    Hub::new(config, None)
}

impl Hub {
    fn submit(&mut self, batch: &str, keys: Range<u64>) {
        for first in keys.clone().step_by(1000) {
            let request = add(
                "render",
                JobOptions::default().batch(batch),
                first..keys.end.min(first + 1000),
            );
            assert_eq!(self.call(wire::ADD, &request).why(), None);
        }
    }

    fn submit_aborted(&mut self, batch: &str, keys: Range<u64>) {
        self.submit(batch, keys);
        self.apply(&JobQuery::default(), BulkAction::Abort);
    }

    fn submit_empty(&mut self, name: &str, batch: &str) {
        let mut upload = Upload::new(name, JobOptions::default().batch(batch));
        upload.allow_empty();
        let answer = self.call(wire::ADD, &upload.next_request().unwrap());
        upload.handle_response(answer.result().unwrap()).unwrap();
        assert_eq!(upload.next_request(), None);
    }

    /// Returns the stage of a new job that waits for a batch, or `None` if it is refused.
    fn follow(&mut self, batch: &str, key: u64) -> Option<JobStage> {
        let request = add("encode", JobOptions::default().after(batch), key..=key);
        self.call(wire::ADD, &request).result()?;
        Some(self.history().jobs[0].stage)
    }

    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.wait(Duration::from_secs(1), Duration::ZERO);
        }
    }

    fn limit_results(&mut self, max_results: usize) {
        self.config.max_results = max_results;
        self.endpoint
            .reconfigure_hub(self.now, self.config.clone())
            .unwrap();
        self.run();
    }

    fn lost(&mut self, batch: &str) -> [u64; 2] {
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
fn an_empty_batch_has_succeeded_until_it_expires() {
    let mut hub = hub();
    assert_eq!(hub.follow("june", 0), None);
    hub.submit_empty("render", "june");
    hub.restart();
    hub.pass(19);
    assert_eq!(hub.follow("june", 0), Some(JobStage::Queued));
    hub.pass(1);
    assert_eq!((hub.follow("june", 1), hub.keys(b"HO").len()), (None, 0));
}

#[test]
fn an_empty_batch_hides_no_later_failure() {
    for name in ["render", "encode"] {
        let mut hub = hub();
        hub.submit_empty(name, "june");
        hub.submit_aborted("june", 0..1);
        hub.submit_empty(name, "june");
        assert_eq!(hub.follow("june", 0), Some(JobStage::Failed));
        hub.limit_results(0);
        assert_eq!(hub.follow("june", 1), None);
    }
}

#[test]
fn a_store_that_is_full_of_small_failures_is_freed_and_no_crash_hides_one() {
    for crash_after in 1..=16 {
        let mut hub = hub();
        hub.submit_aborted("june", 0..30);
        hub.submit("june", 30..31);
        hub.capacity = Some(
            hub.store
                .iter()
                .map(|(key, value)| key.len() + value.len())
                .sum(),
        );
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
        assert_eq!(hub.lost("june"), [30, 30]);
    }
}
