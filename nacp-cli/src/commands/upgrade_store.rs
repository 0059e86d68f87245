//! Converts a job store of nacp 0.2.0, for programs that are built without that ability.

use std::path::PathBuf;

use clap::Args;
use nacp::store::JobStore;
use serde::Serialize;

use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli upgrade-store jobs.redb   while its worker is stopped

Only a file that was last opened by nacp 0.2.0 needs this, and repeating it does
no harm. The file is verified first, and converted in place. It keeps its jobs
if this command is killed. Earlier releases cannot open it afterwards, so keep a
copy if you may go back.";

/// Convert a worker's job store of nacp 0.2.0
#[derive(Debug, Clone, Args)]
#[command(hide = true, after_long_help = EXAMPLES)]
pub(crate) struct UpgradeStoreArgs {
    /// The file that the worker passes to JobStore::open
    #[arg(value_name = "FILE")]
    path: PathBuf,
}

#[derive(Serialize)]
struct Report<'a> {
    path: &'a str,
}

pub(crate) fn run(args: &UpgradeStoreArgs, output: &mut Output) -> Result<(), Stop> {
    // `open` alone would create a file under a mistyped name.
    JobStore::verify(&args.path)
        .and_then(|()| JobStore::open(&args.path))
        .map_err(|error| Failure::local("store", error.to_string()))?;
    let path = &args.path.to_string_lossy();
    output.word(format_args!("{} has the current format", escaped(path)))?;
    Ok(output.document("upgrade-store", Report { path }, None)?)
}
