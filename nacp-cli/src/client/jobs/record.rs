//! A job of the history, as JSON, CSV and a table row.

use std::io;
use std::time::{Duration, Instant, UNIX_EPOCH};

use nacp::hub::{AttemptEnd, AttemptInfo, JobRecord, JobStage};
use nacp::jobs::{JobInfo, JobState};
use serde::Serialize;

use super::scheduling::Scheduling;
use super::short_id;
use crate::escape::escaped;
use crate::ui::meter::{Meter, rough};
use crate::ui::output::Output;
use crate::value;

pub(crate) const HEAD: [&str; 8] = [
    "JOB", "NAME", "KEY", "AGE", "STAGE", "TRY", "WORKER", "DETAIL",
];

pub(crate) const CSV_HEAD: &str = "id,name,key,from,stage,submitted_at_ms,finished_at_ms,attempt,worker,progress,error,aborted_by,retried_by,wait_reason,after";

#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Record {
    pub(crate) id: String,
    name: String,
    key: Option<String>,
    from: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    pub(crate) stage: JobStage,
    place: Option<u64>,
    submitted_at_ms: Option<u64>,
    finished_at_ms: Option<u64>,
    retry_at_ms: Option<u64>,
    progress: Option<serde_json::Value>,
    error: Option<String>,
    aborted_by: Option<String>,
    retried_by: Option<String>,
    wait_reason: Option<String>,
    #[serde(flatten)]
    scheduling: Scheduling,
    attempts: Vec<Attempt>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Attempt {
    number: u32,
    worker: String,
    started_at_ms: u64,
    ended_at_ms: Option<u64>,
    end: Option<AttemptEnd>,
    error: Option<String>,
}

impl From<JobRecord> for Record {
    fn from(job: JobRecord) -> Self {
        let attempt = |attempt: AttemptInfo| Attempt {
            number: attempt.number,
            worker: attempt.worker.as_str().to_owned(),
            started_at_ms: attempt.started_at,
            ended_at_ms: attempt.ended_at,
            end: attempt.end,
            error: attempt.error,
        };
        Self {
            scheduling: Scheduling::from(&job),
            id: job.id.to_text().into(),
            name: job.name,
            key: job.key,
            from: job.from.map(|app| app.as_str().to_owned()),
            user: job.user,
            stage: job.stage,
            place: job.place,
            submitted_at_ms: job.submitted_at,
            finished_at_ms: job.finished_at,
            // Before the first attempt, the hub repeats the start time here.
            retry_at_ms: job.retry_at.filter(|_| !job.attempts.is_empty()),
            progress: job.progress.as_ref().map(value::shown),
            error: job.error,
            aborted_by: job.aborted_by.map(|app| app.as_str().to_owned()),
            retried_by: job.retried_by.map(|app| app.as_str().to_owned()),
            wait_reason: job.wait_reason,
            attempts: job.attempts.into_iter().map(attempt).collect(),
        }
    }
}

impl From<JobInfo> for Record {
    fn from(job: JobInfo) -> Self {
        let (stage, place) = match job.state {
            JobState::Waits { place } => (JobStage::Queued, Some(place)),
            JobState::Paused => (JobStage::Paused, None),
            JobState::Runs | JobState::Away | JobState::Ended | _ => (JobStage::Running, None),
        };
        Self {
            id: job.id.to_text().into(),
            name: job.name,
            key: job.key,
            from: Some(job.from.as_str().to_owned()),
            user: job.user,
            stage,
            place,
            submitted_at_ms: None,
            finished_at_ms: None,
            retry_at_ms: None,
            progress: job.progress.as_ref().map(value::shown),
            error: job.quarantined,
            aborted_by: None,
            retried_by: None,
            wait_reason: job.wait_reason,
            scheduling: Scheduling::default(),
            attempts: Vec::new(),
        }
    }
}

impl Record {
    /// Returns the cells under [`HEAD`].
    pub(crate) fn cells(&self, meter: &mut Meter) -> [String; 8] {
        let last = self.attempts.last();
        [
            short_id(&self.id),
            escaped(&self.name),
            cell(self.key.as_ref()),
            cell(self.submitted_at_ms.map(age).map(rough)),
            self.stage.to_string(),
            cell(last.map(|attempt| attempt.number)),
            cell(last.map(|attempt| &attempt.worker)),
            cell(self.detail(meter)),
        ]
    }

    fn detail(&self, meter: &mut Meter) -> Option<String> {
        let retried = self
            .retried_by
            .as_ref()
            .map(|app| format!("retried by {app}"));
        // An app id is no news, whereas a principal's jobs come from many, and a service's come through its replicas.
        let is_relayed = nacp::internal::split_service(&self.name).is_some();
        let user = (self.user.iter()).filter(|it| is_relayed || it.starts_with("user:"));
        let user = user.map(|it| format!("of {it}"));
        let mut parts = Vec::from_iter(self.status(meter).into_iter().chain(retried).chain(user));
        let reason = self.wait_reason.as_deref();
        parts.extend(self.scheduling.phrases(self.stage.is_finished(), reason));
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    fn status(&self, meter: &mut Meter) -> Option<String> {
        if self.stage == JobStage::Aborted
            && let Some(app) = &self.aborted_by
        {
            return Some(format!("aborted by {app}"));
        }
        if self.stage == JobStage::Delayed {
            return self.attempts.last()?.error.clone();
        }
        if self.error.is_some() || self.stage.is_finished() {
            return self.error.clone();
        }
        if let Some(place) = self.place {
            return Some(format!("position {place}"));
        }
        let progress = self.progress.as_ref()?;
        meter
            .render(progress, Instant::now(), 10)
            .or_else(|| Some(progress.to_string()))
    }

    /// Writes the row under [`CSV_HEAD`].
    pub(crate) fn row(&self, output: &mut Output) -> io::Result<()> {
        let last = self.attempts.last();
        output.row(&[
            &escaped(&self.id),
            &escaped(&self.name),
            &cell(self.key.as_ref()),
            &cell(self.from.as_ref()),
            &self.stage,
            &cell(self.submitted_at_ms),
            &cell(self.finished_at_ms),
            &cell(last.map(|attempt| attempt.number)),
            &cell(last.map(|attempt| &attempt.worker)),
            &cell(self.progress.as_ref()),
            &cell(self.error.as_ref()),
            &cell(self.aborted_by.as_ref()),
            &cell(self.retried_by.as_ref()),
            &cell(self.wait_reason.as_ref()),
            &cell(self.scheduling.after.as_ref()),
        ])
    }
}

/// Returns the time since a Unix timestamp, or zero if the app's clock is ahead.
pub(crate) fn age(unix_ms: u64) -> Duration {
    UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .saturating_sub(Duration::from_millis(unix_ms))
}

fn cell(value: Option<impl ToString>) -> String {
    value.map_or_default(|value| escaped(value.to_string()))
}
