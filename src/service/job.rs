use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;
use std::time::Duration;

use futures_util::future::BoxFuture;
use nacp_jobs::is_key;
use nacp_proto::Text;
use nacp_runtime::{CallError, Invocation, Outgoing, ServiceError};
use serde::de::DeserializeOwned;

use crate::{HandlerError, Job, JobOptions, RequestError, TypedItem, TypedJob};

/// A request for a job with progress updates of type `P`. Await it for the result, or [`start`](Self::start) it for a handle.
///
/// # Cancel safety
///
/// Once the request is queued, dropping the future lets the job run.
#[must_use = "requests do nothing unless awaited"]
pub struct JobCall<R, P = (), E = HandlerError> {
    outgoing: Outgoing,
    key: Option<Text>,
    retry: (u32, Duration),
    options: Option<Box<JobOptions>>,
    types: PhantomData<fn(R, P, E)>,
}

impl<R, P, E> JobCall<R, P, E> {
    pub(super) const fn new(outgoing: Outgoing) -> Self {
        Self {
            outgoing,
            key: None,
            retry: (0, Duration::ZERO),
            options: None,
            types: PhantomData,
        }
    }

    /// Sets how long to wait for the result, in place of the client's timeout.
    pub const fn timeout(mut self, limit: Duration) -> Self {
        self.outgoing.timeout = Some(limit);
        self
    }

    /// Adds a header to the client's, replacing only one of the same name.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.outgoing.headers.push((name.into(), value.into()));
        self
    }

    /// Inherits a handler's deadline and cancellation, as [`MethodCall::within`](super::MethodCall::within) does. Either aborts the
    /// job, unless it has a key: then only the wait ends.
    pub fn within(mut self, context: &impl AsRef<Invocation>) -> Self {
        self.outgoing.parent = Some(context.as_ref().clone());
        self
    }

    /// Sets an idempotency key, as [`JobRequest::key`](crate::JobRequest::key) does.
    pub fn key(mut self, key: impl Into<Text>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Retries a failed job, as [`JobRequest::retry`](crate::JobRequest::retry) does.
    pub const fn retry(mut self, times: u32, pause: Duration) -> Self {
        self.retry = (times, pause);
        self
    }

    /// Sets how a hub schedules the job, as [`JobRequest::options`](crate::JobRequest::options) does.
    pub fn options(mut self, options: JobOptions) -> Self {
        self.options = (options != JobOptions::default()).then(|| Box::new(options));
        self
    }

    /// Queues the request, and returns the job's handle. If the future is dropped first, nothing is sent.
    ///
    /// # Errors
    ///
    /// Fails if the request is invalid or cannot be queued. [`StartedJob::response`] returns later failures.
    pub async fn start(self) -> Result<StartedJob<R, P, E>, RequestError> {
        let starting = self.outgoing.start_job(|submission| {
            if self.key.as_ref().is_some_and(|key| !is_key(key)) {
                return Err(RequestError::Key);
            }
            (submission.request.key, submission.options) = (self.key, self.options);
            (submission.retries, submission.retry_delay) = self.retry;
            Ok(())
        });
        Ok(StartedJob {
            job: Job::new(starting.await?).into(),
            outgoing: self.outgoing,
            error: PhantomData,
        })
    }
}

impl<R: DeserializeOwned + Send + 'static, P: 'static, E: ServiceError> IntoFuture
    for JobCall<R, P, E>
{
    type Output = Result<R, CallError<E::Value>>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async { self.start().await?.response().await })
    }
}

impl<R, P, E> fmt::Debug for JobCall<R, P, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobCall").finish_non_exhaustive()
    }
}

/// The handle of a [`JobCall`]. It dereferences to a [`Job`], for pausing, aborting and watching.
#[must_use = "dropping the job discards its items and its result"]
pub struct StartedJob<R, P = (), E = HandlerError> {
    job: TypedJob<R, P>,
    outgoing: Outgoing,
    error: PhantomData<fn(E)>,
}

impl<R: DeserializeOwned, P, E: ServiceError> StartedJob<R, P, E> {
    /// Receives the next progress update or partial result, or `None` once the [response](Self::response) is ready. Cancel safe.
    pub async fn next(&mut self) -> Option<TypedItem<P>> {
        let next = async { Ok(self.job.next().await) };
        self.outgoing.unless_abandoned(next).await.ok()?
    }

    /// Waits for the result. It fails with the method's own error, or as [`Job::response`] does. Cancel safe.
    pub async fn response(&mut self) -> Result<R, CallError<E::Value>> {
        Ok(self.outgoing.unless_abandoned(self.job.response()).await?)
    }
}

impl<R, P, E> Deref for StartedJob<R, P, E> {
    type Target = Job;

    fn deref(&self) -> &Job {
        &self.job
    }
}

impl<R, P, E> fmt::Debug for StartedJob<R, P, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.job.fmt(f)
    }
}
