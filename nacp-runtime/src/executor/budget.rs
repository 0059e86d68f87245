//! Tokio's cooperative budget, for operations that complete without waiting.

use std::pin::pin;
use std::task::{Context, Poll};

use nacp_proto::AppId;
use tokio::task::coop::{consume_budget, has_budget_remaining};

use crate::executor::scheduler::requeue;
use crate::sync::mutex::Mutex;

/// Spends a unit of the task's budget, or yields if none is left. Cancel safe.
///
/// Call it in an operation that completes without waiting, so that a loop over that operation can be cancelled. Unlike tokio's
/// `consume_budget`, it also completes under an executor that a handler has nested in its poll.
pub async fn cooperate() {
    if has_budget_remaining() {
        consume_budget().await;
    } else {
        requeue().await;
    }
}

/// As [`cooperate`], for a poll. `has_yielded` lets the poll after a yield proceed, as it must under a nested executor.
pub(crate) fn poll_cooperate(cx: &mut Context<'_>, has_yielded: &mut bool) -> Poll<()> {
    if std::mem::take(has_yielded) {
        return Poll::Ready(());
    }
    let polled = pin!(cooperate()).poll(cx);
    *has_yielded = polled.is_pending();
    polled
}

/// Returns `result`, after [`cooperate`] if it is an error. It is for a step whose success is followed by a wait.
/// Cancelling it loses only an error.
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

/// The apps for which the last submitted job has evicted a message.
#[derive(Debug, Default)]
pub(crate) struct Evicting(Mutex<Vec<AppId>>);

impl Evicting {
    const MAX_APPS: usize = 256;

    pub(crate) fn insert(&self, app: &AppId) {
        let mut apps = self.0.lock();
        apps.truncate(Self::MAX_APPS - 1);
        apps.push(app.clone());
    }

    pub(crate) fn take(&self, app: &AppId) -> bool {
        self.0.lock().extract_if(.., |each| each == app).count() > 0
    }
}
