//! What a hub does once its store has written or read.

use nacp_link::{Answer, Requested, RunningId};
use nacp_proto::{AppId, Text};

use super::attempts::Mark;
use super::deferred::Lane;
use super::requests::batches::PageReader;
use super::requests::reports::LogReader;
use super::scheduler::Limiter;
use crate::ids::{JobId, ReaderId};
use crate::owner::controls::{Operator, PendingControl};
use crate::record::Verdict;

/// What follows a commit.
#[derive(Debug)]
pub(super) enum Commit {
    Accept(JobId),
    Abort(JobId),
    /// The number of an attempt, or its reservation.
    Start(Mark),
    /// A start that counts against a rate, and when it was assigned.
    Paced(Box<Limiter>, u64),
    /// With the attempt number.
    Overdue(JobId, u32),
    /// With the verdict that the job had been given, which an abort can still change.
    Finish(JobId, Verdict, Answer),
    Respond(Operator, Answer),
    /// With the report that has brought it, and when.
    Checkpoint(JobId, RunningId, u64),
    Control(JobId, PendingControl),
    /// An attempt key that a worker may forget, with the job name if the attempt may still be running.
    Release(AppId, Text, Option<Text>),
}

impl Commit {
    /// Returns whether these accept jobs, and otherwise only respond, as to `NApp.enqueue`.
    pub(super) fn only_accept(commits: &[Self]) -> bool {
        let mut others = commits.iter().filter(|it| !matches!(it, Self::Respond(..)));
        let is_accept = |it: &Self| matches!(it, Self::Accept(_));
        others.next().is_some_and(is_accept) && others.all(is_accept)
    }

    pub(super) fn into_operator(self) -> Option<Operator> {
        if let Self::Respond(operator, _) | Self::Control(_, PendingControl { operator, .. }) = self
        {
            Some(operator)
        } else {
            None
        }
    }
}

/// What a read is for.
#[derive(Debug)]
pub(super) enum Read {
    Inputs {
        job: JobId,
        number: u32,
        /// Whether the job [moves](super::Store::relocate) with them.
        moves: bool,
    },
    /// The inputs of a job that is reserved under this mark.
    Reserved {
        job: JobId,
        mark: Mark,
        moves: bool,
    },
    Outcome {
        reader: ReaderId,
        job: JobId,
        why: Option<Text>,
        parts: u64,
    },
    Log(Box<LogReader>),
    Page(Box<PageReader>),
    /// The records of archived jobs, and the lane that waits for them.
    Records(Vec<JobId>, Option<Lane>),
    /// The log that a report appends to.
    Report(JobId, u32, Box<Requested>),
}

impl Read {
    pub(super) fn into_operator(self) -> Option<Operator> {
        match self {
            Self::Log(reader) => Some(reader.operator),
            Self::Page(reader) => Some(reader.operator),
            Self::Inputs { .. }
            | Self::Reserved { .. }
            | Self::Outcome { .. }
            | Self::Records(..)
            | Self::Report(..) => None,
        }
    }
}
