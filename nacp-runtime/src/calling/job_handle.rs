//! The handle of a submitted job.

pub(crate) mod nested;
mod signals;

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use nacp_jobs::wire::derived_key;
use nacp_jobs::{CallId, JobState, Outcome, Placement, Submission};
use nacp_link::{Reason, Refused, Undelivered};
use nacp_proto::{AppId, MessageId, Payload, Signal, Text};

use crate::clock::now;
use crate::driver::{Driver, State};
use crate::error::request::{RequestError, response_result};
use crate::executor::budget::{cooperate, cooperate_on_error};
use crate::pending::inbox::{CallStatus, Inbox, Item};
use crate::sync::waiters::{Completion, delivered};
use nested::{Parent, unless_abandoned};

/// A submitted job, or a dispatched ability call. Dropping it lets the job run, unless that is cancellable.
#[derive(Debug)]
pub struct Call {
    driver: Arc<Driver>,
    pub(crate) id: CallId,
    inbox: Arc<Inbox>,
    /// Whether its signals can go straight to its one request.
    is_single_request: bool,
    key: Option<Text>,
    cancels_on_drop: bool,
    parent: Option<Box<Parent>>,
}

impl Driver {
    /// Submits a job to a named worker, waiting for capacity first. Cancelling before that sends nothing.
    ///
    /// # Errors
    ///
    /// Returns why the request could not be queued.
    pub async fn submit(self: &Arc<Self>, mut submission: Submission) -> Result<Call, Undelivered> {
        let (to, inbox) = (submission.request.to.clone(), self.inbox(&submission));
        submission.login.get_or_insert_with(|| self.login());
        // Backpressure never stops a loop over these. Otherwise a yield here would only reorder concurrent submissions.
        if submission.is_join() || to == *self.app_id() || self.evicting.take(&to) {
            cooperate().await;
        }
        let (since, limit) = (now(), submission.request.limit);
        let has_key = submission.request.key.is_some();
        let sending = self.send_within(&to, since, limit, has_key, |state, now, limit| {
            submission.request.limit = limit;
            let before = state.evictions();
            let id = state.endpoint.submit_since(now, since, &submission)?;
            if state.evictions() > before {
                self.evicting.insert(&to);
            }
            state.pending.inboxes.insert(id, &inbox);
            Ok((id, state.endpoint.holds_for(&to)))
        });
        let (id, may_move) = sending.await?;
        // A send may leave its effects to another task, but the handle needs the request's id at once.
        if inbox.status.lock().request.is_none() {
            self.drive(|_, _| {});
        }
        Ok(Call {
            driver: Arc::clone(self),
            id,
            inbox,
            is_single_request: submission.is_single_request() && !may_move,
            key: submission.request.key,
            cancels_on_drop: false,
            parent: None,
        })
    }

    /// Queues a job or an ability call for any worker that declares it.
    pub fn dispatch(self: &Arc<Self>, submission: Submission, placement: Placement) -> Call {
        let (inbox, key) = (self.inbox(&submission), submission.request.key.clone());
        let id = self.drive(|state, now| {
            let id = state.endpoint.dispatch(now, submission, placement);
            state.pending.inboxes.insert(id, &inbox);
            id
        });
        Call {
            driver: Arc::clone(self),
            id,
            inbox,
            is_single_request: false,
            key,
            cancels_on_drop: false,
            parent: None,
        }
    }

    fn inbox(&self, submission: &Submission) -> Arc<Inbox> {
        Arc::new(Inbox::new(
            submission.request.target.clone(),
            self.options.stream_capacity,
        ))
    }
}

impl Call {
    /// Returns the driver that makes the call.
    pub const fn driver(&self) -> &Arc<Driver> {
        &self.driver
    }

    /// Makes dropping the handle withdraw the request, unless it has been transmitted.
    #[doc(hidden)]
    pub const fn cancel_on_drop(&mut self) {
        self.cancels_on_drop = true;
    }

    /// Returns the job's key, or else the one under which a hub stores the latest request. `None` before the first request.
    pub fn key(&self) -> Option<Text> {
        let derived = || Some(derived_key(self.driver.app_id(), &self.status().request?.1));
        self.key.clone().or_else(derived)
    }

    /// Returns the current status.
    pub fn status(&self) -> CallStatus {
        self.inbox.status.lock().clone()
    }

    /// Waits until `is_reached` holds or the call has finished. Cancel safe.
    pub async fn wait_for(&self, is_reached: impl Fn(&CallStatus) -> bool) -> CallStatus {
        let check = |status: &mut CallStatus| {
            (status.state == JobState::Ended || is_reached(status)).then(|| status.clone())
        };
        let status = self.inbox.status.wait_for(check).await;
        cooperate().await;
        status
    }

    /// Waits for the outcome. Returns `None` if it has been taken before. Cancel safe.
    pub async fn outcome(&self) -> Option<Outcome> {
        let has_ended = |status: &mut CallStatus| (status.state == JobState::Ended).then_some(());
        let parent = self.parent.as_ref().map(|parent| &parent.invocation);
        let ending = pin!(self.inbox.status.wait_for(has_ended));
        if let Err(reason) = unless_abandoned(parent, ending).await {
            return Some(Outcome::Unanswered(reason));
        }
        cooperate().await;
        self.inbox.status.lock().outcome.take()
    }

    /// Converts this call's [`outcome`](Self::outcome) into its result.
    ///
    /// # Errors
    ///
    /// Fails unless it is a successful response.
    #[doc(hidden)]
    pub fn result_of(&self, outcome: Option<Outcome>) -> Result<Payload, RequestError> {
        match outcome {
            Some(Outcome::Response {
                outcome, payload, ..
            }) => response_result(outcome, payload),
            Some(loss) => {
                let worker = self.status().request.map(|(worker, _)| worker);
                Err(RequestError::of_loss(worker.as_ref(), loss))
            }
            None => Err(RequestError::Undelivered(Undelivered::Discarded)),
        }
    }

    /// Waits for the result. Dropping the future, even unpolled, withdraws the request unless it has been transmitted.
    pub(crate) fn into_result(mut self) -> impl Future<Output = Result<Payload, RequestError>> {
        self.cancel_on_drop();
        async move { self.result_of(self.outcome().await) }
    }

    /// Aborts an unfinished job, without waiting for delivery.
    pub(crate) fn abort_unawaited(&self) {
        if self.inbox.status.lock().state != JobState::Ended {
            self.driver
                .drive(|state, now| state.signal_call(now, self.id, &Signal::Abort));
        }
    }

    /// Returns the next item, with the number missed before it if that is known.
    pub fn poll_item(&self, cx: &mut Context<'_>) -> Poll<Option<(Item, Option<u64>)>> {
        let polled = self.inbox.poll(cx);
        if let (Poll::Pending, Some(parent)) = (&polled, &self.parent) {
            return parent.poll_abandoned(cx).map(|()| None);
        }
        Poll::Ready(ready!(polled).map(|(item, missed, receipt)| {
            if receipt.is_some() {
                self.driver
                    .drive(|state, now| state.consume_parts(now, receipt));
            }
            (item, missed)
        }))
    }

    /// Buffers parts like progress until the next [`poll_item`](Self::poll_item), so that the handler does not wait.
    #[doc(hidden)]
    pub fn buffer_items(&self) {
        self.driver.drive(|state, now| {
            let receipts = self.inbox.buffer(&mut state.observers.notices);
            state.consume_parts(now, receipts);
        });
    }

    /// Discards all items from now on.
    #[doc(hidden)]
    pub fn discard_items(&self) {
        let receipts = self.inbox.close();
        if !receipts.is_empty() {
            self.driver
                .drive(|state, now| state.consume_parts(now, receipts));
        }
    }

    /// Signals the job and waits for delivery. Cancelling withdraws an untransmitted signal, but may not undo an abort.
    ///
    /// # Errors
    ///
    /// Returns why the signal was not acknowledged.
    pub async fn signal(&self, signal: Signal) -> Result<(), Undelivered> {
        // A hub accepts a job without a key, and only the endpoint learns when it has stored the abort.
        let is_stored_abort = signal == Signal::Abort && self.inbox.status.lock().is_accepted;
        if !self.is_single_request || is_stored_abort {
            let pending = self
                .driver
                .drive(|state, now| state.signal_call(now, self.id, &signal));
            if let Some(pending) = pending {
                let settling = self
                    .driver
                    .settle_or_cancel(pending, |endpoint, now, token| {
                        endpoint.cancel_signal(now, self.id, token)
                    });
                return delivered(&settling.await);
            }
        }
        let request = self.inbox.status.lock().request.clone();
        let (worker, request) = cooperate_on_error(request.ok_or(Undelivered::Discarded)).await?;
        self.driver.signal(&worker, &request, &signal).await
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.driver.drive(|state, now| {
            if self.parent.as_ref().is_some_and(|it| it.defers_release) {
                return state.endpoint.handle_dropped(now, self.id);
            }
            if self
                .parent
                .as_ref()
                .is_none_or(|it| it.supervised.is_none())
            {
                state.pending.inboxes.remove(self.id);
            }
            state.consume_parts(now, self.inbox.close());
            let is_taken = |it: &CallStatus| it.state == JobState::Ended && it.outcome.is_none();
            if is_taken(&self.inbox.status.lock()) {
                state.endpoint.handle_outcome_read(self.id);
            }
            if self.cancels_on_drop {
                state.endpoint.cancel(now, self.id);
            } else {
                state.endpoint.release(now, self.id);
            }
        });
    }
}

impl State {
    fn evictions(&self) -> u64 {
        let totals = self.endpoint.node().totals();
        totals.count_of(Reason::FifoEvicted) + totals.count_of(Reason::PendingOverflow)
    }

    /// Sends a signal whose token settles only if the endpoint accepts it.
    pub(super) fn signal_request(
        &mut self,
        now: Instant,
        to: &AppId,
        request: &MessageId,
        signal: &Signal,
    ) -> Result<(MessageId, Completion), Refused> {
        let send = |token| {
            self.endpoint
                .signal_request(now, to, request, signal, token)
        };
        self.pending.tokens.track(send)
    }

    /// Leaves a signal to the endpoint, which carries it from request to request. Returns `None` if the call has finished.
    fn signal_call(&mut self, now: Instant, call: CallId, signal: &Signal) -> Option<Completion> {
        let tracked = self.pending.tokens.track(|token| {
            let is_taken = self.endpoint.signal(now, call, signal.clone(), token);
            is_taken.then_some(()).ok_or(())
        });
        Some(tracked.ok()?.1)
    }
}
