//! Batches that are submitted again and again, with dependencies, an archive, a store that fills up, and crashes.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use nacp_hub::HubConfig;
use nacp_jobs::{BulkAction, JobOptions, JobQuery, JobSelection, wire};
use nacp_link::Answer;
use nacp_test_support::seeds::Sweep;

use super::batches::Oracle;
use super::rig::{Hub, LINGER, add_with, encode};
use crate::rng::Rng;

/// Fewer than elsewhere, because each checks the whole store a hundred times.
const FULL_SEEDS: u64 = 120;

const BATCHES: [&str; 3] = ["may", "june", "july"];
const RETENTION: u64 = 20;

struct Pipeline {
    hub: Hub,
    rng: Rng,
    oracle: Oracle,
    /// The length of each argument and result. With 0, only the records take much space.
    value_bytes: usize,
    keys: u64,
    /// Whether selections name a batch, which a shared job then leaves.
    selects_batches: bool,
}

impl Pipeline {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let mut config = HubConfig::new(["render"]);
        config.keep_results = Duration::from_secs(RETENTION);
        (config.max_jobs, config.max_results) = (5, rng.pick(&[6, 100, 100]));
        let archive = rng
            .one_in(2)
            .then(|| (rng.pick(&[4, 6]), rng.pick(&[1, u64::MAX])));
        let (mut hub, value_bytes) = (Hub::new(config, archive).with_worker(), rng.pick(&[0, 800]));
        // The unfinished jobs and one write always fit.
        hub.capacity = Some(11_000 + 10 * value_bytes);
        let keys = rng.pick(&[10, 60]);
        Self {
            hub,
            rng,
            oracle: Oracle::default(),
            value_bytes,
            keys,
            selects_batches: seed % 3 == 1,
        }
    }

    fn is_full(&self) -> bool {
        self.hub.endpoint.health().store_error.is_some()
    }

    fn run(&mut self) {
        for _ in 0..80 {
            self.step();
            self.check();
        }
        self.hub.crash_after = None;
        // Each round of deletions takes up to 5 s.
        for _ in 0..RETENTION + 30 {
            if !self.is_full() {
                return;
            }
            self.wait(1);
        }
        panic!("16.1.2 a full store is never freed");
    }

    fn step(&mut self) {
        let rng = &mut self.rng;
        let (key, batch) = (rng.range(0..=self.keys), rng.pick(&BATCHES));
        let (value, options) = (encode(&"x".repeat(self.value_bytes)), JobOptions::default());
        match rng.index(24) {
            0..=6 => self.submit(batch, options, key..key + 4),
            7 | 8 => {
                let options = options.after(rng.pick(&BATCHES));
                self.submit(batch, options, key..key + 1);
            }
            9..=15 => {
                for _ in 0..4 {
                    let answer = if rng.one_in(6) {
                        Answer::failed("broken")
                    } else {
                        Answer::ok(value.clone())
                    };
                    self.hub.finish(rng.index(5), answer);
                }
            }
            16 => {
                self.hub.try_call(
                    wire::ENQUEUE,
                    &wire::enqueue("render", &key.to_string(), encode(&1)),
                );
            }
            17 => self.select(key, BulkAction::Delete),
            18 => self.select(key, BulkAction::Abort),
            19 => self.select(key, BulkAction::Retry),
            20 => self.hub.crash_after = Some(rng.range(1..=6)),
            21 if rng.one_in(3) => {
                for later in 0..16 {
                    let options = options.clone().batch(later.to_string());
                    self.hub
                        .try_call(wire::ADD, &add_with("render", options, key..=key, &value));
                }
            }
            _ => self.wait(if self.is_full() { 8 } else { 2 }),
        }
    }

    fn submit(&mut self, batch: &'static str, options: JobOptions, keys: Range<u64>) {
        let request = add_with(
            "render",
            options.batch(batch),
            keys,
            &encode(&"x".repeat(self.value_bytes)),
        );
        let is_answered = self.hub.try_call(wire::ADD, &request).is_some();
        self.hub.wait(LINGER, Duration::ZERO);
        if !is_answered && self.is_full() {
            // An existing job can join the batch and expire before either is committed.
            self.oracle.overcounting.insert(batch);
        }
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.hub.wait(Duration::from_secs(1), Duration::ZERO);
            self.check();
        }
    }

    fn select(&mut self, key: u64, action: BulkAction) {
        let (jobs, mut query) = (self.hub.history().jobs, JobQuery::default());
        let Some(job) = jobs.get(key as usize % jobs.len().max(1)) else {
            return;
        };
        let waiting = jobs
            .iter()
            .filter(|it| it.wait_reason.as_deref() == Some("dependency"));
        let batch = job.batches.first().filter(|_| self.selects_batches);
        let left = batch.filter(|_| job.batches.len() > 1).map(String::as_str);
        let is_left = |batch: &String| left.is_none_or(|left| left == batch);
        let is_awaited = waiting
            .flat_map(|it| &it.after)
            .any(|it| job.batches.contains(it) && is_left(it));
        if action == BulkAction::Delete && job.stage.is_finished() && !is_awaited {
            self.oracle.note_withdrawal(job.key.as_ref().unwrap(), left);
        }
        query.batch = batch.cloned();
        query.key.clone_from(&job.key);
        self.hub.try_call(
            wire::SELECT,
            &JobSelection::new(&query, action).next_request().unwrap(),
        );
    }

    fn check(&mut self) {
        if std::mem::take(&mut self.hub.has_crashed_in_purge) {
            self.oracle.overcounting.extend(BATCHES);
            self.oracle.reached.insert("a crash in a full store");
        }
        let crash_after = self.hub.crash_after.take();
        let export = self.hub.call(wire::RESULTS, &encode(&JobQuery::default()));
        assert!(
            export.result().is_some(),
            "16.1.2 a store cannot be exported: {export:?}"
        );
        self.hub.wait(LINGER, Duration::ZERO);
        self.hub.crash_after = crash_after;
        for changes in std::mem::take(&mut self.hub.commits) {
            self.oracle.handle_commit(&changes);
            let only_counts = changes
                .iter()
                .all(|(key, value)| key.starts_with(b"HO") && value.is_some());
            if only_counts && !changes.is_empty() && self.is_full() {
                self.oracle.reached.insert("losses are stored ahead");
            }
        }
        if !self.is_full() {
            for batch in BATCHES {
                self.oracle.check_report(batch, self.hub.batch(batch));
            }
        }
    }
}

#[test]
fn a_loss_stands_if_its_job_is_deleted_or_expires_before_its_return_is_committed() {
    for seed in [537, 605, 1416] {
        Pipeline::new(seed).run();
    }
}

#[test]
fn every_seed_keeps_the_batches_of_a_hub_truthful_and_frees_its_store() {
    let mut sweep = Sweep::new(FULL_SEEDS, &[]);
    let mut reached = BTreeSet::new();
    for seed in sweep.seeds() {
        let mut pipeline = Pipeline::new(seed);
        sweep.run(seed, || pipeline.run());
        reached.extend(pipeline.oracle.reached);
    }
    sweep.assert_passed();
    let all = [
        "a crash in a full store",
        "a dependency is met",
        "a lost failure succeeds",
        "an unfinished job leaves",
        "losses are stored ahead",
    ];
    assert!(
        !sweep.is_full() || reached == all.into(),
        "the seeds reach only {reached:?}"
    );
}
