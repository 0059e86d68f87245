//! The rules of a request over HTTP (specification, section 21).
//!
//! Internal to this workspace, and not covered by semantic versioning.

pub mod json;
mod problem;
mod visitor;

use nacp_link::Answer;
use nacp_proto::{Payload, Text};

use crate::failure::Failure;
use crate::wire::status::JobState;
pub use problem::Problem;
pub use visitor::Visitor;

/// What an HTTP request asks of a handler.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "internal")]
pub enum Verb {
    /// Runs a call or a job.
    Post {
        /// The `Idempotency-Key`.
        key: Option<Text>,
        /// Whether the client prefers not to wait for a keyed job.
        is_async: bool,
    },
    /// Reads the state or the outcome of the job with this key.
    Get(Option<Text>),
    /// Aborts the job with this key.
    Delete(Option<Text>),
    /// Any other method.
    Other,
}

/// How a request is served, from [`Endpoint::plan_visit`](crate::Endpoint::plan_visit).
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::exhaustive_enums, reason = "internal")]
pub enum Plan {
    /// The response is known.
    Reply(Reply),
    /// The job has failed.
    Failure(StoredFailure),
    /// A [`Visitor`] must send this.
    Send(Errand),
}

/// The retained failure of a job. Reading it takes time in proportion to its size, so that is left to the driver, outside its lock.
#[derive(Debug, Clone, PartialEq)]
pub struct StoredFailure {
    pub(crate) answer: Answer,
    /// Whether the request is a DELETE.
    pub(crate) is_abort: bool,
}

impl StoredFailure {
    /// Returns the response.
    ///
    /// # Errors
    ///
    /// Fails unless the request repeats the abort that has ended the job.
    pub fn into_reply(self) -> Result<Reply, Problem> {
        let mut problem = Problem::of(&self.answer, true);
        match self.is_abort {
            true if problem.reason == Failure::ABORTED => return Ok(Reply::Accepted),
            true => return Err(Problem::finished()),
            // Only a POST would change the outcome.
            false if problem.is_temporary() => problem.status = 409,
            false => {}
        }
        Err(problem)
    }
}

/// A request that a [`Visitor`] sends over its link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Errand {
    pub(crate) name: Text,
    pub(crate) action: Action,
}

impl Errand {
    /// Returns whether the HTTP request's body is its argument.
    pub const fn has_argument(&self) -> bool {
        !matches!(self.action, Action::AwaitAbort { .. })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    Call,
    Run,
    Submit {
        key: Text,
        is_async: bool,
    },
    /// Joins a job until its abort is committed.
    AwaitAbort {
        key: Text,
    },
}

/// A successful response.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "internal")]
pub enum Reply {
    /// The handler's result.
    Result(Payload),
    /// The job or its abort is accepted.
    Accepted,
    /// The job has no outcome yet.
    Unfinished {
        /// Whether it runs.
        state: JobState,
        /// Its latest update.
        progress: Option<Payload>,
    },
}
