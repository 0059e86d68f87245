//! Calls and jobs for any available worker.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use nacp_jobs::{JobOptions, Placement, Submission};
use nacp_proto::{AppId, Headers, Payload, PayloadError, RequestKind};
use nacp_runtime::{Call, Driver, cooperate_on_error};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::call::{call, set_headers, set_key};
use crate::{IntoAppId, Job, NApp, Rejection, RequestError};

/// A load-balanced request, returned by [`NApp::run_any`] and [`NApp::request_any`]. Await it for the result, or call
/// [`start`](Self::start) for a job handle.
///
/// Requests wait here in order, and go to the reachable worker that has the least of this app's work and a free slot
/// (see [`at_most`](crate::Builder::at_most)). A request moves to another worker if it was refused or never transmitted.
/// Otherwise losing the worker fails it with [`RequestError::Gone`], unless it has a [`key`](Self::key) or is
/// [`idempotent`](Self::idempotent).
///
/// # Cancel safety
///
/// Dropping the future withdraws the request unless it has been transmitted. An ability's handler then
/// [learns of it](crate::AbilityContext::given_up).
#[must_use = "requests do nothing unless awaited"]
pub struct AnyRequest<R, J = Job> {
    driver: Arc<Driver>,
    request: Result<nacp_link::Request, RequestError>,
    limit: Option<Duration>,
    placement: Placement,
    among: Option<AppId>,
    options: Option<Box<JobOptions>>,
    result: PhantomData<fn() -> (R, J)>,
}

impl<R> AnyRequest<R> {
    pub(crate) fn typed<J>(self) -> AnyRequest<R, J> {
        AnyRequest {
            driver: self.driver,
            request: self.request,
            limit: self.limit,
            placement: self.placement,
            among: self.among,
            options: self.options,
            result: PhantomData,
        }
    }
}

impl<R, J> AnyRequest<R, J> {
    /// Limits the total time, including the wait for a worker. By default there is no limit.
    pub const fn timeout(mut self, limit: Duration) -> Self {
        self.limit = Some(limit);
        self
    }

    /// Sets a job's idempotency key, as [`JobRequest::key`](crate::JobRequest::key) does.
    ///
    /// If a reachable worker already has the key, the request joins that job. Otherwise it waits for a slot on the worker
    /// that the key hashes to, on which independent dispatchers agree. A worker that is unreachable for longer than the
    /// [failover delay](crate::Builder::failover_delay) can cause a second run, from the start.
    pub fn key(mut self, key: impl Into<nacp_proto::Text>) -> Self {
        set_key(&mut self.request, key.into());
        self
    }

    /// Confines the request to one app, or to the apps of a name prefix such as `worker/*`. Others see neither its
    /// argument nor its key. Each distinct value has its own queue and its own count of used slots.
    pub fn among(mut self, workers: impl IntoAppId) -> Self {
        match workers.into_app_id() {
            Ok(workers) => self.among = Some(workers),
            Err(error) => self.request = Err(error.into()),
        }
        self
    }

    /// Places a new key on any free slot instead of by its hash. Use it only with a single dispatcher: two that submit a
    /// key at the same time could both start it.
    pub const fn any_free_slot(mut self) -> Self {
        self.placement.any_slot = true;
        self
    }

    /// Declares that running twice is harmless, which allows failover after the
    /// [failover delay](crate::Builder::failover_delay), up to [`max_attempts`](crate::Builder::max_attempts).
    pub const fn idempotent(mut self) -> Self {
        self.placement.is_idempotent = true;
        self
    }

    /// Sends headers beside the argument, as [`Request::headers`](crate::Request::headers) does.
    pub fn headers(mut self, headers: Headers) -> Self {
        set_headers(&mut self.request, headers);
        self
    }

    /// Sets how a hub schedules a job, as [`JobRequest::options`](crate::JobRequest::options) does. The request fails if the
    /// worker that it goes to is not a hub.
    pub fn options(mut self, options: JobOptions) -> Self {
        self.options = (options != JobOptions::default()).then(|| Box::new(options));
        self
    }

    /// Fails with [`RequestError::NoWorker`] instead of waiting for a worker. A keyed job still waits for a slot.
    pub const fn now_or_never(mut self) -> Self {
        self.placement.now_or_never = true;
        self
    }

    /// Queues the request and returns a handle for its progress, parts, signals and result. Dropping the handle lets it run.
    ///
    /// Until a worker is chosen, the job exists only in this process, [`Job::id`] is the nil UUID, and the status is
    /// [`Waits`](crate::JobState::Waits) with the position at which it entered the queue. If the app terminates before then,
    /// the job is lost, which is logged if its handle has been dropped.
    ///
    /// ```
    /// # async fn example(app: nacp::NApp) -> Result<(), nacp::RequestError> {
    /// let mut job = app.run_any::<()>("render", &240).key("trailer").start()?;
    /// while let Some(frame) = job.next().await {
    ///     println!("frame {}", frame.decode::<u32>()?);
    /// }
    /// let file: String = job.response().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the argument, the key or the headers are invalid.
    pub fn start(self) -> Result<J, RequestError>
    where
        J: From<Job>,
    {
        self.dispatch(false).map(|call| Job::new(call).into())
    }

    pub(crate) fn dispatch(self, has_streams: bool) -> Result<Call, RequestError> {
        let request = nacp_link::Request {
            limit: self.limit,
            ..self.request?
        };
        let mut submission = Submission::new(request);
        (submission.among, submission.options) = (self.among, self.options);
        if has_streams {
            submission
                .open_streams(self.placement)
                .map_err(Rejection::of)?;
        }
        Ok(self.driver.dispatch(submission, self.placement))
    }
}

impl<R: DeserializeOwned + 'static, J: 'static> IntoFuture for AnyRequest<R, J> {
    type Output = Result<R, RequestError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let mut call = cooperate_on_error(self.dispatch(false)).await?;
            call.cancel_on_drop();
            let (items, mut response) = Job::new(call).split();
            drop(items);
            response.response().await
        })
    }
}

impl<R, J> fmt::Debug for AnyRequest<R, J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AnyRequest").finish_non_exhaustive()
    }
}

/// # Load balancing
impl NApp {
    /// Calls an ability on any available worker. See [`AnyRequest`] for the load-balancing rules.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    pub fn request_any<R>(&self, name: &str, args: &(impl Serialize + ?Sized)) -> AnyRequest<R> {
        self.any(RequestKind::Ability, name, self.encode(args))
    }

    /// Runs a job on any available worker. See [`AnyRequest`] for the load-balancing rules.
    ///
    /// ```
    /// # async fn example(hub: nacp::NApp) -> Result<(), nacp::RequestError> {
    /// let frames = (0..240).map(|frame| hub.run_any::<String>("render", &frame).idempotent());
    /// let files = futures_util::future::try_join_all(frames.map(IntoFuture::into_future)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    pub fn run_any<R>(&self, name: &str, args: &(impl Serialize + ?Sized)) -> AnyRequest<R> {
        self.any(RequestKind::Event, name, self.encode(args))
    }

    fn any<R>(
        &self,
        kind: RequestKind,
        name: &str,
        payload: Result<Payload, PayloadError>,
    ) -> AnyRequest<R> {
        // A placeholder: the dispatcher sets the destination.
        let nobody = Ok(self.app_id().clone());
        AnyRequest {
            driver: Arc::clone(self.driver()),
            request: call(kind, nobody, name, payload),
            limit: None,
            placement: Placement::default(),
            among: None,
            options: None,
            result: PhantomData,
        }
    }
}
