//! A running command of `nacp-cli`.

use std::env;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use crate::process::{REPLY_TIMEOUT, Version};

/// A command that keeps running, and prints one JSON document per line.
pub(crate) struct Background {
    pub(crate) child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Background {
    pub(crate) fn start(command: &mut Command) -> Result<Self> {
        let mut child = command.spawn()?;
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Ok(Self { child, lines })
    }

    /// Returns the next document in which `field` has this value.
    pub(crate) async fn until(&mut self, field: &str, value: impl Into<Value>) -> Result<Value> {
        let value = value.into();
        let step = || format!("waiting for {field} {value}");
        loop {
            let line = timeout(REPLY_TIMEOUT, self.lines.next_line()).await;
            let line = line.with_context(step)??.with_context(step)?;
            let document: Value = serde_json::from_str(&line)?;
            if document[field] == value {
                return Ok(document);
            }
        }
    }

    pub(crate) async fn drain(mut self) -> Result<()> {
        let pid = self.child.id().context("it has exited")?.to_string();
        ensure!(Command::new("kill").arg(pid).status().await?.success());
        let status = timeout(REPLY_TIMEOUT, self.child.wait()).await??;
        ensure!(status.success(), "the drain ended with {status}");
        Ok(())
    }
}

/// Returns `nacp-cli` in a folder, without the user's settings.
pub(crate) fn cli(version: Version, folder: &Path) -> Result<Command> {
    let mut command = version.command("nacp-cli")?;
    command
        .current_dir(folder)
        .env_clear()
        .envs(env::var_os("PATH").map(|path| ("PATH", path)))
        .env("HOME", folder)
        .env("TMPDIR", folder);
    Ok(command)
}
