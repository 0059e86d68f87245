//! The simulation with a hub between the callers and the workers (specification, section 16).

pub(crate) mod archive;
mod batches;
mod bursts;
mod controls;
mod empty;
mod evictions;
mod fairness;
mod format;
mod generate;
mod hardships;
mod oracle;
mod pipelines;
mod plans;
mod retention;
mod rewinds;
mod rig;
mod scheduling;
mod selections;
mod sharing;
mod streams;
mod twins;

use nacp_jobs::{AttemptEnd, AttemptInfo, JobStage};
use nacp_proto::{Headers, Payload};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::history::{Entry, Fact, run_of};
use crate::scenario::{Action, Faults, Scenario};
use crate::stored::Entries;
pub(crate) use generate::scenario;
pub(crate) use scheduling::State;

pub(crate) fn check(scenario: &Scenario, history: &[Entry]) {
    if scenario.faults == Faults::Rewind {
        return rewinds::check(scenario, history);
    }
    oracle::check(scenario, history);
    archive::check(history);
    fairness::check(scenario, history);
    scheduling::check(scenario, history);
    sharing::check(scenario, history);
    controls::check(scenario, history);
}

/// A job as it is in the hub's store.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Stored {
    pub(crate) name: String,
    pub(crate) key: String,
    pub(crate) stage: JobStage,
    #[serde(default)]
    pub(crate) attempts: Vec<AttemptInfo>,
    reservation: Option<Reservation>,
    #[serde(default)]
    pub(crate) losses: u32,
    #[serde(default)]
    is_aborted: bool,
    pause: Option<bool>,
    since: u64,
    at: Option<u64>,
    #[serde(default)]
    failures: u32,
    #[serde(default)]
    shared_losses: u32,
    chunks: Option<(u8, u32)>,
    #[serde(default)]
    plan: scheduling::Plan,
    /// The call that created it, until it has succeeded.
    #[serde(skip)]
    pub(crate) call: Option<usize>,
    /// The step, and the run that wrote it.
    #[serde(skip)]
    checkpoint: Option<(u64, usize)>,
    #[serde(skip)]
    result: Option<usize>,
    #[serde(skip)]
    pub(crate) log: String,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
struct Reservation {
    workers: Vec<Candidate>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
struct Candidate {
    app: String,
}

impl Stored {
    pub(crate) fn read(entries: &Entries, job: u64) -> Option<Self> {
        #[derive(Deserialize)]
        struct Log {
            text: String,
        }
        let original = original_key(job);
        let moved = moved_keys(entries).find(|key| job_of(key) == Some(job));
        let record = moved.unwrap_or(&original);
        let values = if moved.is_some() { b"HX" } else { b"HV" };
        let value = |field| entries.get(&[values, &record[2..], &[field]].concat());
        let chunk = |index| entries.get(&[b"HW", &job.to_be_bytes()[..], &[index]].concat());
        Some(Self {
            call: decode::<Headers>(value(1)).map(|headers| headers["call"].parse().unwrap()),
            checkpoint: decode(value(2)),
            result: decode::<Payload>(value(3)).and_then(|result| run_of(&result)),
            log: std::iter::once(value(4))
                .chain((0..=64).map(chunk))
                .map_while(|part| Some(decode::<Log>(part)?.text))
                .collect(),
            ..decode(entries.get(record))?
        })
    }

    /// Returns the workers to which its first attempt may be sent, or may have been, without a further commit.
    pub(crate) fn candidates(&self) -> impl Iterator<Item = &str> {
        self.reservation
            .iter()
            .flat_map(|it| &it.workers)
            .map(|it| it.app.as_str())
    }

    /// Returns whether a restart has made its reservation an attempt. That takes no slot if it was never sent, or has ended.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.current().is_some() && self.reservation.is_some()
    }

    /// Returns a job as the hub that has reserved it sees it.
    pub(crate) fn queued_if_reserved(mut self) -> Self {
        if self.reservation.is_some() {
            assert_eq!(
                self.attempts.pop().map(|it| (it.number, it.end)),
                Some((1, None))
            );
            self.stage = JobStage::Queued;
        }
        self
    }

    /// Returns whether another call has repeated the job since it was stored as `before` (16.1.11).
    fn repeats(&self, before: &Self) -> bool {
        before.stage.is_finished() && self.call.is_some() && self.call != before.call
    }

    /// Returns the number of the attempt that may be running.
    fn open_number(&self) -> Option<u32> {
        let reserved = self.reservation.as_ref().map(|_| 1);
        self.current().map(|it| it.number).or(reserved)
    }

    fn current(&self) -> Option<&AttemptInfo> {
        self.attempts.last().filter(|attempt| attempt.end.is_none())
    }
}

fn original_key(job: u64) -> Vec<u8> {
    [b"HR", &job.to_be_bytes()[..]].concat()
}

fn moved_keys(entries: &Entries) -> impl Iterator<Item = &Vec<u8>> {
    entries
        .range(b"HT".to_vec()..b"HU".to_vec())
        .map(|(key, _)| key)
}

fn decode<T: DeserializeOwned>(value: Option<&Vec<u8>>) -> Option<T> {
    Payload::from_received(value?.clone())
        .unwrap()
        .decode()
        .ok()
}

pub(crate) fn job_of(key: &[u8]) -> Option<u64> {
    let start = if matches!(key[1], b'T' | b'X') { 10 } else { 2 };
    Some(u64::from_be_bytes(*key.get(start..)?.first_chunk()?))
}

fn ends(fact: &Fact, end: AttemptEnd) -> bool {
    matches!(fact, Fact::HubStored(_, Some(job)) if job.attempts.iter().any(|attempt| attempt.end == Some(end)))
}

/// Situations beyond the default seeds.
#[test]
fn rare_seeds_keep_the_invariants_of_a_hub() {
    for (seed, situation) in [
        (1492, "a retried dependent fails again within one commit"),
        (
            2608,
            "a worker removes the handler of an attempt that it has not received",
        ),
        (
            2650,
            "a name misses its turn after a worker has declined it",
        ),
        (
            38_753,
            "a start, a handover and a new priority in one commit",
        ),
        (44_085, "a plain worker's lost attempt outlives two hubs"),
        (47_156, "an attempt crosses the removal of its handler"),
        (59_555, "a rewind revives a job whose caller has retried"),
        (
            66_478,
            "a worker meets the standby, the frozen hub, the standby",
        ),
        (77_759, "a success that an abort has missed joins a batch"),
    ] {
        assert_eq!(crate::simulate(scenario(seed)).1, None, "{situation}");
    }
}

#[test]
fn every_seed_keeps_the_invariants_of_a_hub() {
    crate::run_seeds(
        scenario,
        &[],
        &[
            ("a lost attempt", |fact| ends(fact, AttemptEnd::Lost)),
            ("a handover", |fact| ends(fact, AttemptEnd::HandedOver)),
            ("a timeout", |fact| ends(fact, AttemptEnd::TimedOut)),
            ("an aborted attempt", |fact| ends(fact, AttemptEnd::Aborted)),
            (
                "a retry delay",
                |fact| matches!(fact, Fact::HubStored(_, Some(job)) if job.stage == JobStage::Delayed),
            ),
            ("a resumed attempt", |fact| {
                matches!(fact, Fact::Started { step: 1.., .. })
            }),
            (
                "an appended log",
                |fact| matches!(fact, Fact::HubStored(_, Some(job)) if job.chunks.is_some()),
            ),
            (
                "a shared loss",
                |fact| matches!(fact, Fact::HubStored(_, Some(job)) if job.shared_losses > 1),
            ),
            ("a rewind", |fact| {
                matches!(fact, Fact::Did(Action::Rewind { .. }))
            }),
            ("an abort that wins", |fact| {
                matches!(fact, Fact::Steered(_, JobStage::Aborted))
            }),
            ("an abort that loses", |fact| {
                matches!(fact, Fact::Steered(_, JobStage::Succeeded))
            }),
            ("input", |fact| matches!(fact, Fact::Input { .. })),
            (
                "a start time",
                |fact| matches!(fact, Fact::HubStored(_, Some(job)) if job.plan.start_at.is_some() && job.current().is_some()),
            ),
            (
                "a paused queue",
                |fact| matches!(fact, Fact::HubCommitted(state) if !state.paused.is_empty()),
            ),
            (
                "a skipped tick",
                |fact| matches!(fact, Fact::HubCommitted(state) if state.cursor.is_some_and(|it| it.skipped > 0)),
            ),
            (
                "a moved job with leftovers",
                |fact| matches!(fact, Fact::HubCommitted(state) if state.has_leftovers),
            ),
            (
                "a met dependency",
                |fact| matches!(fact, Fact::HubStored(_, Some(job)) if job.plan.after.as_ref().is_some_and(|it| it.is_met)),
            ),
            (
                "a failed dependency",
                |fact| matches!(fact, Fact::Finished { reply, .. } if reply.is("dependency-failed")),
            ),
            (
                "an extra run",
                |fact| matches!(fact, Fact::HubStored(_, Some(job)) if job.key.ends_with("+extra")),
            ),
            ("a fenced write", |fact| *fact == Fact::Fenced),
        ],
    );
}
