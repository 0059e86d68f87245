//! The task that reads a watch's stream, and reopens it when the [`Watcher`] says so.

use std::future::{pending, poll_fn};
use std::sync::Arc;

use nacp_jobs::{JobState, Outcome, StreamFailure, Watcher};
use nacp_link::Undelivered;
use nacp_proto::Payload;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::slot::AnySlot;
use super::warnings::Warnings;
use crate::clock::{now, sleep_until};
use crate::driver::client::outgoing_job::OutgoingJob;
use crate::{Call, RequestError, StreamError};

pub(super) fn spawn(mut job: OutgoingJob, slot: Arc<dyn AnySlot>) -> AbortOnDropHandle<()> {
    let driver = Arc::clone(job.outgoing.route.driver());
    let disowned = match job.outgoing.destination() {
        Some(app) => driver.lock().pending.watched.add(app),
        None => {
            job.max_away = Some(driver.lock().endpoint.failover_delay());
            Arc::default()
        }
    };
    let mut watcher = Watcher::new(now(), getrandom::u64().unwrap_or_default());
    if job.outgoing.has_header_function() {
        watcher.renew_headers();
    }
    let follower = Follower {
        job,
        warnings: Warnings::default(),
        slot,
        watcher,
        opened: CancellationToken::new(),
        last_error: None,
    };
    let scheduler = &driver.scheduler;
    AbortOnDropHandle::new(scheduler.hand_off(|| scheduler.spawn_boxed(follower.run(disowned))))
}

struct Follower {
    job: OutgoingJob,
    warnings: Warnings,
    slot: Arc<dyn AnySlot>,
    watcher: Watcher,
    /// Cancelled by the first value.
    opened: CancellationToken,
    last_error: Option<RequestError>,
}

impl Follower {
    async fn run(mut self, disowned: Arc<CancellationToken>) {
        let deadline = self
            .job
            .outgoing
            .take_timeout()
            .and_then(|limit| now().checked_add(limit));
        let (outgoing, opened) = (self.job.outgoing.clone(), self.opened.clone());
        let end = tokio::select! {
            biased;
            () = outgoing.route.driver().ended.cancelled() => return,
            () = disowned.cancelled() => RequestError::from(Undelivered::PeerGone).into(),
            Err(error) = outgoing.unless_abandoned::<()>(pending()) => error.into(),
            end = self.follow() => end,
            Some(()) = opened.run_until_cancelled(sleep_until(deadline)) => self.timed_out().into(),
        };
        self.slot.end(end);
    }

    async fn follow(&mut self) -> StreamError {
        loop {
            let ended = self.attempt().await;
            if self.slot.keeps_trying() {
                self.watcher.keep_trying();
            }
            let (error, next) = match ended {
                Ok(StreamFailure::Job(outcome)) => {
                    let next = self.watcher.handle_finished(now(), &outcome);
                    (StreamError::of(StreamFailure::Job(outcome)), next)
                }
                Ok(failure) => (StreamError::of(failure), None),
                Err(error @ RequestError::HeaderFunction(_)) => {
                    (error.into(), Some(self.watcher.postpone(now())))
                }
                Err(error) => {
                    let outcome = error.undelivered().map(Outcome::Unanswered);
                    (
                        error.into(),
                        outcome.and_then(|it| self.watcher.handle_finished(now(), &it)),
                    )
                }
            };
            self.slot.set_connected(false);
            self.log(&error, next.is_some());
            match (error, next) {
                (StreamError::Job(error), Some(_)) => self.last_error = Some(error),
                (error, _) => return error,
            }
            sleep_until(next).await;
        }
    }

    /// Reads one stream to its end. It fails if the request cannot be submitted.
    async fn attempt(&mut self) -> Result<StreamFailure, RequestError> {
        let mut job = Box::new(self.job.clone());
        job.avoided = self.watcher.avoided().to_vec();
        let call = Arc::new(
            Box::pin(job.submit(OutgoingJob::take_with_streams))
                .await?
                .0,
        );
        drop(job);
        call.discard_items();
        let mut reader = call.streams().1;
        // It precedes the reader's `stop`, after which the server would report an abort for no job.
        let _abort = AbortOnDrop(&call);
        let mut state = call.status().state;
        self.watcher.handle_state(now(), state);
        let failure = loop {
            tokio::select! {
                biased;
                status = call.wait_for(move |it| it.state != state), if state != JobState::Ended => {
                    state = status.state;
                    self.watcher.handle_state(now(), state);
                    self.slot.set_connected(self.watcher.is_connected());
                }
                item = poll_fn(|cx| reader.poll_next(cx)) => match item {
                    Some(Ok(item)) => self.handle_item(&item),
                    Some(Err(failure)) => break failure,
                    None => break StreamFailure::Closed,
                },
            }
        };
        if self.job.outgoing.destination().is_none()
            && let Some((server, _)) = call.status().request
        {
            self.watcher.handle_server(server);
        }
        Ok(failure)
    }

    fn handle_item(&mut self, item: &Payload) {
        self.watcher.handle_value();
        self.opened.cancel();
        self.warnings = Warnings::default();
        if !self.slot.put(item, self.watcher.is_connected()) {
            tracing::warn!(
                watch = self.job.outgoing.name(),
                "cannot decode the newest value of a watch"
            );
        }
    }

    /// A bare timeout would hide why the watch has not opened.
    fn timed_out(&mut self) -> RequestError {
        let outgoing = &self.job.outgoing;
        let outage = outgoing
            .route
            .driver()
            .lock()
            .endpoint
            .outage(outgoing.destination());
        match (outage, self.last_error.take()) {
            (Some(why), _) => RequestError::Unreachable(why),
            (_, Some(RequestError::Refused(refusal))) => {
                RequestError::TimedOutAfterRefusal(refusal)
            }
            (_, Some(error @ (RequestError::UnknownApp(_) | RequestError::HeaderFunction(_)))) => {
                error
            }
            _ => RequestError::TimedOut,
        }
    }

    /// A program that only reads the latest value sees no error.
    fn log(&mut self, error: &StreamError, reopens: bool) {
        let watch = self.job.outgoing.name();
        match (error, reopens) {
            (StreamError::Job(RequestError::HeaderFunction(_)), _)
                if !self
                    .warnings
                    .admit(now(), "the header function failed".into()) => {}
            // Its text may quote a secret.
            (StreamError::Job(RequestError::HeaderFunction(_)), _) => {
                tracing::warn!(watch, "cannot open a watch: the header function failed")
            }
            (StreamError::Job(failure), true)
                if self.slot.keeps_trying()
                    && failure.rejection().is_some_and(|it| !it.is_unavailable())
                    && self.warnings.admit(now(), failure.to_string()) =>
            {
                tracing::warn!(watch, %error, "a watch has failed, and keeps trying")
            }
            (_, true) => tracing::debug!(watch, %error, "reopening a watch"),
            (
                StreamError::Closed
                | StreamError::Job(RequestError::Undelivered(Undelivered::Terminated)),
                _,
            ) => {}
            (_, false) => tracing::warn!(watch, %error, "a watch has ended"),
        }
    }
}

struct AbortOnDrop<'a>(&'a Call);

impl Drop for AbortOnDrop<'_> {
    fn drop(&mut self) {
        self.0.abort_unawaited();
    }
}

/// The runtime may drop the task at any time.
impl Drop for Follower {
    fn drop(&mut self) {
        self.slot
            .end(RequestError::from(Undelivered::Terminated).into());
    }
}
