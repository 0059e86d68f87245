//! The counts of batches.

use std::fmt;

use nacp::hub::{BatchInfo, QueueInfo};
use serde::Serialize;

use super::history::History;
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;

pub(crate) const OUTCOME_LOST: &str = "outcome-lost";

/// Returns a number with its noun.
pub(crate) fn jobs(count: u64) -> String {
    format!("{count} job{}", if count == 1 { "" } else { "s" })
}

/// Jobs by stage.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(crate) struct Counts {
    pub(crate) queued: u64,
    pub(crate) delayed: u64,
    pub(crate) paused: u64,
    pub(crate) running: u64,
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
    pub(crate) aborted: u64,
}

impl Counts {
    pub(crate) const fn unfinished(&self) -> u64 {
        let waiting = self.queued.saturating_add(self.delayed);
        waiting.saturating_add(self.paused.saturating_add(self.running))
    }

    pub(crate) const fn errors(&self) -> u64 {
        self.failed.saturating_add(self.aborted)
    }

    pub(crate) const fn finished(&self) -> u64 {
        self.succeeded.saturating_add(self.errors())
    }

    pub(crate) const fn total(&self) -> u64 {
        self.finished().saturating_add(self.unfinished())
    }
}

macro_rules! counts_from {
    ($($info:ty),+) => {$(
        impl From<&$info> for Counts {
            fn from(info: &$info) -> Self {
                Self {
                    queued: info.queued,
                    delayed: info.delayed,
                    paused: info.paused,
                    running: info.running,
                    succeeded: info.succeeded,
                    failed: info.failed,
                    aborted: info.aborted,
                }
            }
        }
    )+};
}

counts_from!(BatchInfo, QueueInfo);

/// Lists the stages that have jobs.
impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stages = [
            (self.succeeded, "succeeded"),
            (self.failed, "failed"),
            (self.aborted, "aborted"),
            (self.running, "running"),
            (self.paused, "paused"),
            (self.delayed, "delayed"),
            (self.queued, "queued"),
        ];
        let used = stages.iter().filter(|(count, _)| *count > 0);
        let parts: Vec<_> = used.map(|(count, it)| format!("{count} {it}")).collect();
        if parts.is_empty() {
            return f.write_str("no jobs");
        }
        f.write_str(&parts.join(", "))
    }
}

impl History<'_> {
    /// Returns the counts of one batch or of the newest, for each job name.
    pub(crate) async fn batches(&self, batch: Option<&str>) -> Result<Vec<BatchInfo>, Failure> {
        self.persist(async || self.session.node.batches(&self.app, batch).await)
            .await
    }

    /// Returns the counts of a batch, and fails if it has no jobs.
    pub(crate) async fn existing_batch(&self, batch: &str) -> Result<Vec<BatchInfo>, Failure> {
        let batches = self.batches(Some(batch)).await?;
        if batches.is_empty() {
            let message = format!("no batch {} is visible at {}", escaped(batch), self.app);
            let failure = Failure::new(Exit::SaidNo, self.command, "no-such-batch", message);
            return Err(failure.hint("`nacp-cli queues` lists the batches"));
        }
        Ok(batches)
    }
}
