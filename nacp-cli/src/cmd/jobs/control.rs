//! `pause`, `resume`, `abort` and `signal`.

use nacp::{AppId, JobInfo, MessageId, Signal};
use serde::Serialize;
use tokio::time::Instant;

use super::history::{History, PAGE, UNFINISHED};
use super::{Job, SHORT_ID, ambiguous, is_hub, is_native, no_such_job};
use crate::args::{SignalArgs, Words};
use crate::argument::argument;
use crate::dial::{Plan, Session};
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::Output;

/// The job that a command has addressed.
#[derive(Serialize)]
struct Steered<'a> {
    app: Option<String>,
    job: &'a str,
    #[serde(flatten)]
    found: Option<Job>,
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
    let mut steered = Steered::new(words.name);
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
                if kind.is_some() && matches!(&*failure.reason, "no-such-job" | "unauthorized") =>
            {
                let (notes, why) = (output.notes(), &failure.message);
                notes.warning(format_args!("the signal may have no effect: {why}"));
                send("signal", signal, session, deadline, &app, words.name).await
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
    plan: &Plan,
    job: &str,
    signal: Signal,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let mut steered = Steered::new(job);
    let deadline = plan.deadline();
    let sending = Session::once(name, plan, interrupt, async |session| {
        let app = steered.connect(session, deadline).await?;
        carry_out(name, signal, session, plan, deadline, &app, &mut steered).await
    });
    let ended = sending.await;
    if ended.is_ok() {
        output.word(steered.summary(done))?;
    }
    output.document(name, steered, ended.as_ref().err())?;
    ended.map_err(Stop::Told)
}

impl<'a> Steered<'a> {
    const fn new(job: &'a str) -> Self {
        Self {
            app: None,
            job,
            found: None,
        }
    }

    async fn connect(&mut self, session: &Session, deadline: Instant) -> Result<AppId, Failure> {
        let app = session.connect(deadline).await?;
        self.app = Some(app.as_str().to_owned());
        Ok(app)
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
    let jobs = session.answer(name, deadline, session.node.jobs(app));
    let jobs = jobs.await?;
    // A hub's list is capped.
    let (id, job) = if jobs.len() >= PAGE && is_hub(session, app, deadline).await {
        let history = History {
            command: name,
            session,
            plan,
            app: app.clone(),
            follows: false,
        };
        let job = history.find(steered.job, None, &UNFINISHED).await?;
        (job.id.clone(), Job::of_record(job))
    } else {
        let job = pick(name, app, &jobs, steered.job)?;
        (job.id.clone(), Job::new(job))
    };
    steered.found = Some(job);
    let steering = session.node.steer(app, &id, signal);
    session.answer(name, deadline, steering).await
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
