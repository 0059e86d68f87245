//! The jobs of a run, and the events that its processes record.

use serde::{Deserialize, Serialize};

pub(super) const WORKERS: [&str; 3] = ["a", "b", "c"];
pub(super) const CALLERS: [&str; 3] = ["dispatcher", "direct", "relayed"];
pub(super) const SLOTS: usize = 3;
pub(super) const STEPS: u64 = 6;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Kind {
    /// `run_any` with a key.
    Dispatched,
    /// `run_any` without a key, and not idempotent.
    Once,
    /// Sends a part for each step. This and the following kinds have a key and name their worker.
    Streaming,
    Failing,
    /// Runs until its caller aborts it.
    Aborted,
}

/// A job. Its number determines everything about it, so a restarted caller needs no other state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Id(pub(super) usize);

impl Id {
    pub(super) const fn kind(self) -> Kind {
        match self.0 % 7 {
            0 | 2 | 4 => Kind::Dispatched,
            1 => Kind::Streaming,
            3 => Kind::Failing,
            5 => Kind::Aborted,
            _ => Kind::Once,
        }
    }

    pub(super) fn worker(self) -> Option<&'static str> {
        (!matches!(self.kind(), Kind::Dispatched | Kind::Once)).then_some(WORKERS[self.0 % 3])
    }

    pub(super) fn caller(self) -> &'static str {
        CALLERS[self.worker().map_or(0, |_| 1 + self.0 % 2)]
    }

    pub(super) fn key(self) -> String {
        format!("key-{}", self.0)
    }
}

/// One execution of a handler. It is also the job's result, or the text of its failure.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) worker: String,
    pub(super) pid: u32,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Verdict {
    Succeeded(Run),
    Failed(Run),
    Aborted,
    Lost,
    Unexpected(String),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Step {
    Submitted,
    Refused,
    Accepted,
    Started {
        run: Run,
        checkpoint: u64,
    },
    Checkpointed {
        run: Run,
        checkpoint: u64,
    },
    Completed(Run),
    /// The handler has returned or was dropped.
    Stopped(Run),
    Part {
        value: u64,
        number: Option<u64>,
        missed: Option<u64>,
        is_repeat: bool,
    },
    AbortConfirmed,
    Reported(Verdict),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Event {
    Job(Id, Step),
    Fault(String),
    /// The cluster has recovered from the last fault, which kept these workers away long enough for a failover.
    Recovered {
        absent: Vec<String>,
    },
}
