//! A handler's view of its request.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use nacp_jobs::{Endpoint, Interrupted, RunId};
use nacp_link::{Answer, Token, Undelivered, UserId};
use nacp_proto::{Account, AppId, Headers, MessageId, Payload, Signal};

use crate::clock::{now, sleep_until};
use crate::driver::responses::claim_response;
use crate::driver::{Driver, Flush};
use crate::executor::budget::{cooperate, cooperate_on_error};
use crate::executor::run_state::{Input, Owner, Pass, Run, TimeSlice};
use crate::executor::scheduler::requeue;
use crate::policy::admission::Attached;
use crate::sync::waiters::delivered;

/// One execution of a [`Handler`](crate::Handler). Clones refer to the same one.
///
/// For an ability, the methods that concern jobs do nothing or fail with [`Undelivered::Discarded`].
#[derive(Debug, Clone)]
pub struct Invocation {
    driver: Arc<Driver>,
    pub(crate) run: Arc<Run>,
    pub(super) pass: Pass,
}

impl Invocation {
    #[inline]
    pub(crate) fn new(driver: &Arc<Driver>, run: &Arc<Run>) -> Self {
        Self {
            driver: Arc::clone(driver),
            run: Arc::clone(run),
            pass: Pass::default(),
        }
    }

    /// Returns the driver that runs the handler.
    pub const fn driver(&self) -> &Arc<Driver> {
        &self.driver
    }

    /// Returns the app that sent the request.
    pub fn caller(&self) -> &AppId {
        &self.run.from
    }

    /// Returns the verified user that sent the request.
    pub fn user(&self) -> Option<UserId> {
        self.run.input.lock().middleware.as_ref()?.user.clone()
    }

    /// Returns the id of the request.
    pub fn request_id(&self) -> &MessageId {
        &self.run.id
    }

    /// Returns the headers of the request.
    pub fn headers(&self) -> &Headers {
        self.run.headers()
    }

    /// Returns a clone of the value of this type that middleware has [attached](crate::Incoming::insert), or else the
    /// [policy](crate::Admission::value).
    pub fn extension<T: Clone + 'static>(&self) -> Option<T> {
        let input = self.run.input.lock();
        let state = input.middleware.as_ref()?;
        let inserted = state.extensions.iter().rfind(|it| it.is::<T>()).cloned();
        let admitted = state.policy_value.clone();
        // `clone` is user code.
        drop(input);
        match inserted {
            Some(value) => value.downcast_ref().cloned(),
            None => admitted?.get::<Attached<T>>()?.value.clone(),
        }
    }

    /// Returns an argument that is one large byte string, without a copy. It is charged to the caller only until the handler ends.
    #[doc(hidden)]
    #[inline]
    pub fn detach_bytes(&self, argument: &Payload) -> Option<Bytes> {
        if argument.len() < Account::MIN_DETACHED {
            return None;
        }
        let bytes = argument.as_byte_string()?;
        if self.key().is_some() {
            // The worker has detached it.
            return Some(bytes);
        }
        self.driver
            .lock()
            .node()
            .memory()
            .account_of(self.caller())?
            .detach(&bytes)
    }

    /// Returns when the caller stops waiting, if it has said so.
    pub fn deadline(&self) -> Option<Instant> {
        self.run.deadline
    }

    /// Returns the job's idempotency key.
    pub fn key(&self) -> Option<&str> {
        self.run.job()?.key.as_deref()
    }

    /// Returns the number of the attempt if a hub owns the job, otherwise 1.
    pub fn attempt(&self) -> u32 {
        self.run.job().map_or(1, |job| job.attempt)
    }

    /// Appends to the job's log at its hub without waiting. Without a hub the text goes to `tracing`.
    pub fn log(&self, text: &str) {
        let is_kept = self.job().is_ok_and(|run| {
            self.driver.feed(Flush::Later, |state, now| {
                state.endpoint.log(now, run, text)
            })
        });
        if !is_kept {
            tracing::info!(job = %self.run.name, key = self.key(), text, "job log");
        }
    }

    /// Replaces the unfinished line after the end of the job's log at its hub, without waiting.
    #[doc(hidden)]
    pub fn redraw_log(&self, line: &str) {
        if let Ok(run) = self.job() {
            self.driver.feed(Flush::Later, |state, now| {
                state.endpoint.redraw_log(now, run, line)
            });
        }
    }

    /// Returns why the handler should stop, if it should.
    pub fn interruption(&self) -> Option<Interrupted> {
        self.run.interrupted()
    }

    /// Waits until the handler should stop. Cancel safe.
    pub async fn interrupted(&self) -> Interrupted {
        let cause = self.run.input.wait_for(|input| input.interrupted).await;
        cooperate().await;
        cause
    }

    /// Waits until the handler should stop, the caller has dropped the call, the deadline has passed, or middleware has cancelled
    /// the handler. Cancel safe.
    pub async fn abandoned(&self) {
        let unwanted = self.unwanted();
        let timer = sleep_until(self.deadline());
        self.driver.scheduler.until(timer, pin!(unwanted)).await;
        cooperate().await;
    }

    /// As [`abandoned`](Self::abandoned), without the deadline.
    pub(super) fn unwanted(&self) -> impl Future<Output = ()> {
        self.run
            .input
            .wait_for(|input| self.is_unwanted(input).then_some(()))
    }

    /// Returns whether [`abandoned`](Self::abandoned) would complete at once.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.run.has_expired() || self.is_unwanted(&self.run.input.lock())
    }

    fn is_unwanted(&self, input: &Input) -> bool {
        input.is_abandoned || input.interrupted.is_some() || input.is_cancelled(self.pass)
    }

    /// Waits until the app has begun to drain, finish its jobs or terminate. Cancel safe.
    pub async fn draining(&self) {
        loop {
            let changed = self.driver.calls_changed.notified();
            if self.driver.is_draining.load(Ordering::SeqCst) {
                if let Ok(run) = self.job() {
                    self.driver
                        .drive(|state, now| state.endpoint.handle_drain_noticed(now, run));
                }
                return cooperate().await;
            }
            changed.await;
        }
    }

    /// Responds before the handler returns. Once polled, the response is on its way.
    ///
    /// # Errors
    ///
    /// Fails if there has been a response already, or this one is not delivered.
    pub async fn respond(&self, result: Payload) -> Result<(), Undelivered> {
        let answer = Answer::ok(result);
        if !claim_response(&self.driver, &self.run, &answer) {
            cooperate().await;
            return Err(Undelivered::Discarded);
        }
        let sending = self
            .driver
            .command(|state, now, token| match &self.run.owner {
                Owner::Node(request) => {
                    state.serving.linger(state.endpoint.node_mut(), request);
                    state
                        .endpoint
                        .respond_to_call(now, request, answer, Some(token));
                }
                Owner::Worker(job) => {
                    state
                        .endpoint
                        .respond(now, job.run, answer.into_payload(), token)
                }
            });
        match (sending.await, self.interruption()) {
            // The endpoint has forgotten a cancelled request, and with it the reason.
            (Err(Undelivered::Discarded), Some(Interrupted::Cancelled(reason))) => Err(reason),
            (sent, _) => sent,
        }
    }

    fn job(&self) -> Result<RunId, Undelivered> {
        self.run
            .job()
            .map(|job| job.run)
            .ok_or(Undelivered::Discarded)
    }

    fn emit_progress(&self, update: &Payload) {
        self.driver
            .emit_of_request(&self.run.id, self.run.kind, "process", || update.clone());
    }

    /// Sends a progress update without waiting.
    pub fn progress(&self, update: &Payload) {
        if let Ok(run) = self.job() {
            self.emit_progress(update);
            self.driver.feed(Flush::Later, |state, now| {
                state.endpoint.progress(now, run, update)
            });
        }
    }

    /// Sends a progress update with backpressure. Cancelling withdraws it unless a link has taken it.
    ///
    /// # Errors
    ///
    /// Fails if a job without a key has lost its caller or has responded.
    pub async fn send_progress(&self, update: Payload) -> Result<(), Undelivered> {
        self.emit_progress(&update);
        let sent = self.send_item(Endpoint::send_progress, update).await;
        if self.key().is_some() { Ok(()) } else { sent }
    }

    /// Sends a partial result and waits until it is consumed. Cancelling withdraws it unless a link has taken it.
    ///
    /// # Errors
    ///
    /// Fails if no caller can receive it any more.
    pub async fn send_part(&self, part: Payload) -> Result<(), Undelivered> {
        self.send_item(Endpoint::send_part, part).await
    }

    async fn send_item(
        &self,
        send: fn(&mut Endpoint, Instant, RunId, Payload, Token),
        item: Payload,
    ) -> Result<(), Undelivered> {
        let run = cooperate_on_error(self.job()).await?;
        let pending = self
            .driver
            .begin(|state, now, token| send(&mut state.endpoint, now, run, item, token));
        delivered(
            &self
                .driver
                .settle_or_cancel(pending, |endpoint, now, token| {
                    endpoint.cancel_item(now, run, token)
                })
                .await,
        )
    }

    /// Records a checkpoint and waits until it is committed. Once polled, it may be committed.
    ///
    /// # Errors
    ///
    /// Returns the store's error if a write fails while the job is stopping.
    pub async fn checkpoint(&self, checkpoint: Payload) -> Result<(), String> {
        let Ok(run) = self.job() else {
            cooperate().await;
            return Ok(());
        };
        let storing = self
            .driver
            .command(|state, now, token| state.endpoint.checkpoint(now, run, checkpoint, token));
        storing.await.map_err(|reason| {
            if reason == Undelivered::Discarded {
                return "this attempt has been superseded, or its app has terminated".to_owned();
            }
            if matches!(reason, Undelivered::Refused | Undelivered::TooLarge) {
                return "the hub refused the checkpoint; it may exceed `max_value_bytes`"
                    .to_owned();
            }

            self.driver
                .health()
                .store_error
                .unwrap_or_else(|| "a write failed while the job was stopping".to_owned())
        })
    }

    /// Returns the checkpoint that the job resumes from.
    pub fn last_checkpoint(&self) -> Option<&Payload> {
        self.run.job()?.checkpoint.as_deref()
    }

    /// Reports that the checkpoint cannot be decoded, so that a failure quarantines the job instead of ending it.
    #[doc(hidden)]
    pub fn reject_checkpoint(&self, error: &str) {
        if let Ok(run) = self.job() {
            self.driver
                .lock()
                .endpoint
                .handle_bad_checkpoint(run, error);
        }
    }

    /// Returns the next signal, or `None` once the handler is interrupted and has read them all. Cancel safe.
    pub async fn next_signal(&self) -> Option<Signal> {
        let next = self.run.input.wait_for(|input| {
            let signal = input.mailbox.pop();
            (signal.is_some() || input.interrupted.is_some()).then_some(signal)
        });
        cooperate_on_error(next.await.ok_or(())).await.ok()
    }

    /// Waits while the job is paused, and lets I/O and timers run about once a millisecond. Cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the handler should stop.
    pub async fn pause_point(&self) -> Result<(), Interrupted> {
        self.yield_if_due().await;
        let pause = || {
            let input = self.run.input.lock();
            input
                .interrupted
                .map_or_else(|| Ok(input.is_paused.then_some(input.resumes)), Err)
        };
        while let Some((resumes, run)) = cooperate_on_error(pause()).await?.zip(self.job().ok()) {
            self.driver
                .drive(|state, now| state.endpoint.handle_paused(now, run));
            self.run
                .input
                .wait_for(|input| {
                    (input.resumes != resumes || input.interrupted.is_some()).then_some(())
                })
                .await;
        }
        Ok(())
    }

    async fn yield_if_due(&self) {
        let is_due = {
            let input = &mut *self.run.input.lock();
            let slice = input.slice.as_mut().filter(|_| input.interrupted.is_none());
            slice.is_some_and(|slice| slice.is_used_up(now()))
        };
        if !is_due {
            return;
        }
        if self.run.is_current() {
            // Tokio's own yield would never end under an executor that the handler has nested in its poll.
            self.run.request_yield();
            requeue().await;
        } else {
            self.driver.scheduler.yield_to_io().await;
        }
        self.run.input.lock().slice = Some(TimeSlice::new(now()));
    }
}
