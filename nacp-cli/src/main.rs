//! Probe, call and watch NACP apps.

mod cli;
mod client;
mod commands;
mod console;
mod error;
mod escape;
mod mcp;
#[cfg(test)]
mod scaling;
mod service;
mod ui;
mod value;
mod worker;

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(unix)]
    if let Some(code) = worker::supervisor::run_if_requested() {
        return code;
    }
    cli::run().into()
}
