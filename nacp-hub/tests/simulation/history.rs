//! The output of a simulation: what users, handlers, the network and the disks have observed.

use std::fmt;

use nacp_jobs::{Failure, Interrupted, JobStage, Outcome};
use nacp_link::{LinkState, Undelivered};
use nacp_proto::{MessageId, Payload};

use crate::scenario::{Action, Boundary, Host, Key};
use crate::stored::Record;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Entry {
    /// The position in the history.
    pub(crate) seq: usize,
    pub(crate) at: u64,
    pub(crate) host: Host,
    /// Counts the starts of the host's process.
    pub(crate) boot: u32,
    pub(crate) fact: Fact,
}

impl Entry {
    pub(crate) fn same_process(&self, other: &Self) -> bool {
        (self.host, self.boot) == (other.host, other.boot)
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:>6} {}#{} {:?}",
            self.at, self.host, self.boot, self.fact
        )
    }
}

/// A run is named by the position of its [`Fact::Started`], and a call by its index in the scenario.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Fact {
    Did(Action),
    /// With each listed job, and why it is quarantined.
    Booted(Vec<(Key, Option<String>)>),
    Exited(Option<Boundary>),
    Link(Host, LinkState),

    Sent {
        call: usize,
        worker: Host,
    },
    Accepted {
        call: usize,
    },
    Part {
        call: usize,
        step: u64,
        number: Option<u64>,
        missed: Option<u64>,
        is_repeat: bool,
    },
    Created {
        call: usize,
        is_created: bool,
    },
    /// An operator's abort of the job with this key has been answered with its outcome.
    Steered(String, JobStage),
    AbortConfirmed {
        call: usize,
    },
    Finished {
        call: usize,
        reply: Reply,
        missed_parts: Option<u64>,
    },

    /// A request has arrived, perhaps as a duplicate. `mode` is that of a marked resubmission.
    Received {
        call: usize,
        request: MessageId,
        mode: Option<String>,
    },
    SupersedeReceived(Key),
    /// `call` and `request` are those that created the job.
    Started {
        run: usize,
        call: usize,
        request: MessageId,
        step: u64,
    },
    Checkpointed {
        run: usize,
        step: u64,
    },
    Input {
        run: usize,
        call: usize,
        number: u64,
    },
    /// The worker has applied an abort to the job that this request created.
    Aborted(MessageId),
    Interrupted {
        run: usize,
        reason: Interrupted,
    },
    Ended {
        run: usize,
        end: End,
    },
    Stored(Key, Record),
    /// A commit has changed or deleted the hub's job with this number.
    HubStored(u64, Option<Box<crate::hub::Stored>>),
    /// Follows the changed jobs of each commit, if the hub has plans.
    HubCommitted(Box<crate::hub::State>),
    Archive(crate::hub::archive::Step),
    Attempt {
        run: usize,
        job: u64,
        number: u32,
        is_plain: bool,
    },
    /// The store has rejected the write of a hub that is no longer active.
    Fenced,
    Written {
        is_ok: bool,
        is_healthy: bool,
    },
}

/// How a handler ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Succeeded,
    Failed,
    Declined,
    Stopped,
    Undecodable,
}

/// How a call ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    /// With the result of this run.
    Ok(usize),
    /// With the error of this run.
    Failed(usize),
    /// With the error's kind, or else its `whyNotOk`.
    Error(String),
    Unanswered(Undelivered),
    NoWorker,
}

/// Returns the run that a result names. A large result is an array that starts with it.
pub(crate) fn run_of(result: &Payload) -> Option<usize> {
    let first = result.items().next();
    first.as_ref().unwrap_or(result).decode().ok()
}

impl Reply {
    pub(crate) fn of(outcome: &Outcome) -> Self {
        match outcome {
            Outcome::Response {
                outcome: nacp_proto::Outcome::NotOk { why },
                payload,
                ..
            } => {
                let (failure, why): (Failure, _) = (
                    payload.decode().unwrap_or_default(),
                    why.as_deref().unwrap(),
                );
                match (failure.kind, failure.error.parse()) {
                    (Some(kind), _) => Self::error(&kind),
                    (None, Ok(run)) => Self::Failed(run),
                    _ if failure.is_unavailable && why != "limit-reached" => {
                        Self::error("unavailable")
                    }
                    _ => Self::error(why),
                }
            }
            Outcome::Response { payload, .. } => Self::Ok(run_of(payload).unwrap()),
            Outcome::Unanswered(reason) => Self::Unanswered(*reason),
            Outcome::TimedOutAfterRefusal(_) => Self::Unanswered(Undelivered::Timeout),
            Outcome::NoWorker => Self::NoWorker,
            other => panic!("unknown outcome: {other:?}"),
        }
    }

    pub(crate) fn error(kind: &str) -> Self {
        Self::Error(kind.to_owned())
    }

    pub(crate) fn is(&self, kind: &str) -> bool {
        matches!(self, Self::Error(found) if found == kind)
    }
}
