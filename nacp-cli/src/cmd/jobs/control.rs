//! `pause`, `resume`, `abort` and `signal`.

use nacp::{AppId, JobInfo, JobRecord, JobStage, MessageId, Signal};
use serde::Serialize;
use tokio::time::Instant;

use super::history::{History, NO_SUCH_JOB, lacks_history};
use super::{Job, SHORT_ID, ambiguous, is_native, no_such_job};
use crate::args::{SignalArgs, SteerArgs, Words};
use crate::argument::argument;
use crate::dial::{Plan, Session};
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::Output;

const ALREADY_FINISHED: &str = "already-finished";

/// The job that a command has addressed.
#[derive(Serialize)]
struct Steered<'a> {
    app: Option<String>,
    job: &'a str,
    #[serde(skip)]
    name: Option<&'a str>,
    #[serde(flatten)]
    found: Option<Job>,
    /// The job's outcome, if it has ended and the app has reported how.
    #[serde(skip_serializing_if = "Option::is_none")]
    stage: Option<JobStage>,
}

#[derive(Serialize)]
struct Signalled<'a> {
    #[serde(flatten)]
    steered: Steered<'a>,
    /// The 0.1 name of `job`.
    request: &'a str,
    kind: &'static str,
    delivered: bool,
}

pub(crate) async fn signal(
    args: SignalArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let mut words = Words::with_data(&args.job, args.data.as_deref(), args.last.as_deref())?;
    // The 0.1 form, `signal ID KIND`. It is unambiguous, since these words are not JSON.
    let kind =
        (words.data).take_if(|word| matches!(*word, "normal" | "pause" | "resume" | "abort"));
    let words = words.or_data(args.data_option.as_deref())?;
    let plan = Plan::new(&args.dial, words.target.as_ref())?;
    let signal = match (kind, words.data) {
        (None | Some("normal"), data) => {
            Signal::Normal(argument(data, plan.timeout, interrupt).await?)
        }
        (Some("pause"), None) => Signal::Pause,
        (Some("resume"), None) => Signal::Resume,
        (Some("abort"), None) => Signal::Abort,
        _ => return Err(Failure::usage("only a normal signal carries data").into()),
    };
    let mut steered = Steered::new(words.name, args.name.as_deref());
    let signal_kind = signal.kind();
    let deadline = plan.deadline();
    let sending = Session::once("signal", &plan, interrupt, async |session| {
        let app = steered.connect(session, deadline).await?;
        match carry_out(
            "signal",
            signal.clone(),
            session,
            &plan,
            deadline,
            &app,
            &mut steered,
        )
        .await
        {
            // The 0.1 form promises delivery only, and needs no permission to list jobs.
            Err(failure)
                if kind.is_some() && matches!(&*failure.reason, NO_SUCH_JOB | "unauthorized") =>
            {
                let (notes, why) = (output.notes(), &failure.message);
                notes.warning(format_args!("the signal may have no effect: {why}"));
                send("signal", signal, session, deadline, &app, words.name).await
            }
            Err(failure) if kind.is_some() && failure.reason == ALREADY_FINISHED => {
                let (notes, why) = (output.notes(), &failure.message);
                notes.warning(format_args!("the signal has no effect: {why}"));
                Ok(())
            }
            ended => ended,
        }
    });
    let ended = sending.await;
    match (&ended, kind) {
        (Ok(()), Some(_)) => output.human("delivered")?,
        (Ok(()), None) => output.word(steered.summary("signalled"))?,
        (Err(_), _) => {}
    }
    let signalled = Signalled {
        steered,
        request: words.name,
        kind: signal_kind,
        delivered: ended.is_ok(),
    };
    output.document("signal", signalled, ended.as_ref().err())?;
    ended.map_err(Stop::Told)
}

/// Pauses, resumes or aborts a job. `name` is the command and `done` its past participle.
pub(crate) async fn steer(
    (name, done): (&'static str, &'static str),
    args: SteerArgs,
    signal: Signal,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let words = Words::new(&args.job, args.last.as_deref())?;
    let plan = &Plan::new(&args.dial, words.target.as_ref())?;
    let mut steered = Steered::new(words.name, args.name.as_deref());
    let is_abort = signal == Signal::Abort;
    let deadline = plan.deadline();
    let sending = Session::once(name, plan, interrupt, async |session| {
        let app = steered.connect(session, deadline).await?;
        carry_out(name, signal, session, plan, deadline, &app, &mut steered).await
    });
    let ended = sending.await;
    if ended.is_ok() {
        if is_abort && steered.found.is_some() && steered.stage.is_none() {
            let warning =
                "the job has ended, but the app does not report whether it finished first";
            output.notes().warning(warning);
        }
        output.word(steered.summary(done))?;
    }
    output.document(name, steered, ended.as_ref().err())?;
    ended.map_err(Stop::Told)
}

impl<'a> Steered<'a> {
    const fn new(job: &'a str, name: Option<&'a str>) -> Self {
        Self {
            app: None,
            job,
            name,
            found: None,
            stage: None,
        }
    }

    async fn connect(&mut self, session: &Session, deadline: Instant) -> Result<AppId, Failure> {
        let app = session.connect(deadline).await?;
        self.app = Some(app.as_str().to_owned());
        Ok(app)
    }

    fn already_finished(&self, command: &'static str) -> Failure {
        let title = self.found.as_ref().map(Job::title).unwrap_or_default();
        let message = match self.stage {
            Some(JobStage::Aborted) => format!("{title} has already been aborted"),
            Some(stage) => format!("{title} has already {stage}"),
            None => format!("{title} has already ended"),
        };
        Failure::new(Exit::SaidNo, command, ALREADY_FINISHED, message)
            .hint("`nacp-cli result` returns its outcome")
    }

    fn summary(&self, done: &str) -> String {
        match &self.found {
            Some(job) => format!("{done} {}", job.title()),
            None => "delivered; other implementations do not report the effect".to_owned(),
        }
    }
}

async fn carry_out(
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
    let is_abort = signal == Signal::Abort;
    let (id, record) = locate(history, steered).await?;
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
        // A hub up to 0.2.1 does not report the outcome of an abort either.
        if let Some(record) = &record
            && steered.stage.is_none()
            && (is_late || is_abort)
        {
            steered.stage = history.refresh(record).await?.as_ref().and_then(outcome);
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
