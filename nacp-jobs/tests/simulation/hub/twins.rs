//! A hub with an archive gives the same answers as one without.

use std::time::{Duration, Instant};

use nacp_jobs::{
    BulkAction, Config, Effect, Endpoint, HubConfig, HubIndex, JobOptions, JobPage, JobQuery,
    JobSelection, JobStage, wire,
};
use nacp_link::{Answer, Node, Token};
use nacp_proto::{AppId, Payload};
use serde::Serialize;

use super::archive::members;
use crate::rng::Rng;
use crate::stored::Entries;

const NAMES: [&str; 2] = ["render", "encode"];
const BATCHES: [&str; 3] = ["may", "june", "july"];

struct Hub {
    endpoint: Endpoint,
    config: HubConfig,
    archive: Option<(usize, u64)>,
    store: Entries,
    now: Instant,
    date: Duration,
    boots: u8,
    /// The records that the last start has scanned, and those read since.
    scanned: usize,
    fetched: usize,
}

fn endpoint(now: Instant, date: Duration, seed: u8) -> Endpoint {
    let config = nacp_link::Config::new(AppId::new("hub").unwrap());
    let node = Node::new(config, now, 0.0, [seed; 32]).unwrap();
    Endpoint::new(node, Config::default(), now, date)
}

fn encode(value: &(impl Serialize + ?Sized)) -> Payload {
    Payload::new(value).unwrap()
}

fn add(name: &str, options: JobOptions, keys: impl Iterator<Item = u64>) -> Payload {
    #[derive(Serialize)]
    struct Add<'a> {
        name: &'a str,
        options: JobOptions,
    }
    let mut items = vec![encode(&Add { name, options })];
    items.extend(keys.flat_map(|key| [encode(&key.to_string()), encode(&0)]));
    Payload::array(&items)
}

impl Hub {
    #[expect(clippy::disallowed_methods, reason = "any instant will do")]
    fn new(config: HubConfig, archive: Option<(usize, u64)>) -> Self {
        let (now, date) = (Instant::now(), Duration::from_secs(1_800_000_000));
        let mut hub = Self {
            endpoint: endpoint(now, date, 0),
            config,
            archive,
            store: Entries::new(),
            now,
            date,
            boots: 0,
            scanned: 0,
            fetched: 0,
        };
        hub.restart();
        hub
    }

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

    fn restart(&mut self) {
        let (mut index, mut start) = (HubIndex::default(), Vec::new());
        (self.boots, self.scanned, self.fetched) = (self.boots + 1, 0, 0);
        while let Some((range, limit)) = index.next_scan(&start, 7) {
            let entries = self.store.range(range.clone()).take(limit);
            let mut entries: Vec<_> = entries
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect();
            start = entries
                .last()
                .map_or(range.end, |(key, _)| [key, &[0][..]].concat());
            self.scanned += entries.iter().filter(|it| it.0.starts_with(b"HR")).count();
            entries.retain(|(key, _)| index.needs(key));
            index.extend(entries).unwrap();
        }
        if let Some((segment_jobs, hash_mask)) = self.archive {
            index.archive_eagerly(segment_jobs, hash_mask);
        }
        self.endpoint = endpoint(self.now, self.date, self.boots);
        self.endpoint
            .start_hub(self.now, self.date, self.config.clone(), index);
        self.run();
    }

    fn wait(&mut self, time: Duration, setback: Duration) {
        (self.now, self.date) = (self.now + time, self.date + time - setback);
        self.endpoint.set_hub_clock(self.now, self.date);
        self.endpoint.handle_timeout(self.now);
        self.run();
    }

    fn call(&mut self, ability: &str, argument: &Payload) -> Answer {
        self.endpoint
            .call_hub(self.now, ability, argument, Token(1));
        self.run().unwrap()
    }

    fn apply(&mut self, query: &JobQuery, action: BulkAction) -> [u64; 2] {
        let mut selection = JobSelection::new(query, action);
        while let Some(request) = selection.next_request() {
            let answer = self.call(wire::SELECT, &request);
            selection.handle_response(answer.result().unwrap()).unwrap();
        }
        [selection.applied(), selection.skipped()]
    }

    fn history(&mut self) -> JobPage {
        let mut query = JobQuery::default();
        query.limit = Some(1000);
        self.call(wire::FIND, &encode(&query))
            .result()
            .unwrap()
            .decode()
            .unwrap()
    }

    /// Executes all effects, and returns the answer to the last call.
    fn run(&mut self) -> Option<Answer> {
        let mut answered = None;
        while let Some(effect) = self.endpoint.poll_effect(self.now) {
            match effect {
                Effect::HubWrite(changes) => {
                    for (key, value) in changes {
                        match value {
                            Some(value) => self.store.insert(key, value.as_cbor().to_vec()),
                            None => self.store.remove(&key),
                        };
                    }
                    self.endpoint.handle_hub_written(self.now, Ok(()));
                }
                Effect::HubRead(keys) => {
                    self.fetched += keys.iter().filter(|key| key.starts_with(b"HR")).count();
                    let values = keys.iter().map(|key| self.store.get(key).cloned());
                    self.endpoint
                        .handle_hub_read(self.now, Ok(values.collect()));
                }
                Effect::HubRewound => return Some(Answer::rejected("rewound")),
                Effect::Controlled { answer, .. } => answered = Some(answer),
                _ => {}
            }
        }
        answered
    }

    fn keys(&self, prefix: &[u8]) -> Vec<Vec<u8>> {
        let keys = self.store.keys().filter(|key| key.starts_with(prefix));
        keys.cloned().collect()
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
        let argument = wire::enqueue("render", key, encode(&0));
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
