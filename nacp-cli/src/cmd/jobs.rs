//! The jobs of an app, and how to steer them.

use std::time::Duration;

use nacp::proto::{AppId, MessageId, Signal};
use nacp::{JobInfo, JobState};
use serde::Serialize;
use tokio::time::Instant;

use crate::args::{JobsArgs, SignalArgs, Words};
use crate::argument::argument;
use crate::dial::{Plan, Session};
use crate::escape::escaped;
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::{Output, table};
use crate::value;

/// So many digits at the end of an id tell it from others.
const SHORT_ID: usize = 8;

const HEAD: [&str; 7] = ["JOB", "NAME", "KEY", "FROM", "AGE", "STATE", "PROGRESS"];

#[derive(Serialize)]
struct Listed<'a> {
    app: &'a str,
    jobs: Vec<Job>,
}

/// A job as it is shown.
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

/// What has been done to a job.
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

pub(crate) async fn run(
    args: JobsArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::new(&args.dial, args.target.as_ref())?;
    let listing = Session::once("jobs", &plan, interrupt, async |session| {
        list(session, &plan).await
    });
    let (app, jobs) = listing.await?;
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
        let notes = output.notes();
        notes.note(format_args!(
            "no job that you may see runs or waits at {app}"
        ));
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
    Ok(output.document("jobs", Listed { app, jobs }, None)?)
}

async fn list(session: &Session, plan: &Plan) -> Result<(AppId, Vec<JobInfo>), Failure> {
    let deadline = plan.deadline();
    let app = session.connect(deadline).await?;
    if !is_native(session, &app) {
        let message =
            format!("{app} is an app of another implementation, and does not list its jobs");
        return Err(Failure::new(Exit::SaidNo, "jobs", "foreign", message));
    }
    let listing = session.node.jobs(&app);
    let jobs = session.answer("jobs", deadline, listing).await?;
    Ok((app, jobs))
}

fn is_native(session: &Session, app: &AppId) -> bool {
    let link = session.node.link(app);
    link.is_some_and(|link| link.is_native)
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
        (Ok(()), None) => output.word(steered.summary("told"))?,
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

/// Does something to a job; `name` is the command's, `done` what has happened then.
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
        carry_out(name, signal, session, deadline, &app, &mut steered).await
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
            None => "delivered; an app of another implementation does not say what comes of it"
                .to_owned(),
        }
    }
}

async fn carry_out(
    name: &'static str,
    signal: Signal,
    session: &Session,
    deadline: Instant,
    app: &AppId,
    steered: &mut Steered<'_>,
) -> Result<(), Failure> {
    if !is_native(session, app) {
        return send(name, signal, session, deadline, app, steered.job).await;
    }
    let jobs = session.answer(name, deadline, session.node.jobs(app));
    let jobs = jobs.await?;
    let job = pick(name, app, &jobs, steered.job)?;
    steered.found = Some(Job::new(job));
    let steering = session.node.steer(app, &job.id, signal);
    session.answer(name, deadline, steering).await
}

/// A foreign peer knows no more than signals for requests.
async fn send(
    name: &'static str,
    signal: Signal,
    session: &Session,
    deadline: Instant,
    app: &AppId,
    request: &str,
) -> Result<(), Failure> {
    let id = MessageId::new(request);
    let id = id.map_err(|error| Failure::usage(format!("the id of the request: {error}")))?;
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

/// The job that a text names: by its key, its id or the end of that, or its name.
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
            (Some(_), more) => {
                let message = format!("{} jobs are called {}", more + 1, escaped(wanted));
                let failure = Failure::new(Exit::SaidNo, command, "ambiguous", message);
                return Err(failure.hint("say which by its id: `nacp-cli jobs`"));
            }
        }
    }
    let message = format!(
        "no job {} that you may see runs or waits at {app}",
        escaped(wanted)
    );
    let failure = Failure::new(Exit::SaidNo, command, "no-such-job", message);
    Err(failure.hint("`nacp-cli jobs` lists them"))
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

    /// What people call it.
    fn title(&self) -> String {
        let name = escaped(&self.name);
        match &self.key {
            Some(key) => format!("{name} {}", escaped(key)),
            None => name,
        }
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
        let start = self.id.len().saturating_sub(SHORT_ID);
        let id = self.id.get(start..).unwrap_or(&self.id);
        [
            escaped(id),
            escaped(&self.name),
            self.key.as_deref().map(escaped).unwrap_or_default(),
            escaped(&self.from),
            age(Duration::from_millis(self.age_ms)),
            match self.quarantined {
                Some(_) => "quarantined".to_owned(),
                None => self.state.to_string(),
            },
            self.progress(),
        ]
    }
}

/// In its two largest units.
fn age(age: Duration) -> String {
    let text = humantime::format_duration(Duration::from_secs(age.as_secs())).to_string();
    let units: Vec<_> = text.split(' ').take(2).collect();
    units.join(" ")
}

#[cfg(test)]
mod tests {
    use super::age;
    use std::time::Duration;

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

    #[test]
    fn an_age_has_two_units_at_most() {
        assert_eq!(age(Duration::from_millis(900)), "0s");
        assert_eq!(age(Duration::from_secs(93_784)), "1day 2h");
    }
}
