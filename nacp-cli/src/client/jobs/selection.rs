//! Selects jobs of a hub by batch, name and stage, and applies an action to them.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use nacp::{BulkAction, JobQuery, JobSelection, JobStage};
use serde::Serialize;

use super::batch::jobs;
use super::history::{FINISHED, History, UNFINISHED};
use super::lookup::JobArgs;
use super::{connect_native, title};
use crate::client::dial::{Plan, Session};
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::client::words::Words;
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::confirm::{can_confirm, confirm};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::label;

/// Which jobs are meant. A job must match every option.
#[derive(Debug, Clone, Args)]
pub(crate) struct Selector {
    /// Select the jobs of this batch
    #[arg(long, value_name = "NAME", value_parser = label::batch)]
    pub(crate) batch: Option<String>,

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
    dial: DialArgs,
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
    stages: &'static [JobStage],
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
            BulkAction::Retry | BulkAction::RetryFromStart | _ => (
                "retry",
                "retry",
                "queued",
                &[JobStage::Failed, JobStage::Aborted],
            ),
        };
        Self {
            command,
            present,
            past,
            stages,
        }
    }

    fn scope(&self) -> String {
        let stages: Vec<_> = self.stages.iter().map(|stage| stage.as_str()).collect();
        format!("`{}` is for the stages {}", self.command, stages.join(", "))
    }
}

#[derive(Serialize)]
struct Applied {
    app: Option<String>,
    dry_run: bool,
    applied: u64,
    skipped: u64,
    denied: u64,
}

/// How far a command has come.
#[derive(Default)]
struct Progress {
    app: Option<String>,
    /// The title of a single job.
    single: Option<String>,
    selection: Option<JobSelection>,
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
        if let Some(job) = job {
            progress.single = Some(narrow(&history, &verb, job, &mut query).await?);
        } else if let Some(batch) = &query.batch {
            history.existing_batch(batch).await?;
        }
        let selection = JobSelection::new(&query, action);
        let mut is_dry = args.dry_run;
        if must_ask {
            let mut count = selection.clone().dry_run();
            apply(&history, &mut count).await?;
            // Jobs that match a moment later have not been confirmed.
            is_dry = count.applied() == 0;
            if !is_dry && !confirm(&format!("{} {}?", verb.present, jobs(count.applied()))).await {
                let mut failure = Failure::interrupted(verb.command);
                failure.message = "cancelled; nothing was changed".to_owned();
                return Err(failure);
            }
        }
        let selection = if is_dry {
            selection.dry_run()
        } else {
            selection
        };
        apply(&history, progress.selection.insert(selection)).await
    });
    let ended = ended.await;
    progress.report(&verb, args.dry_run, ended, output)
}

/// Restricts a query to one job, and returns its title.
async fn narrow(
    history: &History<'_>,
    verb: &Verb,
    wanted: &str,
    query: &mut JobQuery,
) -> Result<String, Failure> {
    let job = history.find(wanted, query.name.as_deref()).await?;
    let title = title(&job.name, job.key.as_deref());
    if !verb.stages.contains(&job.stage) {
        let message = format!("{title} is in the stage {}; {}", job.stage, verb.scope());
        return Err(unchanged(verb, message));
    }
    // The key can be what permits the change.
    (query.id, query.name, query.key) = (Some(job.id), Some(job.name), job.key);
    Ok(title)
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
        let subject = self.single.clone().filter(|_| applied == 1);
        let subject = subject.unwrap_or_else(|| jobs(applied));
        let mut summary = match dry_run {
            true => format!("would {} {subject}", verb.present),
            false => format!("{} {subject}", verb.past),
        };
        for (count, word) in [(skipped, "skipped"), (denied, "denied")] {
            if count > 0 {
                summary += &format!(", {count} {word}");
            }
        }
        let failure = match (ended, self.single) {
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
                Some(Failure::new(
                    Exit::SaidNo,
                    verb.command,
                    "forbidden",
                    message,
                ))
            }
            (Ok(()), Some(title)) if applied == 0 => Some(unchanged(
                verb,
                format!("cannot {} {title} now", verb.present),
            )),
            (Ok(()), _) if dry_run => output.human(&summary).map(|()| None)?,
            (Ok(()), _) => output.word(&summary).map(|()| None)?,
        };
        let document = Applied {
            app: self.app,
            dry_run,
            applied,
            skipped,
            denied,
        };
        output.document(verb.command, document, failure.as_ref())?;
        failure.map_or(Ok(()), |failure| Err(Stop::Told(failure)))
    }
}
