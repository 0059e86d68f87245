//! Batches without jobs (specification, 16.8.11).

use std::collections::BTreeSet;
use std::time::Duration;

use nacp_jobs::{BulkAction, JobOptions, JobQuery, JobStage, Upload, wire};
use nacp_link::Answer;
use nacp_test_support::seeds::Sweep;

use super::retention::{hub, in_batch};
use super::rig::{Hub, add, encode};
use crate::rng::Rng;

impl Hub {
    fn submit_empty(&mut self, name: &str, options: JobOptions) {
        let mut upload = Upload::new(name, options);
        upload.allow_empty();
        let answer = self.call(wire::ADD, &upload.next_request().unwrap());
        upload.handle_response(answer.result().unwrap()).unwrap();
        assert_eq!(upload.next_request(), None);
    }

    fn succeed(&mut self) {
        while self.finish(0, Answer::ok(encode(&0))) {}
    }

    /// Newest first.
    fn stages(&mut self) -> Vec<JobStage> {
        self.history().jobs.iter().map(|it| it.stage).collect()
    }
}

#[test]
fn an_empty_batch_has_succeeded_until_it_expires() {
    let mut hub = hub();
    assert_eq!(hub.follow("june", 0), None);
    hub.submit_empty("render", in_batch("june"));
    hub.restart();
    hub.pass(19);
    assert_eq!(hub.follow("june", 0), Some(JobStage::Queued));
    hub.pass(1);
    assert_eq!((hub.follow("june", 1), hub.keys(b"HO").len()), (None, 0));
}

#[test]
fn an_empty_batch_hides_no_failure() {
    for name in ["render", "encode"] {
        let mut hub = hub();
        hub.submit_empty(name, in_batch("june"));
        hub.submit_aborted("june", 0..1);
        hub.pass(10);
        hub.submit_empty(name, in_batch("june"));
        assert_eq!(hub.follow("june", 0), Some(JobStage::Failed));
        hub.pass(10);
        assert_eq!(
            (hub.lost("june"), hub.follow("june", 1)),
            ([1, 1], Some(JobStage::Failed))
        );
        hub.pass(10);
        assert_eq!((hub.follow("june", 2), hub.keys(b"HO").len()), (None, 0));
    }
}

#[test]
fn an_empty_batch_outlasts_its_earlier_jobs_and_the_batch_that_it_waited_for() {
    let mut hub = hub().with_worker();
    hub.submit("may", 0..1);
    hub.submit("june", 1..2);
    hub.succeed();
    hub.pass(10);
    hub.submit_empty("render", in_batch("june").after("may"));
    hub.pass(19);
    assert_eq!(
        (hub.stages(), hub.follow("june", 0)),
        (vec![], Some(JobStage::Queued))
    );
}

#[test]
fn a_placeholder_is_made_once_never_runs_and_leaves_no_outcome() {
    let mut hub = hub().with_worker();
    hub.submit("may", 0..1);
    for _ in 0..2 {
        hub.submit_empty("render", in_batch("june").after("may"));
        assert_eq!(hub.stages(), [JobStage::Delayed, JobStage::Running]);
    }
    hub.finish(0, Answer::ok(encode(&0)));
    hub.restart();
    assert_eq!(
        (hub.stages(), hub.lost("june")),
        (vec![JobStage::Succeeded], [0, 0])
    );
}

#[test]
fn a_lost_placeholder_is_a_failure_until_it_is_submitted_again_and_succeeds() {
    let mut hub = hub().with_worker();
    hub.submit("may", 0..1);
    hub.submit_empty("render", in_batch("june").after("may"));
    hub.finish(0, Answer::failed("broken"));
    hub.pass(10);
    hub.submit_empty("render", in_batch("june"));
    hub.pass(10);
    assert_eq!(
        (hub.lost("june"), hub.follow("june", 0)),
        ([1, 1], Some(JobStage::Failed))
    );
    hub.submit("may", 0..1);
    hub.submit_empty("render", in_batch("june").after("may"));
    hub.succeed();
    assert_eq!(
        (hub.lost("june"), hub.follow("june", 1)),
        ([0, 0], Some(JobStage::Queued))
    );
}

/// Returns the stages of a random pipeline's jobs after each step. Its idle steps are empty, or have a job that succeeds.
fn pipeline(seed: u64, is_empty: bool) -> Vec<Vec<JobStage>> {
    const STEPS: u64 = 30;
    const BATCHES: [&str; 4] = ["may", "june", "july", "august"];
    let (mut hub, mut rng, mut idle) = (hub().with_worker(), Rng::new(seed), BTreeSet::new());
    let step = |key: u64| {
        let batch = rng.pick(&BATCHES);
        let after = Some(rng.pick(&BATCHES)).filter(|it| hub.batch(it).is_some());
        let options = match after {
            Some(after) if rng.one_in(4) => in_batch(batch).after_any(after),
            Some(after) => in_batch(batch).after(after),
            None => in_batch(batch),
        };
        let mut submit =
            |options, key| drop(hub.call(wire::ADD, &add("render", options, key..=key)));
        match rng.index(12) {
            0..=3 if !idle.insert((batch, after)) => {}
            0..=3 if is_empty => hub.submit_empty("render", options),
            0..=3 => submit(options, STEPS + key),
            4..=6 => submit(options, key),
            7 => submit(options.delay(Duration::from_secs(60)), key),
            8 => {
                submit(in_batch(batch), key);
                hub.finish(0, Answer::failed("broken"));
            }
            9 => hub.restart(),
            _ => {
                let mut query = JobQuery::default();
                query.batch = after.filter(|_| rng.one_in(2)).map(str::to_owned);
                hub.apply(
                    &query,
                    rng.pick(&[
                        BulkAction::Retry,
                        BulkAction::Retry,
                        BulkAction::Start,
                        BulkAction::Abort,
                    ]),
                );
            }
        }
        hub.succeed();
        let is_real = |key: &String| key.parse().is_ok_and(|key: u64| key < STEPS);
        let jobs = hub.history().jobs.into_iter();
        jobs.filter(|it| it.key.as_ref().is_some_and(is_real))
            .map(|it| it.stage)
            .collect()
    };
    (0..STEPS).map(step).collect()
}

#[test]
fn every_seed_treats_an_empty_step_as_one_whose_job_succeeds() {
    let mut reached = Vec::new();
    let sweep = Sweep::new(100, &[]);
    for seed in sweep.seeds() {
        let stages = pipeline(seed, true);
        assert_eq!(stages, pipeline(seed, false), "seed {seed}");
        reached.extend(stages.into_iter().flatten());
    }
    for stage in [JobStage::Delayed, JobStage::Succeeded, JobStage::Failed] {
        assert!(
            !sweep.is_full() || reached.contains(&stage),
            "no job is {stage:?}"
        );
    }
}
