use std::time::Duration;

use clap::Args;

use super::{DialArgs, duration};
use crate::target::event_name;

const EXAMPLES: &str = "\
Examples:
  nacp-cli sub                              all events of the test server
  nacp-cli sub -t host:7420 'clock:*'       matching events of another app
  nacp-cli sub -n 1 clock:tick              the next one
  nacp-cli sub --idle 5s 'clock:*' 'day:*'  until 5 s pass without an event
  nacp-cli sub --format '{name} {/user/id}' 'login:*'
  nacp-cli sub --json 'clock:*' | jq .payload

Names are segments joined by `:`; in a pattern, * matches exactly one segment.
The default patterns omit events with nine or more segments, and those with
three segments from a TypeScript app: see --force.

With -n, --timeout limits the total wait. Reconnects are automatic and noted on
standard error. If the app refuses a resubscription, the other patterns
continue, and the first such failure sets the exit code.

Templates support {name}, {payload}, {app}, {pattern}, {missed}, and JSON
pointers into the payload, such as {/a/b}.";

/// Subscribe to an app's events and print them
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct SubArgs {
    /// Names or patterns [default: all, of up to 8 segments]
    #[arg(value_name = "PATTERN", value_parser = event_name)]
    pub(crate) patterns: Vec<String>,

    /// Stop after N events
    #[arg(short = 'n', short_alias = 'C', long, value_name = "N")]
    pub(crate) count: Option<u64>,

    /// Stop after this long without an event
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) idle: Option<Duration>,

    /// Format each event with a template
    #[arg(long, value_name = "TEMPLATE")]
    pub(crate) format: Option<String>,

    /// Send even a pattern that matches nacp:outbound:notify, which freezes a TypeScript app
    #[arg(long, hide_short_help = true)]
    pub(crate) force: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
