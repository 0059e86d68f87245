//! Finds, describes and controls the jobs of a hub or worker.

pub(crate) mod batch;
pub(crate) mod control;
pub(crate) mod history;
pub(crate) mod lookup;
pub(crate) mod options;
pub(crate) mod record;
pub(crate) mod scheduling;
pub(crate) mod selection;
pub(crate) mod waiting;

use std::time::Duration;

use nacp::AppId;
use nacp::hub::{JobRecord, JobStage};
use nacp::jobs::{JobInfo, JobState};
use serde::Serialize;
use tokio::time::Instant;

use crate::client::dial::Session;
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;
use crate::ui::meter::rough;
use crate::ui::output::Output;
use crate::value;
use history::NO_SUCH_JOB;

/// The number of trailing digits by which an id is shown.
const SHORT_ID: usize = 8;

pub(crate) const HEAD: [&str; 7] = ["JOB", "NAME", "KEY", "FROM", "AGE", "STATE", "PROGRESS"];

/// A job as `NApp.jobs` lists it.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Job {
    id: String,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    from: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    age_ms: u64,
    #[serde(flatten)]
    state: JobState,
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<serde_json::Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) quarantined: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) wait_reason: Option<String>,
}

pub(crate) async fn connect_native(
    command: &'static str,
    session: &Session,
    deadline: Instant,
) -> Result<AppId, Failure> {
    let app = session.connect(deadline).await?;
    if is_native(session, &app) {
        return Ok(app);
    }
    let message = format!("{app} uses another implementation, and does not list its jobs");
    Err(Failure::new(Exit::SaidNo, command, "foreign", message))
}

fn is_native(session: &Session, app: &AppId) -> bool {
    let link = session.node.link(app);
    link.is_some_and(|link| link.is_native)
}

fn ambiguous(command: &'static str, wanted: &str) -> Failure {
    Failure::new(
        Exit::SaidNo,
        command,
        "ambiguous",
        format!("several jobs match {}", escaped(wanted)),
    )
    .hint("use the id in the first column of `nacp-cli jobs`, or a key and --name if their names differ")
}

pub(crate) fn no_such_job(command: &'static str, app: &AppId, kind: &str, wanted: &str) -> Failure {
    Failure::new(
        Exit::SaidNo,
        command,
        NO_SUCH_JOB,
        format!("no {kind} {} is visible at {app}", escaped(wanted)),
    )
    .hint("`nacp-cli jobs` lists them; at a hub, --all includes finished jobs")
}

/// Returns how messages refer to a job.
pub(crate) fn title(name: &str, key: Option<&str>) -> String {
    key.map_or_else(|| escaped(name), |key| escaped(format!("{name} {key}")))
}

/// Describes a state in the terms of a hub's stages. JSON and CSV have the state's own name.
pub(super) fn state_text(state: JobState) -> String {
    match state {
        JobState::Runs => JobStage::Running.to_string(),
        JobState::Waits { place } => format!("{}, position {place}", JobStage::Queued),
        JobState::Paused | JobState::Away | JobState::Ended | _ => state.to_string(),
    }
}

fn short_id(id: &str) -> String {
    escaped(id.get(id.len().saturating_sub(SHORT_ID)..).unwrap_or(id))
}

impl Job {
    pub(crate) fn new(job: &JobInfo) -> Self {
        Self {
            id: job.id.to_text().into(),
            name: job.name.clone(),
            key: job.key.clone(),
            from: job.from.as_str().to_owned(),
            user: job.user.clone(),
            age_ms: job.age_ms,
            state: job.state,
            quarantined: job.quarantined.clone(),
            wait_reason: job.wait_reason.clone(),
            progress: job.progress.as_ref().map(value::shown),
        }
    }

    fn of_record(job: JobRecord) -> Self {
        let state = if job.stage == JobStage::Running {
            JobState::Runs
        } else if job.stage == JobStage::Paused {
            JobState::Paused
        } else if job.stage.is_finished() {
            JobState::Ended
        } else {
            JobState::Waits {
                place: job.place.unwrap_or(1),
            }
        };
        Self {
            id: job.id.to_text().into(),
            name: job.name,
            key: job.key,
            from: job.from.as_ref().map_or("", AppId::as_str).to_owned(),
            user: job.user,
            age_ms: job
                .submitted_at
                .map_or(0, |at| record::age(at).as_millis() as u64),
            state,
            quarantined: None,
            wait_reason: job.wait_reason,
            progress: job.progress.as_ref().map(value::shown),
        }
    }

    pub(crate) fn title(&self) -> String {
        title(&self.name, self.key.as_deref())
    }

    fn progress(&self) -> String {
        let progress = self.progress.as_ref();
        progress.map_or_default(ToString::to_string)
    }

    pub(crate) fn row(&self, output: &mut Output) -> std::io::Result<()> {
        output.row(&[
            &escaped(&self.id),
            &escaped(&self.name),
            &self.key.as_deref().map_or_default(escaped),
            &escaped(&self.from),
            &self.age_ms,
            &self.state,
            &self.progress(),
            &self.wait_reason.as_deref().map_or_default(escaped),
        ])
    }

    /// In the order of [`HEAD`].
    pub(crate) fn cells(&self) -> [String; 7] {
        [
            short_id(&self.id),
            escaped(&self.name),
            self.key.as_deref().map_or_default(escaped),
            // A user's app ids are often random.
            escaped(self.user.as_ref().unwrap_or(&self.from)),
            rough(Duration::from_millis(self.age_ms)),
            match self.quarantined {
                Some(_) => "quarantined".to_owned(),
                None => state_text(self.state),
            },
            self.progress(),
        ]
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_job_is_shown_with_its_user() {
        let info = serde_json::json!({"id": "1", "name": "scan", "from": "a", "user": "user:ann", "ageMs": 0, "state": "runs"});
        let job = super::Job::new(&nacp::Payload::new(&info).unwrap().decode().unwrap());
        assert_eq!(job.cells()[3], "user:ann");
        let json = serde_json::json!(job);
        assert_eq!([&json["from"], &json["user"]], ["a", "user:ann"]);
    }

    #[test]
    fn a_quarantined_job_is_distinguished_from_a_paused_one() {
        let info = serde_json::json!({"id": "1", "name": "scan", "from": "a", "ageMs": 0, "state": "paused", "quarantined": "crashed"});
        let job = super::Job::new(&nacp::Payload::new(&info).unwrap().decode().unwrap());
        assert_eq!(job.cells()[5], "quarantined");
        let json = serde_json::json!(job);
        assert_eq!(
            [&json["state"], &json["quarantined"]],
            ["paused", "crashed"]
        );
    }
}
