//! Whose fault a failure is, in the terms of HTTP (specification, 21.4).

use nacp_link::{Answer, is_handed_back};

use super::{FAILED, Failure, KEY_IN_USE, REJECTED};

impl Failure {
    /// Returns the HTTP status of the error response that has this payload. `is_repeatable`: a second request would do no harm.
    #[doc(hidden)]
    pub fn status(&self, answer: &Answer, is_repeatable: bool) -> u16 {
        let is_safe = self.is_unavailable && (is_repeatable || !is_handed_back(answer.payload()));
        match (answer.why().unwrap_or(FAILED), self.kind.as_deref()) {
            // A handler that has run may choose this reason too.
            ("limit-reached", _) if self.is_unavailable => 429,
            _ if is_safe => 503,
            (REJECTED, None) if self.is_shed => 503,
            _ if self.is_unavailable => 500,
            ("forbidden", _) | (REJECTED, None) => 403,
            (KEY_IN_USE, _) | (REJECTED, Some(Self::BAD_ARGUMENT)) => 422,
            (REJECTED, Some(Self::UNSUPPORTED)) => 400,
            ("no-processor", _) | (FAILED, Some(Self::NOT_FOUND)) => 404,
            (FAILED, Some(Self::EXPIRED)) => 410,
            (FAILED, Some(Self::ABORTED | Self::PERMANENT)) => 409,
            // The method's own error (specification, 8.1.8). It may have been forwarded from any app.
            (FAILED, None) if answer.payload().field("value").is_some() => {
                let is_allowed = |it: &u16| (400..600).contains(it) && ![429, 503].contains(it);
                self.http_status.filter(is_allowed).unwrap_or(409)
            }
            (FAILED | REJECTED, _) => 500,
            // The application has chosen the reason and the payload.
            _ => 409,
        }
    }
}
