use std::time::Duration;

use clap::Args;

use super::{DialArgs, duration};
use crate::target::event_name;

const EXAMPLES: &str = "\
Examples:
  nacp-cli sub                              all of the app that `serve` runs
  nacp-cli sub -t host:7420 'clock:*'       some of another one
  nacp-cli sub -n 1 clock:tick              the next one
  nacp-cli sub --idle 5s 'clock:*' 'day:*'  until 5 s have passed without any
  nacp-cli sub --format '{name} {/user/id}' 'login:*'
  nacp-cli sub --json 'clock:*' | jq .payload

Names are segments joined by `:`; in a pattern * stands for exactly one. Without
a pattern, events of nine segments or more do not come, nor those of three
segments from a TypeScript app: see --force.

With -n, a --timeout says how long to wait for so many. A broken connection is
made again, and standard error tells. So it does of a pattern that the app
refuses afterwards; the others go on, and the exit code at the end is of the
first that was lost. A template has {name}, {payload}, {app}, {pattern},
{missed}, and {/a/b} for a part of the payload (a JSON pointer).";

/// Print the events of an app as they come
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct SubArgs {
    /// Names or patterns [default: all, of up to 8 segments]
    #[arg(value_name = "PATTERN", value_parser = event_name)]
    pub(crate) patterns: Vec<String>,

    /// Stop after so many
    #[arg(short = 'n', short_alias = 'C', long, value_name = "N")]
    pub(crate) count: Option<u64>,

    /// Stop after so much silence
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) idle: Option<Duration>,

    /// Print each so
    #[arg(long, value_name = "TEMPLATE")]
    pub(crate) format: Option<String>,

    /// Send even a pattern that matches nacp:outbound:notify, which freezes a TypeScript app
    #[arg(long, hide_short_help = true)]
    pub(crate) force: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
