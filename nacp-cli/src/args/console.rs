use clap::Args;

use super::DialArgs;
use crate::target::Target;

const EXAMPLES: &str = "\
Examples:
  nacp-cli console               the app that `nacp-cli serve` runs
  nacp-cli console host:7420     another app, a gateway or a hub
  nacp-cli console --no-open     print the URL without opening a browser

The page shows jobs, links, events, handlers and dropped messages. At a hub it
adds finished jobs, attempts, logs and workers. At a gateway it lists the jobs
of up to 32 apps together, or of one that you select.

It is served on loopback while this command runs. Its URL contains a secret that
grants this command's permissions.";

/// Show an app in the browser
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ConsoleArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Port of the page; 0 picks a free port
    #[arg(long, default_value_t = 0)]
    pub(crate) port: u16,

    /// Do not open a browser
    #[arg(long)]
    pub(crate) no_open: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
