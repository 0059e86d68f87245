use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use nacp_bus::{Event, ListenerId, Pattern};
use nacp_jobs::wire::JOIN;
use nacp_link::{Leftovers, LinkInfo, NodeInfo, Totals, Undelivered};
use nacp_proto::{AppId, Decl, MessageId, Payload, PayloadError, Signal, Text};
use nacp_runtime::{Driver, Outgoing, Route, cooperate_on_error, now};
use serde::Serialize;

use crate::connection::{Channel, Target, TargetError};
use crate::events::{EmitError, ListenError, NotifyError, SubscribeError, Subscription, Value};
use crate::monitor::{Events, LinkWatch};
use crate::{
    Connect, ConnectError, IntoAppId, JobRequest, RawRequest, Request, RequestError, SendError,
};

/// A handle to a running app, which can act as both client and server.
///
/// ```
/// use nacp::{HandlerError, NApp};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let greet = async |name: String| Ok::<_, HandlerError>(format!("Hello, {name}"));
/// let greeter = NApp::builder("greeter").listen("127.0.0.1:0").ability("greet", greet);
/// let greeter = greeter.start().await?;
///
/// // Typically in another process:
/// let visitor = NApp::builder("visitor").start().await?;
/// visitor.connect(format!("greeter@{}", greeter.listen_addresses()[0])).await?;
/// let greeting: String = visitor.request("greeter", "greet", "world").await?;
/// assert_eq!(greeting, "Hello, world");
/// visitor.terminate().await;
/// # Ok(())
/// # }
/// ```
///
/// Clones refer to the same app. Dropping the last handle calls
/// [`terminate_now`](Self::terminate_now). Handles from a handler's context do not keep the app
/// alive.
///
/// The app's tasks run on the runtime that started it. When that runtime shuts down, the app terminates, and
/// its operations fail with `terminated`.
#[derive(Clone)]
pub struct NApp {
    pub(crate) route: Arc<Route>,
    _owner: Option<Arc<Owner>>,
}

/// Terminates the app when the last handle is dropped.
struct Owner(Arc<Driver>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.terminate_now();
    }
}

/// # Connections
impl NApp {
    /// Connects to a [`Target`], usually given as `[APP@]ADDRESS`.
    ///
    /// # Errors
    ///
    /// Once awaited: [`ConnectError`], with the stage that failed. An existing
    /// link is unchanged.
    pub fn connect<T>(&self, target: T) -> Connect
    where
        T: TryInto<Target>,
        T::Error: Into<TargetError>,
    {
        let target = target.try_into().map_err(Into::into);
        Connect::new(Arc::clone(self.driver()), target)
    }

    /// Returns why [`forever`](Connect::forever) has not connected to `app`, or else to a target that may be `app` or its gateway.
    ///
    /// This is the last attempt's error, or the [refusal](ConnectError::is_refusal) at another of the target's addresses. It is
    /// `None` while the app is online, until an attempt has failed, and for an invalid id.
    ///
    /// If the gateway is connected and `app` refuses this app through it, that refusal is returned, also without `forever`.
    #[doc(alias("refusal", "last_error"))]
    pub fn connect_error(&self, app: impl IntoAppId) -> Option<Arc<ConnectError>> {
        self.driver().connect_error(&app.into_app_id().ok()?)
    }

    /// Reports that the device has changed its network or has woken up.
    ///
    /// A connection that does not answer a heartbeat within 2 s (`takeover_probe`) is closed. Every connect and reconnect that is
    /// waiting for its next attempt makes it now, also after a refusal.
    pub fn network_changed(&self) {
        self.driver().network_changed();
    }

    /// Adopts a connection that was accepted elsewhere, for example by an HTTP server. The policy
    /// authenticates it. Without one, its client is a stranger, unless the channel is [local](Channel::local).
    ///
    /// Set the peer's address with [`Channel::remote`]: **without it, guesses of a credential are not throttled.** If that is one of
    /// the builder's `trusted_proxies`, the client's address is taken from `X-Forwarded-For` in [`Channel::headers`].
    ///
    /// ```
    /// # #[cfg(feature = "ws")]
    /// # async fn example(app: nacp::NApp, stream: tokio::net::TcpStream, peer: std::net::SocketAddr,
    /// #     request: nacp::websocket::http::Request<()>) {
    /// use nacp::connection::Channel;
    /// use nacp::transport::Options;
    /// use nacp::websocket::WebSocket;
    ///
    /// // `stream` comes from the upgrade of `request`, and `peer` is the socket's remote address.
    /// let channel = Channel::from_io(WebSocket::server(stream), &Options::default());
    /// let headers = request.headers().iter().collect();
    /// app.accept(channel.remote(peer.to_string()).headers(headers));
    /// # }
    /// ```
    pub fn accept(&self, channel: Channel) {
        self.driver().accept(channel);
    }

    /// Waits until `app` is online.
    ///
    /// # Errors
    ///
    /// [`Undelivered::Terminated`] if the local app terminates first.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no side effects.
    pub async fn wait_online(&self, app: &AppId) -> Result<(), Undelivered> {
        self.driver().wait_online(app).await
    }

    /// Disconnects gracefully from an app and stops reconnecting to it.
    ///
    /// Queued messages are sent first; new ones fail with `peer-gone`. Completes when the link is
    /// dropped: within the timeouts of [`terminate`](Self::terminate), or immediately if the app is offline or unknown.
    ///
    /// # Errors
    ///
    /// [`SendError::App`] if the app id is invalid, and [`Undelivered::PeerGone`] if the app may have missed events. The link is dropped
    /// in that case too.
    ///
    /// # Cancel safety
    ///
    /// Once polled, the disconnect proceeds even if the future is dropped.
    pub async fn disconnect(&self, app: impl IntoAppId) -> Result<(), SendError> {
        Ok(self
            .driver()
            .disconnect(&cooperate_on_error(app.into_app_id()).await?)
            .await?)
    }
}

/// # Calls and jobs
///
/// These methods address a handler by its name. If it belongs to a [service](mod@crate::service), use the generated client.
impl NApp {
    /// Calls an ability of another app, serializing the argument and deserializing the result.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    #[doc(alias("call", "rpc"))]
    #[inline]
    pub fn request<R>(
        &self,
        to: impl IntoAppId,
        name: &str,
        args: &(impl Serialize + ?Sized),
    ) -> Request<R> {
        Request::new(self.outgoing(to, name, Payload::new(args)))
    }

    /// Calls an ability of another app with an encoded payload, and returns the result undecoded.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    pub fn request_raw(&self, to: impl IntoAppId, name: &str, payload: Payload) -> RawRequest {
        let call = self.outgoing(to, name, Ok(payload)).into();
        RawRequest { call }
    }

    /// Starts a job on another app.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`] if the request was not sent.
    /// [`Job::response`](crate::Job::response) returns later failures.
    pub fn run(
        &self,
        to: impl IntoAppId,
        name: &str,
        args: &(impl Serialize + ?Sized),
    ) -> JobRequest {
        JobRequest::new(self.outgoing(to, name, Payload::new(args)))
    }

    /// Like [`run`](Self::run), with an encoded payload.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    pub fn run_raw(&self, to: impl IntoAppId, name: &str, payload: Payload) -> JobRequest {
        JobRequest::new(self.outgoing(to, name, Ok(payload)))
    }

    /// Joins a job by its [key](JobRequest::key), or gets its retained result. Never starts a job.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`], if it was not sent. The job's response is [`RequestError::NotFound`] if the app knows no
    /// such job.
    pub fn join(&self, to: impl IntoAppId, name: &str, key: impl Into<Text>) -> JobRequest {
        self.run(to, JOIN, name).key(key)
    }

    /// Sends a signal to the job started by `request` and waits for the ACK, which does not imply
    /// that the job is still running.
    ///
    /// # Errors
    ///
    /// [`SendError`] if the app id is invalid or the signal is not acknowledged.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the signal unless it has been transmitted.
    pub async fn signal(
        &self,
        to: impl IntoAppId,
        request: MessageId,
        signal: Signal,
    ) -> Result<(), SendError> {
        Ok(self
            .driver()
            .signal(
                &cooperate_on_error(to.into_app_id()).await?,
                &request,
                &signal,
            )
            .await?)
    }
}

/// # Events
impl NApp {
    /// Subscribes to another app's events that match `pattern`, and waits for its confirmation.
    ///
    /// # Errors
    ///
    /// [`SubscribeError`] if the peer refuses or does not respond within the response timeout.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future ends the subscription.
    pub async fn subscribe(
        &self,
        to: impl IntoAppId,
        pattern: &str,
    ) -> Result<Subscription, SubscribeError> {
        Subscription::make(
            self.driver(),
            cooperate_on_error(to.into_app_id()).await?,
            pattern,
        )
        .await
    }

    /// Publishes an event to local listeners, which run sequentially, and to remote subscribers.
    /// Returns the number of recipients.
    ///
    /// # Errors
    ///
    /// [`EmitError::Encode`] if the value cannot be encoded.
    #[doc(alias = "publish")]
    pub fn emit(&self, name: &str, value: &(impl Serialize + ?Sized)) -> Result<usize, EmitError> {
        Ok(self.emit_raw(name, Payload::new(value)?))
    }

    /// Like [`emit`](Self::emit), with an encoded payload.
    pub fn emit_raw(&self, name: &str, payload: Payload) -> usize {
        self.driver().emit(name, payload)
    }

    /// Sends an event to one subscribed app and returns the number of matching subscriptions.
    ///
    /// Waits for queue capacity or, while the link is offline, until the event is transmitted.
    /// Events are not acknowledged, so success does not prove receipt.
    ///
    /// # Errors
    ///
    /// [`NotifyError`] if an argument is invalid, no subscription matches, or sending fails.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws what is unsent. Some subscriptions may already have the event.
    pub async fn notify(
        &self,
        to: impl IntoAppId,
        name: &str,
        value: &(impl Serialize + ?Sized),
    ) -> Result<usize, NotifyError> {
        let payload = cooperate_on_error(Payload::new(value)).await?;
        match self
            .driver()
            .notify(&cooperate_on_error(to.into_app_id()).await?, name, &payload)
            .await?
        {
            0 => Err(NotifyError::NotSubscribed),
            hits => Ok(hits),
        }
    }

    /// Calls `callback` for each local event that matches `pattern`: those from
    /// [`emit`](Self::emit), and the node's reports (`docs/protocol.md`, section 13).
    ///
    /// Callbacks run on the emitting thread with no lock held. They may use the app but should not
    /// block. Panics are caught.
    ///
    /// # Errors
    ///
    /// [`ListenError`] if the pattern is invalid.
    pub fn listen<F>(&self, pattern: &str, callback: F) -> Result<ListenerId, ListenError>
    where
        F: Fn(&Event<'_, Value>) + Send + Sync + 'static,
    {
        Ok(self
            .driver()
            .bus()
            .listen(&Pattern::parse(pattern)?, callback))
    }

    /// Like [`listen`](Self::listen), but removes the listener after one event.
    ///
    /// # Errors
    ///
    /// [`ListenError`] if the pattern is invalid.
    pub fn listen_once<F>(&self, pattern: &str, callback: F) -> Result<ListenerId, ListenError>
    where
        F: FnOnce(&Event<'_, Value>) + Send + 'static,
    {
        Ok(self
            .driver()
            .bus()
            .listen_once(&Pattern::parse(pattern)?, callback))
    }

    /// Removes a listener. Returns `false` if it was not registered.
    ///
    /// An emit in progress on another thread may still call the listener once; see [`nacp_bus::EventBus::off`].
    pub fn off(&self, listener: ListenerId) -> bool {
        self.driver().bus().off(listener)
    }
}

/// # Shutting down
impl NApp {
    /// Shuts the app down gracefully and waits for the shutdown to finish.
    ///
    /// Stops accepting calls, fails operations queued for offline peers, sends online peers what is queued for them, and
    /// unregisters. That takes at most the [response timeout](crate::Builder::response_timeout) or, while the messages of a slow link
    /// keep moving, six times as long. Remaining operations then fail with `terminated`, and all sockets are closed.
    ///
    /// Returns the events and jobs that may be lost, which it also logs. Running handlers are interrupted; use [`drain`](Self::drain) to
    /// wait for them.
    ///
    /// If keyed jobs whose handles were dropped are still unconfirmed, it first waits for their workers, for up to 2 s or three round
    /// trips, whichever is longer.
    ///
    /// It then releases its job store and its generated name, so that a successor can open them. Stored and
    /// [limited](crate::Builder::at_most) jobs have 10 s to stop first; one that runs longer keeps both until it returns.
    ///
    /// Repeated calls wait for the same shutdown. Handlers may call this method.
    ///
    /// # Cancel safety
    ///
    /// Once polled, the shutdown proceeds even if the future is dropped.
    #[doc(alias = "shutdown")]
    pub async fn terminate(&self) -> Leftovers {
        self.driver().terminate().await
    }

    /// Takes no new jobs, and waits up to `limit` until the running ones have finished and their results are stored.
    ///
    /// Nothing is interrupted, so call it before [`drain`](Self::drain) if jobs have no checkpoints. Jobs that have not started
    /// go back to their hub or caller, or stay in the store. A paused job counts as running.
    ///
    /// # Cancel safety
    ///
    /// Once polled, no more jobs start.
    pub async fn finish_jobs(&self, limit: Duration) {
        self.driver().finish_jobs(limit).await;
    }

    /// Waits up to `limit` for running jobs and ability calls, and for their callers to acknowledge the results, then
    /// [terminates](Self::terminate). A caller that has been offline for 15 s is not waited for. Use it to replace a worker or a server.
    ///
    /// It also waits for a handler that has responded early, or whose caller has left. Queued messages are sent within what remains of
    /// `limit`, but for at least the response timeout. Returns what `terminate` does, and the number of handlers that outlasted `limit`.
    ///
    /// No more jobs start. Ability calls are served until the jobs have ended; later ones are refused, and
    /// [`request_any`](Self::request_any) takes them elsewhere. [`forever`](Connect::forever) holds them for the next
    /// instance. Running calls are not interrupted, so a long poll
    /// lasts until `limit`. A handler that calls this does not wait for its own ability call.
    ///
    /// [Stored](crate::Builder::jobs) jobs are interrupted and may write a final checkpoint. They
    /// resume at the next start, along with those stored during the drain.
    ///
    /// # Cancel safety
    ///
    /// Once polled, no more jobs start. Dropping the future skips termination, and calls may stay refused.
    pub async fn drain(&self, limit: Duration) -> Leftovers {
        let handlers = self.driver().drain_all(limit).await;
        let mut left = self.terminate().await;
        left.handlers = handlers;
        left
    }

    /// Stops the app immediately: pending operations fail with `terminated`, and connections close
    /// without unregistering. Repeated calls do nothing.
    pub fn terminate_now(&self) {
        self.driver().terminate_now();
    }

    /// Returns what [`terminate`](Self::terminate) would, for a binding that has cut it short with [`terminate_now`](Self::terminate_now).
    #[doc(hidden)]
    pub fn leftovers(&self) -> Leftovers {
        self.driver().leftovers()
    }
}

/// # Identity and handles
impl NApp {
    pub(crate) fn new(driver: Arc<Driver>) -> Self {
        Self {
            route: Route::shared(&driver),
            _owner: Some(Arc::new(Owner(driver))),
        }
    }

    pub(crate) fn unowned(driver: &Arc<Driver>) -> Self {
        Self {
            route: Route::shared(driver),
            _owner: None,
        }
    }

    #[inline]
    pub(crate) fn driver(&self) -> &Arc<Driver> {
        self.route.driver()
    }

    #[inline]
    fn outgoing(
        &self,
        to: impl IntoAppId,
        name: &str,
        argument: Result<Payload, PayloadError>,
    ) -> Outgoing {
        Outgoing::addressed(&self.route, to.into_app_id(), name, argument)
    }

    /// Returns a weak handle, which does not keep the app alive. Its operations fail with
    /// `terminated` once the app has stopped.
    #[doc(alias = "downgrade")]
    #[must_use]
    pub fn to_unowned(&self) -> Self {
        Self {
            route: Arc::clone(&self.route),
            _owner: None,
        }
    }

    /// Returns the app's id.
    pub fn app_id(&self) -> &AppId {
        self.driver().app_id()
    }

    /// Returns the bound IP addresses and ports. Listeners without one are omitted.
    #[doc(alias = "local_addr")]
    pub fn listen_addrs(&self) -> Vec<SocketAddr> {
        let listens = self.driver().listening().iter();
        listens.filter_map(|(_, addr)| *addr).collect()
    }

    /// Returns the address of every listener, in the form that [`connect`](Self::connect) accepts.
    pub fn listen_addresses(&self) -> Vec<String> {
        let listens = self.driver().listening().iter();
        listens.map(|(address, _)| address.clone()).collect()
    }
}

/// # Monitoring
impl NApp {
    /// Returns a stream of all the node's reports (`docs/protocol.md`, section 13).
    pub fn events(&self) -> Events {
        self.driver().events()
    }

    /// Returns a snapshot of every link, in no particular order.
    pub fn links(&self) -> Vec<LinkInfo> {
        self.driver().links()
    }

    /// Returns a snapshot of the link to `app`, if there is one.
    pub fn link(&self, app: &AppId) -> Option<LinkInfo> {
        self.driver().link(app)
    }

    /// Watches the state changes of all links.
    pub fn watch_links(&self) -> LinkWatch {
        self.driver().watch_links()
    }

    /// Returns a snapshot of the node's resource usage.
    pub fn info(&self) -> NodeInfo {
        self.driver().info()
    }

    /// Returns the node's cumulative counters.
    #[doc(alias = "stats")]
    pub fn totals(&self) -> Totals {
        self.driver().totals()
    }

    /// Fetches another app's declarations: the abilities and jobs that it offers.
    ///
    /// # Errors
    ///
    /// [`RequestError`].
    ///
    /// # Cancel safety
    ///
    /// As for every [`Request`].
    #[doc(alias = "reflection")]
    pub async fn introduce(&self, app: impl IntoAppId) -> Result<Decl, RequestError> {
        let request = self.request_raw(app, "NApp.introduce", Payload::empty());
        Ok(request.await?.decode()?)
    }

    /// Pings another app and returns the round-trip time, including time queued behind earlier
    /// messages. Automatic heartbeats bypass the queue; see [`LinkInfo::round_trip`].
    ///
    /// # Errors
    ///
    /// [`RequestError`].
    ///
    /// # Cancel safety
    ///
    /// As for every [`Request`].
    #[doc(alias = "ping")]
    pub async fn heartbeat(&self, app: impl IntoAppId) -> Result<Duration, RequestError> {
        #[derive(Serialize)]
        struct Heartbeat<'a> {
            from: &'a str,
        }
        let heartbeat = Payload::new(&Heartbeat {
            from: self.app_id().as_str(),
        })?;
        let sent = now();
        self.request_raw(app, "NApp.heartbeat", heartbeat).await?;
        Ok(now().saturating_duration_since(sent))
    }
}

impl fmt::Debug for NApp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NApp")
            .field("app_id", self.app_id())
            .field("listens", &self.driver().listening())
            .finish_non_exhaustive()
    }
}
