//! What watches and resumed downloads share: one attempt's stream, and the [`Watcher`] that says when the next begins.

use std::future::pending;
use std::sync::Arc;
use std::time::Instant;

use nacp_jobs::{Outcome, StreamFailure, Watcher};
use nacp_link::Undelivered;

use super::outgoing::Outgoing;
use super::outgoing_job::OutgoingJob;
use crate::clock::now;
use crate::{Call, RequestError, StreamError, StreamReader};

pub(super) struct Reopener {
    pub(super) watcher: Watcher,
    last_error: Option<RequestError>,
}

impl Reopener {
    /// The first attempt begins now.
    pub(super) fn new(outgoing: &Outgoing) -> Self {
        let mut watcher = Watcher::new(now(), getrandom::u64().unwrap_or_default());
        if outgoing.has_header_function() {
            watcher.renew_headers();
        }
        Self {
            watcher,
            last_error: None,
        }
    }

    /// Returns the request of the next attempt.
    pub(super) fn request(&self, job: &OutgoingJob) -> Box<OutgoingJob> {
        let mut job = Box::new(job.clone());
        if job.outgoing.destination().is_none() {
            let failover_delay = job.outgoing.route.driver().lock().endpoint.failover_delay();
            job.max_away.get_or_insert(failover_delay);
            job.avoided = self.watcher.avoided().to_vec();
        }
        job
    }

    /// Notes where the attempt at this job has ended, before [`handle_end`](Self::handle_end).
    pub(super) fn handle_server(&mut self, job: &OutgoingJob, attempt: &Attempt) {
        if job.outgoing.destination().is_none()
            && let Some((server, _)) = attempt.call.status().request
        {
            self.watcher.handle_server(server);
        }
    }

    /// Takes the end of a stream, or why it could not be opened. Returns that as an error, and when the next attempt begins, if any.
    pub(super) fn handle_end(
        &mut self,
        ended: Result<StreamFailure, RequestError>,
    ) -> (StreamError, Option<Instant>) {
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
                let next = outcome.and_then(|it| self.watcher.handle_finished(now(), &it));
                (error.into(), next)
            }
        };
        if let StreamError::Job(error) = &error {
            self.last_error = Some(error.clone());
        }
        (error, next)
    }

    /// Returns the error of a timeout. A bare one would hide why no stream has opened.
    pub(super) fn timed_out(&mut self, outgoing: &Outgoing) -> RequestError {
        let driver = outgoing.route.driver();
        let outage = driver.lock().endpoint.outage(outgoing.destination());
        match (outage, self.last_error.take()) {
            (Some(why), _) => RequestError::Unreachable(why),
            (_, Some(RequestError::Refused(refusal))) => {
                RequestError::TimedOutAfterRefusal(refusal)
            }
            (_, Some(error @ (RequestError::UnknownApp(_) | RequestError::HeaderFunction(_)))) => {
                error
            }
            _ => match outgoing.destination() {
                Some(app) => driver.unanswered(app, Undelivered::Timeout),
                None => RequestError::TimedOut,
            },
        }
    }
}

/// Waits until a request must not be made again: this app has ended or has left its server, or its parent is abandoned.
///
/// It notices a `disconnect` from this call on, and not only from its first poll.
pub(super) fn stopped(outgoing: &Outgoing) -> impl Future<Output = RequestError> + use<> {
    let outgoing = outgoing.clone();
    let disowned = match outgoing.destination() {
        Some(app) => outgoing.route.driver().lock().pending.watched.add(app),
        None => Arc::default(),
    };
    async move {
        tokio::select! {
            biased;
            () = outgoing.route.driver().ended.cancelled() => Undelivered::Terminated.into(),
            () = disowned.cancelled() => Undelivered::PeerGone.into(),
            Err(error) = outgoing.unless_abandoned::<()>(pending()) => error,
        }
    }
}

/// One job with its output. Dropping it aborts the job.
pub(super) struct Attempt {
    pub(super) call: Arc<Call>,
    pub(super) reader: StreamReader,
}

impl Attempt {
    pub(super) async fn open(mut job: Box<OutgoingJob>) -> Result<Self, RequestError> {
        let (call, _) = Box::pin(job.submit(OutgoingJob::take_with_streams)).await?;
        let call = Arc::new(call);
        call.discard_items();
        let reader = call.streams().1;
        Ok(Self { call, reader })
    }
}

/// The abort precedes the reader's `stop`, after which the server would report an abort for no job.
impl Drop for Attempt {
    fn drop(&mut self) {
        self.call.abort_unawaited();
    }
}
