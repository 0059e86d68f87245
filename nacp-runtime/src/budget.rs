//! Tokio's cooperative budget, for operations that complete without waiting. Without it, a loop over one would never yield.
//!
//! Tokio's own functions stay pending until its scheduler has run, which never happens under an executor that a handler has
//! nested in its poll. These yield once and then continue.

use std::task::{Context, Poll, Waker};

use tokio::task::coop::{has_budget_remaining, poll_proceed};

use crate::scheduler::give_way;

/// Spends a unit of the task's budget, and yields first if none is left. Cancel safe.
pub async fn cooperate() {
    yield_if_spent().await;
    spend();
}

/// Returns `result`, after [`cooperate`] if it is an error. It is for a step whose success is followed by a wait.
///
/// # Errors
///
/// Returns the error of `result`.
pub async fn cooperate_on_error<T, E>(result: Result<T, E>) -> Result<T, E> {
    if result.is_err() {
        cooperate().await;
    }
    result
}

pub(crate) async fn yield_if_spent() {
    if !has_budget_remaining() {
        give_way().await;
    }
}

pub(crate) fn spend() {
    if let Poll::Ready(unit) = poll_proceed(&mut Context::from_waker(Waker::noop())) {
        unit.made_progress();
    }
}
