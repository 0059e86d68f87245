//! The command that a worker runs, and its environment.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::{Options, StdoutMode};
use crate::client::config::Secret;
use crate::error::failure::Failure;
use crate::value::Json;
use crate::value::template::{ExpandError, Template};

/// A validated command line, with the settings that apply to each run of it.
#[derive(Debug)]
pub(super) struct Program {
    pub(super) job: String,
    pub(super) path: PathBuf,
    pub(super) stdout: StdoutMode,
    pub(super) kill_after: Duration,
    arguments: Vec<Template>,
    private_variables: Vec<OsString>,
}

impl Program {
    /// Checks the command up front: a worker that cannot run it would fail every queued job.
    pub(super) fn new(options: &Options, secret: Option<&Secret>) -> Result<Self, Failure> {
        let words = options.command.iter().map(|word| Template::parse(word));
        let mut words = words
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| Failure::usage(error.to_string()))?;
        let name = words.first().and_then(Template::literal);
        let name = name
            .ok_or_else(|| Failure::usage("the program's name must not contain a placeholder"))?;
        let path = which::which(name).map_err(|_| not_found(name))?;
        let private = env::vars_os().filter(|(name, value)| is_private(name, value, secret));
        Ok(Self {
            job: options.name.clone(),
            path,
            stdout: options.stdout,
            kill_after: options.kill_after,
            arguments: words.split_off(1),
            private_variables: private.map(|(name, _)| name).collect(),
        })
    }

    /// Adds the arguments of one job to `command`, and removes the worker's own environment variables.
    pub(super) fn configure(
        &self,
        command: &mut Command,
        argument: &Json,
    ) -> Result<(), ExpandError> {
        let has_fields = self.arguments.iter().any(|word| word.literal().is_none());
        let json = if has_fields {
            argument.to_string()
        } else {
            String::new()
        };
        for template in &self.arguments {
            command.arg(template.expand(&json)?);
        }
        for name in &self.private_variables {
            command.env_remove(name);
        }
        Ok(())
    }
}

fn not_found(name: &OsStr) -> Failure {
    let failure = Failure::usage(format!("cannot find an executable `{}`", name.display()));
    let here = Path::new(".").join(name);
    if which::which(&here).is_ok() {
        return failure.hint(format!(
            "name a program in the current folder as `{}`",
            here.display()
        ));
    }
    failure.hint("no shell is involved: give the program and each argument as separate words")
}

/// Comparing values finds the credential under any name, such as a context's `auth-env`.
fn is_private(name: &OsStr, value: &OsStr, secret: Option<&Secret>) -> bool {
    name.to_ascii_uppercase()
        .as_encoded_bytes()
        .starts_with(b"NACP_")
        || name == "CREDENTIALS_DIRECTORY"
        || secret.is_some_and(|secret| !value.is_empty() && value == secret.reveal())
}
