//! Ability calls that find capacity at once, and so need no boxed future.

use std::sync::Arc;
use std::task::{Context, Poll};

use nacp_jobs::Made;
use nacp_link::{Refused, Request, Settlement};
use nacp_proto::{AppId, MessageId};

use crate::driver::{Driver, Flush, State};
use crate::sync::waiters::Completion;

/// A queued ability call. Dropping it withdraws the request unless it has been transmitted.
#[derive(Debug)]
pub(crate) struct QueuedRequest {
    driver: Arc<Driver>,
    to: AppId,
    id: Option<MessageId>,
    pending: Completion,
}

impl Driver {
    /// Queues an ability call without waiting.
    ///
    /// # Errors
    ///
    /// Returns [`Refused::Full`] where [`request`](Self::request) would wait, and otherwise why the call failed.
    #[inline]
    pub(crate) fn try_request(
        self: &Arc<Self>,
        made: Made,
        request: &Request,
    ) -> Result<QueuedRequest, Refused> {
        let send = |state: &mut State, now| {
            if state.pending.senders.len(&request.to) > 0 {
                return Err(Refused::Full);
            }
            let sent = state.send_awaited(|endpoint, token| {
                endpoint.request_as(now, now, made, request, token)
            });
            sent.map_err(|refused| {
                state
                    .failure(state.unless_redialling(refused, &request.to, now))
                    .map_or(Refused::Full, Refused::Undelivered)
            })
        };
        let flush = Flush::AfterGathering(&request.to);
        let (id, pending) = self.scheduler.hand_off(|| self.feed(flush, send))?;
        Ok(QueuedRequest {
            driver: Arc::clone(self),
            to: request.to.clone(),
            id,
            pending,
        })
    }
}

impl QueuedRequest {
    /// Returns the destination.
    pub(crate) const fn to(&self) -> &AppId {
        &self.to
    }

    /// Polls for the outcome.
    ///
    /// # Panics
    ///
    /// Panics if it is called again after it has returned the outcome.
    #[inline]
    pub(crate) fn poll_settled(&mut self, cx: &mut Context<'_>) -> Poll<Settlement> {
        self.pending.poll_settled(cx)
    }
}

impl Drop for QueuedRequest {
    #[inline]
    fn drop(&mut self) {
        self.driver
            .cancel_unsettled(&self.pending, |endpoint, now, token| {
                endpoint.abandon_call(now, &self.to, self.id.as_ref(), token)
            });
    }
}
