//! Checks a history. It compares attempt numbers and not the order of events, because a frozen process records late.

use std::collections::{BTreeMap, BTreeSet};

use nacp::RequestError;
use nacp::hub::{AttemptEnd, AttemptInfo, JobRecord};

use super::history::{BROKEN, Event, SLOW, STEPS, Trail, fails, is_large};

struct Attempt {
    start: Trail,
    /// The last checkpoint that this attempt knows to be committed.
    committed: Trail,
}

#[derive(Default)]
pub(super) struct Oracle {
    jobs: BTreeMap<usize, BTreeMap<u32, Attempt>>,
    absent: BTreeSet<String>,
}

impl Oracle {
    pub(super) fn new(events: &[Event]) -> Self {
        let mut oracle = Self::default();
        for event in events {
            match event {
                Event::Started(at) => {
                    let attempt = Attempt {
                        start: at.trail.clone(),
                        committed: at.trail.clone(),
                    };
                    let earlier = oracle
                        .jobs
                        .entry(at.job)
                        .or_default()
                        .insert(at.attempt, attempt);
                    assert!(earlier.is_none(), "an attempt started twice: {at:?}");
                }
                Event::Checkpointed(at) => {
                    let attempts = oracle.jobs.get_mut(&at.job).unwrap();
                    attempts
                        .get_mut(&at.attempt)
                        .unwrap()
                        .committed
                        .clone_from(&at.trail);
                }
                Event::Absent(worker) => drop(oracle.absent.insert(worker.clone())),
                Event::Active(_) | Event::Fault(_) => {}
            }
        }
        oracle
    }

    /// Checks that each job has one right outcome and lost no checkpoint. Returns how the attempts ended.
    pub(super) fn check(
        &self,
        outcomes: &[Result<Trail, RequestError>],
        records: &[JobRecord],
    ) -> BTreeMap<&'static str, usize> {
        assert_eq!(records.len(), outcomes.len());
        let mut counts = BTreeMap::from([
            ("resumed after a loss", 0),
            ("failed on the broken worker", 0),
            ("succeeded after a slow transfer", 0),
        ]);
        for (job, (outcome, record)) in outcomes.iter().zip(records).enumerate() {
            let attempts = &self.jobs[&job];
            // This also fails if the hub confirmed a checkpoint of a superseded attempt.
            for (earlier, later) in attempts.values().zip(attempts.values().skip(1)) {
                assert!(
                    later.start.starts_with(&earlier.committed),
                    "job {job} resumed from {:?} after {:?} was committed",
                    later.start,
                    earlier.committed
                );
            }

            let (&number, last) = attempts.last_key_value().unwrap();
            assert_eq!(last.committed.len(), STEPS, "job {job}: {outcome:?}");
            let trail = [&last.committed[..], &[number]].concat();
            let is_broken = |it: &&AttemptInfo| {
                it.worker.as_str() == BROKEN && it.end == Some(AttemptEnd::Failed)
            };
            let broken = record.attempts.iter().filter(is_broken).count();
            assert!(broken <= 1, "{record:?}");
            *counts.entry("failed on the broken worker").or_default() += broken;
            let final_worker = record.attempts.last().unwrap().worker.as_str();
            *counts.entry("succeeded after a slow transfer").or_default() +=
                usize::from(final_worker == SLOW && is_large(job));
            let (expected, verdicts) = if fails(job) {
                // Its own failure comes first or second.
                let error = if final_worker == BROKEN {
                    BROKEN.to_owned()
                } else {
                    format!("{trail:?}")
                };
                (Err(Some(error)), &[AttemptEnd::Failed; 2][..])
            } else {
                (
                    Ok(trail),
                    &[AttemptEnd::Failed, AttemptEnd::Succeeded][1 - broken..],
                )
            };
            assert_eq!(
                outcome.clone().map_err(|error| error.remote_error()),
                expected,
                "job {job}"
            );
            let ends = record.attempts.iter().map(|attempt| attempt.end.unwrap());
            let counted =
                ends.filter(|end| !matches!(end, AttemptEnd::Lost | AttemptEnd::HandedOver));
            assert_eq!(counted.collect::<Vec<_>>(), verdicts, "{record:?}");

            for attempt in &record.attempts {
                *counts.entry(attempt.end.unwrap().as_str()).or_default() += 1;
                let next = attempts.get(&(attempt.number + 1));
                if attempt.end == Some(AttemptEnd::Lost)
                    && next.is_some_and(|next| !next.start.is_empty())
                {
                    *counts.entry("resumed after a loss").or_default() += 1;
                }
            }
        }
        counts
    }

    /// Checks that an attempt which had started was lost only if its own worker was absent at some time.
    pub(super) fn check_reattachment(&self, records: &[JobRecord]) {
        for (record, started) in records.iter().zip(self.jobs.values()) {
            for attempt in &record.attempts {
                if attempt.end == Some(AttemptEnd::Lost) && started.contains_key(&attempt.number) {
                    assert!(self.absent.contains(attempt.worker.as_str()), "{record:?}");
                }
            }
        }
    }
}
