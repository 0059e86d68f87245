use async_trait::async_trait;
use nacp_link::{ANSWER_LOST, Answer};
use nacp_proto::{Payload, PayloadError, PayloadReadError, Text};
use serde::{Deserialize, Serialize};

use crate::{AbilityContext, JobContext};

/// Answers the requests for one ability.
///
/// Requests run concurrently. A panic fails only its own request, with `processor-failed`.
/// [`Builder::ability`](crate::Builder::ability) turns an async closure over serde types into a handler.
///
/// # Start order
///
/// One caller's handlers, abilities and jobs alike, are first polled in the order in which the requests arrive,
/// which is send order unless a gateway dropped a request and it was retransmitted. Each handler runs until it
/// first yields before the next one starts. There are three exceptions:
///
/// - A handler that blocks its thread delays the next start by about 50 ms at most.
/// - A job that takes more than 50 ms to store is overtaken by requests that are not stored.
/// - A job that is paused, or queued by [`at_most`](crate::Builder::at_most), does not delay later requests.
///
/// # Blocking
///
/// Move blocking or CPU-heavy work to [`spawn_blocking`](tokio::task::spawn_blocking), which also lets one
/// caller's requests compute in parallel. If a handler blocks before it first yields, ACKs and heartbeats do not
/// wait for it: another worker thread takes over the connection within about 10 ms. Both bounds require a runtime
/// with a free worker thread.
#[async_trait]
pub trait AbilityHandler: Send + Sync + 'static {
    /// Answers one request.
    ///
    /// # Errors
    ///
    /// What the caller is told instead of a result.
    async fn handle(&self, ctx: AbilityContext, payload: Payload) -> Result<Payload, HandlerError>;
}

/// Runs the requests for one job: reports its progress, listens to signals, and answers at the
/// end.
///
/// Concurrency, start order and panics are as for an [`AbilityHandler`].
#[async_trait]
pub trait JobHandler: Send + Sync + 'static {
    /// Runs one request.
    ///
    /// # Errors
    ///
    /// What the caller is told instead of a result.
    async fn run(&self, ctx: JobContext, payload: Payload) -> Result<Payload, HandlerError>;
}

/// What a handler's caller is told when there is no result.
///
/// `?` in a handler makes it from every [`std::error::Error`], from a text, and from the errors of `anyhow`; for the same
/// reason it is no error itself. The caller gets the error's text with the causes behind it, so keep secrets out.
#[derive(Debug, Clone)]
pub struct HandlerError {
    kind: Kind,
}

#[derive(Debug, Clone)]
enum Kind {
    Failed(Failure),
    Rejected(Failure),
    Custom { why: Text, payload: Payload },
}

/// What goes with `processor-failed` and `processor-rejected` (specification, section 8).
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) error: String,
    /// One of the below, if it is known how it came about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<Text>,
}

impl Failure {
    pub(crate) const NOT_FOUND: Text = Text::from_static("not-found");
    pub(crate) const PANICKED: Text = Text::from_static("panicked");
    pub(crate) const ABORTED: Text = Text::from_static("aborted");
    pub(crate) const BAD_ARGUMENT: Text = Text::from_static("bad-argument");

    fn to_payload(&self) -> Payload {
        Payload::new(self).unwrap_or_default()
    }
}

impl HandlerError {
    /// `processor-failed`, with this text.
    pub fn failed(error: impl Into<String>) -> Self {
        Self::of_kind(error.into(), None)
    }

    pub(crate) fn not_found(error: String) -> Self {
        Self::of_kind(error, Some(Failure::NOT_FOUND))
    }

    pub(crate) fn panicked(error: String) -> Self {
        Self::of_kind(error, Some(Failure::PANICKED))
    }

    const fn of_kind(error: String, kind: Option<Text>) -> Self {
        let kind = Kind::Failed(Failure { error, kind });
        Self { kind }
    }

    /// The same of a handler that was aborted: it failed for that.
    pub(crate) fn aborted(mut self) -> Self {
        if let Kind::Failed(failure) = &mut self.kind {
            failure.kind = Some(Failure::ABORTED);
        }
        self
    }

    /// `processor-rejected`, with this text: the request was refused before anything was done.
    pub fn rejected(error: impl Into<String>) -> Self {
        Self::refused(error.into(), None)
    }

    /// The same: nobody else who does this could read the argument.
    pub(crate) fn bad_argument(error: &PayloadReadError) -> Self {
        let text = format!("cannot read the argument: {error}");
        Self::refused(text, Some(Failure::BAD_ARGUMENT))
    }

    /// The same in the place of an answer: what was asked for has been done.
    pub(crate) fn answer_lost(error: &PayloadError) -> Self {
        let text = format!("cannot encode the answer: {error}");
        Self::refused(text, Some(Text::from_static(ANSWER_LOST)))
    }

    const fn refused(error: String, kind: Option<Text>) -> Self {
        let kind = Kind::Rejected(Failure { error, kind });
        Self { kind }
    }

    /// A reason of the handler's own, with a payload.
    pub fn custom(why: impl Into<Text>, payload: Payload) -> Self {
        let why = why.into();
        Self {
            kind: Kind::Custom { why, payload },
        }
    }

    /// A reason of our own, with a text.
    pub(crate) fn told(why: &'static str, error: &str) -> Self {
        let (error, kind) = (error.to_owned(), None);
        Self::custom(why, Failure { error, kind }.to_payload())
    }

    pub(crate) fn into_answer(self) -> Answer {
        match self.kind {
            Kind::Failed(failure) => Answer::not_ok("processor-failed", failure.to_payload()),
            Kind::Rejected(failure) => Answer::not_ok("processor-rejected", failure.to_payload()),
            Kind::Custom { why, payload } => Answer::not_ok(why, payload),
        }
    }

    /// The `whyNotOk` that the caller sees.
    pub(crate) fn why(&self) -> &str {
        match &self.kind {
            Kind::Failed(_) => "processor-failed",
            Kind::Rejected(_) => "processor-rejected",
            Kind::Custom { why, .. } => why,
        }
    }
}

impl<E: Into<Box<dyn std::error::Error + Send + Sync>>> From<E> for HandlerError {
    fn from(error: E) -> Self {
        let error = error.into();
        let mut text = error.to_string();
        let mut source = error.source();
        while let Some(cause) = source {
            let cause_text = cause.to_string();
            // Many errors tell their cause themselves.
            if !text.contains(&cause_text) {
                text.push_str(": ");
                text.push_str(&cause_text);
            }
            source = cause.source();
        }
        Self::failed(text)
    }
}
