//! The options that only jobs have, and the ways to submit one.

use std::sync::Arc;
use std::time::Duration;

use nacp_jobs::{JobOptions, Submission, is_key};
use nacp_proto::{AppId, Payload, RequestKind, Text};

use super::outgoing::{Outgoing, unsupported};
use crate::calling::job_handle::nested::Nesting;
use crate::executor::budget::cooperate_on_error;
use crate::{Call, Rejection, RequestError};

/// An [`Outgoing`] with the options of a job. They are apart so that a call does not carry them.
///
/// Once its parent is abandoned, the [`Call`] stops waiting for items and for the outcome. A job without a key is then aborted, and
/// also if it has a parent and times out.
///
/// Each method fails if the request is invalid or cannot be queued, or its parent has been abandoned. Cancelling one before the
/// request is queued sends nothing.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct OutgoingJob {
    /// The request.
    pub outgoing: Outgoing,
    /// `Event` by default. The dispatcher also takes an ability call.
    pub kind: RequestKind,
    /// The idempotency key, of 1 to 256 bytes.
    pub key: Option<Text>,
    /// How often a failed job is retried.
    pub retries: u32,
    /// The delay before each retry.
    pub retry_delay: Duration,
    /// Whether a retry resumes from the last checkpoint.
    pub resumes: bool,
    /// How long the worker may be unreachable at a time.
    pub max_away: Option<Duration>,
    /// Whether parts that repeat after a restart are discarded.
    pub skips_repeats: bool,
    /// How a hub schedules the job. With any, a peer that is not a hub refuses it.
    pub options: Option<Box<JobOptions>>,
    /// Whether dropping the handle aborts a job without a key.
    pub aborts_on_drop: bool,
    pub(super) awaits_start: bool,
    pub(super) avoided: Vec<AppId>,
}

impl OutgoingJob {
    /// Submits the job, waiting for capacity first.
    pub async fn start(mut self) -> Result<Arc<Call>, RequestError> {
        let (call, nesting) = self.submit(Self::take_submission).await?;
        Ok(nesting.adopt(call))
    }

    /// Submits the job with [streams](Call::streams). It is refused if its options would let it run twice.
    pub async fn open(mut self) -> Result<Arc<Call>, RequestError> {
        let (call, nesting) = self.submit(Self::take_with_streams).await?;
        Ok(nesting.adopt_streams(call))
    }

    /// Queues a request whose route is to any app, which needs no wait. It is refused if the route has a header function.
    pub fn dispatch(self) -> Result<Arc<Call>, RequestError> {
        if self.outgoing.has_header_function() {
            return Err(unsupported(
                "a header function must be awaited: use `start`",
            ));
        }
        let (call, nesting) = self.queue()?;
        Ok(nesting.adopt(call))
    }

    /// As [`dispatch`](Self::dispatch), and waits for the result. Cancelling withdraws the request unless it has been transmitted,
    /// or is a job with a parent.
    pub async fn dispatch_and_wait(mut self) -> Result<Payload, RequestError> {
        self.outgoing.compute_headers().await?;
        let (call, nesting) = cooperate_on_error(self.queue()).await?;
        call.discard_items();
        nesting.result(call).await
    }

    fn queue(mut self) -> Result<(Call, Nesting), RequestError> {
        let submission = self.take_submission()?;
        let (route, placement) = (self.outgoing.route, self.outgoing.placement);
        let Some(balancer) = route.balancer else {
            return Err(unsupported("this request names its app: use `start`"));
        };
        let nesting = Nesting::new(self.outgoing.parent, &submission);
        Ok((
            (balancer.submit)(&route.driver, submission, placement),
            nesting,
        ))
    }

    pub(super) async fn submit(
        &mut self,
        take: fn(&mut Self) -> Result<Submission, RequestError>,
    ) -> Result<(Call, Nesting), RequestError> {
        self.outgoing.compute_headers().await?;
        let submission = cooperate_on_error(take(self)).await?;
        let nesting = Nesting::new(self.outgoing.parent.clone(), &submission);
        Ok((self.outgoing.submit(submission).await?, nesting))
    }

    pub(super) fn take_with_streams(&mut self) -> Result<Submission, RequestError> {
        let mut submission = self.take_submission()?;
        let opened = submission.open_streams();
        opened.map_err(Rejection::of)?;
        Ok(submission)
    }

    fn take_submission(&mut self) -> Result<Submission, RequestError> {
        let content = self.outgoing.content.take();
        let request = self.outgoing.request(self.kind, content)?;
        self.check()?;
        let mut submission = self.outgoing.submission(request);
        submission.request.key = self.key.take();
        submission.retries = self.retries;
        submission.retry_delay = self.retry_delay;
        submission.resumes = self.resumes;
        submission.max_away = self.max_away;
        submission.skips_repeats = self.skips_repeats;
        submission.aborts_on_drop = self.aborts_on_drop;
        submission.awaits_start = self.awaits_start;
        submission.avoided = std::mem::take(&mut self.avoided);
        submission.options = self.options.take();
        Ok(submission)
    }

    pub(super) fn check(&self) -> Result<(), RequestError> {
        if self.key.as_ref().is_some_and(|key| !is_key(key)) {
            return Err(RequestError::Key);
        }
        let needs_job =
            self.retries > 0 || self.resumes || self.skips_repeats || self.max_away.is_some();
        if needs_job && self.kind != RequestKind::Event {
            return Err(unsupported(
                "only a job can have retries, parts or an offline timeout",
            ));
        }
        let may_fail_over = self.key.is_some() || self.outgoing.is_idempotent;
        if self.max_away.is_some() && may_fail_over && self.outgoing.route.balancer.is_some() {
            return Err(unsupported(
                "a job that fails over cannot have an offline timeout: use `timeout`",
            ));
        }
        Ok(())
    }
}

impl From<Outgoing> for OutgoingJob {
    fn from(outgoing: Outgoing) -> Self {
        Self {
            outgoing,
            kind: RequestKind::Event,
            key: None,
            retries: 0,
            retry_delay: Duration::ZERO,
            resumes: false,
            max_away: None,
            skips_repeats: false,
            options: None,
            aborts_on_drop: false,
            awaits_start: false,
            avoided: Vec::new(),
        }
    }
}
