//! The task that reads a watch's stream, and reopens it when its [`Reopener`] says so.

use std::future::poll_fn;
use std::sync::Arc;

use nacp_jobs::{JobState, StreamFailure};
use nacp_link::Undelivered;
use nacp_proto::Payload;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::slot::AnySlot;
use super::warnings::Warnings;
use crate::client::outgoing_job::OutgoingJob;
use crate::client::reopener::{Attempt, Reopener, stopped};
use crate::clock::{now, sleep_until};
use crate::{RequestError, StreamError};

pub(super) fn spawn(job: OutgoingJob, slot: Arc<dyn AnySlot>) -> AbortOnDropHandle<()> {
    let driver = Arc::clone(job.outgoing.route.driver());
    let stopped = Box::pin(stopped(&job.outgoing));
    let follower = Follower {
        reopener: Reopener::new(&job.outgoing),
        job,
        warnings: Warnings::default(),
        slot,
        opened: CancellationToken::new(),
    };
    let scheduler = &driver.scheduler;
    AbortOnDropHandle::new(scheduler.hand_off(|| scheduler.spawn_boxed(follower.run(stopped))))
}

struct Follower {
    job: OutgoingJob,
    warnings: Warnings,
    slot: Arc<dyn AnySlot>,
    reopener: Reopener,
    /// Cancelled by the first value.
    opened: CancellationToken,
}

impl Follower {
    async fn run(mut self, stopped: impl Future<Output = RequestError>) {
        let deadline = self
            .job
            .outgoing
            .take_timeout()
            .and_then(|limit| now().checked_add(limit));
        let opened = self.opened.clone();
        let end = tokio::select! {
            biased;
            error = stopped => error.into(),
            end = self.follow() => end,
            Some(()) = opened.run_until_cancelled(sleep_until(deadline)) => {
                self.reopener.timed_out(&self.job.outgoing).into()
            }
        };
        self.slot.end(end);
    }

    async fn follow(&mut self) -> StreamError {
        loop {
            let ended = self.attempt().await;
            if self.slot.keeps_trying() {
                self.reopener.watcher.keep_trying();
            }
            let (error, next) = self.reopener.handle_end(ended);
            self.slot.set_connected(false);
            self.log(&error, next.is_some());
            if next.is_none() {
                return error;
            }
            sleep_until(next).await;
        }
    }

    /// Reads one stream to its end. It fails if the request cannot be submitted.
    async fn attempt(&mut self) -> Result<StreamFailure, RequestError> {
        let mut attempt = Attempt::open(self.reopener.request(&self.job)).await?;
        let Attempt { call, reader } = &mut attempt;
        let mut state = call.status().state;
        self.reopener.watcher.handle_state(now(), state);
        let failure = loop {
            tokio::select! {
                biased;
                status = call.wait_for(move |it| it.state != state), if state != JobState::Ended => {
                    state = status.state;
                    self.reopener.watcher.handle_state(now(), state);
                    self.slot.set_connected(self.reopener.watcher.is_connected());
                }
                item = poll_fn(|cx| reader.poll_next(cx)) => match item {
                    Some(Ok(item)) => self.handle_item(&item),
                    Some(Err(failure)) => break failure,
                    None => break StreamFailure::Closed,
                },
            }
        };
        self.reopener.handle_server(&self.job, &attempt);
        Ok(failure)
    }

    fn handle_item(&mut self, item: &Payload) {
        self.reopener.watcher.handle_value();
        self.opened.cancel();
        self.warnings = Warnings::default();
        if !self.slot.put(item, self.reopener.watcher.is_connected()) {
            tracing::warn!(
                watch = self.job.outgoing.name(),
                "cannot decode the newest value of a watch"
            );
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
                tracing::warn!(watch, error = %error.redacted(), "a watch has failed, and keeps trying")
            }
            (_, true) => tracing::debug!(watch, error = %error.redacted(), "reopening a watch"),
            (
                StreamError::Closed
                | StreamError::Job(RequestError::Undelivered(Undelivered::Terminated)),
                _,
            ) => {}
            (_, false) => tracing::warn!(watch, error = %error.redacted(), "a watch has ended"),
        }
    }
}

/// The runtime may drop the task at any time.
impl Drop for Follower {
    fn drop(&mut self) {
        self.slot
            .end(RequestError::from(Undelivered::Terminated).into());
    }
}
