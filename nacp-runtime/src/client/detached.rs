//! An unsent call as plain data, so that it can be stored and sent later.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use nacp_link::Login;
use nacp_proto::{AppId, Headers, Payload, RequestKind, Text};

use super::outgoing::{Outgoing, unsupported};
use super::outgoing_call::OutgoingCall;
use super::outgoing_job::OutgoingJob;
use super::route::Route;
use crate::{Driver, RequestError};

/// An unsent ability call as plain data, which refers to no client and no app. A queue such as `nacp-spool` stores it.
///
/// Make one with `try_from` from a call that has not been polled. That fails as the call would, and refuses a job, a key, `within`
/// and `fail_fast`, which have no meaning for a call that is sent later.
#[derive(Clone, PartialEq)]
#[non_exhaustive]
pub struct DetachedCall {
    /// The app that it names, or `None` for any that has the ability.
    pub to: Option<AppId>,
    /// The app or name prefix to which a call to any app is confined. It is ignored if `to` is set.
    pub among: Option<AppId>,
    /// The ability.
    pub name: Text,
    /// The encoded argument.
    pub argument: Payload,
    /// The fixed headers of the call and of its client.
    pub headers: Headers,
    /// The timeout of the call, or else of its client.
    pub timeout: Option<Duration>,
    /// Whether its client had a header function. That has not been called, and is not part of this value.
    pub had_header_function: bool,
    origin: Origin,
}

/// The address of the driver that has made a call, and its login then. The user may change before the call is stored.
#[derive(Clone, Copy)]
struct Origin(Option<(usize, Login)>);

impl Origin {
    fn new(driver: &Arc<Driver>, login: Login) -> Self {
        Self(Some((Arc::as_ptr(driver).addr(), login)))
    }
}

/// It is no part of the call's data.
impl PartialEq for Origin {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl DetachedCall {
    /// Creates a call without options.
    pub fn new(to: Option<AppId>, name: impl Into<Text>, argument: Payload) -> Self {
        Self {
            to,
            among: None,
            name: name.into(),
            argument,
            headers: Headers::new(),
            timeout: None,
            had_header_function: false,
            origin: Origin(None),
        }
    }

    /// Returns the login in which this driver has made the call, or else its present one.
    #[doc(hidden)]
    pub fn login(&self, driver: &Arc<Driver>) -> Login {
        let own = (self.origin.0).filter(|(address, _)| *address == Arc::as_ptr(driver).addr());
        own.map_or_else(|| driver.login(), |(_, login)| login)
    }

    /// Replaces the call's [login](Self::login).
    #[doc(hidden)]
    pub fn set_login(&mut self, driver: &Arc<Driver>, login: Login) {
        self.origin = Origin::new(driver, login);
    }

    /// Makes it a call from the app of a [shared](Route::shared) route. One to any app follows the rules of [`Route::service`].
    pub fn attach(self, shared: &Arc<Route>) -> OutgoingCall {
        let login = self.login(shared.driver());
        let argument = Ok(self.argument);
        let mut outgoing = match self.to {
            Some(to) => Outgoing::addressed(shared, Ok(to), &self.name, argument),
            None => {
                let route = Arc::new(Route::service(Arc::clone(shared.driver())));
                Outgoing::encoded(&route, None, &self.name, argument)
            }
        };
        if let Some(among) = self.among.filter(|_| outgoing.route.balancer.is_some()) {
            outgoing.set_among(Ok(among));
        }
        outgoing.set_headers(self.headers);
        (outgoing.timeout, outgoing.login) = (self.timeout, login);
        // Its queue would repeat it anyway. The link's replay keeps the order, and finds a call that crashes its app.
        outgoing.is_idempotent = outgoing.route.balancer.is_none();
        outgoing.into()
    }
}

impl TryFrom<Outgoing> for DetachedCall {
    type Error = RequestError;

    fn try_from(mut outgoing: Outgoing) -> Result<Self, RequestError> {
        if outgoing.parent.is_some() || outgoing.placement.now_or_never {
            return Err(unsupported(
                "a call that is sent later cannot have `within` or `fail_fast`",
            ));
        }
        let content = outgoing.content.take();
        let submission = outgoing.submission(outgoing.request(RequestKind::Ability, content)?);
        let request = submission.request;
        Ok(Self {
            to: outgoing.route.balancer.is_none().then_some(request.to),
            among: submission.among,
            name: request.target,
            argument: request.payload,
            headers: request.headers,
            timeout: request.limit,
            had_header_function: outgoing.has_header_function(),
            origin: Origin::new(outgoing.route.driver(), outgoing.login),
        })
    }
}

impl TryFrom<OutgoingCall> for DetachedCall {
    type Error = RequestError;

    fn try_from(call: OutgoingCall) -> Result<Self, RequestError> {
        if !call.is_new() {
            return Err(unsupported("the call has already been sent"));
        }
        call.outgoing.try_into()
    }
}

impl TryFrom<OutgoingJob> for DetachedCall {
    type Error = RequestError;

    fn try_from(job: OutgoingJob) -> Result<Self, RequestError> {
        if job.kind != RequestKind::Ability || job.key.is_some() {
            return Err(unsupported(
                "only a call without a key can be sent later: queue a job at a hub",
            ));
        }
        job.check()?;
        job.outgoing.try_into()
    }
}

/// Omits the headers, which may be credentials.
impl fmt::Debug for DetachedCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DetachedCall")
            .field("to", &self.to)
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}
