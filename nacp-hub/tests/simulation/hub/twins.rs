//! A hub with an archive gives the same answers as one without.

use std::time::Duration;

use nacp_hub::HubConfig;
use nacp_jobs::{BulkAction, JobOptions, JobPage, JobQuery, JobStage, wire};
use nacp_link::{Answer, Token};
use nacp_proto::Payload;

use super::archive::members;
use super::rig::{Hub, add, encode};
use crate::rng::Rng;

const NAMES: [&str; 2] = ["render", "encode"];
const BATCHES: [&str; 3] = ["may", "june", "july"];

impl Hub {
    /// Returns a hub with the aborted jobs 0 to 999, in segments of 100. Those whose key ends in 0 are in `may`.
    fn filled() -> Self {
        let mut hub = Self::new(HubConfig::new(NAMES), Some((100, u64::MAX)));
        for first in (0..1000).step_by(10) {
            for (batch, keys) in [("may", first..first + 1), ("june", first + 1..first + 10)] {
                hub.call(
                    wire::ADD,
                    &add("render", JobOptions::default().batch(batch), keys),
                );
            }
        }
        hub.apply(&JobQuery::default(), BulkAction::Abort);
        assert_eq!(members(&hub.store).len(), 1000);
        hub
    }

    /// Does something random, and returns what an app sees of it.
    fn step(&mut self, rng: &mut Rng, known: &JobPage) -> String {
        let (name, key, batch) = (rng.pick(&NAMES), rng.range(0..=30), rng.pick(&BATCHES));
        let job = known.jobs.get(rng.index(known.jobs.len().max(1)));
        let mut query = JobQuery::default();
        query.name = rng.one_in(4).then(|| name.to_owned());
        query.batch = rng.one_in(3).then(|| batch.to_owned());
        query.max_age_ms = rng.one_in(4).then(|| rng.range(0..=20_000));
        query
            .stages
            .extend(rng.one_in(6).then_some(JobStage::Failed));
        match rng.index(6) {
            0 => query.key = Some(key.to_string()),
            1 => query.id = job.map(|job| job.id.clone()),
            _ => query.limit = Some(rng.index(12)),
        }
        let (ability, argument) = match (rng.index(16), job) {
            (0..=2, _) => {
                let options = JobOptions::default().batch(batch);
                let options = if rng.one_in(3) {
                    options.after(rng.pick(&BATCHES))
                } else {
                    options
                };
                (wire::ADD, add(name, options, key..key + 5))
            }
            (3, _) => (
                wire::ENQUEUE,
                wire::enqueue(name, &key.to_string(), encode(&rng.index(2))),
            ),
            (4..=6, _) => return format!("{:?}", self.apply(&query, BulkAction::Abort)),
            (7, _) => {
                let action = rng.pick(&[BulkAction::Retry, BulkAction::Delete]);
                return format!("{:?}", self.apply(&query, action));
            }
            (8, Some(job)) => (wire::RETRY, encode(&wire::Selection::retry(job, false))),
            (9, Some(job)) => (wire::LOG, encode(&wire::Selection::log(job, 0))),
            (10, _) => {
                self.restart();
                (wire::BATCHES, Payload::null())
            }
            (11 | 12, _) => {
                let setback = Duration::from_secs(rng.pick(&[0, 0, 9]));
                self.wait(Duration::from_secs(rng.range(1..=8)), setback);
                (wire::QUEUES, Payload::null())
            }
            (13, _) => (wire::RESULTS, encode(&query)),
            _ => (wire::FIND, encode(&query)),
        };
        let answer = self.call(ability, &argument);
        format!(
            "{ability} {:?} {}",
            answer.why(),
            answer.payload().as_cbor().escape_ascii()
        )
    }
}

#[test]
#[ignore = "slow"]
fn an_archive_changes_no_answer_and_no_record() {
    let mut fetched = 0;
    for seed in 0..24 {
        let mut config = HubConfig::new(NAMES);
        config.keep_results = Duration::from_secs(40);
        (config.max_results, config.max_result_bytes) =
            [(100, 10_000), (20, 10_000), (100, 300)][seed % 3];
        let archive = (1 + seed % 7, [1, u64::MAX][seed % 2]);
        let mut twins =
            [None, Some(archive)].map(|it| (Hub::new(config.clone(), it), Rng::new(seed as u64)));
        for step in 0..150 {
            let known = twins[0].0.history();
            let [plain, archived] = twins.each_mut().map(|(hub, rng)| {
                let answer = hub.step(rng, &known);
                (answer, hub.store.clone().split_off(&b"HO"[..]))
            });
            assert_eq!(plain.0, archived.0, "seed {seed}, step {step}");
            assert!(plain.1 == archived.1, "seed {seed}, step {step}");
            fetched += std::mem::take(&mut twins[1].0.fetched);
        }
    }
    assert!(fetched > 1000, "{fetched}");
}

#[test]
fn a_start_skips_archived_records_and_a_new_key_reads_none() {
    let mut hub = Hub::filled();
    hub.restart();
    hub.call(wire::ADD, &add("render", JobOptions::default(), 1000..1100));
    assert_eq!((hub.scanned, hub.fetched), (7, 0));
    hub.call(wire::ADD, &add("render", JobOptions::default(), 0..3));
    assert_eq!(hub.fetched, 3);
}

#[test]
fn a_new_key_does_not_overtake_one_that_waits_for_its_record() {
    let mut hub = Hub::filled();
    for key in ["7", "new"] {
        // Another argument, so that each makes a new job.
        let argument = wire::enqueue("render", key, encode(&1));
        hub.endpoint
            .call_hub(hub.now, wire::ENQUEUE, &argument, Token(1));
    }
    let newest = hub.history().jobs.into_iter().take(3);
    assert!(newest.map(|job| job.key.unwrap()).eq(["new", "7", "999"]));
}

#[test]
fn damaged_and_missing_segments_are_rebuilt_from_the_records() {
    let mut hub = Hub::filled();
    let before = hub.history();
    let [bits, stubs] = [b"HNM", b"HNS"].map(|kind| hub.keys(kind));
    for (keys, first) in [(bits, 0), (stubs, 3)] {
        hub.store.remove(&keys[first]);
        hub.store.get_mut(&keys[first + 1]).unwrap()[10] ^= 1;
        hub.store.get_mut(&keys[first + 2]).unwrap().pop();
    }
    hub.restart();
    assert_eq!(hub.history(), before);
    assert_eq!(
        (members(&hub.store).len(), hub.keys(b"HN").len()),
        (1000, 20)
    );
}

#[test]
fn a_missing_record_stops_the_hub_that_wrote_it_and_is_skipped_by_the_next() {
    let mut hub = Hub::filled();
    hub.store.remove(&super::original_key(1000));
    assert_eq!(
        hub.call(wire::HISTORY, &Payload::null()),
        Answer::rejected("rewound")
    );
    hub.restart();
    assert_eq!(
        (hub.history().jobs.len(), members(&hub.store).len()),
        (999, 999)
    );
    assert_eq!(hub.keys(b"HO").len(), 1, "its batch has lost it");
}

#[test]
fn sparse_segments_are_dissolved() {
    let mut hub = Hub::filled();
    let mut query = JobQuery::default();
    query.batch = Some("june".to_owned());
    assert_eq!(hub.apply(&query, BulkAction::Delete), [900, 0]);
    assert_eq!(hub.keys(b"HNS").len(), 1);
    hub.restart();
    assert_eq!(hub.history().jobs.len(), 100);
}
