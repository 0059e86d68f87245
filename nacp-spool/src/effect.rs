//! What the engine asks of its driver, and what it learns in return.

use std::sync::Arc;

use nacp::internal::Login;
use nacp::service::DetachedCall;

use crate::error::{SendError, StorageError};
use crate::log::Place;
use crate::record::{CallId, Destination};
use crate::schedule::Verdict;

/// Stands for a send that waits for its result.
pub(crate) trait Ticket {
    fn is_cancelled(&self) -> bool;
}

#[derive(Debug)]
pub(crate) enum Effect<T> {
    /// A send is confirmed, or has failed.
    Settle(T, Result<(), SendError>),
    /// Make this call. Those of one lane start in the order of their effects.
    Call(Attempt),
    /// Cancel the calls of this lane, and report each as interrupted.
    Recall(u64),
    /// Cancel this call, and report it as cut off.
    Cancel(AttemptKey),
    /// Report how many unacknowledged bytes the links to this lane's destination hold.
    Inquire(u64, Destination),
    Notify(Option<Destination>, Notice),
}

#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) key: AttemptKey,
    pub(crate) id: CallId,
    pub(crate) call: DetachedCall,
    /// What the call must be bound to, or `None` for the login at its start.
    pub(crate) login: Option<Login>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AttemptKey {
    pub(crate) lane: u64,
    pub(crate) place: Place,
}

/// The end of an attempt. A delivery has no error, and neither has a recalled call.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) key: AttemptKey,
    pub(crate) verdict: Verdict,
    pub(crate) error: Option<Arc<str>>,
}

#[derive(Debug)]
pub(crate) enum Notice {
    Evicted(u64),
    Damaged(u64),
    /// So many files ended in an incomplete write.
    Torn(u64),
    DeadLetter(CallId, Arc<str>),
    /// Sends have begun to wait for room, or to be refused.
    Full,
    /// So many records wait for another user.
    Waiting(u64),
    Storage(StorageError),
    /// A call has failed, and will be repeated.
    Retrying(Arc<str>),
}
