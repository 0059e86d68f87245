//! Lists, inspects and controls the jobs of a hub or worker.

mod control;
mod history;
mod listing;
mod log;
mod record;
mod single;

use std::time::Duration;

use nacp::{AppId, JobInfo, JobRecord, JobStage, JobState};
use serde::Serialize;
use tokio::time::Instant;

use crate::args::JobsArgs;
use crate::dial::{Plan, Session};
use crate::escape::escaped;
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::meter::rough;
use crate::output::{Notes, Output, table};
use crate::value;
use history::{History, NO_SUCH_JOB, PAGE};

pub(crate) use control::{signal, steer};
pub(crate) use single::{logs, result, retry};

/// The number of trailing digits by which an id is shown.
const SHORT_ID: usize = 8;

const HEAD: [&str; 7] = ["JOB", "NAME", "KEY", "FROM", "AGE", "STATE", "PROGRESS"];

#[derive(Serialize)]
struct Listed<'a> {
    app: &'a str,
    jobs: Vec<Job>,
    /// Whether a hub may have more jobs than it lists at once.
    truncated: bool,
}

/// A job as `NApp.jobs` lists it.
#[derive(Debug, Clone, Serialize)]
struct Job {
    id: String,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    from: String,
    age_ms: u64,
    #[serde(flatten)]
    state: JobState,
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<serde_json::Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    quarantined: Option<String>,
}

pub(crate) async fn run(
    args: JobsArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::new(&args.dial, args.target.as_ref())?;
    let notes = output.notes();
    if args.needs_history() {
        return History::with("jobs", &plan, notes, interrupt, async |history| {
            listing::run(history, &args, output).await
        })
        .await;
    }
    let listing = Session::once("jobs", &plan, interrupt, async |session| {
        list(session, &plan, notes).await
    });
    let (app, jobs, truncated) = listing.await?;
    let jobs: Vec<_> = jobs.iter().map(Job::new).collect();
    output.row(&[
        &"id",
        &"name",
        &"key",
        &"from",
        &"age_ms",
        &"state",
        &"progress",
    ])?;
    for job in &jobs {
        job.row(output)?;
    }
    if jobs.is_empty() {
        notes.note(format_args!("no unfinished job is visible at {app}"));
    }
    for line in table(HEAD, jobs.iter().map(Job::cells), output.width()) {
        output.human(line)?;
    }
    for job in &jobs {
        if let Some(why) = &job.quarantined {
            let (title, why) = (job.title(), escaped(why));
            output.notes().note(format_args!(
                "{title} is quarantined: {why}; `nacp-cli resume` retries it"
            ));
        }
    }
    let app = app.as_str();
    Ok(output.document(
        "jobs",
        Listed {
            app,
            jobs,
            truncated,
        },
        None,
    )?)
}

async fn list(
    session: &Session,
    plan: &Plan,
    notes: Notes,
) -> Result<(AppId, Vec<JobInfo>, bool), Failure> {
    let deadline = plan.deadline();
    let app = connect_native("jobs", session, deadline).await?;
    let jobs = session
        .answer("jobs", deadline, session.node.jobs(&app))
        .await?;
    let truncated = jobs.len() >= PAGE && is_hub(session, &app, deadline).await;
    if truncated {
        notes.warning(format_args!(
            "only the oldest {PAGE} jobs are listed; --limit lists more"
        ));
    }
    Ok((app, jobs, truncated))
}

async fn connect_native(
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

async fn is_hub(session: &Session, app: &AppId, deadline: Instant) -> bool {
    session
        .answer("jobs", deadline, session.node.queues(app))
        .await
        .is_ok()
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
    .hint("use the id in the first column of `nacp-cli jobs`, or a key and --name")
}

fn no_such_job(command: &'static str, app: &AppId, kind: &str, wanted: &str) -> Failure {
    Failure::new(
        Exit::SaidNo,
        command,
        NO_SUCH_JOB,
        format!("no {kind} {} is visible at {app}", escaped(wanted)),
    )
    .hint("`nacp-cli jobs` lists them; at a hub, --all includes finished jobs")
}

/// Returns how messages refer to a job.
pub(super) fn title(name: &str, key: Option<&str>) -> String {
    key.map_or_else(|| escaped(name), |key| escaped(format!("{name} {key}")))
}

fn short_id(id: &str) -> String {
    escaped(id.get(id.len().saturating_sub(SHORT_ID)..).unwrap_or(id))
}

impl Job {
    fn new(job: &JobInfo) -> Self {
        Self {
            id: job.id.to_text().into(),
            name: job.name.clone(),
            key: job.key.clone(),
            from: job.from.as_str().to_owned(),
            age_ms: job.age_ms,
            state: job.state,
            quarantined: job.quarantined.clone(),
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
            age_ms: job
                .submitted_at
                .map_or(0, |at| record::age(at).as_millis() as u64),
            state,
            quarantined: None,
            progress: job.progress.as_ref().map(value::shown),
        }
    }

    fn title(&self) -> String {
        title(&self.name, self.key.as_deref())
    }

    fn progress(&self) -> String {
        let progress = self.progress.as_ref();
        progress.map_or_else(String::new, ToString::to_string)
    }

    fn row(&self, output: &mut Output) -> std::io::Result<()> {
        output.row(&[
            &escaped(&self.id),
            &escaped(&self.name),
            &self.key.as_deref().map(escaped).unwrap_or_default(),
            &escaped(&self.from),
            &self.age_ms,
            &self.state,
            &self.progress(),
        ])
    }

    /// In the order of [`HEAD`].
    fn cells(&self) -> [String; 7] {
        [
            short_id(&self.id),
            escaped(&self.name),
            self.key.as_deref().map(escaped).unwrap_or_default(),
            escaped(&self.from),
            rough(Duration::from_millis(self.age_ms)),
            match self.quarantined {
                Some(_) => "quarantined".to_owned(),
                None => self.state.to_string(),
            },
            self.progress(),
        ]
    }
}

#[cfg(test)]
mod tests {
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
