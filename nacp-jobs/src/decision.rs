//! What becomes of a request that has ended (specification, 15.3.8 to 15.3.11, 15.5.5, 17.9.5 and 18.2).
//!
//! An [`Ending`] says how a request has ended, and an [`Intent`] what it was for. [`decide`] maps the two to a [`Decision`], and
//! `decision.table` lists its results. The caller, the dispatcher, the holder and the watcher carry decisions out. They add only
//! their limits: deadlines, the number of retries and attempts, and whether the job's handle has been dropped.
//!
//! The hub and the spool have retry policies of their own.

mod ending;
#[cfg(test)]
mod table;

pub use ending::is_transient;
pub(crate) use ending::{Cause, Ending, Started};

/// What a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Intent {
    pub(crate) kind: Kind,
    pub(crate) routing: Routing,
    pub(crate) repeat: Repeat,
    /// Whether the application has aborted the job.
    pub(crate) is_aborted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// An ability call to a named app.
    Call,
    /// A job, or an ability call to any app.
    Job,
    /// A job with streams.
    Stream,
    Subscription,
    /// One stream of a watch. It is decided as a [`Stream`](Self::Stream) first, and as this once that has finished.
    Watch,
    /// The same for a watch that has had a value.
    EstablishedWatch,
    /// The same for a watch that keeps trying after errors.
    PersistentWatch,
}

/// Who chooses when and where a request is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Routing {
    /// The application has named the app.
    Named,
    /// The same, and `forever()` covers that app, so the holder follows the request.
    Held,
    /// The dispatcher chooses among the workers.
    Any,
}

/// What a second request for the same work would do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// It could run the work twice.
    Unsafe,
    /// It could run the work twice, which does no harm.
    Idempotent,
    /// It would find the job by its key, at the same worker.
    Keyed,
    /// This request already follows another, which may have started the keyed job.
    Resubmitted,
}

/// What follows when a request has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The application gets the outcome.
    Finish,
    /// The holder keeps the request, and sends it when its app is online.
    Hold(Delay),
    /// A new request goes to the same worker when that is online. A watch opens a new stream.
    Resend(Delay),
    /// The dispatcher takes the work back, and chooses a worker again.
    Move,
}

/// Why the next request must wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delay {
    None,
    /// A queue was full, and a request that follows at once would evict another message.
    Eviction,
    /// The app takes no work at the moment.
    Refusal,
    /// The handler has failed. This uses one of the job's retries, and becomes [`Decision::Finish`] if none is left.
    Retry,
    /// The cause may persist, so the delay grows with each failure.
    Backoff,
}

pub(crate) fn decide(intent: Intent, ending: Ending) -> Decision {
    match intent.kind {
        Kind::Call => hold(intent, ending).unwrap_or(Decision::Finish),
        Kind::Job | Kind::Stream => hold(intent, ending).unwrap_or_else(|| job(intent, ending)),
        Kind::Subscription => subscription(ending.cause),
        Kind::Watch | Kind::EstablishedWatch | Kind::PersistentWatch => {
            watch(intent.kind, ending.cause)
        }
    }
}

/// Holds work that has not started, if its app was absent or unavailable. An eviction is the application's policy, and stands.
fn hold(intent: Intent, ending: Ending) -> Option<Decision> {
    if intent.routing != Routing::Held || intent.is_aborted || !intent.is_unstarted(ending) {
        return None;
    }
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other cause holds")]
    match ending.cause {
        // After a timeout, the holder fails the request with the reason for which it could not be sent.
        Cause::Absent | Cause::Timeout => Some(Decision::Hold(Delay::None)),
        Cause::Unavailable | Cause::Recalled => Some(Decision::Hold(Delay::Refusal)),
        _ => None,
    }
}

fn job(intent: Intent, ending: Ending) -> Decision {
    // Nothing is left to abort, and no other worker can continue a stream.
    if (intent.is_aborted && !intent.has_key() && ending.started == Started::No)
        || (intent.kind == Kind::Stream && ending.started == Started::Yes)
    {
        return Decision::Finish;
    }
    let is_dispatched = intent.routing == Routing::Any;
    match ending.cause {
        Cause::Absent | Cause::SessionLost => lost_job(intent, ending, Delay::None),
        Cause::Evicted => lost_job(intent, ending, Delay::Eviction),
        Cause::Unavailable | Cause::Recalled => refused_job(intent, ending),
        Cause::WrongForm if intent.has_key() => Decision::Resend(Delay::None),
        _ if intent.is_aborted => Decision::Finish,
        Cause::Declined | Cause::NotFound | Cause::Expired if is_dispatched => Decision::Move,
        Cause::Failed => Decision::Resend(Delay::Retry),
        Cause::Timeout
        | Cause::Unreachable
        | Cause::SendFailed
        | Cause::Poisoned
        | Cause::Undeliverable
        | Cause::Succeeded
        | Cause::Declined
        | Cause::NotFound
        | Cause::Expired
        | Cause::LimitReached
        | Cause::AnswerLost
        | Cause::Refused
        | Cause::BadArgument
        | Cause::Permanent
        | Cause::Aborted
        | Cause::WrongForm
        | Cause::StaleHeaders => Decision::Finish,
    }
}

/// The request has no response. A keyed job that may have started stays with its worker until the dispatcher fails over.
fn lost_job(intent: Intent, ending: Ending, delay: Delay) -> Decision {
    let may_move = intent.is_unstarted(ending) || intent.repeat == Repeat::Idempotent;
    if intent.routing == Routing::Any && may_move {
        Decision::Move
    } else if intent.has_key() {
        Decision::Resend(delay)
    } else {
        Decision::Finish
    }
}

/// The worker takes no work: it is draining or overloaded, or its store is failing.
const fn refused_job(intent: Intent, ending: Ending) -> Decision {
    match (intent.routing, intent.repeat, ending.started) {
        (_, Repeat::Unsafe, Started::Maybe | Started::Yes) => Decision::Finish,
        (Routing::Any, ..) => Decision::Move,
        (Routing::Held, Repeat::Keyed, _) | (_, Repeat::Resubmitted, _) => {
            Decision::Resend(Delay::Refusal)
        }
        (Routing::Named | Routing::Held, ..) => Decision::Finish,
    }
}

/// Subscribing twice does no harm, so it does not matter whether the first request has arrived.
#[expect(clippy::wildcard_enum_match_arm, reason = "every response is final")]
const fn subscription(cause: Cause) -> Decision {
    match cause {
        Cause::Absent | Cause::SessionLost | Cause::Timeout => Decision::Hold(Delay::None),
        Cause::Evicted => Decision::Hold(Delay::Eviction),
        // Three crashes of the app for any reason look the same.
        Cause::Poisoned => Decision::Hold(Delay::Backoff),
        _ => Decision::Finish,
    }
}

fn watch(kind: Kind, cause: Cause) -> Decision {
    let is_persistent = kind == Kind::PersistentWatch;
    let reopens = match cause {
        Cause::Absent
        | Cause::SessionLost
        | Cause::Evicted
        | Cause::Unreachable
        | Cause::SendFailed
        | Cause::Poisoned
        | Cause::Unavailable
        | Cause::Recalled
        | Cause::LimitReached
        | Cause::AnswerLost
        | Cause::StaleHeaders => true,
        // At first a missing method is a mistake. Later it is a server that was rolled back, or has yet to add its handlers.
        Cause::NotFound => kind != Kind::Watch,
        Cause::Declined | Cause::Expired | Cause::Refused | Cause::Failed | Cause::Aborted => {
            is_persistent
        }
        // The only permanent failure that is repeated: an unattended watch outlasts the release that cannot read its argument.
        Cause::BadArgument => is_persistent,
        Cause::Timeout
        | Cause::Undeliverable
        | Cause::Succeeded
        | Cause::Permanent
        | Cause::WrongForm => false,
    };
    match reopens {
        true => Decision::Resend(Delay::Backoff),
        false => Decision::Finish,
    }
}

impl Intent {
    pub(crate) const fn new(kind: Kind, routing: Routing, repeat: Repeat) -> Self {
        Self {
            kind,
            routing,
            repeat,
            is_aborted: false,
        }
    }

    const fn has_key(self) -> bool {
        matches!(self.repeat, Repeat::Keyed | Repeat::Resubmitted)
    }

    /// Returns whether neither the request that has ended nor an earlier one can have started the work.
    fn is_unstarted(self, ending: Ending) -> bool {
        ending.started == Started::No && self.repeat != Repeat::Resubmitted
    }
}
