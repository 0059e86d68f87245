//! The rules of a request over HTTP (specification, section 21).
//!
//! Internal to this workspace, and not covered by semantic versioning.

mod exchange;
pub mod json;
mod listing;
mod problem;
pub mod query;
mod visitor;

use std::time::Duration;

use nacp_link::Answer;
use nacp_proto::{Payload, PayloadReadError, Text};

use crate::failure::Failure;
use crate::wire::status::JobState;
pub use problem::Problem;
pub use visitor::{Step, Visitor};

/// What an HTTP request says before its body.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "internal")]
pub struct Head {
    /// The handler's name.
    pub name: Text,
    /// The method.
    pub verb: Verb,
    /// The query, as it was sent.
    pub query: String,
    /// The `Idempotency-Key`.
    pub key: Option<Text>,
    /// The media type of the body.
    pub content: Content,
    /// Whether it prefers `respond-async`.
    pub is_async: bool,
    /// How long it prefers to wait.
    pub wait: Option<Duration>,
    /// Whether it accepts `text/event-stream`.
    pub accepts_events: bool,
    /// Whether it has a `Last-Event-ID`, so that it continues an event stream.
    pub is_reconnect: bool,
    /// Whether a body can end only by closing the connection, as in HTTP/1.0.
    pub lacks_chunks: bool,
}

/// The method of an HTTP request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "internal")]
#[expect(missing_docs, reason = "they are HTTP's")]
pub enum Verb {
    Post,
    Get,
    Head,
    Delete,
    #[default]
    Other,
}

/// The media type of a request's body.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "internal")]
pub enum Content {
    /// `application/json`.
    Json,
    /// `application/octet-stream`.
    Bytes,
    /// Any other, or none. A page of another site can send some of those without a preflight.
    #[default]
    Other,
}

/// What HTTP needs to know of a handler's types.
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::exhaustive_structs, reason = "internal")]
pub struct Signature {
    /// Whether it is a call that may run twice.
    pub is_idempotent: bool,
    /// Whether it has one stream, whose items are `Bytes`.
    pub has_raw_stream: bool,
    /// Reads an argument as the handler would.
    pub check: Option<Check>,
    /// Its [`query::is_text`].
    pub is_text: Option<fn(&str) -> bool>,
}

/// Fails if a handler would refuse this argument.
pub type Check = fn(&Payload) -> Result<(), PayloadReadError>;

/// How a request is served, from [`Endpoint::plan_visit`](crate::Endpoint::plan_visit).
#[derive(Debug, Clone)]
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
        let problem = Problem::of(&self.answer, true);
        match self.is_abort {
            true if problem.reason == Failure::ABORTED => Ok(Reply::Accepted),
            true => Err(Problem::finished()),
            false => Err(problem.when_read()),
        }
    }
}

/// A request that a [`Visitor`] sends over its link.
#[derive(Debug, Clone)]
pub struct Errand {
    pub(crate) name: Text,
    pub(crate) action: Action,
    /// Where its argument is.
    pub argument: Argument,
    /// What its response is.
    pub form: Form,
    /// After how long it [stops waiting](Visitor::stop_waiting).
    pub wait: Option<Duration>,
}

impl Errand {
    /// Returns whether the request's body is the job's input.
    pub const fn is_upload(&self) -> bool {
        matches!(self.action, Action::Upload)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    /// With whether it may run twice.
    Call(bool),
    Run,
    Upload,
    Submit(Text),
    Join(Text),
    /// Joins a job until its abort is committed.
    AwaitAbort(Text),
    /// The same, and sends the abort once it has joined.
    Abort(Text),
    List,
}

/// Where a request has its argument.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_enums, reason = "internal")]
pub enum Argument {
    /// It needs none.
    None,
    /// In the body. If it fails the check, it is not sent.
    Json(Option<Check>),
    /// In the [query](query::to_json).
    Query(fn(&str) -> bool),
}

/// The form of a successful response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "internal")]
pub enum Form {
    /// One JSON value.
    Document,
    /// Server-sent events of a job's state and progress.
    Progress,
    /// Server-sent events of a download's items.
    Items,
    /// Server-sent events of a watch's values.
    Values,
    /// The bytes of a download.
    Raw,
}

/// What has become of a request since it was last [polled](Visitor::poll).
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "internal")]
pub enum Update {
    /// The job's newest state.
    State(JobState),
    /// Its newest progress.
    Progress(Payload),
    /// The next item of its output.
    Item(Payload),
    /// Its input takes one more [write](Visitor::write).
    Writable,
    /// The response, and whether an earlier request has started the job.
    End(Result<Reply, Problem>, bool),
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
