//! The status of each failure (specification, 21.4).

use nacp_link::{ANSWER_LOST, Answer, is_handed_back};
use nacp_proto::{Payload, Text};

use crate::failure::{FAILED, Failure, KEY_IN_USE, REJECTED};

const MAX_TEXT: usize = 4 << 10;

/// Why a request has failed, as a problem document (RFC 9457) says it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// The status code.
    pub status: u16,
    /// The kind of the failure, or else its `whyNotOk`.
    pub reason: Text,
    /// A message for a person.
    pub detail: String,
    /// The method's own error.
    pub value: Option<Payload>,
    /// With the status 405, the methods that are allowed.
    pub allow: Option<&'static str>,
}

impl Problem {
    /// Creates a problem without a value. Its texts may quote the request, so they are cut off after 4 KiB.
    pub fn new(status: u16, reason: &str, detail: impl AsRef<str>) -> Self {
        let cut = |text: &str| text[..text.floor_char_boundary(MAX_TEXT)].to_owned();
        Self {
            status,
            reason: Text::new(cut(reason)),
            detail: cut(detail.as_ref()),
            value: None,
            allow: None,
        }
    }

    /// Refuses a request that cannot be read.
    pub fn malformed(detail: impl AsRef<str>) -> Self {
        Self::new(400, "malformed", detail)
    }

    /// Refuses a body or an argument above `limit` bytes.
    pub fn too_large(bytes: u64, limit: u64) -> Self {
        let detail = format!("the request has at least {bytes} bytes, but the limit is {limit}");
        Self::new(413, "too-large", detail)
    }

    /// Refuses a request that has not started, and may succeed later.
    pub fn unavailable(detail: impl AsRef<str>) -> Self {
        Self::new(503, "limit-reached", detail)
    }

    /// Returns whether the client should repeat the request later.
    pub const fn is_temporary(&self) -> bool {
        matches!(self.status, 429 | 503)
    }

    /// Converts an error response. `is_repeatable`: a second request would not run the handler a second time.
    pub(crate) fn of(answer: &Answer, is_repeatable: bool) -> Self {
        let (why, payload) = (answer.why().unwrap_or(FAILED), answer.payload());
        let failure = Failure::read(payload);
        let is_safe = failure.is_unavailable && (is_repeatable || !is_handed_back(payload));
        let mut value = None;
        let status = match (why, failure.kind.as_deref()) {
            // A handler that has run may choose this reason too.
            ("limit-reached", _) if failure.is_unavailable => 429,
            _ if is_safe => 503,
            (REJECTED, None) if failure.is_shed => {
                return Self::new(503, Failure::OVERLOADED, failure.error);
            }
            _ if failure.is_unavailable => 500,
            ("forbidden", _) | (REJECTED, None) => 403,
            (REJECTED, Some(Failure::BAD_ARGUMENT)) => 422,
            (REJECTED, Some(Failure::UNSUPPORTED)) => 400,
            ("no-processor", _) | (FAILED, Some(Failure::NOT_FOUND)) => 404,
            (FAILED, Some(Failure::EXPIRED)) => 410,
            (KEY_IN_USE, _) | (FAILED, Some(Failure::ABORTED | Failure::PERMANENT)) => 409,
            (FAILED, None) => {
                // The method's own error (specification, 8.1.8).
                value = payload.field("value");
                if value.is_some() { 409 } else { 500 }
            }
            (FAILED | REJECTED, Some(_)) => 500,
            // The application has chosen the reason and the payload.
            _ => {
                value = Some(payload.clone());
                409
            }
        };
        let detail = match why {
            _ if !failure.error.is_empty() => &failure.error,
            KEY_IN_USE => "the job with this key has another argument",
            "forbidden" => "this caller lacks the permission",
            _ => why,
        };
        let is_known = matches!(why, FAILED | REJECTED);
        let reason = failure.kind.as_deref().filter(|_| is_known).unwrap_or(why);
        Self {
            value,
            ..Self::new(status, reason, detail)
        }
    }

    /// Refuses the abort of a job that has another outcome.
    pub(crate) fn finished() -> Self {
        Self::new(409, "finished", "the job has finished already")
    }

    /// Reports a result that the handler has returned, but that cannot be sent.
    pub fn answer_lost(why: impl std::fmt::Display) -> Self {
        Self::new(500, ANSWER_LOST, format!("cannot encode the answer: {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure;

    fn status(answer: &Answer, is_repeatable: bool) -> (u16, String) {
        let problem = Problem::of(answer, is_repeatable);
        (problem.status, problem.reason.into())
    }

    #[test]
    fn each_failure_has_its_status_and_reason() {
        let kind = |kind| Failure::new("why").of_kind(kind);
        let bare = |why| Answer::not_ok(why, Payload::empty());
        for (answer, expected) in [
            (failure::unrepeatable(), (400, "unsupported")),
            (failure::forbidden(), (403, "forbidden")),
            (Answer::rejected("no"), (403, "processor-rejected")),
            (failure::not_found("no"), (404, "not-found")),
            (failure::aborted(), (409, "aborted")),
            (kind(Failure::PERMANENT).failed(), (409, "permanent")),
            (bare("sold-out"), (409, "sold-out")),
            (failure::expired(), (410, "expired")),
            (failure::bad_argument(&"no"), (422, "bad-argument")),
            (bare(KEY_IN_USE), (409, "key-in-use")),
            (bare("limit-reached"), (409, "limit-reached")),
            (
                Failure::new("full").unavailable().answer("limit-reached"),
                (429, "limit-reached"),
            ),
            (Answer::failed("no"), (500, "processor-failed")),
            (kind(Failure::PANICKED).failed(), (500, "panicked")),
            (kind(ANSWER_LOST).rejected(), (500, "answer-lost")),
            (failure::no_stream_memory(), (503, "processor-rejected")),
        ] {
            assert_eq!(status(&answer, false), (expected.0, expected.1.into()));
        }
    }

    #[test]
    fn work_that_has_started_is_to_be_repeated_only_under_a_key() {
        let handed_back = failure::stream_drained();
        assert_eq!(status(&handed_back, false).0, 500);
        assert_eq!(status(&handed_back, true).0, 503);
    }
}
