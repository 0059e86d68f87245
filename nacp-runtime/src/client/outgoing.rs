//! Combines a route's defaults, a request's options and its parent's deadline into one request.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, mem};

use nacp_jobs::{Failure, Made, Placement, Submission};
use nacp_link::{Login, Request};
use nacp_proto::{
    AppId, AppIdError, Headers, MAX_HEADERS, Payload, PayloadError, RequestKind, Text, headers_len,
};
use serde::Serialize;

use super::header_function::call_all;
use super::route::{Balancer, Route};
use crate::calling::job_handle::Call;
use crate::calling::job_handle::nested::{time_left, unless_abandoned};
use crate::clock::{now, sleep_until};
use crate::executor::budget::cooperate_on_error;
use crate::handler::invocation::Invocation;
use crate::{Rejection, RequestError};

/// A request with its options, before it is sent. An invalid part fails it when it would be sent.
#[derive(Clone)]
pub struct Outgoing {
    pub(super) content: Content,
    /// Taken at its creation, since the user may change before it is polled, and between the attempts of a watch.
    pub(super) login: Login,
    among: Option<Box<Result<AppId, AppIdError>>>,
    /// The first invalid option. A later, valid value does not clear it.
    error: Option<Box<RequestError>>,
    /// Where it goes.
    pub route: Arc<Route>,
    /// Replaces the route's timeout.
    pub timeout: Option<Duration>,
    /// These are added to the route's headers, in order.
    pub headers: Vec<(String, String)>,
    /// The handler whose deadline and cancellation it inherits.
    pub parent: Option<Invocation>,
    /// Whether running twice is harmless.
    pub is_idempotent: bool,
    /// How a worker is chosen. A request to a named app is refused if this asks for a choice.
    pub placement: Placement,
}

/// The parts that move into the link's request.
#[derive(Clone)]
pub(super) struct Content {
    /// Replaces the route's destination.
    to: Option<Result<AppId, AppIdError>>,
    name: Text,
    argument: Result<Payload, PayloadError>,
    headers: Option<Box<Headers>>,
}

impl Content {
    #[inline]
    pub(super) fn take(&mut self) -> Self {
        Self {
            to: self.to.take(),
            name: mem::take(&mut self.name),
            argument: mem::replace(&mut self.argument, Ok(Payload::empty())),
            headers: self.headers.take(),
        }
    }
}

impl Outgoing {
    /// Encodes the argument. If that fails, so does the request.
    pub fn new(route: &Arc<Route>, name: &str, argument: &(impl Serialize + ?Sized)) -> Self {
        Self::encoded(route, None, name, Payload::new(argument))
    }

    /// Creates a request to `to` instead of the app that the route names. A route to any app still chooses one itself.
    #[inline]
    pub fn addressed(
        route: &Arc<Route>,
        to: Result<AppId, AppIdError>,
        name: &str,
        argument: Result<Payload, PayloadError>,
    ) -> Self {
        Self::encoded(route, Some(to), name, argument)
    }

    #[inline]
    pub(super) fn encoded(
        route: &Arc<Route>,
        to: Option<Result<AppId, AppIdError>>,
        name: &str,
        argument: Result<Payload, PayloadError>,
    ) -> Self {
        Self {
            content: Content {
                to,
                name: name.into(),
                argument,
                headers: None,
            },
            login: route.driver.login(),
            among: None,
            error: None,
            route: Arc::clone(route),
            timeout: None,
            headers: Vec::new(),
            parent: None,
            is_idempotent: false,
            placement: Placement::default(),
        }
    }

    /// Sets a map of headers, in place of an earlier one. Its values win over the route's, and lose to those of the field `headers`.
    pub fn set_headers(&mut self, headers: Headers) {
        if headers_len(&headers) > MAX_HEADERS {
            self.fail(RequestError::Headers);
        }
        self.content.headers = (!headers.is_empty()).then(|| Box::new(headers));
    }

    /// Confines the choice of a worker to an app or a name prefix. A request to a named app is then refused.
    pub fn set_among(&mut self, workers: Result<AppId, AppIdError>) {
        if workers.is_err() || self.among.as_deref().is_none_or(Result::is_ok) {
            self.among = Some(Box::new(workers));
        }
    }

    /// Makes the request fail instead of being sent. An invalid id or argument, or an earlier error, takes precedence.
    pub fn fail(&mut self, error: RequestError) {
        self.error.get_or_insert_with(|| Box::new(error));
    }

    /// Moves the request to another route. An [`addressed`](Self::addressed) one keeps its app.
    ///
    /// It keeps the headers of the old one, which win over those of the new one.
    pub fn reroute(&mut self, route: &Arc<Route>) {
        if Arc::ptr_eq(&self.route, route) {
            return;
        }
        if !Arc::ptr_eq(&self.route.driver, &route.driver) {
            // Each app numbers its own logins.
            self.login = route.driver.login();
        }
        if !self.has_header_function() {
            let own = self.content.headers.take();
            let map = self.over_defaults(own);
            self.content.headers = (!map.is_empty()).then(|| Box::new(map));
            return self.route = Arc::clone(route);
        }
        // The old route's fixed headers must still lose to its functions.
        let (mut merged, fixed) = (Route::clone(route), self.route.headers.clone());
        merged.add_header_function(move || std::future::ready(Ok(fixed.clone())));
        merged
            .header_functions
            .extend_from_slice(&self.route.header_functions);
        self.route = Arc::new(merged);
    }

    /// Binds it to the user of the request that it continues.
    pub(super) fn keep_login(&mut self, earlier: &Self) {
        if Arc::ptr_eq(&self.route.driver, &earlier.route.driver) {
            self.login = earlier.login;
        }
    }

    #[inline]
    pub(super) fn has_header_function(&self) -> bool {
        !self.route.header_functions.is_empty()
    }

    /// Adds the headers of the route's functions, and takes their time off the timeout.
    pub(super) async fn compute_headers(&mut self) -> Result<(), RequestError> {
        if self.has_header_function() {
            cooperate_on_error(Box::pin(self.call_header_functions()).await).await?;
        }
        Ok(())
    }

    async fn call_header_functions(&mut self) -> Result<(), RequestError> {
        let (began, limit) = (now(), self.limit()?);
        let most = self.route.driver.waits.headers;
        let shorter = limit.filter(|limit| *limit <= most);
        let timer = sleep_until(Some(began + shorter.unwrap_or(most)));
        let calling = pin!(call_all(&self.route.header_functions));
        let timed = pin!(self.route.driver.scheduler.until(timer, calling));
        let mut headers = match unless_abandoned(self.parent.as_ref(), timed).await? {
            Some(computed) => computed.map_err(RequestError::HeaderFunction)?,
            None if shorter.is_some() => return Err(RequestError::TimedOut),
            None => return Err(RequestError::HeaderFunction("it timed out".into())),
        };
        headers.extend(*self.content.headers.take().unwrap_or_default());
        self.content.headers = Some(Box::new(headers));
        self.timeout = limit.map(|limit| limit.saturating_sub(now() - began));
        Ok(())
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
        unless_abandoned(self.parent.as_ref(), pin!(work)).await?
    }

    pub(super) async fn submit(&self, submission: Submission) -> Result<Call, RequestError> {
        let driver = &self.route.driver;
        if let Some(Balancer { submit, .. }) = self.route.balancer {
            return Ok(submit(driver, submission, self.placement));
        }
        let to = submission.request.to.clone();
        let sending = pin!(driver.submit(submission));
        let sent = unless_abandoned(self.parent.as_ref(), sending).await?;
        sent.map_err(|reason| driver.unanswered(&to, reason))
    }

    pub(super) fn name(&self) -> &str {
        &self.content.name
    }

    /// Returns the app that it names, if that is valid.
    pub(super) fn destination(&self) -> Option<&AppId> {
        let to = self.content.to.as_ref().unwrap_or(&self.route.to);
        to.as_ref().ok().filter(|_| self.route.balancer.is_none())
    }

    /// Removes the timeout, whether it is its own or the route's.
    pub(super) fn take_timeout(&mut self) -> Option<Duration> {
        let default = self.route.timeout;
        if default.is_some() {
            Arc::make_mut(&mut self.route).timeout = None;
        }
        self.timeout.take().or(default)
    }

    #[inline]
    pub(super) const fn made(&self) -> Made {
        Made {
            login: self.login,
            is_idempotent: self.is_idempotent,
        }
    }

    pub(super) fn submission(&self, request: Request) -> Submission {
        let mut submission = Submission::new(request);
        (submission.login, submission.is_idempotent) = (Some(self.login), self.is_idempotent);
        submission.among = self.among.as_deref().cloned().and_then(Result::ok);
        submission
    }

    /// Applies the options to this request's content, which the caller has taken or cloned.
    #[inline]
    pub(super) fn request(
        &self,
        kind: RequestKind,
        content: Content,
    ) -> Result<Request, RequestError> {
        if self.among.is_some() || self.placement != Placement::default() {
            self.check_placement()?;
        }
        let to = content.to.unwrap_or_else(|| self.route.to.clone())?;
        let payload = content.argument?;
        if let Some(error) = self.error.as_deref() {
            return Err(error.clone());
        }
        Ok(Request {
            to,
            kind,
            target: content.name,
            payload,
            limit: self.limit()?,
            key: None,
            headers: match content.headers {
                None if self.headers.is_empty() && self.route.headers.is_empty() => Headers::new(),
                map => self.all_headers(map)?,
            },
        })
    }

    fn check_placement(&self) -> Result<(), RequestError> {
        match (self.among.as_deref(), self.route.balancer) {
            (Some(Err(error)), _) => Err((*error).into()),
            (_, Some(_)) => Ok(()),
            (_, None) => Err(unsupported(
                "this request names its app, so it cannot have load-balancing options: use an `any` client",
            )),
        }
    }

    #[inline]
    fn limit(&self) -> Result<Option<Duration>, RequestError> {
        let own = self.timeout.or(self.route.timeout);
        let Some(parent) = &self.parent else {
            return Ok(own);
        };
        Ok(own.into_iter().chain(time_left(parent)?).min())
    }

    fn all_headers(&self, map: Option<Box<Headers>>) -> Result<Headers, RequestError> {
        let mut headers = self.over_defaults(map);
        headers.extend(self.headers.iter().cloned());
        if headers_len(&headers) > MAX_HEADERS {
            return Err(RequestError::Headers);
        }
        Ok(headers)
    }

    fn over_defaults(&self, map: Option<Box<Headers>>) -> Headers {
        let Some(mut map) = map else {
            return self.route.headers.clone();
        };
        for (name, value) in &self.route.headers {
            if !map.contains_key(name) {
                map.insert(name.clone(), value.clone());
            }
        }
        *map
    }
}

impl fmt::Debug for Outgoing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outgoing")
            .field("name", &self.content.name)
            .field("route", &self.route)
            .finish_non_exhaustive()
    }
}

/// Refuses an option that would have no effect.
pub(super) fn unsupported(error: &str) -> RequestError {
    Rejection::of(Failure::new(error).of_kind(Failure::UNSUPPORTED).rejected()).into()
}
