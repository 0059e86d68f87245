use std::error::Error;
use std::sync::Arc;
#[cfg(feature = "tower")]
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use nacp_runtime::{Download, MethodCall, Outgoing, Route, Source, Upload, Watch};
use serde::Serialize;

use super::job::JobCall;
use crate::connection::MemoryTransport;
use crate::{Handlers, Headers, IntoAppId, NApp};

/// Makes requests to one destination, with a default timeout and headers. Clones are cheap, and keep the app alive as its handle does.
///
/// A generated client is made `From` this one. In the methods, `E` is the handler's [error type](super::ServiceError).
///
/// ```
/// use nacp::service::Client;
/// use nacp::{HandlerError, Handlers};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let double = async |n: u32| Ok::<_, HandlerError>(2 * n);
/// let client = Client::local(Handlers::default().ability("double", double)).await?;
/// assert_eq!(client.request::<u32, HandlerError>("double", &4).await?, 8);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use]
pub struct Client(Arc<Route>);

impl Client {
    /// Creates a client for the app `to`, without connecting. An invalid id fails each request.
    pub fn new(app: &NApp, to: impl IntoAppId) -> Self {
        let route = Route::named(Arc::clone(app.driver()), to.into_app_id());
        Self(Arc::new(route)).holding(app.clone())
    }

    /// Creates a client that sends each request to any app that serves it, by the rules of [`AnyRequest`](crate::AnyRequest).
    ///
    /// Unlike that, a request fails with the refusal once the handler or middleware of every reachable server has refused it. It
    /// still waits for a server that is only draining or overloaded. A stream fails with the first refusal, since it has begun.
    pub fn any(app: &NApp) -> Self {
        Self(Arc::new(Route::service(Arc::clone(app.driver())))).holding(app.clone())
    }

    /// Serves `handlers` in memory, and returns a connected client for tests. The two apps are named `server` and `client`, and stop
    /// with the last clone and request. Dropping the future leaves nothing running.
    ///
    /// # Errors
    ///
    /// Fails if two handlers have the same name.
    #[doc(alias = "mock")]
    pub async fn local(handlers: Handlers) -> io::Result<Self> {
        let network = MemoryTransport::new();
        let builder = |name| NApp::builder(name).transport(network.clone());
        let server = builder("server").handlers(handlers).listen("local");
        let server = server.start().await.map_err(io::Error::other)?;
        let app = builder("client").start().await.map_err(io::Error::other)?;
        let to = app.connect("server@local").await;
        Ok(Self::new(&app, to.map_err(io::Error::other)?).holding([app, server]))
    }

    fn holding(mut self, apps: impl Send + Sync + 'static) -> Self {
        Arc::make_mut(&mut self.0).guard = Some(Arc::new(apps));
        self
    }

    /// Sets the timeout of each request that sets none, whole streams and jobs included. By default there is no limit.
    pub fn with_timeout(mut self, limit: Duration) -> Self {
        Arc::make_mut(&mut self.0).timeout = Some(limit);
        self
    }

    /// Adds a header to each request. Earlier clones are unchanged.
    pub fn with_header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let headers = &mut Arc::make_mut(&mut self.0).headers;
        headers.insert(name.into(), value.into());
        self
    }

    /// Adds the headers that a function returns to each call, job and stream, and to each opening of a watch. Use it for a token
    /// that expires. They win over those of [`with_header`](Self::with_header) and of earlier functions, and lose to a request's own.
    ///
    /// The function runs when the request is first polled, within its timeout, and requests leave in the order in which it finishes.
    /// A request that then waits for its server keeps those headers. If the function fails, panics or times out, the request fails
    /// unsent with [`HeaderFunction`](crate::RequestError::HeaderFunction), while a watch tries again.
    ///
    /// The function has 10 s. If both `response_timeout` and `ack_timeout` are longer, but under a day, it has the shorter of them.
    #[doc(alias("interceptor", "metadata"))]
    pub fn with_headers_from<F: HeaderFuture>(
        mut self,
        function: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self {
        Arc::make_mut(&mut self.0).add_header_function(move || function().into_headers());
        self
    }

    /// Calls an ability.
    pub fn request<R, E>(&self, name: &str, args: &(impl Serialize + ?Sized)) -> MethodCall<R, E> {
        Outgoing::new(&self.0, name, args).into()
    }

    /// Runs a job whose progress updates are of type `P`.
    pub fn job<R, P, E>(&self, name: &str, args: &(impl Serialize + ?Sized)) -> JobCall<R, P, E> {
        JobCall::new(Outgoing::new(&self.0, name, args))
    }

    /// Runs a job that has an output stream. Its result is ignored.
    pub fn download<T, E>(&self, name: &str, args: &(impl Serialize + ?Sized)) -> Download<T, E> {
        Outgoing::new(&self.0, name, args).into()
    }

    /// Follows a [watched](crate::stream::watched) value.
    pub fn watch<T, E>(&self, name: &str, args: &(impl Serialize + ?Sized)) -> Watch<T, E> {
        Outgoing::new(&self.0, name, args).into()
    }

    /// Runs a job that has an input stream.
    pub fn upload<I: Serialize + Send + 'static, R, E>(
        &self,
        name: &str,
        args: &(impl Serialize + ?Sized),
        input: impl Source<I>,
    ) -> Upload<R, E> {
        Upload::new(Outgoing::new(&self.0, name, args), input)
    }

    /// Runs a job that has both streams. Its result is ignored.
    pub fn duplex<I: Serialize + Send + 'static, T, E>(
        &self,
        name: &str,
        args: &(impl Serialize + ?Sized),
        input: impl Source<I>,
    ) -> Download<T, E> {
        Download::with_input(Outgoing::new(&self.0, name, args), input)
    }
}

/// What a [header function](Client::with_headers_from) returns: any future for a `Result` of names and values, such as
/// `anyhow::Result<[(&str, String); 1]>` or a map.
pub trait HeaderFuture: Send + 'static {
    /// Converts its output.
    fn into_headers(
        self,
    ) -> impl Future<Output = Result<Headers, Box<dyn Error + Send + Sync>>> + Send + 'static;
}

impl<F, H, N, V, E> HeaderFuture for F
where
    F: Future<Output = Result<H, E>> + Send + 'static,
    H: IntoIterator<Item = (N, V)> + 'static,
    N: Into<String> + 'static,
    V: Into<String> + 'static,
    E: Into<Box<dyn Error + Send + Sync>> + 'static,
{
    async fn into_headers(self) -> Result<Headers, Box<dyn Error + Send + Sync>> {
        let pairs = self.await.map_err(E::into)?.into_iter();
        Ok(pairs
            .map(|(name, value)| (name.into(), value.into()))
            .collect())
    }
}

/// Sends a call to this client's destination and with its default timeout, whichever client has made it. The call keeps the headers
/// of that client, and this one adds only those with other names. It is always ready, since a call waits for capacity itself.
#[cfg(feature = "tower")]
impl<R, E> tower_service::Service<MethodCall<R, E>> for Client
where
    R: serde::de::DeserializeOwned,
    E: super::ServiceError,
{
    type Response = R;
    type Error = crate::CallError<E::Value>;
    type Future = MethodCall<R, E>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, call: MethodCall<R, E>) -> Self::Future {
        let mut outgoing = Outgoing::from(call);
        outgoing.reroute(&self.0);
        outgoing.into()
    }
}

// Headers often hold credentials.
impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}
