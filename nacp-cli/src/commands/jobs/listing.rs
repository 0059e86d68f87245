//! `jobs` with a filter or `--watch`.

use std::collections::HashMap;
use std::io::{self, IsTerminal};
use std::time::Duration;

use indicatif::ProgressDrawTarget;
use nacp::hub::{JobQuery, JobStage};
use serde::Serialize;
use terminal_size::terminal_size_of;
use tokio::time::sleep;

use super::JobsArgs;
use crate::client::jobs::history::{History, PAGE, UNFINISHED, lacks_history};
use crate::client::jobs::record::{CSV_HEAD, HEAD, Record};
use crate::error::failure::{Failure, Stop};
use crate::ui::meter::{Meter, live_text};
use crate::ui::output::{Format, Output, table};

const WATCH_INTERVAL: Duration = Duration::from_secs(1);
const WATCH_LIMIT: usize = 100;

/// The characters of a key that fit an 80-column table.
const NARROW_KEY: usize = 18;

#[derive(Debug, PartialEq, Serialize)]
struct Listing {
    app: String,
    jobs: Vec<Record>,
    truncated: bool,
}

/// The meters of the running jobs, by id.
type Meters = HashMap<String, Meter>;

pub(super) async fn run(
    mut history: History<'_>,
    args: &JobsArgs,
    output: &mut Output,
) -> Result<(), Stop> {
    let mut listing = Listing::fetch(&history, args).await?;
    if output.format() == Format::Csv {
        output.plain(CSV_HEAD)?;
    }
    let mut meters = Meters::new();
    if !args.watch {
        return Ok(listing.print(&mut meters, output)?);
    }
    history.follows = true;
    let is_live = output.is_human() && output.notes().has_progress() && io::stdout().is_terminal();
    let screen = is_live
        .then(|| live_text(ProgressDrawTarget::stdout(), "{msg}"))
        .filter(|screen| !screen.is_hidden());
    let mut previous = None;
    loop {
        match &screen {
            Some(screen) => screen.set_message(listing.frame(&mut meters, output.width())),
            None if previous.as_ref() != Some(&listing) => listing.print(&mut meters, output)?,
            None => {}
        }
        previous = Some(listing);
        sleep(WATCH_INTERVAL).await;
        listing = Listing::fetch(&history, args).await?;
    }
}

async fn query(
    history: &History<'_>,
    args: &JobsArgs,
    stages: &[JobStage],
    limit: usize,
) -> Result<Vec<Record>, Failure> {
    let mut query = JobQuery::default();
    query.stages = stages.to_vec();
    query.name.clone_from(&args.name);
    query.batch.clone_from(&args.batch);
    query.max_age_ms = args
        .since
        .and_then(|since| since.as_millis().try_into().ok());
    Ok(history
        .list(query, limit)
        .await?
        .into_iter()
        .map(Record::from)
        .collect())
}

/// Lists running jobs first: they are the oldest, so a long queue would hide them.
async fn unfinished(
    history: &History<'_>,
    args: &JobsArgs,
    limit: usize,
) -> Result<Vec<Record>, Failure> {
    let [running, waiting @ ..] = UNFINISHED;
    match query(history, args, &[running], limit).await {
        Ok(mut jobs) => {
            jobs.extend(query(history, args, &waiting, limit - jobs.len()).await?);
            Ok(jobs)
        }
        Err(failure) if lacks_history(&failure) && args.batch.is_none() => {
            let jobs = history.unfinished().await?.into_iter();
            Ok(jobs
                .filter(|job| args.name.as_ref().is_none_or(|name| *name == job.name))
                .map(Record::from)
                .collect())
        }
        Err(failure) => Err(failure),
    }
}

impl Listing {
    async fn fetch(history: &History<'_>, args: &JobsArgs) -> Result<Self, Failure> {
        let limit = args
            .limit
            .map_or(if args.watch { WATCH_LIMIT } else { PAGE }, usize::from);
        let wanted = limit.saturating_add(1);
        let mut jobs = if args.failed {
            query(history, args, &[JobStage::Failed], wanted).await?
        } else if args.all || args.since.is_some() || !args.stage.is_empty() {
            query(history, args, &args.stage, wanted).await?
        } else {
            unfinished(history, args, wanted).await?
        };
        let truncated = jobs.len() > limit;
        jobs.truncate(limit);
        Ok(Self {
            app: history.app.as_str().to_owned(),
            jobs,
            truncated,
        })
    }

    fn table(&self, meters: &mut Meters, width: usize) -> Vec<String> {
        let mut previous = std::mem::take(meters);
        let rows = self.jobs.iter().map(|job| {
            if job.stage != JobStage::Running {
                return job.cells(&mut Meter::default());
            }
            job.cells(
                meters
                    .entry(job.id.clone())
                    .or_insert_with_key(|id| previous.remove(id).unwrap_or_default()),
            )
        });
        let mut rows: Vec<_> = rows.collect();
        // Where space is short, progress and errors matter most. The first column still identifies the job.
        for [_, _, key, .., worker, _] in &mut rows {
            if width < 100 {
                worker.clear();
            }
            if width < 140 && key.chars().count() > NARROW_KEY {
                *key = key.chars().take(NARROW_KEY - 1).chain(['…']).collect();
            }
        }
        table(HEAD, rows.into_iter(), width)
    }

    fn print(&self, meters: &mut Meters, output: &mut Output) -> io::Result<()> {
        if output.is_human() {
            self.table(meters, output.width())
                .iter()
                .try_for_each(|line| output.human(line))?;
        }
        self.jobs.iter().try_for_each(|job| job.row(output))?;
        if self.truncated {
            output.notes().warning(format_args!(
                "more than {} jobs match; --limit lists more",
                self.jobs.len()
            ));
        } else if self.jobs.is_empty() {
            output.notes().note("no matching jobs");
        }
        output.document("job-history", self, None)
    }

    /// Returns as much of the table as fits the terminal.
    fn frame(&self, meters: &mut Meters, width: usize) -> String {
        let height = terminal_size_of(io::stdout()).map_or(24, |(_, height)| usize::from(height.0));
        let mut lines = self.table(meters, width);
        lines.truncate(height.saturating_sub(2));
        lines.push(format!(
            "matching jobs: {}{} (Ctrl-C quits)",
            self.jobs.len(),
            if self.truncated { "+" } else { "" }
        ));
        lines.join("\n")
    }
}
