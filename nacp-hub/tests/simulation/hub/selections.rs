//! A selection changes only the jobs that were confirmed, and takes none from another batch (specification, 16.8.12 and 16.8.13).

use std::collections::{BTreeMap, BTreeSet};

use nacp_hub::HubConfig;
use nacp_jobs::{BulkAction, ConfirmError, JobQuery, JobSelection, JobStage, wire};
use nacp_link::Answer;
use nacp_proto::Payload;
use nacp_test_support::seeds::Sweep;

use super::retention::{hub, in_batch};
use super::rig::{Hub, add, encode};
use crate::rng::Rng;

const BATCHES: [&str; 3] = ["may", "june", "july"];
const ACTIONS: [BulkAction; 5] = [
    BulkAction::Abort,
    BulkAction::Delete,
    BulkAction::Retry,
    BulkAction::Start,
    BulkAction::Prioritize(5),
];

/// What an action can change of a job.
#[derive(Debug, Clone, PartialEq)]
struct Seen {
    stage: JobStage,
    priority: i32,
    batches: Vec<String>,
}

impl Seen {
    /// Returns what an action on a batch, or on all jobs, makes of it: `None` if it is deleted.
    fn after(&self, action: BulkAction, batch: Option<&str>) -> Option<Self> {
        use JobStage::{Aborted, Delayed, Queued};
        let mut job = self.clone();
        if batch.is_some_and(|batch| !self.batches.iter().any(|it| it == batch)) {
            return Some(job);
        }
        let is_shared = batch.is_some() && self.batches.len() > 1;
        match (action, self.stage) {
            (BulkAction::Abort, Queued | Delayed) | (BulkAction::Delete, Aborted) if is_shared => {
                job.batches.retain(|it| Some(&**it) != batch);
            }
            (BulkAction::Abort, Queued | Delayed) => job.stage = Aborted,
            (BulkAction::Delete, Aborted) => return None,
            (BulkAction::Retry, Aborted) | (BulkAction::Start, Delayed) => job.stage = Queued,
            (BulkAction::Prioritize(priority), Queued | Delayed) => job.priority = priority,
            _ => {}
        }
        Some(job)
    }
}

fn of_batch(batch: Option<&str>) -> JobQuery {
    let mut query = JobQuery::default();
    query.batch = batch.map(str::to_owned);
    query
}

impl Hub {
    fn count(&mut self, query: &JobQuery, action: BulkAction) -> JobSelection {
        self.complete(JobSelection::new(query, action).dry_run())
    }

    /// Returns the applied, the skipped and the shared jobs.
    fn confirm(&mut self, count: &JobSelection) -> [u64; 3] {
        let done = self.complete(count.confirm().unwrap());
        [done.applied(), done.skipped(), done.shared()]
    }

    fn seen(&mut self) -> BTreeMap<String, Seen> {
        let jobs = self.history().jobs.into_iter();
        jobs.map(|job| {
            let seen = Seen {
                stage: job.stage,
                priority: job.priority,
                batches: job.batches,
            };
            (job.id.to_string(), seen)
        })
        .collect()
    }

    /// Submits jobs, or changes the stage or the batches of some.
    fn stir(&mut self, rng: &mut Rng) {
        let (key, batch) = (rng.range(0..=24), rng.pick(&BATCHES));
        let mut query = JobQuery::default();
        query.key = Some(key.to_string());
        match rng.index(6) {
            0 | 1 => drop(self.call(wire::ADD, &add("render", in_batch(batch), key..key + 4))),
            2 => {
                let options = in_batch(batch).delay(std::time::Duration::from_secs(3600));
                self.call(wire::ADD, &add("render", options, key..=key));
            }
            3 => _ = self.apply(&of_batch(Some(batch)), rng.pick(&ACTIONS[..3])),
            _ => _ = self.apply(&query, rng.pick(&[ACTIONS[0], ACTIONS[0], ACTIONS[2]])),
        }
    }
}

/// Lets jobs come, go and change between a count and its confirmation. Returns the situations that it has reached.
fn confirm_after_changes(seed: u64) -> BTreeSet<&'static str> {
    let (rng, mut reached) = (&mut Rng::new(seed), BTreeSet::new());
    let archive = rng.one_in(2).then_some((3, u64::MAX));
    let mut hub = Hub::new(HubConfig::new(["render"]), archive);
    for _ in 0..12 {
        (0..4).for_each(|_| hub.stir(rng));
        let (action, batch) = (rng.pick(&ACTIONS), rng.pick(&BATCHES));
        let batch = (!rng.one_in(3)).then_some(batch);
        let (counted, count) = (hub.seen(), hub.count(&of_batch(batch), action));
        assert_eq!(hub.seen(), counted, "16.8.5 a dry run changes a job");
        (0..4).for_each(|_| hub.stir(rng));
        let (before, [applied, skipped, _]) = (hub.seen(), hub.confirm(&count));
        assert_eq!(applied + skipped, count.applied() + count.skipped());
        let after = hub.seen();
        for (id, job) in &before {
            // A job that has the priority already is counted too.
            let probe = |job: &Seen| Seen {
                priority: 0,
                ..job.clone()
            };
            let leaves = |job: &Seen| {
                job.after(action, batch)
                    .is_some_and(|it| it.batches != job.batches)
            };
            let is_selected = |job: &Seen| probe(job).after(action, batch) != Some(probe(job));
            let mut expected = job.after(action, batch);
            let situation = match counted.get(id) {
                _ if !is_selected(job) => None,
                None => Some("a new job matches"),
                Some(old) if !is_selected(old) => Some("an older job matches"),
                Some(old) if leaves(old) && !leaves(job) => Some("a job is no longer shared"),
                Some(_) => {
                    reached.insert(if leaves(job) {
                        "a job leaves"
                    } else {
                        "a job changes"
                    });
                    None
                }
            };
            if let Some(situation) = situation {
                reached.insert(situation);
                expected = Some(job.clone());
            }
            let mut actual = after.get(id).cloned();
            // A retry keeps the start time.
            if let Some(it) = &mut actual
                && (job.stage, it.stage) == (JobStage::Aborted, JobStage::Delayed)
            {
                it.stage = JobStage::Queued;
            }
            assert_eq!(
                actual, expected,
                "16.8.12 {action:?} of {batch:?}: {job:?}, {situation:?}"
            );
        }
        if rng.one_in(4) {
            hub.restart();
            assert_eq!(hub.seen(), after, "16.8.5 a step is not committed");
        }
    }
    reached
}

#[test]
fn every_seed_changes_exactly_the_counted_jobs_that_still_match() {
    let (mut sweep, mut reached) = (Sweep::new(400, &[]), BTreeSet::new());
    for seed in sweep.seeds() {
        sweep.run(seed, || reached.extend(confirm_after_changes(seed)));
    }
    sweep.assert_passed();
    assert!(
        !sweep.is_full() || reached.len() == 5,
        "the seeds reach only {reached:?}"
    );
}

#[test]
fn a_confirmation_covers_many_steps_with_a_byte_for_each_job() {
    let mut hub = hub();
    hub.submit("june", 0..10_500);
    let count = hub.count(&JobQuery::default(), BulkAction::Abort);
    hub.submit("july", 20_000..20_003);
    let request = count.confirm().unwrap().next_request().unwrap();
    assert_eq!(request.len() / 1000, 10);
    assert_eq!(hub.confirm(&count), [10_500, 0, 0]);
    assert_eq!(hub.batch("july").unwrap().queued, 3);
}

#[test]
fn a_restarted_hub_refuses_a_count_whose_numbers_may_be_those_of_other_jobs() {
    let mut hub = hub();
    let empty = hub.store.clone();
    hub.submit_aborted("june", 0..2);
    let count = hub.count(&JobQuery::default(), BulkAction::Delete);
    hub.store = empty;
    hub.restart();
    hub.submit_aborted("july", 2..4);
    let request = count.confirm().unwrap().next_request().unwrap();
    assert_eq!(
        hub.call(wire::SELECT, &request),
        Answer::rejected("the hub has restarted since the jobs were counted: count them again")
    );
    assert_eq!(hub.batch("july").unwrap().aborted, 2);
}

#[test]
fn only_a_complete_count_that_lists_its_jobs_can_be_confirmed() {
    let mut count = JobSelection::new(&JobQuery::default(), BulkAction::Delete).dry_run();
    assert_eq!(count.confirm().err(), Some(ConfirmError::Incomplete));
    let step = BTreeMap::from([("applied", 22), ("skipped", 0), ("denied", 0)]);
    count.handle_response(&encode(&step)).unwrap();
    assert_eq!(count.confirm().err(), Some(ConfirmError::Unsupported));
}

#[test]
fn a_confirmed_abort_in_a_full_store_spares_an_oversized_job_that_was_not_counted() {
    let mut hub = hub();
    hub.submit("june", 0..2);
    let count = hub.count(&JobQuery::default(), BulkAction::Abort);
    hub.capacity = Some(10_000);
    let large = wire::enqueue("render", "large", encode(&"x".repeat(10_000)));
    assert_eq!(hub.try_call(wire::ENQUEUE, &large), None);
    hub.pass(5);
    let request = count.confirm().unwrap().next_request().unwrap();
    let refusal = hub.try_call(wire::SELECT, &request).unwrap();
    assert_eq!(refusal.why(), Some("processor-rejected"));
    assert_eq!(hub.history().jobs[0].stage, JobStage::Queued);
}

#[test]
fn a_shared_result_is_deleted_with_its_last_batch() {
    let mut hub = hub().with_worker();
    hub.submit("june", 0..2);
    hub.submit("july", 1..3);
    while hub.finish(0, Answer::ok(Payload::null())) {}
    assert_eq!(
        hub.apply(&of_batch(Some("july")), BulkAction::Delete),
        [1, 1]
    );
    hub.restart();
    let june = hub.batch("june").unwrap();
    assert_eq!((june.succeeded, june.lost, hub.batch("july")), (2, 0, None));
    assert_eq!(
        hub.apply(&of_batch(Some("june")), BulkAction::Delete),
        [2, 0]
    );
    assert_eq!(hub.keys(b"HR").len(), 0);
}

#[test]
fn an_aborted_batch_loses_a_shared_job_which_continues_for_the_other() {
    let mut hub = hub();
    hub.submit("june", 0..2);
    hub.submit("july", 1..3);
    assert_eq!(
        hub.apply(&of_batch(Some("july")), BulkAction::Abort),
        [1, 1]
    );
    hub.restart();
    assert_eq!(
        (hub.batch("june").unwrap().queued, hub.lost("july")),
        (2, [1, 1])
    );
    assert_eq!(
        hub.apply(&of_batch(Some("june")), BulkAction::Abort),
        [2, 0]
    );
}

#[test]
fn a_full_store_leaves_a_shared_job_in_its_batches() {
    let mut hub = hub();
    hub.submit("june", 0..2);
    hub.submit_aborted("july", 0..2);
    hub.capacity = Some(0);
    hub.try_call(wire::ADD, &add("encode", in_batch("may"), 0..1));
    hub.pass(1);
    let done = hub.complete(JobSelection::new(
        &of_batch(Some("july")),
        BulkAction::Delete,
    ));
    assert_eq!([done.applied(), done.skipped(), done.shared()], [0, 2, 0]);
    assert_eq!(hub.batch("july").unwrap().aborted, 2);
}
