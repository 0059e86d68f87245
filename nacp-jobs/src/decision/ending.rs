//! How a request has ended: the only place where the machines that send requests classify an error.

use nacp_link::{ANSWER_LOST, Evidence, Settlement, Undelivered, is_handed_back};
use nacp_proto::{Outcome as Verdict, Payload};

use crate::effect::Outcome;
use crate::failure::{Failure, FailureClass, RECALLED, is_declined};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ending {
    pub(crate) cause: Cause,
    pub(crate) started: Started,
}

/// Whether this request has started a handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Started {
    No,
    Maybe,
    Yes,
}

/// Why a request has ended. The order matters: no response, then `Succeeded`, then the error responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// The link was dropped, or there is no route.
    Absent,
    /// The app has restarted, or has dropped its side of the link.
    SessionLost,
    Evicted,
    Timeout,
    /// The holder has given up waiting for the app.
    Unreachable,
    SendFailed,
    Poisoned,
    /// It is too large, this app has terminated or is now another user, or the like.
    Undeliverable,

    Succeeded,
    /// The app takes no work at the moment, as during a drain. A draining worker with a store still accepts keyed jobs for its
    /// successor, so their requests end as `Absent` when it leaves.
    Unavailable,
    /// The worker has taken it out of its queue, as the dispatcher had asked.
    Recalled,
    /// The handler has rejected it before doing any of the work.
    Declined,
    NotFound,
    /// The worker no longer has a job that it accepted.
    Expired,
    LimitReached,
    /// The handler's response could not be delivered.
    AnswerLost,
    /// Any other refusal, such as for a permission.
    Refused,
    /// The handler cannot read the argument. That is permanent, as long as the app is not replaced.
    BadArgument,
    /// The handler has failed or panicked.
    Failed,
    /// The handler has failed, and says that no retry can succeed.
    Permanent,
    Aborted,
    /// A keyed job's request has a mark that the worker does not know, or lacks the one that carries an abort to a failed job.
    WrongForm,
    /// A watch's request has waited so long that a token in its headers may have expired.
    StaleHeaders,
}

impl Ending {
    pub(crate) fn of(settlement: &Settlement, evidence: Evidence) -> Self {
        let mut ending = if let Settlement::Answered(it) = settlement {
            Self::of_response(&it.response.outcome, &it.response.payload)
        } else {
            Self::of_loss(settlement.undelivered().unwrap_or(Undelivered::Terminated))
        };
        if evidence != Evidence::None {
            ending.started = Started::No;
            // The link reports no other response as unstarted, and reads a refusal even if that has no text.
            if ending.cause.is_error_response() && ending.cause != Cause::Recalled {
                ending.cause = Cause::Unavailable;
            }
        }
        ending
    }

    pub(crate) fn of_outcome(outcome: &Outcome) -> Self {
        match outcome {
            Outcome::Response {
                outcome, payload, ..
            } => Self::of_response(outcome, payload),
            Outcome::Unanswered(reason) => Self::of_loss(*reason),
            Outcome::Unreachable(_) => Self::of_loss(Undelivered::Unreachable),
            Outcome::TimedOutAfterRefusal(_) => Self::of_loss(Undelivered::Timeout),
            // The application has asked not to wait for one.
            Outcome::NoWorker => Self::of_loss(Undelivered::Refused),
        }
    }

    pub(crate) const fn of_loss(reason: Undelivered) -> Self {
        Self {
            cause: Cause::of_loss(reason),
            started: Started::Maybe,
        }
    }

    fn of_response(verdict: &Verdict, payload: &Payload) -> Self {
        let cause = match verdict {
            Verdict::Ok => Cause::Succeeded,
            Verdict::NotOk { why } => Cause::of_error(why.as_deref(), payload),
        };
        #[expect(clippy::wildcard_enum_match_arm, reason = "the others prove nothing")]
        let started = match cause {
            Cause::Succeeded
            | Cause::Declined
            | Cause::AnswerLost
            | Cause::Failed
            | Cause::Permanent => Started::Yes,
            Cause::Unavailable if is_handed_back(payload) => Started::Yes,
            // The request may be a replay, which an earlier instance of the app has started.
            _ => Started::Maybe,
        };
        Self { cause, started }
    }
}

impl Cause {
    const fn of_loss(reason: Undelivered) -> Self {
        match reason {
            Undelivered::PeerGone | Undelivered::NoRoute | Undelivered::Unauthorized => {
                Self::Absent
            }
            Undelivered::SessionLost => Self::SessionLost,
            Undelivered::Evicted => Self::Evicted,
            Undelivered::Timeout => Self::Timeout,
            Undelivered::Unreachable => Self::Unreachable,
            Undelivered::SendFailed => Self::SendFailed,
            Undelivered::Poisoned => Self::Poisoned,
            Undelivered::SelfAddressed
            | Undelivered::Refused
            | Undelivered::Terminated
            | Undelivered::TooLarge
            | Undelivered::Discarded
            | Undelivered::AbortPending
            | Undelivered::UserChanged
            | _ => Self::Undeliverable,
        }
    }

    fn of_error(why: Option<&str>, payload: &Payload) -> Self {
        let failure = Failure::read(payload);
        match FailureClass::of(why, payload) {
            _ if failure.is_unavailable && failure.is(RECALLED) => Self::Recalled,
            _ if failure.is_unavailable => Self::Unavailable,
            FailureClass::NotFound => Self::NotFound,
            FailureClass::Expired => Self::Expired,
            FailureClass::Aborted => Self::Aborted,
            // A handler that has run may have passed on the error of another request, so `retry` repeats it.
            FailureClass::Failed if failure.is(Failure::BAD_ARGUMENT) => Self::Failed,
            FailureClass::Failed if failure.is_permanent() => Self::Permanent,
            FailureClass::Failed | FailureClass::Panicked => Self::Failed,
            FailureClass::Refused if is_declined(why, &failure) => Self::Declined,
            FailureClass::Refused if why == Some("limit-reached") => Self::LimitReached,
            FailureClass::Refused if failure.is(Failure::BAD_ARGUMENT) => Self::BadArgument,
            FailureClass::Refused if failure.is(ANSWER_LOST) => Self::AnswerLost,
            FailureClass::Refused => Self::Refused,
        }
    }

    pub(crate) fn is_error_response(self) -> bool {
        self > Self::Succeeded
    }
}

/// Returns whether a message has failed only because of its route or its app's absence, so that a later one may arrive.
///
/// It is for what needs no decision: a signal, a report, or a request that the node has refused and that is still where it waited.
pub const fn is_transient(reason: Undelivered) -> bool {
    matches!(
        Cause::of_loss(reason),
        Cause::Absent | Cause::SessionLost | Cause::Evicted
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_argument_is_an_ordinary_failure_once_the_handler_has_run() {
        for (why, kind, cause) in [
            (
                "processor-rejected",
                Failure::BAD_ARGUMENT,
                Cause::BadArgument,
            ),
            ("processor-failed", Failure::BAD_ARGUMENT, Cause::Failed),
            ("processor-failed", Failure::PERMANENT, Cause::Permanent),
        ] {
            let payload = Payload::new(&Failure::new("").of_kind(kind)).unwrap();
            assert_eq!(Cause::of_error(Some(why), &payload), cause, "{why} {kind}");
        }
    }
}
