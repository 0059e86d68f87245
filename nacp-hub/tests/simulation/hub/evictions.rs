//! A success that a hub evicts leaves its key (specification, 15.3.14 and 16.8.5).

use std::ops::Range;
use std::time::Duration;

use ciborium::cbor;
use nacp_hub::HubConfig;
use nacp_jobs::{BulkAction, Failure, JobOptions, JobQuery, JobSelection, wire};
use nacp_link::Answer;
use nacp_proto::Payload;
use serde::Deserialize;

use super::retention::in_batch;
use super::rig::{Hub, LINGER, add, encode};

/// Returns a hub at which these keys have succeeded in the batch `june`.
fn succeeded(keys: Range<u64>, archive: Option<(usize, u64)>) -> Hub {
    let mut config = HubConfig::new(["render", "encode"]);
    config.keep_results = Duration::from_secs(20);
    let mut hub = Hub::new(config, archive).with_worker();
    hub.run_batch("june", keys);
    hub
}

fn query(change: impl FnOnce(&mut JobQuery)) -> JobQuery {
    let mut query = JobQuery::default();
    change(&mut query);
    query
}

impl Hub {
    fn run_batch(&mut self, batch: &str, keys: Range<u64>) {
        self.submit(batch, keys);
        loop {
            self.wait(LINGER, Duration::ZERO);
            if !self.finish(0, Answer::ok(encode(&0))) {
                break;
            }
            while self.finish(0, Answer::ok(encode(&0))) {}
        }
    }

    /// Submits keys again, and returns how many have created a job, had one, and were refused.
    fn repeat(&mut self, name: &str, keys: Range<u64>) -> [usize; 3] {
        #[derive(Deserialize)]
        struct Added {
            created: usize,
            existing: usize,
            conflicts: Vec<usize>,
        }
        let answer = self.call(wire::ADD, &add(name, JobOptions::default(), keys));
        let added: Added = answer.result().unwrap().decode().unwrap();
        [added.created, added.existing, added.conflicts.len()]
    }
}

#[test]
fn an_evicted_key_runs_again_only_after_its_retention_also_across_a_restart() {
    for archive in [None, Some((2, u64::MAX))] {
        let mut hub = succeeded(0..8, archive);
        hub.limit_results(1);
        assert_eq!(hub.repeat("render", 0..8), [0, 1, 7]);
        hub.restart();
        hub.pass(19);
        assert_eq!(hub.repeat("render", 0..9), [1, 1, 7]);
        assert_eq!(hub.repeat("encode", 0..1), [1, 0, 0]);
        hub.pass(2);
        assert_eq!(hub.keys(b"HQ").len(), 0);
        assert_eq!(hub.repeat("render", 0..8), [8, 0, 0]);
    }
}

#[test]
fn no_crash_in_a_full_store_separates_an_eviction_from_its_key() {
    for crash_after in 1..=4 {
        let mut hub = succeeded(0..12, None);
        hub.capacity = Some(0);
        hub.try_call(wire::ADD, &add("encode", in_batch("other"), 0..1));
        hub.crash_after = Some(crash_after);
        hub.limit_results(0);
        hub.pass(1);
        assert!(hub.has_crashed_in_purge);
        hub.capacity = None;
        hub.pass(6);
        assert_eq!(hub.repeat("render", 0..12), [0, 0, 12]);
    }
}

#[test]
fn deleting_frees_the_evicted_keys_that_match() {
    let queries = [
        (query(|it| it.key = Some("1".into())), 1),
        (query(|it| it.batch = Some("july".into())), 2),
        (query(|it| it.name = Some("render".into())), 5),
        (query(|it| it.name = Some("encode".into())), 0),
        (query(|it| it.stages = vec![nacp_jobs::JobStage::Failed]), 0),
    ];
    for (query, freed) in queries {
        let mut hub = succeeded(0..3, None);
        hub.run_batch("july", 3..5);
        hub.limit_results(0);
        hub.restart();
        assert_eq!(hub.apply(&query, BulkAction::Delete), [freed as u64, 0]);
        hub.restart();
        assert_eq!(hub.repeat("render", 0..5), [freed, 0, 5 - freed]);
    }
}

#[test]
fn a_deletion_takes_evicted_keys_in_steps_and_a_confirmed_one_only_those_counted() {
    for is_confirmed in [false, true] {
        let mut hub = succeeded(0..2100, None);
        hub.limit_results(10);
        let all = JobSelection::new(&JobQuery::default(), BulkAction::Delete);
        let counted = hub.complete(all.clone().dry_run());
        assert_eq!(counted.applied(), 2100);
        hub.run_batch("july", 2100..2120);
        hub.commits.clear();
        let (selection, left) = match is_confirmed {
            true => (counted.confirm().unwrap(), 10),
            false => (all, 0),
        };
        assert_eq!(hub.complete(selection).applied(), 2120 - 2 * left as u64);
        assert_eq!((hub.keys(b"HQ").len(), hub.keys(b"HR").len()), (left, left));
        let keys = hub
            .commits
            .iter()
            .map(|it| it.iter().filter(|(key, _)| key.starts_with(b"HQ")).count());
        assert_eq!(keys.max(), Some(1000));
    }
}

#[test]
fn a_step_of_a_deletion_looks_at_no_more_than_10_000_evicted_keys() {
    type Stored = ((String, String, [u32; 2]), u64, u64, Vec<String>);
    let mut hub = succeeded(0..1, None);
    hub.submit_aborted("june", 1..10_000);
    hub.apply(
        &query(|it| it.stages = vec![nacp_jobs::JobStage::Aborted]),
        BulkAction::Delete,
    );
    hub.run_batch("july", 10_000..10_002);
    hub.limit_results(0);
    // Running so many jobs would take minutes, so their numbers get copies of the first key, with other hashes.
    let first = Payload::from_cbor(hub.store[&hub.keys(b"HQ")[0]].clone()).unwrap();
    let mut stored: Stored = first.decode().unwrap();
    for job in 2..=10_000_u32 {
        stored.0.2 = [0, job];
        let key = [&b"HQ"[..], &u64::from(job).to_be_bytes()].concat();
        hub.store.insert(key, encode(&stored).as_cbor().to_vec());
    }
    hub.restart();
    let july = query(|it| it.batch = Some("july".into()));
    let (mut selection, mut totals) = (JobSelection::new(&july, BulkAction::Delete), Vec::new());
    while let Some(request) = selection.next_request() {
        let answer = hub.call(wire::SELECT, &request);
        selection.handle_response(answer.result().unwrap()).unwrap();
        totals.push(selection.applied());
    }
    assert_eq!(totals, [0, 2]);
}

#[test]
fn a_list_of_more_jobs_than_a_step_can_count_is_refused() {
    let mut hub = succeeded(0..1, None);
    for list in ["jobs", "shared"] {
        for (length, is_refused) in [(10_000, false), (10_001, true)] {
            let of = |name| vec![1; if name == list { length } else { 0 }];
            let select = cbor!({
                "query" => {},
                "action" => "delete",
                "counted" => { "run" => 0, "jobs" => of("jobs"), "shared" => of("shared") },
            });
            let answer = hub.call(wire::SELECT, &encode(&select.unwrap()));
            let error = answer.payload().decode::<Failure>().unwrap().error;
            assert_eq!(error.contains("at most 10000 jobs"), is_refused, "{error}");
        }
    }
}
