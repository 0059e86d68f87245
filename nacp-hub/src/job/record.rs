//! What a hub stores of a job, apart from its values.

use std::num::NonZeroU64;

use nacp_jobs::Failure;
use nacp_jobs::ids::{JobId, JobKey};
use nacp_jobs::owner::access::{self, Subject};
use nacp_jobs::owner::digest::Digest;
use nacp_jobs::owner::record::{SubmissionId, is_default};
use nacp_jobs::owner::scope;
use nacp_jobs::wire::relay::{Origin, Relayed};
use nacp_jobs::{AttemptEnd, AttemptInfo, JobStage, service};
use nacp_link::Answer;
use nacp_proto::{AppId, MessageId, Payload, Text};
use serde::{Deserialize, Serialize};

use super::blame::Tally;
use super::plan::{Dependency, Plan};
use super::reservation::Reservation;
use crate::scheduler::{Needs, Ticket};

/// The attempts remembered for each job.
const HISTORY: usize = 10;

/// A success keeps an argument of so many bytes, which is no more than its record may take.
const SMALL_ARGUMENT: u64 = 1024;

const MAX_ERROR_BYTES: usize = 512;
const MAX_ERROR_ID_BYTES: usize = 64;

/// The values of a job, which stay in the store until they are needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    Argument = 0,
    Headers = 1,
    Checkpoint = 2,
    Result = 3,
    Log = 4,
}

impl Field {
    /// What an attempt starts with.
    pub(crate) const INPUTS: [Self; 3] = [Self::Argument, Self::Headers, Self::Checkpoint];
    pub(crate) const OUTPUTS: [Self; 2] = [Self::Result, Self::Log];
}

/// A job without its values. Times are milliseconds since 1970.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Record {
    pub(crate) id: MessageId,
    pub(crate) name: Text,
    pub(crate) key: Text,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) scope: Option<Text>,
    pub(crate) from: AppId,
    /// For a service's job, its user if the scope names a shared owner instead.
    #[serde(default, skip_serializing_if = "is_default")]
    user: Option<Box<AppId>>,
    pub(crate) digest: Digest,
    /// Set unless the submission is the unmarked request `id`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) submission: Option<Box<SubmissionId>>,
    pub(crate) since: u64,
    pub(crate) stage: JobStage,
    /// The start time, the end of the retry delay, the timeout of the attempt, or when the job finished.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) at: Option<u64>,
    /// The bytes of each [`Field`]; 0 if it is absent.
    pub(crate) sizes: [u32; 5],
    /// Which of them this run of the hub has written.
    #[serde(skip)]
    pub(crate) is_fresh: [bool; 5],
    /// Where it has moved to, which is part of its key.
    #[serde(skip)]
    pub(crate) position: Option<NonZeroU64>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) attempts: Box<[AttemptInfo]>,
    /// The run of the hub that made the last attempt; `None` before 0.2.2.
    #[serde(default, skip_serializing_if = "is_default")]
    run: Option<u64>,
    /// The runs before that, oldest first, each with the number of its last attempt.
    #[serde(default, skip_serializing_if = "is_default")]
    earlier_runs: Box<[(u32, Option<u64>)]>,
    /// The three parts of a [`Tally`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) failures: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) losses: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) shared_losses: u32,
    /// The number and the bytes of the chunks that follow [`Field::Log`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) chunks: Option<(u8, u32)>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) operators: Option<Box<Operators>>,
    /// The sequence number of the current attempt's last report.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) reports: u64,
    /// Whether that attempt's worker is behind a gateway.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) via_gateway: bool,
    /// The number of the first part after the checkpoint.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) parts: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) progress: Option<Box<[Payload; 1]>>,
    /// Whether the last pause or resume was a pause.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) pause: Option<bool>,
    /// Whether an abort has been asked for. The attempt keeps its state until it stops, and may still succeed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_aborted: bool,
    /// The number of parts when the last attempt ended.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) total_parts: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) error: Option<Box<Error>>,
    /// The boot of the hub in which the job last finished.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) boot: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) plan: Option<Box<Plan>>,
    /// With a current attempt, it lists the workers that may have that.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) reservation: Option<Box<Reservation>>,
}

/// The apps that last aborted and retried a job.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Operators {
    pub(crate) aborted_by: Option<AppId>,
    pub(crate) retried_by: Option<AppId>,
}

/// Why a job failed or was aborted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Error {
    pub(crate) why: Text,
    pub(crate) text: String,
    /// Set if the text is internal.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) id: Option<String>,
    /// Whether an unmarked request may replace the outcome.
    pub(crate) is_reported: bool,
}

impl Record {
    pub(crate) fn new(id: MessageId, key: JobKey, from: AppId, digest: Digest, since: u64) -> Self {
        Self {
            id,
            name: key.name,
            key: key.key,
            scope: key.scope,
            from,
            user: None,
            digest,
            submission: None,
            since,
            stage: JobStage::Queued,
            at: None,
            sizes: [0; 5],
            is_fresh: [false; 5],
            position: None,
            attempts: Box::default(),
            failures: 0,
            losses: 0,
            run: None,
            earlier_runs: Box::default(),
            shared_losses: 0,
            chunks: None,
            operators: None,
            reports: 0,
            via_gateway: false,
            parts: 0,
            progress: None,
            pause: None,
            is_aborted: false,
            total_parts: 0,
            error: None,
            boot: 0,
            plan: None,
            reservation: None,
        }
    }

    pub(crate) fn job_key(&self) -> JobKey {
        JobKey {
            name: self.name.clone(),
            key: self.key.clone(),
            scope: self.scope.clone(),
        }
    }

    pub(crate) const fn size(&self, field: Field) -> u64 {
        self.sizes[field as usize] as u64
    }

    pub(crate) fn input_bytes(&self) -> u64 {
        Field::INPUTS.map(|field| self.size(field)).iter().sum()
    }

    /// Returns the first of its inputs that a read has not found.
    pub(crate) fn missing_input(&self, values: &[Option<Payload>]) -> Option<Field> {
        let mut inputs = Field::INPUTS.into_iter().zip(values);
        inputs.find_map(|(field, value)| (self.size(field) > 0 && value.is_none()).then_some(field))
    }

    /// Returns the bytes that count towards the limit on outcomes.
    pub(crate) fn bytes(&self) -> u64 {
        let chunks = self.chunks.map(|(_, bytes)| bytes);
        let bytes: u64 = self.sizes.into_iter().chain(chunks).map(u64::from).sum();
        match self.size(Field::Argument) {
            free @ ..=SMALL_ARGUMENT if self.stage == JobStage::Succeeded => bytes - free,
            _ => bytes,
        }
    }

    /// Returns whether the argument outlives a success.
    pub(crate) fn keeps_argument(&self) -> bool {
        self.size(Field::Argument) <= SMALL_ARGUMENT || !self.batches().is_empty()
    }

    pub(crate) fn subject(&self) -> Subject<'_> {
        Subject {
            name: &self.name,
            key: Some(&self.key),
            scope: self.scope.as_ref(),
            from: &self.from,
        }
    }

    /// `relayed` is the request if `from` is a replica that has passed it on.
    pub(crate) fn set_submitter(&mut self, from: &AppId, relayed: Option<&Relayed>) {
        let origin = relayed.map(|it| &it.origin);
        self.from = origin.map_or(from, |it| &it.from).clone();
        let user = origin.and_then(|it| it.user.clone());
        self.user = user
            .filter(|it| Some(it) != self.owner().as_ref())
            .map(Box::new);
    }

    fn owner(&self) -> Option<AppId> {
        let own = self.scope.as_ref()?;
        let at_replica = scope::at_replica(own).filter(|_| service::split(&self.name).is_some());
        scope::owner(Some(&at_replica.map_or_else(|| own.clone(), Text::new)))
    }

    /// Returns the verified user that it belongs to.
    pub(crate) fn user(&self) -> Option<AppId> {
        self.user.as_deref().cloned().or_else(|| self.owner())
    }

    /// Returns who has submitted it, if that was a service's client.
    pub(crate) fn origin(&self) -> Option<Origin> {
        service::split(&self.name).and(scope::at_replica(self.scope.as_ref()?))?;
        let (from, user) = (self.from.clone(), self.user());
        Some(Origin { from, user })
    }

    /// Returns whose `max_jobs_per_caller` it counts against.
    pub(crate) fn payer(&self) -> AppId {
        access::payer(self.scope.as_ref(), &self.from)
    }

    pub(crate) fn priority(&self) -> i32 {
        self.plan.as_ref().map_or(0, |plan| plan.priority)
    }

    pub(crate) fn start_at(&self) -> Option<u64> {
        self.plan.as_ref()?.start_at
    }

    pub(crate) fn concurrency_key(&self) -> Option<Text> {
        self.plan.as_ref()?.concurrency_key.clone()
    }

    pub(crate) fn batches(&self) -> &[Text] {
        self.plan.as_ref().map_or(&[], |plan| &plan.batches)
    }

    pub(crate) fn is_in(&self, batch: &str) -> bool {
        self.batches().iter().any(|own| own == batch)
    }

    pub(crate) fn dependency(&self) -> Option<&Dependency> {
        self.plan.as_ref()?.after.as_deref()
    }

    /// Returns the batch that it has yet to wait for.
    pub(crate) fn awaited_batch(&self) -> Option<&Text> {
        let after = self.dependency().filter(|after| !after.is_met);
        after.map(|after| &after.batch)
    }

    /// Returns its place among all jobs. It waits only for lower ones, so no cycle can form.
    pub(crate) fn order(&self, id: JobId) -> u64 {
        let inherited = self.plan.as_ref().and_then(|plan| plan.order);
        inherited.map_or(id.0, NonZeroU64::get)
    }

    pub(crate) fn ticket(&self, id: JobId) -> Ticket {
        Ticket {
            id,
            priority: self.priority(),
            key: self.concurrency_key(),
            user: self.scope.as_ref().map(scope::share),
        }
    }

    pub(crate) fn needs(&self, max_losses: u32) -> Needs {
        let failed = self.attempts.iter().rev();
        let failed =
            failed.filter(|it| matches!(it.end, Some(AttemptEnd::Failed | AttemptEnd::TimedOut)));
        Needs {
            is_suspect: self.tally().is_suspect(),
            is_solitary: self.tally().is_solitary(max_losses),
            // An operator's retry starts afresh.
            failed_on: failed
                .take(self.failures as usize)
                .map(|it| it.worker.clone())
                .collect(),
        }
    }

    pub(crate) fn current_attempt(&self) -> Option<&AttemptInfo> {
        self.attempts.last().filter(|last| last.end.is_none())
    }

    /// Returns whether the current attempt is a reservation that may never have been sent.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        let reserved = self.reservation.as_ref().zip(self.current_attempt());
        reserved.is_some_and(|(it, attempt)| it.candidate(&attempt.worker).is_some())
    }

    /// Returns the attempts that were given up, and may still be running.
    pub(crate) fn orphans(&self) -> impl Iterator<Item = &AttemptInfo> {
        use AttemptEnd::{HandedOver, Lost, TimedOut};
        let attempts = self.attempts.iter();
        attempts.filter(|it| matches!(it.end, Some(Lost | TimedOut | HandedOver)))
    }

    /// Adds the next attempt, and returns its number.
    pub(crate) fn start_attempt(&mut self, run: u64, worker: AppId, date: u64) -> u32 {
        let number = self
            .attempts
            .last()
            .map_or(1, |last| last.number.saturating_add(1));
        let attempt = AttemptInfo {
            number,
            worker,
            started_at: date,
            ended_at: None,
            end: None,
            error: None,
            error_id: None,
            _more: (),
        };
        self.push_attempt(run, attempt);
        (self.reports, self.pause) = (0, None);
        number
    }

    /// Returns what is stored for a queued job that is reserved. Any later hub must assume that its attempt was sent.
    pub(crate) fn as_if_started(&self) -> Option<Self> {
        let reservation = self
            .reservation
            .as_ref()
            .filter(|_| self.stage == JobStage::Queued)?;
        let (first, mut record) = (reservation.workers.first()?, self.clone());
        record.start_attempt(reservation.run, first.app.clone(), reservation.date);
        (record.stage, record.via_gateway) = (JobStage::Running, first.via_gateway);
        Some(record)
    }

    /// Adds an attempt that this run of the hub makes, and forgets the oldest.
    fn push_attempt(&mut self, run: u64, attempt: AttemptInfo) {
        let previous = self.run.replace(run);
        let last = self.attempts.last().filter(|_| previous != self.run);
        let ended = last.map(|last| (last.number, previous));
        let mut attempts = Vec::from(std::mem::take(&mut self.attempts));
        attempts.drain(..attempts.len().saturating_sub(HISTORY - 1));
        let oldest = attempts.first().map_or(0, |first| first.number);
        let runs = self.earlier_runs.iter().copied().chain(ended);
        self.earlier_runs = runs.filter(|(last, _)| *last >= oldest).collect();
        attempts.reserve_exact(1);
        attempts.push(attempt);
        self.attempts = attempts.into();
    }

    /// Returns the run of the hub that made an attempt.
    pub(crate) fn run_of(&self, number: u32) -> Option<u64> {
        let earlier = self.earlier_runs.iter().find(|(last, _)| number <= *last);
        earlier.map_or(self.run, |(_, run)| *run)
    }

    /// Returns whether the last attempt that has run to an end was lost.
    pub(crate) fn has_lost_worker(&self) -> bool {
        let mut ends = self.attempts.iter().rev().filter_map(|it| it.end);
        ends.find(|end| *end != AttemptEnd::HandedOver) == Some(AttemptEnd::Lost)
    }

    pub(crate) const fn tally(&self) -> Tally {
        Tally {
            retries: self.failures,
            losses: self.losses,
            shared_losses: self.shared_losses,
        }
    }

    pub(crate) const fn set_tally(&mut self, tally: Tally) {
        (self.failures, self.losses) = (tally.retries, tally.losses);
        self.shared_losses = tally.shared_losses;
    }

    /// The update is stored in an array, so that `null` differs from none.
    pub(crate) fn progress(&self) -> Option<&Payload> {
        self.progress.as_ref()?.first()
    }

    pub(crate) fn submission(&self) -> SubmissionId {
        self.submission
            .as_deref()
            .cloned()
            .unwrap_or_else(|| (self.id.clone(), 0))
    }

    pub(crate) fn set_submission(&mut self, submission: SubmissionId) {
        self.submission = (submission != (self.id.clone(), 0)).then(|| Box::new(submission));
    }
}

/// Returns the start of an error message, for lists.
pub(crate) fn error_text(answer: &Answer) -> Option<String> {
    let why = answer.why()?;
    let error = Failure::read(answer.payload()).error;
    let text = if error.is_empty() { why } else { &error };
    Some(text[..text.floor_char_boundary(MAX_ERROR_BYTES)].to_owned())
}

/// Returns the id of an internal error, which a worker chooses.
pub(crate) fn error_id(answer: &Answer) -> Option<String> {
    let id = answer
        .why()
        .and_then(|_| Failure::read(answer.payload()).error_id)?;
    Some(id[..id.floor_char_boundary(MAX_ERROR_ID_BYTES)].to_owned())
}
