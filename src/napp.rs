use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use nacp_bus::{Event, ListenerId, Pattern};
use nacp_link::{LinkInfo, NodeInfo, Totals, Undelivered};
use nacp_proto::{AppId, Decl, MessageId, Payload, RequestKind, Signal, Text};
use serde::Serialize;
use tokio::time::timeout;

use crate::driver::{Core, JOIN, WaitsFor};
use crate::send::delivered;
use crate::{
    Builder, Channel, Connect, DuplicateHandler, EmitError, Events, Handlers, IntoAppId,
    JobRequest, LinkWatch, ListenError, NotifyError, RawRequest, Request, RequestError, SendError,
    SubscribeError, Subscription, Target, TargetError, Value,
};

/// How long the end of an app waits for its jobs.
const FAREWELL: Duration = Duration::from_secs(10);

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
    core: Arc<Core>,
    _owner: Option<Arc<Owner>>,
}

/// Ends the node when the last handle is dropped.
struct Owner(Arc<Core>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.turn(|state, now| state.node.terminate_now(now));
    }
}

impl NApp {
    /// Begins to build an app of this name. One that ends with `/*` is a kind: the app gets a name of its own that begins so,
    /// `render/7f3a9c0144d2e6b1`, which no other app has that runs on this machine, and which is there again for the next one when it
    /// has ended.
    ///
    /// A name that is none is told by [`Builder::start`].
    pub fn builder(app: impl IntoAppId) -> Builder {
        Builder::new(app.into_app_id())
    }

    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self {
            _owner: Some(Arc::new(Owner(Arc::clone(&core)))),
            core,
        }
    }

    pub(crate) const fn unowned(core: Arc<Core>) -> Self {
        Self { core, _owner: None }
    }

    pub(crate) const fn core(&self) -> &Arc<Core> {
        &self.core
    }

    /// A handle that does not keep the app alive. When the app has ended, every call by it fails as
    /// `terminated`.
    #[must_use]
    pub fn to_unowned(&self) -> Self {
        Self::unowned(Arc::clone(&self.core))
    }

    /// The app's name.
    pub fn app_id(&self) -> &AppId {
        &self.core.parts.app
    }

    /// Where it listens, with the real ports: each can be dialled. Empty for a transport without
    /// addresses of the internet.
    pub fn listen_addrs(&self) -> Vec<SocketAddr> {
        let listens = self.core.parts.listens.iter();
        listens.filter_map(|(_, addr)| *addr).collect()
    }

    /// Where it listens, in the transport's form: each can be dialled.
    pub fn listen_addresses(&self) -> Vec<String> {
        let listens = self.core.parts.listens.iter();
        listens.map(|(address, _)| address.clone()).collect()
    }

    /// Has more abilities and jobs from now on, all or none. Stored jobs that nothing has run since the last restart go on.
    /// Who [asks](Self::introduce) what this app declares hears of them.
    ///
    /// ```
    /// # async fn example(app: nacp::NApp) -> Result<(), nacp::DuplicateHandler> {
    /// use nacp::{HandlerError, Handlers};
    ///
    /// let double = async |n: i64| Ok::<_, HandlerError>(2 * n);
    /// app.add_handlers(Handlers::default().ability("double", double))?;
    /// assert!(app.remove_ability("double"));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// [`DuplicateHandler`] if there is one of a name already.
    pub fn add_handlers(&self, handlers: Handlers) -> Result<(), DuplicateHandler> {
        self.core.add_handlers(handlers)
    }

    /// Has this ability no more; `false` if it had none of that name. Requests that are being answered go on.
    pub fn remove_ability(&self, name: &str) -> bool {
        self.remove(RequestKind::Ability, name)
    }

    /// Can run this job no more; `false` if it could run none of that name. Those that run or wait go on.
    pub fn remove_job(&self, name: &str) -> bool {
        self.remove(RequestKind::Event, name)
    }

    /// Ends what the [rights](crate::Builder::rights) allow no more: jobs and requests of apps that may not ask for them now are
    /// answered `forbidden`. A job with a key goes on without them. New calls and events are judged by the rights as they
    /// are, without this.
    pub fn revise_rights(&self) {
        self.core.revise_rights();
    }

    fn remove(&self, kind: RequestKind, name: &str) -> bool {
        let mut state = self.core.lock();
        let removed = state.handlers.remove(kind, name);
        state.declare();
        drop(state);
        removed.is_some()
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
        Connect::new(Arc::clone(&self.core), target)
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
        self.core.accept(channel);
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
        let is_online = self.core.has_link(app, true).await;
        is_online.then_some(()).ok_or(Undelivered::Terminated)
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
        let core = Arc::clone(&self.core);
        Request::new(core, to.into_app_id(), name, Payload::new(args))
    }

    /// Calls an ability of another app, with payloads as they are.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    pub fn request_raw(&self, to: impl IntoAppId, name: &str, payload: Payload) -> RawRequest {
        let core = Arc::clone(&self.core);
        RawRequest(Request::new(core, to.into_app_id(), name, Ok(payload)))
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
        let core = Arc::clone(&self.core);
        JobRequest::new(core, to.into_app_id(), name, Payload::new(args))
    }

    /// [`run`](Self::run) with a payload as it is.
    ///
    /// # Errors
    ///
    /// Once awaited: [`RequestError`].
    pub fn run_raw(&self, to: impl IntoAppId, name: &str, payload: Payload) -> JobRequest {
        let core = Arc::clone(&self.core);
        JobRequest::new(core, to.into_app_id(), name, Ok(payload))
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
        Subscription::make(&self.core, to.into_app_id()?, pattern).await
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
        self.core.emit(name, || payload)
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
        self.core.notify(&to.into_app_id()?, name, &payload).await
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
        self.core
            .signal(&to.into_app_id()?, &request, &signal)
            .await
    }

    /// Calls `callback` with each event on this app's bus whose name a pattern matches: its own
    /// [`emit`](Self::emit)s and [what the node reports](https://github.com/nacp-rs/nacp/blob/main/docs/protocol.md#13-what-is-reported).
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
        Ok(self.core.bus.listen(&Pattern::parse(pattern)?, callback))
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
            .core
            .bus
            .listen_once(&Pattern::parse(pattern)?, callback))
    }

    /// Removes a listener. Returns `false` if it was not registered.
    ///
    /// An emit in progress on another thread may still call the listener once; see [`nacp_bus::EventBus::off`].
    pub fn off(&self, listener: ListenerId) -> bool {
        self.core.bus.off(listener)
    }

    /// [Everything that the node reports](https://github.com/nacp-rs/nacp/blob/main/docs/protocol.md#13-what-is-reported), as a stream.
    pub fn events(&self) -> Events {
        let mut events = Events::new(&self.core.bus, self.core.parts.stream_capacity);
        if self.core.ended.is_cancelled() {
            events.end();
        }
        events
    }

    /// The links now, in no particular order.
    pub fn links(&self) -> Vec<LinkInfo> {
        let state = self.core.lock();
        let links = state.node.links();
        links.map(|link| state.with_blocked(link)).collect()
    }

    /// The link to one app.
    pub fn link(&self, app: &AppId) -> Option<LinkInfo> {
        let state = self.core.lock();
        state.node.link(app).map(|link| state.with_blocked(link))
    }

    /// The changes of all links from now on.
    pub fn watch_links(&self) -> LinkWatch {
        let queue = self.core.lock().watch();
        LinkWatch { queue }
    }

    /// What the node holds now.
    pub fn info(&self) -> NodeInfo {
        self.core.lock().node.info()
    }

    /// What the node has done since it was started.
    pub fn totals(&self) -> Totals {
        *self.core.lock().node.totals()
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
        let sent = crate::driver::now();
        self.request_raw(app, "NApp.heartbeat", heartbeat).await?;
        Ok(crate::driver::now().saturating_duration_since(sent))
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
        let app = app.into_app_id()?;
        let settling = self.core.settle(|state, now, token| {
            state.give_up(&app);
            state.node.disconnect(now, &app, Some(token));
        });
        settling.await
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
        let settling = self.core.settle(|state, now, token| {
            // Whoever asks for a job now is to ask another app.
            state.is_draining = true;
            state.give_up_all();
            state.node.terminate(now, Some(token));
        });
        // A termination cannot fail.
        let _ = settling.await;
        self.core.tasks.wait().await;
        // Jobs that go on after a restart may keep how far they are.
        let _ = timeout(FAREWELL, self.core.jobs.wait()).await;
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
        self.core.drain(limit).await;
        self.terminate().await;
    }

    /// Ends the app at once: every call settles `terminated`, every peer is closed without a word.
    /// Again it does nothing.
    pub fn terminate_now(&self) {
        self.core.turn(|state, now| state.node.terminate_now(now));
    }
}

impl Core {
    pub(crate) async fn signal(
        self: &Arc<Self>,
        to: &AppId,
        request: &MessageId,
        signal: &Signal,
    ) -> Result<(), SendError> {
        let sending = self.send(to, |state, now| {
            state.wait_if_sent(WaitsFor::Nothing, |state, token| {
                (state.node).signal(now, to, request, signal, Some(token))
            })
        });
        let sent = sending.await?;
        Ok(delivered(self.settled_or_given_up(to, sent).await)?)
    }
}

impl fmt::Debug for NApp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NApp")
            .field("app_id", self.app_id())
            .field("listens", &self.core.parts.listens)
            .finish_non_exhaustive()
    }
}
