//! Sends a signal to a job, and checks its effect.

use nacp::hub::{JobRecord, JobStage};
use nacp::jobs::{JobInfo, Signal};
use nacp::{AppId, MessageId};
use serde::Serialize;
use tokio::time::Instant;

use super::history::{History, NO_SUCH_JOB, lacks_history};
use super::{Job, SHORT_ID, ambiguous, is_native, no_such_job, scheduling};
use crate::client::dial::{Plan, Session};
use crate::error::exit::Exit;
use crate::error::failure::Failure;

const ALREADY_FINISHED: &str = "already-finished";

/// The job that a command has addressed.
#[derive(Serialize)]
pub(crate) struct Steered<'a> {
    app: Option<String>,
    job: &'a str,
    #[serde(skip)]
    name: Option<&'a str>,
    #[serde(flatten)]
    pub(crate) found: Option<Job>,
    /// The job's outcome, if it has ended and the app has reported how.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stage: Option<JobStage>,
    /// The warning for a resumed job that still cannot start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) still_delayed: Option<String>,
}

impl<'a> Steered<'a> {
    pub(crate) const fn new(job: &'a str, name: Option<&'a str>) -> Self {
        Self {
            app: None,
            job,
            name,
            found: None,
            stage: None,
            still_delayed: None,
        }
    }

    pub(crate) async fn connect(
        &mut self,
        session: &Session,
        deadline: Instant,
    ) -> Result<AppId, Failure> {
        let app = session.connect(deadline).await?;
        self.app = Some(app.as_str().to_owned());
        Ok(app)
    }

    fn already_finished(&self, command: &'static str) -> Failure {
        let title = self.found.as_ref().map_or_default(Job::title);
        let message = match self.stage {
            Some(JobStage::Aborted) => format!("{title} has already been aborted"),
            Some(stage) => format!("{title} has already {stage}"),
            None => format!("{title} has already ended"),
        };
        Failure::new(Exit::SaidNo, command, ALREADY_FINISHED, message)
            .hint("`nacp-cli result` returns its outcome")
    }

    pub(crate) fn summary(&self, done: &str) -> String {
        match &self.found {
            Some(job) => format!("{done} {}", job.title()),
            None => "delivered; other implementations do not report the effect".to_owned(),
        }
    }
}

pub(crate) async fn carry_out(
    name: &'static str,
    signal: Signal,
    session: &Session,
    plan: &Plan,
    deadline: Instant,
    app: &AppId,
    steered: &mut Steered<'_>,
) -> Result<(), Failure> {
    if !is_native(session, app) {
        return send(name, signal, session, deadline, app, steered.job).await;
    }
    let history = History {
        command: name,
        session,
        plan,
        app: app.clone(),
        follows: false,
    };
    let controlling = async { Ok(control(&history, signal, deadline, steered).await) };
    session.answer(name, deadline, controlling).await?
}

/// Finds and signals a job. Fails if it has ended, unless both the signal and its outcome are an abort.
async fn control(
    history: &History<'_>,
    signal: Signal,
    deadline: Instant,
    steered: &mut Steered<'_>,
) -> Result<(), Failure> {
    let History {
        command,
        session,
        app,
        ..
    } = history;
    let (is_abort, is_resume) = (signal == Signal::Abort, signal == Signal::Resume);
    let (id, record) = match locate(history, steered).await {
        Ok(found) => found,
        Err(failure) => return Err(history.suggest_option(failure, steered.job).await),
    };
    steered.stage = record.as_ref().and_then(outcome);
    let mut is_late = steered.stage.is_some();
    if !is_late {
        let key = record.as_ref().and_then(|record| record.key.as_deref());
        let controlling = session.node.control_job(app, &id, key, signal);
        match session.answer(command, deadline, controlling).await {
            Ok(stage) => steered.stage = stage,
            // It has ended since the lookup.
            Err(failure) if failure.kind() == Some("not-found") => is_late = true,
            Err(failure) => return Err(failure),
        }
        if let Some(record) = record.as_ref().filter(|_| is_late) {
            steered.stage = history.refresh(record).await?.as_ref().and_then(outcome);
        }
        if let Some(record) = record.as_ref().filter(|_| is_resume) {
            // The job has been resumed, whether or not it can be read again.
            let current = history.refresh(record).await.ok().flatten();
            steered.still_delayed = current.as_ref().and_then(scheduling::still_delayed);
        }
    }
    match steered.stage {
        Some(JobStage::Aborted) if is_abort => Ok(()),
        None if !is_late => Ok(()),
        Some(_) | None => Err(steered.already_finished(command)),
    }
}

/// Sets the job that was found, and returns its id and, at a hub, its record.
async fn locate(
    history: &History<'_>,
    steered: &mut Steered<'_>,
) -> Result<(MessageId, Option<JobRecord>), Failure> {
    match history.find_to_control(steered.job, steered.name).await {
        Ok(record) => {
            steered.found = Some(Job::of_record(record.clone()));
            return Ok((record.id.clone(), Some(record)));
        }
        // A hub's history omits the jobs that its own app runs.
        Err(failure) if lacks_history(&failure) || failure.reason == NO_SUCH_JOB => {}
        Err(failure) => return Err(failure),
    }
    let mut jobs = history.unfinished().await?;
    jobs.retain(|job| steered.name.is_none_or(|name| name == job.name));
    let job = pick(history.command, &history.app, &jobs, steered.job)?;
    steered.found = Some(Job::new(job));
    Ok((job.id.clone(), None))
}

fn outcome(record: &JobRecord) -> Option<JobStage> {
    record.stage.is_finished().then_some(record.stage)
}

/// Sends a plain signal, which is all that other implementations support.
async fn send(
    name: &'static str,
    signal: Signal,
    session: &Session,
    deadline: Instant,
    app: &AppId,
    request: &str,
) -> Result<(), Failure> {
    let id = MessageId::new(request);
    let id = id.map_err(|error| Failure::usage(format!("invalid request id: {error}")))?;
    let sending = async {
        let sent = session.node.signal(app, id, signal).await;
        Ok(sent.map_err(|error| error.to_string()))
    };
    let lost = |reason: String| {
        let message = format!("the signal was not delivered: {reason}");
        Failure::new(Exit::LinkLost, name, "transport-error", message)
    };
    let sent = session.answer(name, deadline, sending).await?;
    sent.map_err(lost)
}

/// Finds a job by its key, else by the end of its id, else by its name.
fn pick<'a>(
    command: &'static str,
    app: &AppId,
    jobs: &'a [JobInfo],
    wanted: &str,
) -> Result<&'a JobInfo, Failure> {
    let rules: [fn(&JobInfo, &str) -> bool; 3] = [
        |job, wanted| job.key.as_deref() == Some(wanted),
        |job, wanted| wanted.len() >= SHORT_ID && job.id.to_text().ends_with(wanted),
        |job, wanted| job.name == wanted,
    ];
    for is_meant in rules {
        let mut meant = jobs.iter().filter(|job| is_meant(job, wanted));
        match (meant.next(), meant.count()) {
            (None, _) => {}
            (Some(job), 0) => return Ok(job),
            (Some(_), _) => return Err(ambiguous(command, wanted)),
        }
    }
    Err(no_such_job(command, app, "unfinished job", wanted))
}
