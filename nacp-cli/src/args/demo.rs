use std::path::PathBuf;

use clap::Args;

const EXAMPLES: &str = "\
Examples:
  nacp-cli demo          about ten seconds; needs no set-up

It starts a worker process on a free loopback port, probes it, and runs a job.
Meanwhile it cuts the connection, then kills and restarts the worker. It
verifies the replay and the result, and exits with 1 if either is wrong. The
worker and its temporary job store are removed at the end, also after Ctrl-C.";

/// Watch a job survive a disconnect and a crash of its worker
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct DemoArgs {
    /// Run as the demo's worker, with its job store in this folder.
    #[arg(long, hide = true, value_name = "FOLDER")]
    pub(crate) worker: Option<PathBuf>,
}
