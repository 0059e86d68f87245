//! Selects jobs of a hub by batch, name and stage, and applies an action to them.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use nacp::hub::{BulkAction, JobQuery, JobRecord, JobSelection, JobStage};
use serde::Serialize;

use super::batch::jobs;
use super::history::{FINISHED, History, NO_SUCH_JOB, UNFINISHED, lacks_history};
use super::lookup::JobArgs;
use super::{connect_native, no_such_job, scheduling, title};
use crate::client::dial::{Plan, Session};
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::client::words::Words;
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::confirm::{can_confirm, confirm};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::label;

pub(crate) const RETRY_NEEDS: &str =
    "retrying also needs the permission `run`, besides `control` or the job's key";

const DELETE_NEEDS: &str =
    "only the job's caller, or an app with the permission `control`, may delete it";

/// Which jobs are meant. A job must match every option.
#[derive(Debug, Clone, Args)]
pub(crate) struct Selector {
    /// Select the jobs of this batch
    #[arg(long, value_name = "NAME", value_parser = label::batch)]
    batch: Option<String>,

    /// Select the jobs of this name
    #[arg(long)]
    name: Option<String>,

    /// Select failed jobs
    #[arg(long, conflicts_with = "stage", hide_short_help = true)]
    failed: bool,

    /// Select the jobs in these stages
    #[arg(long, value_delimiter = ',', value_parser = stage(), hide_short_help = true)]
    stage: Vec<JobStage>,
}

impl Selector {
    pub(crate) fn query(&self) -> JobQuery {
        let mut query = JobQuery::default();
        query.batch.clone_from(&self.batch);
        query.name.clone_from(&self.name);
        query.stages.clone_from(&self.stage);
        query.stages.extend(self.failed.then_some(JobStage::Failed));
        query
    }

    /// Fails if the hub knows nothing of the batch or the name, which are then probably mistyped.
    pub(crate) async fn check(&self, history: &History<'_>) -> Result<(), Failure> {
        if let Some(batch) = &self.batch {
            history.existing_batch(batch).await?;
        }
        let Some(name) = &self.name else {
            return Ok(());
        };
        let (node, app) = (&history.session.node, &history.app);
        let declared = history.persist(async || node.introduce(app).await).await?;
        // A name that has left the configuration can still have jobs.
        let mut any = JobQuery::default();
        any.name = Some(name.clone());
        if declared.events.iter().any(|job| job.name == name.as_str())
            || !history.list(any, 1).await?.is_empty()
        {
            return Ok(());
        }
        let message = format!("no job named {} is visible at {app}", escaped(name));
        let failure = Failure::new(Exit::SaidNo, history.command, NO_SUCH_JOB, message);
        Err(failure.hint("`nacp-cli ls` lists the names"))
    }

    /// Returns whether it has an option that cannot accompany a single job, as a name can.
    const fn is_plural(&self) -> bool {
        self.batch.is_some() || self.failed || !self.stage.is_empty()
    }
}

pub(crate) fn stage() -> impl TypedValueParser<Value = JobStage> {
    PossibleValuesParser::new([
        "queued",
        "delayed",
        "paused",
        "running",
        "succeeded",
        "failed",
        "aborted",
    ])
    .try_map(|name| serde_json::from_value::<JobStage>(name.into()))
}

/// One job, or a selection.
#[derive(Debug, Clone, Args)]
pub(crate) struct SelectionArgs {
    /// One job's key, id or unique name, as in `nacp-cli jobs --all`
    pub(crate) job: Option<String>,

    /// The job, if the first word is a target.
    #[arg(hide = true)]
    pub(crate) last: Option<String>,

    #[command(flatten)]
    selector: Selector,

    /// Change a selection without asking
    #[arg(short, long)]
    yes: bool,

    /// Count the jobs, and change none
    #[arg(long, hide_short_help = true)]
    dry_run: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

impl SelectionArgs {
    /// Returns the arguments for a single job, unless this is a selection or a dry run.
    pub(crate) fn single(&self) -> Option<JobArgs> {
        let is_single = !self.dry_run && matches!(self.words(), Ok((_, Some(_))));
        Some(JobArgs {
            job: self.job.clone().filter(|_| is_single)?,
            last: self.last.clone(),
            name: self.selector.name.clone(),
            dial: self.dial.clone(),
        })
    }

    /// Returns the target and the single job.
    fn words(&self) -> Result<(Option<Target>, Option<&str>), Failure> {
        let (is_plural, has_name) = (self.selector.is_plural(), self.selector.name.is_some());
        let Some(first) = &self.job else {
            if is_plural || has_name {
                return Ok((None, None));
            }
            let failure = Failure::usage("no job is selected");
            return Err(failure.hint("name a job, or use --batch, --name, --failed or --stage"));
        };
        // A key such as `film:7` looks like a target, and may come with --name.
        let is_selection = is_plural || (has_name && (self.yes || self.dry_run));
        if let (true, None, Ok(target)) = (is_selection, &self.last, first.parse()) {
            return Ok((Some(target), None));
        }
        if is_plural {
            let message = "a single job cannot be combined with --batch, --failed or --stage";
            return Err(Failure::usage(message));
        }
        let words = Words::new(first, self.last.as_deref())?;
        Ok((words.target, Some(words.name)))
    }
}

/// An action, and the words for it.
struct Verb {
    command: &'static str,
    /// As in "would retry 3 jobs".
    present: &'static str,
    past: &'static str,
    /// What follows the jobs, as in "set the priority of 3 jobs to 5".
    suffix: String,
    stages: &'static [JobStage],
    /// The hint for denied jobs, if `control` is not the whole rule.
    needs: Option<&'static str>,
}

impl Verb {
    fn of(action: BulkAction) -> Self {
        let (command, present, past, stages): (_, _, _, &[_]) = match action {
            BulkAction::Abort => ("abort", "abort", "aborted", &UNFINISHED),
            BulkAction::Delete => ("delete", "delete", "deleted", &FINISHED),
            BulkAction::Prioritize(_) => (
                "priority",
                "set the priority of",
                "set the priority of",
                &[JobStage::Queued, JobStage::Delayed, JobStage::Paused],
            ),
            BulkAction::Start => (
                "start",
                "end the delay of",
                "ended the delay of",
                &[JobStage::Delayed],
            ),
            BulkAction::Retry | BulkAction::RetryFromStart | _ => (
                "retry",
                "retry",
                "queued",
                &[JobStage::Failed, JobStage::Aborted],
            ),
        };
        let (suffix, needs) = match action {
            BulkAction::Prioritize(priority) => (format!(" to {priority}"), None),
            BulkAction::Delete => (String::new(), Some(DELETE_NEEDS)),
            BulkAction::Retry | BulkAction::RetryFromStart => (String::new(), Some(RETRY_NEEDS)),
            BulkAction::Abort | BulkAction::Start | _ => (String::new(), None),
        };
        Self {
            command,
            present,
            past,
            suffix,
            stages,
            needs,
        }
    }

    fn scope(&self) -> String {
        let stages: Vec<_> = self.stages.iter().map(|stage| stage.as_str()).collect();
        let noun = if stages.len() == 1 { "stage" } else { "stages" };
        format!("`{}` is for the {noun} {}", self.command, stages.join(", "))
    }
}

#[derive(Serialize)]
struct Applied {
    app: Option<String>,
    dry_run: bool,
    applied: u64,
    skipped: u64,
    denied: u64,
    shared: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    delayed: Option<u64>,
}

/// How far a command has come.
#[derive(Default)]
struct Progress {
    app: Option<String>,
    /// A single job, as it was before the action.
    single: Option<JobRecord>,
    selection: Option<JobSelection>,
    /// The jobs that `delete` has left because they are unfinished.
    unfinished: u64,
    /// The jobs that `retry` has left delayed.
    delayed: Option<u64>,
}

/// Applies an action to a selection or to one job, and reports the counts, also after a failure.
pub(crate) async fn run(
    action: BulkAction,
    args: &SelectionArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let (verb, (target, job)) = (Verb::of(action), args.words()?);
    let mut query = args.selector.query();
    if !query.stages.is_empty() && !query.stages.iter().any(|it| verb.stages.contains(it)) {
        return Err(Failure::usage(verb.scope()).into());
    }
    let must_ask = job.is_none() && !args.yes && !args.dry_run;
    if must_ask && !can_confirm() {
        let failure = Failure::usage("a selection needs --yes, or a terminal to confirm it");
        return Err(failure.hint("--dry-run counts its jobs").into());
    }
    let plan = Plan::new(&args.dial, target.as_ref())?;
    let mut progress = Progress::default();
    let ended = Session::once(verb.command, &plan, interrupt, async |session| {
        let history = History {
            command: verb.command,
            session,
            plan: &plan,
            app: connect_native(verb.command, session, plan.deadline()).await?,
            follows: false,
        };
        progress.app = Some(history.app.as_str().to_owned());
        let found = match job {
            Some(job) => narrow(&history, &verb, job, &mut query).await.map(Some),
            None => args.selector.check(&history).await.map(|()| None),
        };
        match found {
            Err(failure) if action == BulkAction::Delete => {
                query.key = job.map(str::to_owned);
                check_unlisted(&history, &query, args.yes, failure).await?;
            }
            found => progress.single = found?,
        }
        if let Some(job) =
            job.filter(|_| action == BulkAction::Delete && !args.yes && !args.dry_run)
        {
            check_own(&history, &query, job).await?;
        }
        let mut selection = JobSelection::new(&query, action);
        if args.dry_run {
            selection = selection.dry_run();
        } else if must_ask {
            selection = ask(&history, &verb, selection).await?;
        }
        let selection = progress.selection.insert(selection);
        apply(&history, selection).await?;
        if matches!(action, BulkAction::Retry | BulkAction::RetryFromStart) && !args.dry_run {
            progress.delayed = count_delayed(&history, &query, selection.applied()).await;
        }
        if matches!(action, BulkAction::Delete) && job.is_none() {
            progress.unfinished = count_unfinished(&history, &query).await;
        }
        Ok(())
    });
    let ended = ended.await;
    progress.report(&verb, args.dry_run, ended, output)
}

/// Returns the `failure` of a lookup, unless the query can delete what no list shows: evicted keys, or a worker's outcomes.
async fn check_unlisted(
    history: &History<'_>,
    query: &JobQuery,
    is_confirmed: bool,
    failure: Failure,
) -> Result<(), Failure> {
    let is_unknown = matches!(&*failure.reason, NO_SUCH_JOB | "no-such-batch");
    let mut count = JobSelection::new(query, BulkAction::Delete).dry_run();
    if !(is_unknown || lacks_history(&failure)) || apply(history, &mut count).await.is_err() {
        return Err(failure);
    }
    let others = count.of_other_users();
    match (count.applied(), &query.key) {
        (0, Some(key)) if !is_unknown => {
            Err(no_such_job("delete", &history.app, "finished job", key))
        }
        (0, _) => Err(failure),
        (count @ 2.., Some(key)) if !is_confirmed => {
            let mut message = format!("{} have the key {}", jobs(count), escaped(key));
            if others > 0 {
                message += &format!(", {others} of other users");
            }
            let failure = Failure::new(Exit::SaidNo, "delete", "ambiguous", message);
            Err(failure.hint("choose one with --name, or delete them all with --yes"))
        }
        _ => Ok(()),
    }
}

/// Fails if deleting `wanted` would free another user's key, unless it is that job's id. Each user has keys of its own.
async fn check_own(history: &History<'_>, query: &JobQuery, wanted: &str) -> Result<(), Failure> {
    if ![&query.key, &query.name]
        .iter()
        .any(|it| it.as_deref() == Some(wanted))
    {
        return Ok(());
    }
    let mut count = JobSelection::new(query, BulkAction::Delete).dry_run();
    apply(history, &mut count).await?;
    if count.of_other_users() == 0 {
        return Ok(());
    }
    let message = format!(
        "{} is another user's job, which could then run again",
        escaped(wanted)
    );
    let failure = Failure::new(Exit::SaidNo, "delete", "ambiguous", message);
    Err(failure.hint("to delete it anyway, pass --yes; nothing was changed"))
}

/// Counts the jobs of a selection and asks for consent. Returns the selection of only those.
async fn ask(
    history: &History<'_>,
    verb: &Verb,
    selection: JobSelection,
) -> Result<JobSelection, Failure> {
    let mut count = selection.dry_run();
    apply(history, &mut count).await?;
    let confirmed = count.confirm().map_err(|error| {
        let failure = Failure::new(
            Exit::SaidNo,
            verb.command,
            "processor-rejected",
            error.to_string(),
        );
        failure.hint("--yes changes the jobs that match at that moment, without a count")
    })?;
    let mut question = format!("{} {}{}", verb.present, jobs(count.applied()), verb.suffix);
    if count.shared() > 0 {
        let shared = jobs(count.shared());
        question += &format!(", and leave {shared} to other batches");
    }
    if (count.applied() > 0 || count.shared() > 0) && !confirm(&(question + "?")).await {
        let mut failure = Failure::interrupted(verb.command);
        "cancelled; nothing was changed".clone_into(&mut failure.message);
        return Err(failure);
    }
    Ok(confirmed)
}

/// Returns 0 if the hub cannot count, as with a full store, which must not fail the deletion that makes room.
async fn count_unfinished(history: &History<'_>, query: &JobQuery) -> u64 {
    let mut count = JobSelection::new(query, BulkAction::Abort).dry_run();
    let counted = apply(history, &mut count).await;
    let counts = [count.applied(), count.skipped(), count.denied()];
    counted.map_or(0, |()| counts.into_iter().fold(0, u64::saturating_add))
}

/// Counts the delayed jobs among the `retried` ones. A failure to count must not fail the retry.
async fn count_delayed(history: &History<'_>, query: &JobQuery, retried: u64) -> Option<u64> {
    let (mut query, own) = (query.clone(), history.session.node.app_id());
    query.stages = vec![JobStage::Delayed];
    let is_own = |job: &JobRecord| job.retried_by.as_ref() == Some(own);
    history.count(query, retried, is_own).await.ok()
}

/// Restricts a query to one job, and returns that.
async fn narrow(
    history: &History<'_>,
    verb: &Verb,
    wanted: &str,
    query: &mut JobQuery,
) -> Result<JobRecord, Failure> {
    let job = history.find(wanted, query.name.as_deref()).await?;
    if !verb.stages.contains(&job.stage) {
        let message = format!(
            "{} is in the stage {}{}; {}",
            title(&job.name, job.key.as_deref()),
            job.stage,
            reason(&job),
            verb.scope()
        );
        return Err(unchanged(verb, message));
    }
    // The key can be what permits the change.
    query.key.clone_from(&job.key);
    (query.id, query.name) = (Some(job.id.clone()), Some(job.name.clone()));
    Ok(job)
}

/// Returns why a job waits, as an aside.
fn reason(job: &JobRecord) -> String {
    let why = scheduling::why(job).filter(|_| !job.stage.is_finished());
    why.map_or_default(|why| format!(" ({why})"))
}

fn unchanged(verb: &Verb, message: String) -> Failure {
    Failure::new(Exit::SaidNo, verb.command, "processor-rejected", message)
        .hint("`nacp-cli jobs --all` shows the stage of each job")
}

/// The timeout applies to each step, since a selection can have any size.
async fn apply(history: &History<'_>, selection: &mut JobSelection) -> Result<(), Failure> {
    let (session, plan) = (history.session, history.plan);
    loop {
        let step = session.node.step_selection(&history.app, selection);
        if !session
            .answer(history.command, plan.deadline(), step)
            .await?
        {
            return Ok(());
        }
    }
}

impl Progress {
    fn report(
        self,
        verb: &Verb,
        dry_run: bool,
        ended: Result<(), Failure>,
        output: &mut Output,
    ) -> Result<(), Stop> {
        let Some(selection) = self.selection else {
            return Ok(ended?);
        };
        let (applied, skipped, denied) =
            (selection.applied(), selection.skipped(), selection.denied());
        let single = (self.single).map(|job| (title(&job.name, job.key.as_deref()), reason(&job)));
        let subject = single
            .as_ref()
            .filter(|_| applied == 1)
            .map(|(title, _)| title.clone());
        let subject = subject.unwrap_or_else(|| jobs(applied)) + &verb.suffix;
        let mut summary = match dry_run {
            true => format!("would {} {subject}", verb.present),
            false => format!("{} {subject}", verb.past),
        };
        let shared = selection.shared();
        for (count, word) in [
            (shared, "left to other batches"),
            (skipped.saturating_sub(shared), "skipped"),
            (denied, "denied"),
        ] {
            if count > 0 {
                summary += &format!(", {count} {word}");
            }
        }
        let failure = match (ended, single) {
            (Err(failure), _) if dry_run || (applied == 0 && failure.exit == Exit::SaidNo) => {
                Some(failure)
            }
            (Err(mut failure), _) => {
                failure.message += &format!("; {summary} so far");
                if failure.exit != Exit::SaidNo {
                    failure.message += ", and perhaps up to 1000 more";
                }
                Some(failure)
            }
            (Ok(()), _) if denied > 0 => {
                output.human(&summary)?;
                let message = format!("no permission to {} {}", verb.present, jobs(denied));
                let failure = Failure::new(Exit::SaidNo, verb.command, "forbidden", message);
                Some(match verb.needs {
                    Some(needs) => failure.hint(needs),
                    None => failure,
                })
            }
            (Ok(()), Some((title, reason))) if applied == 0 => Some(unchanged(
                verb,
                format!("cannot {} {title} now{reason}", verb.present),
            )),
            (Ok(()), _) if dry_run => output.human(&summary).map(|()| None)?,
            (Ok(()), _) => output.word(&summary).map(|()| None)?,
        };
        if self.unfinished > 0 {
            output.notes().warning(format_args!(
                "{} not finished, and so not deleted; run `nacp-cli abort` with this selection first",
                jobs(self.unfinished)
            ));
        }
        if let Some(delayed @ 1..) = self.delayed {
            output.notes().warning(format_args!(
                "{} still delayed; `nacp-cli jobs --stage delayed` says why",
                jobs(delayed)
            ));
        }
        let document = Applied {
            app: self.app,
            dry_run,
            applied,
            skipped,
            denied,
            shared,
            delayed: self.delayed,
        };
        output.document(verb.command, document, failure.as_ref())?;
        failure.map_or(Ok(()), |failure| Err(Stop::Told(failure)))
    }
}
