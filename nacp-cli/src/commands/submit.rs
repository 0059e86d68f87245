//! Submits a batch of jobs to a hub.

mod roster;
mod source;
mod tables;
mod upload;
mod wait;

use std::path::PathBuf;

use clap::Args;
use nacp::proto::{Headers, UnknownFields};
use serde::Serialize;

use crate::client::dial::Plan;
use crate::client::jobs::batch::{Counts, jobs};
use crate::client::jobs::history::History;
use crate::client::jobs::options::SchedulingArgs;
use crate::client::options::DialArgs;
use crate::client::words::Words;
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::items::{Layout, TableOptions};
use crate::value::label;
use roster::Roster;
use source::{Reading, Source};
use upload::Tally;

const EXAMPLES: &str = "\
Examples:
  nacp-cli submit summarize files.jsonl --batch june --job-key '{path}' --wait
  find data -name '*.csv' | nacp-cli submit summarize - --lines --batch june
  nacp-cli submit summarize files.csv --batch june --job-key '{path}'

Each line of JSON Lines, element of a JSON array, or row of a .csv or .tsv file
is the argument of one job, and has at most 16 MiB. A file or a table is checked
first: if a line is invalid, nothing is submitted. Any other pipe is submitted
as it arrives.

Repeating the command is safe while the hub retains the jobs. It creates only
the missing ones and replaces no failure, in any order of the lines. Without
--job-key, keys are derived from the arguments and the name given with --batch.
A job that exists keeps its result and options, also if another batch has
created it. --concurrency-key takes placeholders, as --job-key does.

The exit code is 1 if a key is in use with another argument or, with --wait, if
the hub has lost one of its jobs or results, or any of this name in the batch
has failed or was aborted.

Ctrl-C leaves the jobs running. The command waits two minutes for a hub that
restarts. --timeout replaces that, and limits the time between two outcomes.";

/// Submit a job for each line of a file
#[derive(Debug, Clone, Args)]
#[command(
    after_long_help = EXAMPLES,
    override_usage = "nacp-cli submit [OPTIONS] [TARGET] <NAME> <FILE>"
)]
pub(crate) struct SubmitArgs {
    /// The job name
    name: String,

    /// JSON Lines, a JSON array, CSV or TSV; - for standard input
    file: PathBuf,

    /// The last of three words, of which the first is a target.
    #[arg(hide = true)]
    last: Option<PathBuf>,

    /// The name of the batch [default: generated]
    #[arg(long, value_name = "NAME", value_parser = label::batch)]
    batch: Option<String>,

    /// Each job's idempotency key, such as '{path}'
    ///
    /// {field} and {field.inner} insert fields of the argument. With --lines, {line} inserts the line.
    #[arg(long, value_name = "TEMPLATE")]
    job_key: Option<String>,

    /// Submit each line as a string
    #[arg(long, conflicts_with = "input", hide_short_help = true)]
    lines: bool,

    /// Submit each NUL-terminated string, as from `find -print0`
    #[arg(short = '0', long, conflicts_with = "input", hide_short_help = true)]
    null: bool,

    /// The format of the file [default: detected]
    ///
    /// A file whose only line is an array is read as an array, unless this is jsonl.
    #[arg(long, value_name = "FORMAT", hide_short_help = true)]
    input: Option<Layout>,

    /// The table's first row names its columns
    ///
    /// This is needed unless a key names a column, or the first column has a name such as id, name or path.
    #[arg(long, conflicts_with_all = ["lines", "null"], hide_short_help = true)]
    header: bool,

    /// The table has no header, and these columns
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', conflicts_with_all = ["lines", "null", "header"], hide_short_help = true)]
    columns: Option<Vec<String>>,

    /// Submit even the rows that look like totals, units or notes
    #[arg(long, conflicts_with_all = ["lines", "null"], hide_short_help = true)]
    all_rows: bool,

    /// Make an empty batch if the input has no jobs
    ///
    /// Jobs can then be submitted with --after it. It succeeds at once, unless it has an --after of its own.
    #[arg(long, hide_short_help = true)]
    allow_empty: bool,

    /// Show the progress until the jobs have finished
    #[arg(long)]
    wait: bool,

    #[command(flatten)]
    scheduling: SchedulingArgs,

    #[command(flatten)]
    dial: DialArgs,
}

#[derive(Serialize)]
struct Submitted<'a> {
    app: Option<String>,
    name: &'a str,
    batch: &'a str,
    #[serde(flatten)]
    tally: Tally,
    /// With `--wait`, the last counts of the batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    jobs: Option<Counts>,
}

pub(crate) async fn run(
    mut args: SubmitArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let second = args.last.as_ref().map(|_| args.file.to_string_lossy());
    let words = Words::new(&args.name, second.as_deref())?;
    let plan = Plan::new(&args.dial, words.target.as_ref())?;
    let layout = args.lines.then_some(Layout::Lines).or(args.input);
    let layout = args.null.then_some(Layout::Nul).or(layout);
    let path = args.last.as_ref().unwrap_or(&args.file);
    let concurrency_key = args.scheduling.concurrency_key.take();
    let reading = Reading::new(
        path,
        layout,
        TableOptions {
            has_header: args.header,
            columns: args.columns.take(),
            has_only_data: args.all_rows,
        },
        args.job_key.as_deref(),
        concurrency_key.as_deref(),
    )?;
    let input = reading.name();
    let notes = output.notes();
    let source = interrupt
        .guard("input", Source::open(reading, notes))
        .await?;
    let batch = (args.batch.clone()).unwrap_or_else(|| source.batch_name(words.name));
    let mut submitted = Submitted {
        app: None,
        name: words.name,
        batch: &batch,
        tally: Tally::default(),
        jobs: None,
    };
    let mut is_uploaded = false;
    let ended = History::with("submit", &plan, notes, interrupt, async |history| {
        submitted.app = Some(history.app.as_str().to_owned());
        let options = args.scheduling.to_options().batch(&batch);
        let mut headers = Headers::new();
        UnknownFields::Refuse.set_in(&mut headers);
        let submitter = (history.session.node).submitter(&history.app, words.name, options);
        let mut submitter = submitter.headers(headers);
        if args.batch.is_none() {
            // The generated name changes with the file, and the keys must not.
            submitter = submitter.key_prefix("");
        }
        if args.allow_empty {
            submitter = submitter.allow_empty();
        }
        let (tally, mut roster) = (&mut submitted.tally, args.wait.then(Roster::new));
        upload::run(&history, submitter, source, tally, roster.as_mut(), notes).await?;
        is_uploaded = true;
        output.word(format_args!("batch {}: {tally}", escaped(&batch)))?;
        if tally.existing > 0 {
            output.word(kept(&batch, args.scheduling.priority))?;
        }
        tally.check_conflicts(notes)?;
        if tally.stored() == 0 && !args.allow_empty {
            notes.warning(format_args!("{input} has no jobs; nothing was submitted"));
            if args.batch.is_some() && !args.wait {
                notes.note("--allow-empty creates the batch, so that other jobs can wait for it");
            }
        }
        if let Some(roster) = roster {
            let own = (tally.stored() > 0).then(|| roster.review()).transpose()?;
            let mut awaited = wait::Awaited::new(&batch, words.name, own, &args);
            let counts = submitted.jobs.insert(Counts::default());
            awaited.wait(&history, counts, notes).await?;
            output.word(format_args!("batch {}: {counts}", escaped(&batch)))?;
            awaited.check(counts, notes)?;
        }
        Ok(())
    })
    .await;
    let failure = match ended {
        Ok(()) => None,
        Err(Stop::Failed(mut failure)) => {
            args.scheduling.explain(&mut failure);
            Some(submitted.explain(failure, is_uploaded))
        }
        Err(stop) => return Err(stop),
    };
    output.document("submit", submitted, failure.as_ref())?;
    failure.map_or(Ok(()), |failure| Err(Stop::Told(failure)))
}

/// Says that the command's options have not reached the existing jobs.
fn kept(batch: &str, priority: Option<i32>) -> String {
    let remedy = priority.map(|priority| {
        let batch = escaped(batch);
        format!("; `nacp-cli priority {priority} --batch {batch}` changes those that wait")
    });
    format!(
        "existing jobs keep their results and options{}",
        remedy.unwrap_or_default()
    )
}

impl Submitted<'_> {
    /// Adds how far the command has come, and how to continue.
    fn explain(&self, mut failure: Failure, is_uploaded: bool) -> Failure {
        let is_cut = matches!(
            failure.exit,
            Exit::Interrupted | Exit::TimedOut | Exit::LinkLost
        );
        if self.app.is_none() || (is_uploaded && !is_cut) {
            return failure;
        }
        let (batch, stored) = (escaped(self.batch), jobs(self.tally.stored()));
        let state = match (is_uploaded, is_cut) {
            (true, _) => format!("the jobs of batch {batch} continue"),
            (false, true) => format!("at least {stored} submitted to batch {batch}"),
            (false, false) if self.tally.stored() == 0 => {
                failure.message += "; nothing was submitted";
                return failure;
            }
            (false, false) => format!("{stored} submitted to batch {batch}"),
        };
        failure.message += &format!("\n{state}; repeat the command to resume, which is safe");
        failure
    }
}
