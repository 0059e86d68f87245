use std::num::NonZeroUsize;
use std::time::Duration;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use nacp::JobStage;

use super::{DialArgs, duration};
use crate::target::Target;

const EXAMPLES: &str = "\
Examples:
  nacp-cli jobs host:7420                unfinished jobs, oldest first
  nacp-cli jobs --failed --since 12h     last night's failures
  nacp-cli jobs --all --name train       finished jobs too
  nacp-cli jobs --watch                  live, with progress bars

With any filter, or with --watch, jobs are listed newest first. Only a hub lists
finished jobs, attempts and workers. Other commands identify a job by its key,
by the first column, or by its name if that is unique.";

/// List the jobs of a hub or worker
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct JobsArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Include finished jobs
    #[arg(short, long)]
    pub(crate) all: bool,

    /// List only failed jobs
    #[arg(long, conflicts_with = "stage")]
    pub(crate) failed: bool,

    /// List only jobs in these stages
    #[arg(long, value_delimiter = ',', value_parser = stage(), hide_short_help = true)]
    pub(crate) stage: Vec<JobStage>,

    /// List jobs submitted within this time, finished or not
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) since: Option<Duration>,

    /// List only jobs of this name
    #[arg(long, hide_short_help = true)]
    pub(crate) name: Option<String>,

    /// List at most this many jobs [default: 1000; with --watch: 100]
    #[arg(short = 'n', long, value_name = "N", hide_short_help = true)]
    pub(crate) limit: Option<NonZeroUsize>,

    /// Refresh every second until interrupted
    #[arg(short, long)]
    pub(crate) watch: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

impl JobsArgs {
    /// Returns whether an option selects the listing in the form of the job history.
    pub(crate) const fn needs_history(&self) -> bool {
        self.all
            || self.failed
            || self.watch
            || !self.stage.is_empty()
            || self.since.is_some()
            || self.name.is_some()
            || self.limit.is_some()
    }
}

fn stage() -> impl TypedValueParser<Value = JobStage> {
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
