use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use nacp_bus::{Event, ListenerId, Pattern};
use nacp_jobs::wire::JOIN;
use nacp_link::{LinkInfo, NodeInfo, Totals, Undelivered};
use nacp_proto::{AppId, Decl, MessageId, Payload, Signal, Text};
use nacp_runtime::{Driver, now};
use serde::Serialize;

use crate::{
    Channel, Connect, EmitError, Events, IntoAppId, JobRequest, LinkWatch, ListenError,
    NotifyError, RawRequest, Request, RequestError, SendError, SubscribeError, Subscription,
    Target, TargetError, Value,
};

/// A running app: dials and is dialled, calls and is called.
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
/// // Another program, elsewhere.
/// let visitor = NApp::builder("visitor").start().await?;
/// visitor.connect(format!("greeter@{}", greeter.listen_addresses()[0])).await?;
/// let greeting: String = visitor.request("greeter", "greet", "world").await?;
/// assert_eq!(greeting, "Hello, world");
/// visitor.terminate().await;
/// # Ok(())
/// # }
/// ```
///
/// A handle: clones are the same app. When the last one is dropped, the app ends as by
/// [`terminate_now`](Self::terminate_now). Handlers get a handle from their context, which does not
/// keep the app alive.
#[derive(Clone)]
pub struct NApp {
    driver: Arc<Driver>,
    _owner: Option<Arc<Owner>>,
}

/// Ends the node when the last handle is dropped.
struct Owner(Arc<Driver>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.terminate_now();
    }
}

impl NApp {
    pub(crate) fn new(driver: Arc<Driver>) -> Self {
        Self {
            _owner: Some(Arc::new(Owner(Arc::clone(&driver)))),
            driver,
        }
    }

    pub(crate) const fn unowned(driver: Arc<Driver>) -> Self {
        Self {
            driver,
            _owner: None,
        }
    }

    pub(crate) const fn driver(&self) -> &Arc<Driver> {
        &self.driver
    }

    /// A handle that does not keep the app alive. When the app has ended, every call by it fails as
    /// `terminated`.
    #[must_use]
    pub fn to_unowned(&self) -> Self {
        Self::unowned(Arc::clone(&self.driver))
    }

    /// The app's name.
    pub fn app_id(&self) -> &AppId {
        self.driver.app_id()
    }

    /// Where it listens, with the real ports: each can be dialled. Empty for a transport without
    /// addresses of the internet.
    pub fn listen_addrs(&self) -> Vec<SocketAddr> {
        let listens = self.driver.listening().iter();
        listens.filter_map(|(_, addr)| *addr).collect()
    }

    /// Where it listens, in the transport's form: each can be dialled.
    pub fn listen_addresses(&self) -> Vec<String> {
        let listens = self.driver.listening().iter();
        listens.map(|(address, _)| address.clone()).collect()
    }

    /// Ends what the [rights](crate::Builder::rights) allow no more: jobs and requests of apps that may not ask for them now are
    /// answered `forbidden`. A job with a key goes on without them. New calls and events are judged by the rights as they
    /// are, without this.
    pub fn revise_rights(&self) {
        self.driver.revise_rights();
    }

    /// Wants an app online: `[APP@]ADDRESS`, or whatever else is a [`Target`].
    ///
    /// # Errors
    ///
    /// Once awaited: [`ConnectError`](crate::ConnectError), with the stage that failed. Whatever the
    /// link was before, it still is.
    pub fn connect<T>(&self, target: T) -> Connect
    where
        T: TryInto<Target>,
        T::Error: Into<TargetError>,
    {
        let target = target.try_into().map_err(Into::into);
        Connect::new(Arc::clone(&self.driver), target)
    }

    /// Takes a connection over that was accepted elsewhere, such as by an HTTP server that shares its port. Who may come in
    /// the policy decides; without one, everybody who can connect there.
    ///
    /// ```
    /// # #[cfg(feature = "ws")]
    /// # async fn example(app: nacp::NApp, stream: tokio::net::TcpStream) {
    /// use nacp::Channel;
    /// use nacp::transport::Options;
    /// use nacp::websocket::WebSocket;
    ///
    /// // A stream that an HTTP server has given away after an upgrade.
    /// app.accept(Channel::from_io(WebSocket::server(stream), &Options::default()));
    /// # }
    /// ```
    pub fn accept(&self, channel: Channel) {
        self.driver.accept(channel);
    }

    /// Completes when an app is online, at once if it is.
    ///
    /// # Errors
    ///
    /// [`Undelivered::Terminated`] if this app ends first.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future leaves nothing behind.
    pub async fn wait_online(&self, app: &AppId) -> Result<(), Undelivered> {
        self.driver.wait_online(app).await
    }

    /// Calls an ability of another app, with its argument and result as serde types.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    pub fn request<R>(
        &self,
        to: impl IntoAppId,
        name: &str,
        args: &(impl Serialize + ?Sized),
    ) -> Request<R> {
        let driver = Arc::clone(&self.driver);
        Request::new(driver, to.into_app_id(), name, Payload::new(args))
    }

    /// Calls an ability of another app, with payloads as they are.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    pub fn request_raw(&self, to: impl IntoAppId, name: &str, payload: Payload) -> RawRequest {
        let driver = Arc::clone(&self.driver);
        RawRequest(Request::new(driver, to.into_app_id(), name, Ok(payload)))
    }

    /// Has a job done by another app.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`], if it was not sent. What happens later, the job's response
    /// tells.
    pub fn run(
        &self,
        to: impl IntoAppId,
        name: &str,
        args: &(impl Serialize + ?Sized),
    ) -> JobRequest {
        let driver = Arc::clone(&self.driver);
        JobRequest::new(driver, to.into_app_id(), name, Payload::new(args))
    }

    /// [`run`](Self::run) with a payload as it is.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    pub fn run_raw(&self, to: impl IntoAppId, name: &str, payload: Payload) -> JobRequest {
        let driver = Arc::clone(&self.driver);
        JobRequest::new(driver, to.into_app_id(), name, Ok(payload))
    }

    /// Joins a job with a [key](JobRequest::key) that another app does, or gets the result that it keeps; no job starts if
    /// there is none.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`], if it was not sent. The job's response is [`RequestError::NotFound`] if the app knows no
    /// such job.
    pub fn join(&self, to: impl IntoAppId, name: &str, key: impl Into<Text>) -> JobRequest {
        self.run(to, JOIN, name).key(key)
    }

    /// Listens to the events of another app's bus whose names a pattern matches. Completes with the
    /// other side's answer, within the response timeout.
    ///
    /// # Errors
    ///
    /// [`SubscribeError`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future ends the subscription.
    pub async fn subscribe(
        &self,
        to: impl IntoAppId,
        pattern: &str,
    ) -> Result<Subscription, SubscribeError> {
        Subscription::make(&self.driver, to.into_app_id()?, pattern).await
    }

    /// Emits an event on this app's bus: to its listeners, one after another, and to the apps that
    /// have subscribed. Returns how many there were.
    ///
    /// # Errors
    ///
    /// [`EmitError::Encode`] if the value is none for the wire.
    pub fn emit(&self, name: &str, value: &(impl Serialize + ?Sized)) -> Result<usize, EmitError> {
        Ok(self.emit_raw(name, Payload::new(value)?))
    }

    /// [`emit`](Self::emit) with a payload as it is.
    pub fn emit_raw(&self, name: &str, payload: Payload) -> usize {
        self.driver.emit(name, payload)
    }

    /// Sends an event to one app alone, if it has subscribed to that name. Completes when there is room for it among what
    /// waits for the app; while the link is offline, when it is back and the event has gone out. Returns how many of the
    /// app's subscriptions it hit.
    ///
    /// # Errors
    ///
    /// [`NotifyError`].
    ///
    /// # Cancel safety
    ///
    /// Dropped while it waits, it gives up what has not gone out: one of several subscriptions may have been hit.
    pub async fn notify(
        &self,
        to: impl IntoAppId,
        name: &str,
        value: &(impl Serialize + ?Sized),
    ) -> Result<usize, NotifyError> {
        let payload = Payload::new(value)?;
        match self
            .driver
            .notify(&to.into_app_id()?, name, &payload)
            .await?
        {
            0 => Err(NotifyError::NotSubscribed),
            hits => Ok(hits),
        }
    }

    /// Tells a job that another app does something. Completes when the other side has
    /// acknowledged it, whether or not it still runs there.
    ///
    /// # Errors
    ///
    /// [`SendError`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future gives the signal up: if it has not gone out, it is not sent.
    pub async fn signal(
        &self,
        to: impl IntoAppId,
        request: MessageId,
        signal: Signal,
    ) -> Result<(), SendError> {
        Ok(self
            .driver
            .signal(&to.into_app_id()?, &request, &signal)
            .await?)
    }

    /// Calls `callback` with each event on this app's bus whose name a pattern matches: its own
    /// [`emit`](Self::emit)s and what the node reports (`docs/protocol.md`, section 13).
    ///
    /// Callbacks run on the thread that emits, outside of every lock: they may use the app as they
    /// like, and should be brief. Panics are contained.
    ///
    /// # Errors
    ///
    /// [`ListenError`] if the text is no pattern.
    pub fn listen<F>(&self, pattern: &str, callback: F) -> Result<ListenerId, ListenError>
    where
        F: Fn(&Event<'_, Value>) + Send + Sync + 'static,
    {
        Ok(self
            .driver
            .bus()
            .listen(&Pattern::parse(pattern)?, callback))
    }

    /// [`listen`](Self::listen) for the next event alone.
    ///
    /// # Errors
    ///
    /// [`ListenError`] if the text is no pattern.
    pub fn listen_once<F>(&self, pattern: &str, callback: F) -> Result<ListenerId, ListenError>
    where
        F: FnOnce(&Event<'_, Value>) + Send + 'static,
    {
        Ok(self
            .driver
            .bus()
            .listen_once(&Pattern::parse(pattern)?, callback))
    }

    /// Removes a listener. Returns `false` if it was not registered.
    ///
    /// An emit in progress on another thread may still call the listener once; see [`nacp_bus::EventBus::off`].
    pub fn off(&self, listener: ListenerId) -> bool {
        self.driver.bus().off(listener)
    }

    /// Everything that the node reports (`docs/protocol.md`, section 13), as a stream.
    pub fn events(&self) -> Events {
        self.driver.events()
    }

    /// The links now, in no particular order.
    pub fn links(&self) -> Vec<LinkInfo> {
        self.driver.links()
    }

    /// The link to one app.
    pub fn link(&self, app: &AppId) -> Option<LinkInfo> {
        self.driver.link(app)
    }

    /// The changes of all links from now on.
    pub fn watch_links(&self) -> LinkWatch {
        self.driver.watch_links()
    }

    /// What the node holds now.
    pub fn info(&self) -> NodeInfo {
        self.driver.info()
    }

    /// What the node has done since it was started.
    pub fn totals(&self) -> Totals {
        self.driver.totals()
    }

    /// Asks another app what it declares.
    ///
    /// # Errors
    ///
    /// [`RequestError`].
    ///
    /// # Cancel safety
    ///
    /// As for every [`Request`].
    pub async fn introduce(&self, app: impl IntoAppId) -> Result<Decl, RequestError> {
        let request = self.request_raw(app, "NApp.introduce", Payload::empty());
        Ok(request.await?.decode()?)
    }

    /// Asks another app for a sign of life; returns how long it took to come. It takes its turn
    /// behind what was sent before. The node's own heartbeats overtake that:
    /// [`LinkInfo::round_trip`] tells of them.
    ///
    /// # Errors
    ///
    /// [`RequestError`].
    ///
    /// # Cancel safety
    ///
    /// As for every [`Request`].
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

    /// Unregisters at an app: what was sent to it before goes first, new sends settle `peer-gone`.
    /// Completes when its link is dropped, at the latest after the response timeout; at once for one
    /// that is offline or unknown. The app is not dialled again.
    ///
    /// # Errors
    ///
    /// [`SendError::App`] if it is no name of an app.
    ///
    /// # Cancel safety
    ///
    /// Once polled, it goes on.
    pub async fn disconnect(&self, app: impl IntoAppId) -> Result<(), SendError> {
        Ok(self.driver.disconnect(&app.into_app_id()?).await?)
    }

    /// Ends the app politely: no more calls are taken, what waits for offline apps settles, online
    /// ones are unregistered at, within 10 s in all. Then everything else settles `terminated`, and
    /// its sockets are closed. Completes when all that is done.
    ///
    /// Again, at once or later, it completes with the first. Handlers may call it.
    ///
    /// # Cancel safety
    ///
    /// Once polled, the app ends.
    pub async fn terminate(&self) {
        self.driver.terminate().await;
    }

    /// Ends the app when its jobs are through, at the latest after `limit`: for a worker that is to be replaced. No more
    /// jobs begin. Those that are [stored](crate::Builder::jobs) are told to stop, and may keep a last checkpoint: they go on
    /// at the next start, as do those that are asked for meanwhile. The others have until the limit to end. Then it
    /// [terminates](Self::terminate).
    ///
    /// # Cancel safety
    ///
    /// Once polled, no more jobs begin.
    pub async fn drain(&self, limit: Duration) {
        self.driver.drain(limit).await;
        self.terminate().await;
    }

    /// Ends the app at once: every call settles `terminated`, every peer is closed without a word.
    /// Again it does nothing.
    pub fn terminate_now(&self) {
        self.driver.terminate_now();
    }
}

impl fmt::Debug for NApp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NApp")
            .field("app_id", self.app_id())
            .field("listens", &self.driver.listening())
            .finish_non_exhaustive()
    }
}
