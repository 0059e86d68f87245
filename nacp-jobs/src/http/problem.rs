//! The document of each failure (specification, 21.4).

use nacp_link::{ANSWER_LOST, Answer};
use nacp_proto::{Payload, Text};

use crate::failure::{self, FAILED, Failure, KEY_IN_USE, REJECTED};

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
    /// What would be accepted instead: the methods for 405, and the encodings for 415.
    pub accepted: Option<&'static str>,
    /// Whether a handler or its middleware has returned it, so that it is no refusal.
    pub is_outcome: bool,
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
            accepted: None,
            is_outcome: false,
        }
    }

    /// Refuses a request that cannot be read.
    pub fn malformed(detail: impl AsRef<str>) -> Self {
        Self::new(400, "malformed", detail)
    }

    /// Refuses a part of a request that must be text.
    pub fn not_text(what: &str) -> Self {
        Self::malformed(format!("{what} is not UTF-8"))
    }

    /// Refuses an argument that its handler cannot read.
    pub fn bad_argument(why: &impl std::fmt::Display) -> Self {
        Self {
            is_outcome: false,
            ..Self::of(&failure::bad_argument(why), true)
        }
    }

    /// Reports that a request's link or admission has ended. `is_repeatable`: a second request would do no harm.
    pub fn lost(is_repeatable: bool) -> Self {
        let cause = "the server has stopped or is at a limit, or the admission has ended";
        if is_repeatable {
            return Self::new(503, "peer-gone", cause);
        }
        let detail = format!("{cause}; the request may have been handled");
        Self::new(500, "peer-gone", detail)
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
        let status = failure.status(answer, is_repeatable);
        let is_known = matches!(why, FAILED | REJECTED);
        let value = match (why, &failure.kind) {
            (FAILED, None) => payload.field("value"),
            // The application has chosen the reason and the payload.
            _ => (!is_known && status == 409).then(|| payload.clone()),
        };
        let detail = match why {
            _ if !failure.error.is_empty() => &failure.error,
            KEY_IN_USE => "the job with this key has another argument",
            "forbidden" => "this caller lacks the permission",
            _ => why,
        };
        let reason = match failure.is_shed && !failure.is_unavailable {
            true => Failure::OVERLOADED,
            false => failure.kind.as_deref().filter(|_| is_known).unwrap_or(why),
        };
        let is_missing = matches!(reason, Failure::NOT_FOUND | Failure::EXPIRED);
        Self {
            is_outcome: value.is_some() || (is_known && !is_missing && !failure.is_unavailable),
            value,
            ..Self::new(status, reason, detail)
        }
    }

    /// Returns a job's failure for a client that only reads it, and whose repeat would change nothing.
    pub(crate) const fn when_read(mut self) -> Self {
        if self.is_temporary() {
            self.status = 409;
        }
        self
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
            (bare(KEY_IN_USE), (422, "key-in-use")),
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
