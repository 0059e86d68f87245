//! Error responses and what they mean (specification, sections 8 and 15).

mod status;

use nacp_link::{Answer, Node, User};
use nacp_proto::{Outcome, Payload, Text};
use serde::{Deserialize, Serialize};

pub(crate) const FAILED: &str = "processor-failed";
pub(crate) const REJECTED: &str = "processor-rejected";
pub const KEY_IN_USE: &str = "key-in-use";

/// What a worker must do to accept a hub that it has not dialled.
pub const GRANT_ATTEMPTS: &str = "grant the hub `NApp.attempt` at the worker, with `Allowed::run` in Rust, `--hub` in `nacp-cli work`, or the option `hubs`";

/// The id of every internal error of a store, whose journal logs them.
pub(crate) const STORE: &str = "job-store";

/// The kind of the refusal that gives a queued job back to its dispatcher.
pub(crate) const RECALLED: &str = "recalled";

/// The words that precede a decoder's own message.
const DECODING_ERRORS: [&str; 3] = [
    "cannot read the argument",
    "cannot read an item",
    "cannot read the result",
];

/// The payload of an error response.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Failure {
    /// The error message.
    pub error: String,
    /// The cause, if it is known: usually one of the constants of this type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<Text>,
    /// Set if the error is internal: the id under which the worker has logged it. Users outside the service get only that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_id: Option<Text>,
    /// Whether the worker accepts no work at the moment, so that another may be tried.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unavailable: bool,
    /// Whether a refusal comes from an app that knows the request, where one that does not would give the same.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_understood: bool,
    /// Whether the work had begun when its worker became unavailable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_started: bool,
    /// Whether a drain is why it is unavailable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_draining: bool,
    /// Whether middleware has shed a keyed job, which is no reason to take it elsewhere.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_shed: bool,
    /// The status that a method's own error has over HTTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    http_status: Option<u16>,
}

impl Failure {
    /// There is no such handler or job.
    pub const NOT_FOUND: &str = "not-found";
    /// The handler panicked.
    pub const PANICKED: &str = "panicked";
    /// The job was aborted.
    pub const ABORTED: &str = "aborted";
    /// The argument cannot be decoded.
    pub const BAD_ARGUMENT: &str = "bad-argument";
    /// The handler has failed in a way that no retry can fix.
    pub const PERMANENT: &str = "permanent";
    /// The worker accepted the job earlier and no longer has it.
    pub const EXPIRED: &str = "expired";
    /// An app with the worker's name has accepted the job, and this one has no record of it.
    pub const UNKNOWN_HERE: &str = "unknown-here";
    /// The job is stored, but does not run until an operator or another release intervenes.
    pub const QUARANTINED: &str = "quarantined";
    /// A hub has lost the job's worker too many times.
    pub const WORKER_LOST: &str = "worker-lost";
    /// A job of the batch that this one waited for has not succeeded.
    pub const DEPENDENCY_FAILED: &str = "dependency-failed";
    /// The job's last attempt exceeded the hub's timeout.
    pub const TIMED_OUT: &str = "timed-out";
    /// The handler was stopped at its caller's deadline.
    pub const DEADLINE_EXCEEDED: &str = "deadline-exceeded";
    /// The server has shed the request, and may take it as soon as it has finished another.
    pub const OVERLOADED: &str = "overloaded";

    /// The peer is not a hub, or is one that cannot schedule jobs or handle batches. Or the request and its job disagree about streams.
    pub const UNSUPPORTED: &str = "unsupported";

    /// Returns the refusal to report if an error response to a job with options, or to one of the
    /// [`BATCH_ABILITIES`](crate::wire::BATCH_ABILITIES), shows that the peer does not know the request.
    pub fn unsupported(why: Option<&str>, payload: &Payload) -> Option<Answer> {
        (is_ambiguous(why, payload) && !Self::read(payload).is_understood).then(unsupported)
    }

    /// Returns the response of a handler that is stopped at its caller's deadline.
    pub fn deadline_exceeded() -> Answer {
        Self::new("the caller's deadline has passed")
            .of_kind(Self::DEADLINE_EXCEEDED)
            .failed()
    }

    /// Returns whether the answer is a handler's failure that names no kind.
    #[doc(hidden)]
    #[inline]
    pub fn is_without_kind(answer: &Answer) -> bool {
        answer.why() == Some(FAILED) && Self::read(answer.payload()).kind.is_none()
    }

    /// Creates a failure with a message.
    pub fn new(error: impl Into<String>) -> Self {
        Self {
            error: error.into(),
            ..Self::default()
        }
    }

    /// Returns as much of an error message as may be logged. The cause of a decoding error is cut off, because it quotes the payload.
    ///
    /// It goes by the text, which is all that remains of an error that a handler has passed on with `?`.
    ///
    /// ```
    /// let error = "refused: cannot read the argument: pin: invalid type: integer `1234`, expected a string";
    /// assert_eq!(nacp_jobs::Failure::redact(error), "refused: cannot read the argument");
    /// assert_eq!(nacp_jobs::Failure::redact("out of stock"), "out of stock");
    /// ```
    #[doc(hidden)]
    pub fn redact(error: &str) -> &str {
        let end_of = |words: &&str| Some(error.find(*words)? + words.len());
        let end = DECODING_ERRORS.iter().filter_map(end_of).min();
        end.and_then(|end| error.get(..end)).unwrap_or(error)
    }

    /// Sets the cause.
    #[must_use]
    pub fn of_kind(mut self, kind: &'static str) -> Self {
        self.kind = Some(Text::from_static(kind));
        self
    }

    /// Returns a `processor-failed` response.
    pub fn failed(&self) -> Answer {
        self.answer(FAILED)
    }

    /// Returns a `processor-rejected` response.
    pub fn rejected(&self) -> Answer {
        self.answer(REJECTED)
    }

    #[doc(hidden)]
    pub fn answer(&self, why: &str) -> Answer {
        Answer::not_ok(why, crate::wire::encode(self))
    }

    /// Creates the failure of a request that needs a failing store. Its cause may name a path or a database.
    #[doc(hidden)]
    pub fn of_store(error: String) -> Self {
        Self {
            error_id: Some(Text::from_static(STORE)),
            ..Self::new(error).unavailable()
        }
    }

    #[doc(hidden)]
    pub const fn unavailable(mut self) -> Self {
        self.is_unavailable = true;
        self
    }

    pub(crate) const fn draining(mut self) -> Self {
        self.is_draining = true;
        self.unavailable()
    }

    #[doc(hidden)]
    pub fn read(payload: &Payload) -> Self {
        payload.decode().unwrap_or_default()
    }

    /// Returns whether the same request would fail again. Callers, watches, spools and hubs all decide by this.
    #[doc(hidden)]
    pub fn is_permanent(&self) -> bool {
        self.is(Self::PERMANENT) || self.is(Self::BAD_ARGUMENT)
    }

    /// Returns whether repeating an idempotent request may succeed.
    #[doc(hidden)]
    pub fn is_temporary(&self) -> bool {
        self.is_unavailable || self.is(nacp_link::ANSWER_LOST)
    }

    #[doc(hidden)]
    pub fn is(&self, kind: &str) -> bool {
        self.kind.as_deref() == Some(kind)
    }
}

/// The category of an error response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureClass {
    /// There is no such handler or job.
    NotFound,
    /// The worker does not have a job that was accepted under its name.
    Expired,
    /// The request was refused, or its response could not be sent.
    Refused,
    /// The handler returned an error.
    Failed,
    /// The handler panicked.
    Panicked,
    /// The job was aborted.
    Aborted,
}

impl FailureClass {
    /// Classifies a response by its `whyNotOk` and payload.
    pub fn of(why: Option<&str>, payload: &Payload) -> Self {
        match why {
            Some(FAILED) => match Failure::read(payload).kind.as_deref() {
                Some(Failure::NOT_FOUND) => Self::NotFound,
                Some(Failure::EXPIRED | Failure::UNKNOWN_HERE) => Self::Expired,
                Some(Failure::PANICKED) => Self::Panicked,
                Some(Failure::ABORTED) => Self::Aborted,
                _ => Self::Failed,
            },
            Some("no-processor") => Self::NotFound,
            Some(REJECTED | "key-in-use" | "limit-reached" | "forbidden") => Self::Refused,
            _ => Self::Failed,
        }
    }
}

/// Returns the answer that a response has brought.
pub(crate) fn answer_of(outcome: &Outcome, payload: Payload) -> Answer {
    match outcome {
        Outcome::Ok => Answer::ok(payload),
        Outcome::NotOk { why } => Answer::not_ok(why.clone().unwrap_or_default(), payload),
    }
}

/// Returns the text that an outsider gets for an internal error (specification, 20.5).
pub fn withheld(id: &str) -> String {
    format!("internal error {id}")
}

/// Returns the payload of an error response as an outsider may see it.
pub fn for_outsider(payload: Payload) -> Payload {
    let mut failure = Failure::read(&payload);
    match &failure.error_id {
        Some(id) => {
            failure.error = withheld(id);
            crate::wire::encode(&failure)
        }
        None => payload,
    }
}

/// Returns a response as this user may see it.
#[inline]
pub(crate) fn for_user(node: &Node, user: Option<&User>, answer: Answer) -> Answer {
    match answer.why() {
        Some(_) if user.is_none_or(|user| node.users().is_outsider(user)) => {
            answer.map_payload(for_outsider)
        }
        Some(_) | None => answer,
    }
}

/// Returns whether a handler declined a request before doing any of the work.
pub(crate) fn is_declined(why: Option<&str>, failure: &Failure) -> bool {
    why == Some(REJECTED) && failure.kind.is_none()
}

/// Returns whether an error response is what an app gives to a request that it does not know.
pub(crate) fn is_ambiguous(why: Option<&str>, payload: &Payload) -> bool {
    why == Some("forbidden") || FailureClass::of(why, payload) == FailureClass::NotFound
}

/// Marks a refusal of a request that foreign apps do not know.
pub fn understood(refusal: Answer) -> Answer {
    let Some(why) = refusal
        .why()
        .filter(|why| is_ambiguous(Some(why), refusal.payload()))
    else {
        return refusal;
    };
    let mut failure = Failure::read(refusal.payload());
    if failure.error.is_empty() {
        "this app lacks the permission".clone_into(&mut failure.error);
    }
    failure.is_understood = true;
    failure.answer(why)
}

pub(crate) fn unsupported() -> Answer {
    let error = "scheduling options, batches, selections and schedules need a hub";
    Failure::new(error).of_kind(Failure::UNSUPPORTED).rejected()
}

/// Refuses a request that disagrees with its job about streams.
pub(crate) fn mismatch(error: impl Into<String>) -> Answer {
    Failure::new(error).of_kind(Failure::UNSUPPORTED).rejected()
}

pub(crate) fn unrepeatable() -> Answer {
    mismatch(
        "a job with streams runs at most once, so it cannot have a key, a retry, failover or a hub",
    )
}

pub(crate) fn no_streams() -> Answer {
    mismatch("the app does not support streams")
}

pub(crate) fn no_stream_memory() -> Answer {
    let error = "this app has no memory for another stream: close some or raise its memory_max";
    Failure::new(error).unavailable().rejected()
}

/// Without `has_started`, a caller could resend the request, whose stream id may still be on segments in transit.
pub(crate) fn stream_drained() -> Answer {
    let mut failure = Failure::new("the server is shutting down: open the stream again");
    failure.has_started = true;
    failure.draining().rejected()
}

pub(crate) fn recalled() -> Answer {
    Failure::new("the caller has recalled the job before its start")
        .of_kind(RECALLED)
        .unavailable()
        .rejected()
}

pub fn forbidden() -> Answer {
    Answer::not_ok("forbidden", Payload::empty())
}

pub fn not_found(error: impl Into<String>) -> Answer {
    Failure::new(error).of_kind(Failure::NOT_FOUND).failed()
}

pub fn unknown_job(name: &str) -> Answer {
    not_found(format!("the hub accepts no job named `{name}`"))
}

pub fn bad_argument(error: &impl std::fmt::Display) -> Answer {
    invalid(format!("cannot read the argument: {error}"))
}

/// Refuses a request that neither another worker nor a retry would take.
pub fn invalid(error: String) -> Answer {
    Failure::new(error)
        .of_kind(Failure::BAD_ARGUMENT)
        .rejected()
}

pub fn expired() -> Answer {
    let error = "the worker no longer has this job: its outcome has expired or been evicted, or its store was replaced";
    Failure::new(error).of_kind(Failure::EXPIRED).failed()
}

pub(crate) fn unknown_here() -> Answer {
    let error = "this server has no record of the job, which is too recent to have expired: another server of its name may have it, unless it was deleted or evicted";
    Failure::new(error).of_kind(Failure::UNKNOWN_HERE).failed()
}

pub(crate) fn evicted() -> Answer {
    let error = "this key belongs to an earlier job, perhaps with another argument, whose result has been evicted: to start a job with it, delete the key";
    Failure::new(error).of_kind(Failure::EXPIRED).failed()
}

/// The response of a job that was aborted while no handler was running.
pub fn aborted() -> Answer {
    Failure::new(crate::effect::mailbox::Interrupted::Aborted.to_string())
        .of_kind(Failure::ABORTED)
        .failed()
}

pub const TIMEOUT_EXCEEDED: &str = "the attempt exceeded its timeout";

pub fn timed_out() -> Answer {
    Failure::new(TIMEOUT_EXCEEDED)
        .of_kind(Failure::TIMED_OUT)
        .failed()
}

/// Attributes a handler's failure to the abort that preceded it.
pub(crate) fn after_abort(answer: Answer) -> Answer {
    match answer.payload().decode::<Failure>() {
        // A dispatcher would offer a declined job to another worker.
        Ok(failure) if answer.why() == Some(FAILED) || is_declined(answer.why(), &failure) => {
            failure.of_kind(Failure::ABORTED).failed()
        }
        _ => answer,
    }
}

pub fn not_running(job: &nacp_proto::MessageId) -> Answer {
    not_found(format!("no job `{job}` runs here"))
}
