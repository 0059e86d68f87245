//! Probe, call and watch NACP apps.

mod args;
mod argument;
mod cleanup;
mod cmd;
mod config;
mod dial;
mod escape;
mod exit;
mod failure;
mod http;
mod input;
mod interrupt;
mod job_key;
mod keys;
mod latency;
mod log;
mod meter;
mod missed;
mod output;
mod password;
mod reasons;
mod run;
#[cfg(test)]
mod scaling;
mod service;
mod store_file;
mod target;
mod toml_text;
mod usage;
mod value;

use std::process::ExitCode;

use clap::Parser;

use crate::args::Args;

fn main() -> ExitCode {
    #[cfg(unix)]
    if let Some(code) = cmd::work::supervisor::run_if_requested() {
        return code;
    }
    match Args::try_parse() {
        Ok(args) => run::run(args).into(),
        Err(error) => usage::answer(error).into(),
    }
}
