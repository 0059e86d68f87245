//! Checks a history against the invariants. Messages start with the invariant's number.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use super::history::{Event, Id, Kind, Run, SLOTS, Step, Verdict};

#[derive(Default)]
struct Job {
    /// The worker of the latest start.
    holder: Option<String>,
    /// Workers that were absent for the failover delay while the job was unfinished.
    absent: BTreeSet<String>,
    has_failed_over: bool,
    checkpoint: u64,
    completions: Vec<Run>,
    /// Jobs that were waiting on the same worker when this one was first submitted.
    predecessors: Vec<Id>,
    is_aborted: bool,
    verdict: Option<Verdict>,
    // The following fields describe the caller's current handle.
    is_accepted: bool,
    unseen_part: u64,
}

#[derive(Default)]
pub(super) struct Oracle {
    pub(super) violations: Vec<String>,
    pub(super) counts: BTreeMap<&'static str, usize>,
    jobs: BTreeMap<Id, Job>,
    waiting: BTreeSet<Id>,
    /// The jobs that each process is running.
    running: BTreeMap<u32, BTreeSet<Id>>,
    absent: Vec<String>,
}

fn require(holds: bool, violation: &'static str) -> Result<(), &'static str> {
    holds.then_some(()).ok_or(violation)
}

impl Oracle {
    pub(super) fn check(events: &[Event]) -> Self {
        let mut oracle = Self::default();
        for (index, event) in events.iter().enumerate() {
            match event {
                Event::Fault(_) => oracle.begin_fault(&events[index..]),
                Event::Recovered { .. } => oracle.absent.clear(),
                Event::Job(id, step) => match oracle.step(*id, step) {
                    Ok(counter) => *oracle.counts.entry(counter).or_default() += 1,
                    Err(violation) => oracle
                        .violations
                        .push(format!("{violation}: {id:?} {step:?}")),
                },
            }
        }
        oracle
    }

    fn begin_fault(&mut self, later: &[Event]) {
        let recovery = later
            .iter()
            .find(|event| matches!(event, Event::Recovered { .. }));
        if let Some(Event::Recovered { absent }) = recovery {
            self.absent.clone_from(absent);
            for job in self.jobs.values_mut().filter(|job| job.verdict.is_none()) {
                job.absent.extend(absent.iter().cloned());
            }
        }
    }

    /// Returns the counter to increment, or the violation.
    fn step(&mut self, id: Id, step: &Step) -> Result<&'static str, &'static str> {
        let job = self.jobs.entry(id).or_insert_with(|| Job {
            absent: self.absent.iter().cloned().collect(),
            predecessors: self
                .waiting
                .iter()
                .copied()
                .filter(|other| other.worker() == id.worker())
                .collect(),
            ..Job::default()
        });
        match step {
            Step::Submitted => {
                (job.is_accepted, job.unseen_part) = (false, 0);
                Ok("submissions")
            }
            Step::Refused => {
                require(!job.is_accepted, "1: refused after acceptance").map(|()| "refusals")
            }
            Step::Accepted => {
                job.is_accepted = true;
                if job.holder.is_none() && matches!(id.kind(), Kind::Streaming | Kind::Failing) {
                    self.waiting.insert(id);
                }
                Ok("acceptances")
            }
            Step::Started { run, checkpoint } => {
                self.waiting.remove(&id);
                let running = self.running.entry(run.pid).or_default();
                require(running.insert(id), "2: two runs in one process")?;
                require(running.len() <= SLOTS, "4: started without a free slot")?;
                // Jobs of different callers that get their slots together can log their starts in either order.
                let overtaken = || {
                    job.predecessors
                        .iter()
                        .filter(|it| self.waiting.contains(it))
                };
                require(
                    overtaken().all(|it| it.caller() != id.caller())
                        && running.len() + overtaken().count() <= SLOTS,
                    "4: started out of order",
                )?;
                job.start(id.kind(), run, *checkpoint)
            }
            Step::Checkpointed { checkpoint, .. } => {
                job.checkpoint = *checkpoint;
                Ok("checkpoints")
            }
            Step::Completed(run) => {
                let is_repeat = job.completions.contains(run);
                job.completions.push(run.clone());
                require(
                    !is_repeat || job.has_failed_over,
                    "6: completed twice without a restart",
                )
                .map(|()| "completions")
            }
            Step::Stopped(run) => {
                self.running.entry(run.pid).or_default().remove(&id);
                Ok("stops")
            }
            &Step::Part {
                value,
                number,
                missed,
                is_repeat,
            } => {
                require(number == Some(value), "7: wrong part number")?;
                job.part(value, missed, is_repeat)
            }
            Step::AbortConfirmed => {
                job.is_aborted = true;
                Ok("aborts")
            }
            Step::Reported(verdict) => job.report(id.kind(), verdict),
        }
    }
}

impl Job {
    fn start(
        &mut self,
        kind: Kind,
        run: &Run,
        checkpoint: u64,
    ) -> Result<&'static str, &'static str> {
        require(!self.is_aborted, "5: started after an abort")?;
        if let Some(Verdict::Succeeded(reported) | Verdict::Failed(reported)) = &self.verdict {
            require(
                reported.worker != run.worker,
                "9: started after its outcome was reported",
            )?;
        }
        let Some(holder) = self.holder.replace(run.worker.clone()) else {
            return require(checkpoint == 0, "10: a new job has a checkpoint")
                .map(|()| "first starts");
        };
        require(
            kind != Kind::Once,
            "3: work that is not idempotent started twice",
        )?;
        if holder == run.worker {
            // A superseded run is forgotten with its checkpoint.
            return require(
                checkpoint >= self.checkpoint || self.has_failed_over,
                "1: a committed checkpoint was lost",
            )
            .map(|()| "resumptions");
        }
        // Either the job fails over, or the absent worker returns and resumes it until it is superseded.
        require(
            self.absent.contains(&holder) || self.absent.contains(&run.worker),
            "2: a second run although the holder was present",
        )?;
        let is_known = std::mem::replace(&mut self.has_failed_over, true);
        Ok(if is_known { "resumptions" } else { "failovers" })
    }

    fn part(
        &mut self,
        value: u64,
        missed: Option<u64>,
        is_repeat: bool,
    ) -> Result<&'static str, &'static str> {
        let unseen = self.unseen_part;
        self.unseen_part = unseen.max(value + 1);
        require(is_repeat == (value < unseen), "7: wrong repeat flag")?;
        require(missed == Some(value.saturating_sub(unseen)), "7: wrong gap")?;
        Ok(match value.cmp(&unseen) {
            std::cmp::Ordering::Less => "repeated parts",
            std::cmp::Ordering::Equal => "parts",
            std::cmp::Ordering::Greater => "parts after a gap",
        })
    }

    fn report(&mut self, kind: Kind, verdict: &Verdict) -> Result<&'static str, &'static str> {
        self.verdict = Some(verdict.clone());
        match (kind, verdict) {
            (Kind::Dispatched | Kind::Once | Kind::Streaming, Verdict::Succeeded(run))
            | (Kind::Failing, Verdict::Failed(run)) => require(
                self.completions.contains(run),
                "9: no run produced this outcome",
            )
            .map(|()| "outcomes"),
            (Kind::Aborted, Verdict::Aborted) => Ok("outcomes"),
            (Kind::Once, Verdict::Lost) => Ok("unkeyed jobs lost with their worker"),
            _ => Err("1: wrong outcome"),
        }
    }
}

#[test]
fn the_oracle_rejects_bad_histories() {
    let run = |worker: &str, pid| Run {
        worker: worker.to_owned(),
        pid,
    };
    let start = |worker, pid| Step::Started {
        run: run(worker, pid),
        checkpoint: 0,
    };
    let completed = || Step::Completed(run("a", 1));
    let reported = || Step::Reported(Verdict::Succeeded(run("a", 1)));
    let cases = [
        (
            "1:",
            0,
            vec![
                Step::Checkpointed {
                    run: run("a", 1),
                    checkpoint: 1,
                },
                start("a", 2),
            ],
        ),
        ("1:", 0, vec![Step::Reported(Verdict::Lost)]),
        ("2:", 0, vec![start("b", 2)]),
        ("3:", 6, vec![start("a", 2)]),
        ("5:", 5, vec![Step::AbortConfirmed, start("a", 2)]),
        ("6:", 0, vec![completed(), completed()]),
        (
            "7:",
            1,
            vec![Step::Part {
                value: 2,
                number: Some(2),
                missed: Some(0),
                is_repeat: false,
            }],
        ),
        ("9:", 0, vec![reported()]),
        ("9:", 0, vec![completed(), reported(), start("a", 2)]),
    ];
    for (invariant, id, steps) in cases {
        let events: Vec<_> = [start("a", 1)]
            .into_iter()
            .chain(steps)
            .map(|step| Event::Job(Id(id), step))
            .collect();
        let violations = Oracle::check(&events).violations;
        assert_matches!(&violations[..], [only] if only.starts_with(invariant),
            "{invariant} {violations:?}");
    }
}

#[test]
fn a_job_may_overtake_only_the_jobs_of_other_callers_that_have_a_slot_too() {
    let violations = |waiting: &[usize], starting| {
        let run = Run {
            worker: "b".to_owned(),
            pid: 1,
        };
        let accepted = waiting.iter().map(|id| Event::Job(Id(*id), Step::Accepted));
        let start = Event::Job(Id(starting), Step::Started { run, checkpoint: 0 });
        Oracle::check(&Vec::from_iter(accepted.chain([start])))
            .violations
            .len()
    };
    // These have one worker, and the odd ones have one caller.
    assert_eq!(violations(&[1, 43], 22), 0);
    assert_eq!(violations(&[1, 43, 85], 22), 1);
    assert_eq!(violations(&[1], 43), 1);
}
