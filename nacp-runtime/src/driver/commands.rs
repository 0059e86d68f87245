//! Commands whose outcome the endpoint reports through a token.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use nacp_jobs::Endpoint;
use nacp_link::{Answer, Settlement, Token, Undelivered};

use super::{Driver, State};
use crate::sync::waiters::{Completion, delivered};

impl Driver {
    /// Issues a command whose token always settles.
    pub(crate) fn begin(
        self: &Arc<Self>,
        command: impl FnOnce(&mut State, Instant, Token),
    ) -> Completion {
        self.drive(|state, now| {
            let pending = state.pending.tokens.insert();
            command(state, now, pending.token);
            pending
        })
    }

    pub(crate) async fn command(
        self: &Arc<Self>,
        command: impl FnOnce(&mut State, Instant, Token),
    ) -> Result<(), Undelivered> {
        delivered(&self.begin(command).settled().await)
    }

    /// Gives a command as the local operator, and waits for its response.
    pub(crate) async fn operate(
        self: &Arc<Self>,
        command: impl FnOnce(&mut Endpoint, Instant, Token),
    ) -> Result<Answer, Undelivered> {
        let answer = Arc::new(OnceLock::new());
        let controlling = self.command(|state, now, token| {
            state.pending.tokens.expect_answer(token, &answer);
            command(&mut state.endpoint, now, token);
        });
        controlling.await?;
        answer.get().cloned().ok_or(Undelivered::Terminated)
    }

    /// Waits for a token, and calls `cancel` if the future is dropped first.
    pub(crate) async fn settle_or_cancel(
        self: &Arc<Self>,
        pending: Completion,
        cancel: impl Fn(&mut Endpoint, Instant, Token),
    ) -> Settlement {
        let mut guard = CancelOnDrop {
            driver: self,
            pending,
            cancel,
        };
        guard.pending.settled().await
    }

    #[inline]
    pub(crate) fn cancel_unsettled(
        self: &Arc<Self>,
        pending: &Completion,
        cancel: impl FnOnce(&mut Endpoint, Instant, Token),
    ) {
        if !pending.is_settled() {
            self.drive(|state, now| {
                let waiter = state.pending.tokens.remove(pending.token);
                waiter.inspect(|_| cancel(&mut state.endpoint, now, pending.token))
            });
        }
    }
}

struct CancelOnDrop<'a, F: Fn(&mut Endpoint, Instant, Token)> {
    driver: &'a Arc<Driver>,
    pending: Completion,
    cancel: F,
}

impl<F: Fn(&mut Endpoint, Instant, Token)> Drop for CancelOnDrop<'_, F> {
    fn drop(&mut self) {
        self.driver.cancel_unsettled(&self.pending, &self.cancel);
    }
}
