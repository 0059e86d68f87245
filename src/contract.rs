//! Names with types, which a caller and a handler share so that the compiler checks both.

use std::fmt;
use std::marker::PhantomData;

use nacp_proto::Text;
use serde::Serialize;

use crate::events::{EmitError, NotifyError, SubscribeError, TypedSubscription};
use crate::hub::JobRecord;
use crate::jobs::TypedJob;
use crate::{AnyRequest, IntoAppId, JobRequest, NApp, Request, RequestError};

/// The contract of an ability: its name, its argument `A` and its result `R`.
///
/// Prefer a [service](mod@crate::service), which also checks errors and streams.
///
/// Define it once, as a constant in a crate that both sides use. Nothing changes on the wire, so either side may instead use
/// the name as a string, or another language. A peer that disagrees about a type is still found only at run time.
///
/// ```
/// use nacp::serving::Ability;
/// use nacp::{HandlerError, NApp};
///
/// const ADD: Ability<(i64, i64), i64> = Ability::new("add");
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let network = nacp::connection::MemoryTransport::new();
/// let add = async |(a, b): (i64, i64)| Ok::<_, HandlerError>(a + b);
/// let server = NApp::builder("calculator").serve(ADD, add);
/// # let _server = server.transport(network.clone()).listen("here").start().await?;
/// # let app = NApp::builder("client").transport(network).start().await?;
/// # app.connect("calculator@here").await?;
///
/// assert_eq!(ADD.request(&app, "calculator", &(1, 2)).await?, 3);
/// # Ok(())
/// # }
/// ```
#[doc(alias("contract", "method"))]
pub struct Ability<A, R> {
    name: &'static str,
    types: PhantomData<fn(A) -> R>,
}

/// The contract of a job: its name, its argument `A`, its result `R`, and `P` for its progress updates and partial results.
///
/// It is shared and sent as an [`Ability`] is. If progress and parts differ, make `P` an enum.
///
/// ```
/// use nacp::jobs::{JobType, TypedContext};
/// use nacp::{HandlerError, NApp};
///
/// const COUNT: JobType<u32, String, u32> = JobType::new("count");
///
/// async fn count(ctx: TypedContext<u32>, to: u32) -> Result<String, HandlerError> {
///     ctx.progress(&to)?;
///     Ok(format!("counted to {to}"))
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let network = nacp::connection::MemoryTransport::new();
/// let worker = NApp::builder("worker").serve_job(COUNT, count);
/// # let _worker = worker.transport(network.clone()).listen("here").start().await?;
/// # let app = NApp::builder("client").transport(network).start().await?;
/// # app.connect("worker@here").await?;
///
/// let mut job = COUNT.run(&app, "worker", &3).key("first").await?;
/// while let Some(update) = job.next().await {
///     assert_eq!(update.decode()?, 3);
/// }
/// assert_eq!(job.response().await?, "counted to 3");
/// # Ok(())
/// # }
/// ```
#[doc(alias = "contract")]
pub struct JobType<A, R, P = ()> {
    name: &'static str,
    types: PhantomData<fn(A, P) -> R>,
}

/// The contract of an event: its name and its value `T`. It is shared and sent as an [`Ability`] is.
///
/// ```
/// # async fn example(clock: nacp::NApp, app: nacp::NApp) -> Result<(), Box<dyn std::error::Error>> {
/// const TICK: nacp::events::EventType<u32> = nacp::events::EventType::new("clock:tick");
///
/// let mut ticks = TICK.subscribe(&app, "clock").await?;
/// TICK.emit(&clock, &12)?;
/// assert_eq!(ticks.next().await.ok_or("the clock has gone")?.decode()?, 12);
/// # Ok(())
/// # }
/// ```
#[doc(alias("contract", "topic"))]
pub struct EventType<T> {
    name: &'static str,
    types: PhantomData<fn(T)>,
}

/// Deriving these would require them of the type parameters too.
macro_rules! contract {
    ($contract:ident<$($type:ident),+>) => {
        impl<$($type),+> $contract<$($type),+> {
            /// Creates the contract with its name on the wire.
            pub const fn new(name: &'static str) -> Self {
                Self { name, types: PhantomData }
            }

            /// Returns the name, for permissions, a hub's configuration and the methods that take a string.
            pub const fn name(self) -> &'static str {
                self.name
            }
        }

        impl<$($type),+> Copy for $contract<$($type),+> {}

        impl<$($type),+> Clone for $contract<$($type),+> {
            fn clone(&self) -> Self {
                *self
            }
        }

        impl<$($type),+> fmt::Debug for $contract<$($type),+> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_tuple(stringify!($contract)).field(&self.name).finish()
            }
        }
    };
}

contract!(Ability<A, R>);
contract!(JobType<A, R, P>);
contract!(EventType<T>);

/// Each method has the errors and the cancel safety of the one that it links to.
impl<A: Serialize, R> Ability<A, R> {
    /// Calls the ability of the app `to`, as [`NApp::request`] does.
    pub fn request(self, app: &NApp, to: impl IntoAppId, argument: &A) -> Request<R> {
        app.request(to, self.name, argument)
    }

    /// Calls the ability on any available worker, as [`NApp::request_any`] does.
    pub fn request_any(self, app: &NApp, argument: &A) -> AnyRequest<R> {
        app.request_any(self.name, argument)
    }
}

/// Each method has the errors and the cancel safety of the one that it links to.
impl<A: Serialize, R, P> JobType<A, R, P> {
    /// Starts the job on the app `to`, as [`NApp::run`] does.
    pub fn run(self, app: &NApp, to: impl IntoAppId, argument: &A) -> JobRequest<TypedJob<R, P>> {
        app.run(to, self.name, argument).typed()
    }

    /// Runs the job on any available worker, as [`NApp::run_any`] does.
    pub fn run_any(self, app: &NApp, argument: &A) -> AnyRequest<R, TypedJob<R, P>> {
        app.run_any(self.name, argument).typed()
    }

    /// Joins the job with this key, as [`NApp::join`] does.
    pub fn join(
        self,
        app: &NApp,
        to: impl IntoAppId,
        key: impl Into<Text>,
    ) -> JobRequest<TypedJob<R, P>> {
        app.join(to, self.name, key).typed()
    }

    /// Submits the job to a hub, as [`NApp::enqueue`] does.
    pub async fn enqueue(
        self,
        app: &NApp,
        hub: impl IntoAppId,
        key: &str,
        argument: &A,
    ) -> Result<JobRecord, RequestError> {
        app.enqueue(hub, self.name, key, argument).await
    }
}

/// Each method has the errors and the cancel safety of the one that it links to.
impl<T: Serialize> EventType<T> {
    /// Publishes the event, as [`NApp::emit`] does.
    pub fn emit(self, app: &NApp, value: &T) -> Result<usize, EmitError> {
        app.emit(self.name, value)
    }

    /// Sends the event to one subscribed app, as [`NApp::notify`] does.
    pub async fn notify(
        self,
        app: &NApp,
        to: impl IntoAppId,
        value: &T,
    ) -> Result<usize, NotifyError> {
        app.notify(to, self.name, value).await
    }
}

impl<T> EventType<T> {
    /// Subscribes at the app `to`, with the errors and the cancel safety of [`NApp::subscribe`]. The name is used as the
    /// pattern, so `sensor:*` receives a family of events of one type.
    pub async fn subscribe(
        self,
        app: &NApp,
        to: impl IntoAppId,
    ) -> Result<TypedSubscription<T>, SubscribeError> {
        Ok(app.subscribe(to, self.name).await?.into())
    }
}
