//! Prints the arguments and outcomes of many jobs.

use std::io;

use clap::Args;
use nacp::hub::{JobQuery, JobResult, JobStage};
use nacp::internal::Paging;
use serde::Serialize;

use crate::client::dial::Plan;
use crate::client::jobs::batch::{OUTCOME_LOST, jobs};
use crate::client::jobs::history::History;
use crate::client::jobs::selection::Selector;
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::csv::{cell, row, text_cell};
use crate::ui::output::{Format, Output};
use crate::value::Json;

const EXAMPLES: &str = "\
Examples:
  nacp-cli results --batch june > out.jsonl
  nacp-cli results --batch june --failed -o csv

This needs a hub. It prints a line of JSON for each job, oldest first, with its
key, name, stage, argument, and result or error. It does not wait: unfinished
jobs have neither, and standard error counts them. The exit code is 1 if the
batch or name is unknown, or a job or its outcome is withheld or lost.

In CSV, a string is written as text and any other value as JSON. An apostrophe
precedes text that a spreadsheet would read as a formula.";

const CSV_HEAD: &str = "key,name,stage,argument,result,error\n";

/// Print the arguments and results of many jobs
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ResultsArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420]
    #[arg(id = "place", value_name = "TARGET")]
    target: Option<Target>,

    #[command(flatten)]
    selector: Selector,

    #[command(flatten)]
    dial: DialArgs,
}

#[derive(Serialize)]
struct Line<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<&'static str>,
    key: Option<&'a str>,
    name: &'a str,
    stage: JobStage,
    #[serde(skip_serializing_if = "Option::is_none")]
    argument: Option<Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wait_reason: Option<&'a str>,
}

#[derive(Default)]
struct Totals {
    printed: u64,
    unfinished: u64,
    lost: u64,
    /// The members of the batch that the hub no longer has, and that have no line.
    evicted: u64,
    denied: u64,
}

pub(crate) async fn run(
    args: ResultsArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let (plan, notes) = (Plan::new(&args.dial, args.target.as_ref())?, output.notes());
    History::with("results", &plan, notes, interrupt, async |history| {
        args.selector.check(&history).await?;
        let totals = print(&history, args.selector.query(), output).await?;
        if totals.unfinished > 0 {
            let (unfinished, all) = (totals.unfinished, jobs(totals.printed));
            notes.warning(format_args!("{unfinished} of {all} not finished yet"));
        } else if totals.printed == 0 && totals.denied == 0 && totals.evicted == 0 {
            notes.note(format_args!("no such job is visible at {}", history.app));
        }
        Ok(totals.check()?)
    })
    .await
}

async fn print(
    history: &History<'_>,
    query: JobQuery,
    output: &mut Output,
) -> Result<Totals, Stop> {
    let (mut totals, format, node) = (Totals::default(), output.format(), &history.session.node);
    let mut text = String::from(if format == Format::Csv { CSV_HEAD } else { "" });
    let mut paging = Paging::default();
    while !paging.is_done {
        let query = paging.next_query(&query);
        let reading = async || node.job_results(&history.app, &query).await;
        let page = history.persist(reading).await?;
        paging.handle_results(&page);
        totals.denied = paging.denied;
        for job in &page.jobs {
            let is_finished = job.record.stage.is_finished();
            totals.printed += 1;
            totals.unfinished += u64::from(!is_finished);
            totals.lost += u64::from(is_finished && job.result.is_none());
            text += &line(job, format)?;
            text.push('\n');
        }
        output.data(std::mem::take(&mut text))?;
        if output.is_closed() && !paging.is_done {
            return Ok(totals);
        }
    }
    if paging.is_stalled {
        let message = "the hub's pages of results do not advance";
        return Err(Failure::new(Exit::Violation, "results", "malformed", message).into());
    }
    if paging.is_unknown_batch {
        let message = "the output is incomplete: the rest of the batch is gone";
        return Err(Failure::new(Exit::SaidNo, "results", OUTCOME_LOST, message).into());
    }
    totals.evicted = evicted(history, &query, paging.lost).await?;
    Ok(totals)
}

/// Returns how many of a batch's `lost` outcomes may have been in the query's stages.
async fn evicted(history: &History<'_>, query: &JobQuery, lost: u64) -> Result<u64, Failure> {
    if lost == 0 || query.stages.is_empty() {
        return Ok(lost);
    }
    let mut batches = history.batches(query.batch.as_deref()).await?;
    batches.retain(|batch| query.name.as_ref().is_none_or(|name| *name == batch.job));
    let errors = batches.iter().map(|batch| batch.lost_unsuccessful);
    let errors = errors.fold(0, u64::saturating_add).min(lost);
    let has = |stage| query.stages.contains(&stage);
    let has_errors = has(JobStage::Failed) || has(JobStage::Aborted);
    Ok(u64::from(has_errors) * errors + u64::from(has(JobStage::Succeeded)) * (lost - errors))
}

fn line(job: &JobResult, format: Format) -> io::Result<String> {
    let (record, result) = (&job.record, job.result.as_ref());
    let (result, error) = (result.filter(|_| job.why.is_none()), job.error());
    // An argument can be submitted again as it is printed, and a result reads as that of `call`.
    let argument = job.argument.as_ref().map(Json::printed);
    let result = result.map(Json::answer);
    if format == Format::Csv {
        let cells = [
            text_cell(record.key.as_deref().unwrap_or_default()),
            text_cell(&record.name),
            record.stage.to_string(),
            argument.as_ref().map_or_default(value_cell),
            result.as_ref().map_or_default(value_cell),
            text_cell(&error.unwrap_or_default()),
        ];
        return row(cells);
    }
    Ok(serde_json::to_string(&Line {
        schema: (format != Format::Human).then_some("nacp-cli/results/1"),
        key: record.key.as_deref(),
        name: &record.name,
        stage: record.stage,
        argument,
        result,
        error,
        after: record.after.as_deref(),
        wait_reason: record.wait_reason.as_deref(),
    })?)
}

fn value_cell(value: &Json) -> String {
    let json = value.to_string();
    serde_json::from_str::<String>(&json).map_or_else(|_| cell(json), |text| text_cell(&text))
}

impl Totals {
    fn check(&self) -> Result<(), Failure> {
        let failure = |reason, message| Failure::new(Exit::SaidNo, "results", reason, message);
        if self.denied > 0 {
            let message = format!("no permission to read {} of the batch", jobs(self.denied));
            return Err(failure("forbidden", message));
        }
        if self.evicted > 0 {
            let message = format!(
                "the output is incomplete: {} of the batch expired, or got evicted or deleted",
                jobs(self.evicted)
            );
            return Err(failure(OUTCOME_LOST, message).hint(
                "submit the jobs again, to a new batch if over 4096 are lost, and first `nacp-cli delete` those that were evicted; keep-results, max-results and max-result-bytes limit what the hub retains",
            ));
        }
        if self.lost > 0 {
            let message = format!("the hub has lost the outcome of {}", jobs(self.lost));
            return Err(
                failure(OUTCOME_LOST, message).hint("delete those jobs, and submit them again")
            );
        }
        Ok(())
    }
}
