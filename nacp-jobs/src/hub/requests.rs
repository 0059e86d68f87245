//! What callers, operators and workers ask of a hub.

mod admission;
pub(super) mod batches;
mod control;
mod deferring;
mod options;
mod queries;
pub(super) mod reports;
mod selections;

use nacp_link::Answer;

use super::catalog::Unread;

/// Why a request has not been carried out.
#[derive(Debug)]
pub(super) enum Unserved {
    Refused(Answer),
    /// It must have changed nothing, because it is [deferred](deferring) and then runs again.
    Unread(Unread),
}

impl From<Answer> for Unserved {
    fn from(refusal: Answer) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Unread> for Unserved {
    fn from(unread: Unread) -> Self {
        Self::Unread(unread)
    }
}
