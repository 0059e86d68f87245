//! Where requests go.

use std::any::Any;
use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use nacp_jobs::{Placement, Submission};
use nacp_proto::{AppId, AppIdError, Headers, Payload};

use super::header_function::HeaderFunction;
use crate::RequestError;
use crate::calling::job_handle::Call;
use crate::driver::Driver;

/// The destination and the defaults of a client.
#[derive(Clone)]
pub struct Route {
    pub(super) driver: Arc<Driver>,
    /// With a balancer, this is a placeholder that the dispatcher replaces.
    pub(super) to: Result<AppId, AppIdError>,
    pub(super) balancer: Option<&'static Balancer>,
    /// The timeout of a request that sets none. Default `None`.
    pub timeout: Option<Duration>,
    /// The headers to which each request adds its own.
    pub headers: Headers,
    pub(super) header_functions: Vec<HeaderFunction>,
    /// A value that lives as long as the route and its requests, such as the handle that keeps an app running.
    pub guard: Option<Arc<dyn Any + Send + Sync>>,
}

impl Route {
    /// Creates a route to an app, or with `None` to any that has the handler. An invalid id fails each request.
    pub fn new(driver: Arc<Driver>, to: Option<Result<AppId, AppIdError>>) -> Self {
        let balancer = to.is_none().then_some(&BALANCER);
        let to = to.unwrap_or_else(|| Ok(driver.app_id().clone()));
        Self {
            balancer,
            ..Self::named(driver, to)
        }
    }

    /// Creates a route to any app that has the handler, on which a request fails once all of them have refused it.
    pub fn service(driver: Arc<Driver>) -> Self {
        let to = Ok(driver.app_id().clone());
        Self {
            balancer: Some(&SERVICE_BALANCER),
            ..Self::named(driver, to)
        }
    }

    /// Creates a route to an app. Unlike [`new`](Self::new), it does not link the load balancer into the program.
    pub fn named(driver: Arc<Driver>, to: Result<AppId, AppIdError>) -> Self {
        Self {
            driver,
            to,
            balancer: None,
            timeout: None,
            headers: Headers::new(),
            header_functions: Vec::new(),
            guard: None,
        }
    }

    /// Returns a route without defaults, for requests that [name their own destination](crate::Outgoing::addressed).
    /// It allocates only if no earlier result for this driver is still held.
    pub fn shared(driver: &Arc<Driver>) -> Arc<Self> {
        let mut shared = driver.route.lock();
        let held = shared.as_ref().and_then(|it| it.upgrade()?.downcast().ok());
        held.unwrap_or_else(|| {
            let route = Arc::new(Self::named(Arc::clone(driver), Ok(driver.app_id().clone())));
            *shared = Some(Arc::<Self>::downgrade(&route));
            route
        })
    }

    /// Adds a function that is awaited before each request is sent. Its headers win over the route's, and lose to the request's.
    ///
    /// It has 10 s. If both `response_timeout` and `ack_timeout` are longer, but under a day, it has the shorter of them. If it
    /// fails, panics or times out, the request fails with [`RequestError::HeaderFunction`].
    pub fn add_header_function<F>(&mut self, function: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<Headers, Box<dyn Error + Send + Sync>>> + Send + 'static,
    {
        self.header_functions.push(HeaderFunction::new(function));
    }

    /// Returns the driver that sends the requests.
    pub const fn driver(&self) -> &Arc<Driver> {
        &self.driver
    }
}

/// Omits the headers, which may be credentials.
impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Route")
            .field("to", &self.balancer.is_none().then_some(&self.to))
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}

pub(super) type BoxedCall = BoxFuture<'static, Result<Payload, RequestError>>;

/// The entry points of the dispatcher. They are pointers so that a program links it only if it creates a route to any app.
pub(super) struct Balancer {
    pub(super) submit: fn(&Arc<Driver>, Submission, Placement) -> Call,
    pub(super) call: fn(&Arc<Driver>, Submission, Placement) -> BoxedCall,
}

static BALANCER: Balancer = Balancer {
    submit: Driver::dispatch,
    call: |driver, submission, placement| {
        Box::pin(driver.dispatch(submission, placement).into_result())
    },
};

static SERVICE_BALANCER: Balancer = Balancer {
    submit: dispatch_to_service,
    call: |driver, submission, placement| {
        Box::pin(dispatch_to_service(driver, submission, placement).into_result())
    },
};

fn dispatch_to_service(
    driver: &Arc<Driver>,
    submission: Submission,
    mut placement: Placement,
) -> Call {
    placement.fails_if_declined = true;
    driver.dispatch(submission, placement)
}
