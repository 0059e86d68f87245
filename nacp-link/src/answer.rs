use nacp_proto::{MessageId, Outcome, Payload, RequestKind, Response, Text};
use serde::{Deserialize, Serialize};

const NO_PROCESSOR: &str = "no-processor";

/// The `kind` of a `processor-rejected` response that replaces an undeliverable one. The handler has run.
pub const ANSWER_LOST: &str = "answer-lost";

/// A handler's response.
#[derive(Debug, Clone, PartialEq)]
#[doc(alias("response"))]
pub struct Answer {
    outcome: Outcome,
    payload: Payload,
    is_joined: Option<bool>,
}

impl Answer {
    /// Creates a successful response.
    #[inline]
    pub const fn ok(payload: Payload) -> Self {
        Self {
            outcome: Outcome::Ok,
            payload,
            is_joined: None,
        }
    }

    /// Creates a failure with a custom reason. Use `no-processor` if there is no handler for the request's kind.
    pub fn not_ok(why: impl Into<Text>, payload: Payload) -> Self {
        Self {
            outcome: Outcome::NotOk {
                why: Some(why.into()),
            },
            payload,
            is_joined: None,
        }
    }

    /// `processor-failed`: the handler is unknown, failed or panicked.
    pub fn failed(error: &str) -> Self {
        Self::not_ok("processor-failed", error_payload(error))
    }

    /// `processor-rejected`: refused before it started.
    pub fn rejected(error: &str) -> Self {
        Self::not_ok("processor-rejected", error_payload(error))
    }

    /// `processor-rejected`, too, in the place of an answer that cannot get there: what was asked for has been done.
    pub(crate) fn lost(error: &str) -> Self {
        let kind = Some(ANSWER_LOST);
        let payload = Payload::new(&Failure { error, kind }).unwrap_or_default();
        Self::not_ok("processor-rejected", payload)
    }

    /// For a keyed job, sets whether it had started before this request.
    pub fn joined(self, is_joined: bool) -> Self {
        Self {
            is_joined: Some(is_joined),
            ..self
        }
    }

    /// Replaces the payload, and keeps everything else.
    #[must_use]
    pub fn map_payload(self, map: impl FnOnce(Payload) -> Payload) -> Self {
        Self {
            payload: map(self.payload),
            ..self
        }
    }

    /// `processor-rejected` for lack of capacity: the request did not start, and may be retried.
    pub(crate) fn unavailable(error: &str, is_draining: bool) -> Self {
        #[derive(Serialize)]
        #[serde(rename_all = "camelCase")]
        struct Unavailable<'a> {
            error: &'a str,
            is_unavailable: bool,
            #[serde(skip_serializing_if = "std::ops::Not::not")]
            is_draining: bool,
        }
        let payload = Payload::new(&Unavailable {
            error,
            is_unavailable: true,
            is_draining,
        });
        Self::not_ok("processor-rejected", payload.unwrap_or_default())
    }

    /// Returns the `whyNotOk` of a failure.
    #[inline]
    pub fn why(&self) -> Option<&str> {
        match &self.outcome {
            Outcome::Ok => None,
            Outcome::NotOk { why } => why.as_deref(),
        }
    }

    /// Returns the result of a successful response.
    pub fn result(&self) -> Option<&Payload> {
        self.outcome.is_ok().then_some(&self.payload)
    }

    /// Returns the payload, for success or failure.
    pub const fn payload(&self) -> &Payload {
        &self.payload
    }

    /// Returns the payload, for success or failure.
    pub fn into_payload(self) -> Payload {
        self.payload
    }

    pub(crate) const fn is_joined(&self) -> Option<bool> {
        self.is_joined
    }

    pub(crate) fn is_no_processor(&self) -> bool {
        self.why() == Some(NO_PROCESSOR)
    }

    pub(crate) fn into_parts(self) -> (Outcome, Payload) {
        (self.outcome, self.payload)
    }
}

/// Returns the response that stands for one which its caller cannot get.
pub(crate) fn lost_response(request: MessageId, kind: Option<RequestKind>, why: &str) -> Response {
    let (outcome, payload) =
        Answer::lost(&format!("the answer was not delivered: {why}")).into_parts();
    Response {
        outcome,
        kind,
        ..Response::ok(request, payload)
    }
}

/// How the CLI and Python, up to 0.2.4, hand back a job that a shutdown has interrupted. They do not set `hasStarted`.
const HANDED_BACK: [&str; 3] = [
    "the worker's machine or service is shutting down",
    "the worker is shutting down: ",
    "the worker's event loop is ending",
];

/// What the payload of a refusal says about its request.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Refusal {
    is_unavailable: bool,
    #[serde(default)]
    has_started: bool,
    #[serde(default)]
    is_draining: bool,
    #[serde(default)]
    error: String,
}

impl Refusal {
    fn has_started(&self) -> bool {
        self.has_started || HANDED_BACK.iter().any(|text| self.error.starts_with(text))
    }
}

/// Returns whether a response refuses its request before the start, because the app takes no work at the moment.
pub(crate) fn is_unavailable(response: &Response) -> bool {
    let Outcome::NotOk { why: Some(why) } = &response.outcome else {
        return false;
    };
    let is_unstarted = |it: Refusal| it.is_unavailable && !it.has_started();
    matches!(why.as_str(), "processor-rejected" | "limit-reached")
        && response.payload.decode().is_ok_and(is_unstarted)
}

/// Returns whether a drain has refused or interrupted a request.
pub(crate) fn is_from_drain(response: &Response) -> bool {
    let is_draining = |it: Refusal| it.is_unavailable && it.is_draining;
    !response.outcome.is_ok() && response.payload.decode().is_ok_and(is_draining)
}

/// Returns whether the payload of a refusal hands back work that has begun (specification, 4.9.4).
pub fn is_handed_back(refusal: &Payload) -> bool {
    refusal.decode().is_ok_and(|it: Refusal| it.has_started())
}

/// What goes with a `whyNotOk` of ours.
#[derive(Serialize)]
struct Failure<'a> {
    error: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<&'a str>,
}

fn error_payload(error: &str) -> Payload {
    Payload::new(&Failure { error, kind: None }).unwrap_or_default()
}
