//! Combines a client's defaults, a call's options and its parent's deadline into one request.

use std::any::Any;
use std::fmt;
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nacp_jobs::{Placement, Submission};
use nacp_link::{Request, Undelivered};
use nacp_proto::{
    AppId, AppIdError, Headers, MAX_HEADERS, Payload, PayloadError, RequestKind, Signal, Text,
    headers_len,
};
use serde::Serialize;

use crate::RequestError;
use crate::budget::cooperate_on_error;
use crate::clock::now;
use crate::driver::{Call, Driver, Invocation};

/// The destination and the defaults of a client.
#[derive(Clone)]
pub struct Route {
    pub(super) driver: Arc<Driver>,
    pub(super) to: Option<Result<AppId, AppIdError>>,
    /// The timeout of a request that sets none. Default `None`.
    pub timeout: Option<Duration>,
    /// The headers to which each request adds its own.
    pub headers: Headers,
    /// A value that lives as long as the route and its requests, such as the handle that keeps an app running.
    pub guard: Option<Arc<dyn Any + Send + Sync>>,
}

impl Route {
    /// Creates a route to an app, or with `None` to any that has the handler. An invalid id fails each request.
    pub fn new(driver: Arc<Driver>, to: Option<Result<AppId, AppIdError>>) -> Self {
        Self {
            driver,
            to,
            timeout: None,
            headers: Headers::new(),
            guard: None,
        }
    }
}

/// Omits the headers, which may be credentials.
impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Route")
            .field("to", &self.to)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}

/// A request with its options, before it is sent.
#[derive(Clone)]
pub struct Outgoing {
    name: Text,
    argument: Result<Payload, PayloadError>,
    /// Where it goes.
    pub route: Arc<Route>,
    /// Replaces the route's timeout.
    pub timeout: Option<Duration>,
    /// These are added to the route's headers, in order.
    pub headers: Vec<(String, String)>,
    /// The handler whose deadline and cancellation it inherits.
    pub parent: Option<Invocation>,
}

impl Outgoing {
    /// Encodes the argument. If that fails, so does the request.
    pub fn new(route: &Arc<Route>, name: &str, argument: &(impl Serialize + ?Sized)) -> Self {
        Self {
            name: name.into(),
            argument: route.driver.form().encode(argument),
            route: Arc::clone(route),
            timeout: None,
            headers: Vec::new(),
            parent: None,
        }
    }

    /// Submits it as a job, once `configure` has accepted the submission. Cancelling before that returns sends nothing.
    ///
    /// With a parent, a job without a key is aborted when it times out or the parent is abandoned. One with a key may have other callers.
    ///
    /// # Errors
    ///
    /// Fails if the request is invalid or cannot be queued, or its parent has been abandoned.
    pub async fn start_job(
        &self,
        configure: impl FnOnce(&mut Submission) -> Result<(), RequestError>,
    ) -> Result<Arc<Call>, RequestError> {
        let mut submission =
            Submission::new(cooperate_on_error(self.request(RequestKind::Event)).await?);
        cooperate_on_error(configure(&mut submission)).await?;
        let parent = self
            .parent
            .clone()
            .filter(|_| submission.request.key.is_none());
        let deadline = submission
            .request
            .limit
            .and_then(|limit| now().checked_add(limit));
        let call = Arc::new(self.unless_abandoned(self.submit(submission)).await?);
        if let Some(parent) = parent {
            self.route
                .driver
                .spawn(abort_with(parent, deadline, Arc::clone(&call)));
        }
        Ok(call)
    }

    /// Waits for `work`, with its cancel safety.
    ///
    /// # Errors
    ///
    /// Fails if `work` does, or the parent is abandoned first.
    pub async fn unless_abandoned<T>(
        &self,
        work: impl Future<Output = Result<T, RequestError>>,
    ) -> Result<T, RequestError> {
        tokio::select! {
            biased;
            result = work => result,
            error = self.abandoned() => Err(error),
        }
    }

    pub(super) async fn abandoned(&self) -> RequestError {
        let Some(parent) = &self.parent else {
            return pending().await;
        };
        parent.abandoned().await;
        inherited_error(parent)
    }

    pub(super) async fn submit(&self, submission: Submission) -> Result<Call, RequestError> {
        let (driver, to) = (&self.route.driver, submission.request.to.clone());
        if self.route.to.is_none() {
            return Ok(driver.dispatch(submission, Placement::default()));
        }
        let sent = driver.submit(submission).await;
        sent.map_err(|reason| RequestError::unanswered(&to, reason))
    }

    #[inline]
    pub(super) fn request(&self, kind: RequestKind) -> Result<Request, RequestError> {
        let to = match &self.route.to {
            Some(to) => to.clone()?,
            // A placeholder: the dispatcher sets the destination.
            None => self.route.driver.app_id().clone(),
        };
        Ok(Request {
            to,
            kind,
            target: self.name.clone(),
            payload: self.argument.clone()?,
            limit: self.limit()?,
            key: None,
            headers: self.all_headers()?,
        })
    }

    fn limit(&self) -> Result<Option<Duration>, RequestError> {
        let own = self.timeout.or(self.route.timeout);
        let Some(parent) = &self.parent else {
            return Ok(own);
        };
        if parent.run.is_abandoned() || parent.interruption().is_some() {
            return Err(inherited_error(parent));
        }
        let left = parent
            .deadline()
            .map(|at| at.saturating_duration_since(now()));
        Ok(own.into_iter().chain(left).min())
    }

    fn all_headers(&self) -> Result<Headers, RequestError> {
        if self.headers.is_empty() && self.route.headers.is_empty() {
            return Ok(Headers::new());
        }
        let mut headers = self.route.headers.clone();
        headers.extend(self.headers.iter().cloned());
        if headers_len(&headers) > MAX_HEADERS {
            return Err(RequestError::Headers);
        }
        Ok(headers)
    }
}

impl fmt::Debug for Outgoing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outgoing")
            .field("name", &self.name)
            .field("route", &self.route)
            .finish_non_exhaustive()
    }
}

fn inherited_error(parent: &Invocation) -> RequestError {
    if parent.deadline().is_some_and(|deadline| deadline <= now()) {
        RequestError::TimedOut
    } else {
        RequestError::Undelivered(Undelivered::Discarded)
    }
}

/// This needs a task, since a job continues whether or not its handle is polled.
async fn abort_with(parent: Invocation, deadline: Option<Instant>, call: Arc<Call>) {
    tokio::select! {
        biased;
        () = parent.abandoned() => {}
        _ = call.wait_for(|_| false) => {}
    }
    // A timeout ends only the call, and would leave the job running beyond its parent's reach.
    let has_expired = deadline.is_some_and(|deadline| deadline <= now());
    if has_expired || parent.run.is_abandoned() || parent.interruption().is_some() {
        _ = call.signal(Signal::Abort).await;
    }
}

/// Defines the setters of a type that has a field `outgoing`.
macro_rules! setters {
    () => {
        /// Sets a timeout for the whole request, counted from the first poll, in place of the client's.
        pub fn timeout(mut self, limit: std::time::Duration) -> Self {
            self.outgoing.timeout = Some(limit);
            self
        }

        /// Adds a header to the client's, replacing only one of the same name. Together they may have 8 KiB.
        pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
            self.outgoing.headers.push((name.into(), value.into()));
            self
        }

        /// Inherits the deadline and the cancellation of the handler with this context. A shorter timeout still applies.
        ///
        /// Once that handler's caller has given up, this request is cancelled too, or not sent. It then fails with `TimedOut`
        /// if the deadline has passed, and otherwise as `discarded`. Headers are not inherited.
        #[doc(alias("propagate", "inherit"))]
        pub fn within(mut self, context: &impl AsRef<crate::Invocation>) -> Self {
            self.outgoing.parent = Some(context.as_ref().clone());
            self
        }
    };
}

pub(super) use setters;
