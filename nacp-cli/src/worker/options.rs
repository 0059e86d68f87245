//! What a worker runs, and how.

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use nacp::AppId;

use crate::client::options::DialArgs;
use crate::client::target::Place;

/// The settings of a worker, named after the arguments of `work`.
#[derive(Debug)]
pub(crate) struct Options {
    pub(crate) name: String,
    pub(crate) command: Vec<OsString>,
    pub(crate) at_most: NonZeroUsize,
    pub(crate) idle_exit: Option<Duration>,
    pub(crate) forever: bool,
    pub(crate) hubs: Vec<AppId>,
    pub(crate) finish_within: Option<Duration>,
    pub(crate) kill_after: Duration,
    pub(crate) stdout: StdoutMode,
    pub(crate) listen: Option<Place>,
    pub(crate) store: Option<PathBuf>,
    pub(crate) dial: DialArgs,
}

/// How a program's standard output becomes the result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum StdoutMode {
    /// JSON if it parses, null if it is empty, otherwise as for text. A bare number that would be spelled otherwise, such as 1.10, is text.
    #[default]
    Auto,
    /// One JSON value; anything else fails the job.
    Json,
    /// A string without the final newline, or bytes if it is not UTF-8.
    Text,
    /// Appended to the log; the result is null.
    Log,
}
