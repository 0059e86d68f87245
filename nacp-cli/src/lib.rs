//! The implementation of the `nacp-cli` program.
//!
//! This library serves the binary and the fuzz targets. It has no stable API: any release may change it.
#![doc(hidden)]
#![cfg_attr(
    not(all(feature = "mcp", feature = "server")),
    allow(
        dead_code,
        reason = "shared modules have parts that only these features use"
    )
)]

mod cli;
mod client;
mod commands;
#[cfg(feature = "server")]
mod console;
mod error;
mod escape;
#[cfg(feature = "mcp")]
mod mcp;
#[cfg(test)]
mod scaling;
#[cfg(feature = "server")]
mod service;
mod ui;
mod value;
#[cfg(feature = "server")]
mod worker;

use std::process::ExitCode;

pub use value::items::{BadItem, Items, Layout, Place, TableOptions};
pub use value::template::{ExpandError, OptionName, Template};
pub use value::{Json, SyntaxError, ValueError, payload};

/// Runs the command line of this process.
pub fn run() -> ExitCode {
    #[cfg(all(unix, feature = "server"))]
    if let Some(code) = worker::supervisor::run_if_requested() {
        return code;
    }
    cli::run().into()
}
