mod refusal;
mod route;

use std::collections::HashSet;
use std::convert::Infallible;
use std::future::{Future, pending};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use nacp::connection::{Reconnect, RequestHeaders};
use nacp::events::SubscribeError;
use nacp::monitor::{LinkInfo, LinkState, Report};
use nacp::proto::AppId;
use nacp::transport::deadline::timeout_at;
use nacp::{Builder, NApp, RequestError, Undelivered};
use tokio::sync::watch;
use tokio::task::unconstrained;
use tokio::time::Instant;

use super::{Plan, Seen, diagnosis, stranger};
use crate::client::audience;
use crate::client::target::{Place, Target};
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::error::reasons;
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Notes;
use crate::ui::running_time;
use crate::value;

/// A node of ours that dials one peer.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) node: NApp,
    pub(crate) target: Target,
    http_headers: RequestHeaders,
    has_credential: bool,
    has_proxy: bool,
    seen: Arc<watch::Sender<Seen>>,
    timeout: Duration,
    reconnect: Reconnect,
}

/// How long the unregister at the end may take; the peer's answer to it is a courtesy.
const PARTING: Duration = Duration::from_millis(800);

/// The time to find out what else answers at an address, and the silence after which that is tried.
const LOOK: Duration = Duration::from_secs(1);

impl Session {
    /// Starts the node; nothing is dialled yet.
    ///
    /// # Errors
    ///
    /// If it cannot be built.
    pub(crate) async fn start(
        plan: &Plan,
        configure: impl FnOnce(Builder) -> Builder,
    ) -> Result<Self, Failure> {
        Self::start_node(plan, configure(Self::builder(plan))).await
    }

    fn builder(plan: &Plan) -> Builder {
        let mut builder = plan
            .builder()
            .tcp(|options| plan.socket_options(options))
            .config(|config| config.connect_timeout(plan.timeout))
            .response_timeout(plan.timeout)
            .tls(plan.tls.clone());
        if let Some(secret) = &plan.auth {
            builder = builder.auth(secret.reveal());
        }
        if let Some(proxy) = &plan.proxy {
            builder = builder.proxy(proxy.clone());
        }
        if plan.exposes_auth {
            builder = builder.expose_auth();
        }
        builder
    }

    async fn start_node(plan: &Plan, builder: Builder) -> Result<Self, Failure> {
        let node = builder.start().await;
        let node = node.map_err(|error| {
            audience::refusal(&error).unwrap_or_else(|| Failure::local("start", error.to_string()))
        })?;
        let seen = Arc::new(watch::Sender::new(Seen::default()));
        watch_connections(&node, &seen)?;
        Ok(Self {
            node,
            target: plan.target.clone(),
            http_headers: plan.http_headers.clone(),
            has_credential: plan.auth.is_some(),
            has_proxy: plan.proxy.is_some(),
            seen,
            timeout: plan.timeout,
            reconnect: Reconnect::OFF,
        })
    }

    /// Enables automatic reconnection.
    #[must_use]
    pub(crate) fn reconnecting(self) -> Self {
        let reconnect = match nacp::internal::waits(&self.node).longest_backoff {
            Duration::ZERO => Reconnect::default(),
            longest => Reconnect::default().longest(longest),
        };
        Self { reconnect, ..self }
    }

    pub(crate) fn is_reconnecting(&self) -> bool {
        self.reconnect != Reconnect::OFF
    }

    /// Returns a session with another target that shares this node.
    ///
    /// # Errors
    ///
    /// If the node's connections cannot be observed.
    pub(crate) fn with_target(&self, target: Target) -> Result<Self, Failure> {
        let seen = Arc::new(watch::Sender::new(Seen::default()));
        watch_connections(&self.node, &seen)?;
        Ok(Self {
            node: self.node.clone(),
            target,
            http_headers: self.http_headers.clone(),
            seen,
            ..*self
        })
    }

    /// Returns the library's target for `app` at the session's addresses, with its HTTP headers.
    pub(crate) fn expecting(&self, app: Option<&AppId>) -> nacp::connection::Target {
        let target = self.target.expecting(app);
        target.http_headers(self.http_headers.clone())
    }

    /// Does one thing with the target of a plan, unless the user ends it, and says goodbye.
    ///
    /// # Errors
    ///
    /// What went wrong, or that the user has ended it.
    pub(crate) async fn once<T>(
        command: &'static str,
        plan: &Plan,
        interrupt: &Interrupt,
        work: impl AsyncFnOnce(&Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let session = Self::start(plan, |builder| builder).await?;
        let done = interrupt.guard(command, work(&session)).await;
        session.close(interrupt).await;
        done
    }

    /// What is known of the connection; not to be held over an await.
    pub(crate) fn seen(&self) -> watch::Ref<'_, Seen> {
        self.seen.borrow()
    }

    /// News of the connection, from now on.
    pub(crate) fn news(&self) -> watch::Receiver<Seen> {
        self.seen.subscribe()
    }

    /// Connects and registers.
    ///
    /// # Errors
    ///
    /// What went wrong, at which stage. If nothing came that the protocol knows, what else is there, as far as that can
    /// be learned within the limit.
    pub(crate) async fn connect(&self, deadline: Instant) -> Result<AppId, Failure> {
        let reserve = LOOK.min(self.timeout / 4);
        let registered = tokio::select! {
            biased;
            registered = self.register(deadline - reserve) => registered,
            (name, remote) = self.recognise_stranger() => {
                return Err(self.report_stranger(name, remote, deadline).await);
            }
        };
        let failure = match registered {
            Ok(peer) => return Ok(peer),
            Err(failure) => failure,
        };
        let Some(remote) = self.silent_remote() else {
            return Err(failure);
        };
        let looking = running_time::timeout(LOOK, stranger::first_bytes(remote));
        let answer = timeout_at(deadline, looking).await.unwrap_or_default();
        let Some(bytes) = answer.flatten() else {
            return Err(failure);
        };
        Err(match stranger::name(&bytes) {
            Some(name) => self.report_stranger(name, remote, deadline).await,
            None => diagnosis::spoken(failure, &bytes),
        })
    }

    /// Checks an HTTP server for NASDK's transport first, since the usual advice to try `ws://` would fail there.
    async fn report_stranger(&self, name: &str, remote: SocketAddr, deadline: Instant) -> Failure {
        let looking = running_time::timeout(LOOK, stranger::is_streamable_http(remote));
        if name == stranger::HTTP && timeout_at(deadline, looking).await == Ok(Some(true)) {
            return diagnosis::streamable_http(&self.target);
        }
        diagnosis::not_nacp(name, &self.target)
    }

    /// Completes only if the register meets silence, and a well-known server of another protocol answers a second connection.
    async fn recognise_stranger(&self) -> (&'static str, SocketAddr) {
        self.wait_for(|seen| seen.connected.is_some()).await;
        running_time::sleep(LOOK).await;
        // Another address of the target may still lead to the app.
        if self.target.fallbacks.is_empty()
            && let Some(remote) = self.silent_remote()
            && let Some(bytes) = stranger::first_bytes(remote).await
            && let Some(name) = stranger::name(&bytes)
            && self.silent_remote() == Some(remote)
        {
            return (name, remote);
        }
        pending().await
    }

    /// Returns the peer's address if it has ignored the register, and its first bytes could identify it.
    fn silent_remote(&self) -> Option<SocketAddr> {
        // Behind TLS or a WebSocket there is more than its first bytes tell.
        let is_bare = matches!(self.target.address, Place::Tcp(_));
        self.seen().silent_remote().filter(|_| is_bare)
    }

    /// Waits for the answer to a call, as long as there is time and a link.
    ///
    /// # Errors
    ///
    /// That the peer said no, that the link was lost, or that time ran out.
    pub(crate) async fn answer<T>(
        &self,
        stage: &'static str,
        deadline: Instant,
        call: impl Future<Output = Result<T, RequestError>>,
    ) -> Result<T, Failure> {
        // Dropping the call sends a notice, which would count as unacknowledged below.
        let call = std::pin::pin!(call);
        tokio::select! {
            biased;
            answered = timeout_at(deadline, call) => match answered {
                Ok(Ok(answer)) => Ok(answer),
                Ok(Err(error)) => Err(self.without_result(stage, &error)),
                Err(_) => Err(self.unanswered(stage, "no answer", false)),
            },
            () = self.lost() => Err(self.ended(stage)),
        }
    }

    /// What a request that has no result means.
    pub(crate) fn without_result(&self, stage: &'static str, error: &RequestError) -> Failure {
        let failure = unanswered(stage, error);
        if let Some(refusal) = error.undelivered().and_then(|_| self.relayed_refusal()) {
            return refusal.explain(failure);
        }
        if matches!(error, RequestError::NotFound(_)) && self.is_of_gateway() {
            let address = &self.target.address;
            return failure.hint(format!(
                "this is a gateway: call an app behind it as APP@{address}; `nacp-cli ls` \
                 lists them"
            ));
        }
        failure
    }

    /// Whether the target is a gateway, and not an app at one.
    fn is_of_gateway(&self) -> bool {
        let is_meant = |link: &LinkInfo| {
            let app = self.target.app.as_ref();
            app.is_none_or(|app| *app == link.app)
        };
        let mut links = self.node.links().into_iter();
        links.any(|link| link.is_gateway && is_meant(&link))
    }

    /// Returns a timeout failure, with a hint that depends on whether the request was acknowledged.
    ///
    /// Once the job `has_reported`, what awaits an ACK may be only our responses to its reports.
    pub(crate) fn unanswered(
        &self,
        stage: &'static str,
        what: &str,
        has_reported: bool,
    ) -> Failure {
        let links = self.node.links();
        let is_online = |link: &LinkInfo| link.state == LinkState::Online;
        if links.is_empty() || !links.iter().all(is_online) {
            return self.ended(stage);
        }
        let is_acknowledged = links.iter().all(|link| {
            let waiting = [link.backlog, link.in_flight, link.ack_pending];
            waiting.iter().all(|load| load.count == 0)
        });
        let (fate, hint) = if is_acknowledged || has_reported {
            (
                "was acknowledged",
                "the app received it but is busy, stuck or offline; increase --timeout to \
                 wait longer",
            )
        } else {
            (
                "was not acknowledged",
                "the app may not have received it: check the network and the app",
            )
        };
        let limit = self.timeout;
        let message = format!("{what} within {limit:?}; the request {fate}");
        Failure::timed_out(stage, message).hint(hint)
    }

    /// Returns whether the connection has ended.
    pub(crate) fn is_lost(&self) -> bool {
        self.seen().is_lost()
    }

    /// Why the connection is no more.
    pub(crate) fn ended(&self, stage: &'static str) -> Failure {
        if let Some(refusal) = self.relayed_refusal() {
            // Not `Refused`, from which a script may conclude that nothing has run.
            return refusal.failure(Exit::LinkLost, stage);
        }
        match self.seen().fault {
            Some(reason) => Failure::new(
                Exit::Violation,
                stage,
                reason,
                format!("what the app sent is not NACP: {reason}; the connection was closed"),
            ),
            None => Failure::new(
                Exit::LinkLost,
                stage,
                "transport-error",
                "the connection closed before the response arrived",
            ),
        }
    }

    /// Completes when nothing more can come: the connection has ended, or if it is made again, the other side has shown that
    /// it does not speak the protocol.
    pub(crate) async fn lost(&self) {
        if self.reconnect == Reconnect::OFF {
            self.wait_for(Seen::is_lost).await;
        } else {
            self.wait_for(|seen| seen.fault.is_some()).await;
        }
    }

    /// Runs `work`, and prints a note for each disconnect and reconnect.
    pub(crate) async fn tell_cuts_during<T, E>(
        &self,
        notes: Notes,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let mut telling = pin!(self.tell_cuts(notes));
        let result = tokio::select! {
            biased;
            // First, because a cut explains what follows it.
            never = &mut telling => match never {},
            result = work => result,
        };
        if result.is_err() {
            // The cause may be a cut that happened during the last poll of `work`, which blocked output can prolong.
            unconstrained(telling).now_or_never();
        }
        result
    }

    async fn tell_cuts(&self, notes: Notes) -> Infallible {
        let mut changes = self.node.watch_links();
        let (mut cut, mut target) = (HashSet::new(), self.target.app.clone());
        while let Some(change) = changes.next().await {
            let app = &change.app;
            if change.is_gateway && self.target.app.as_ref().is_some_and(|meant| meant != app) {
                // The gateway on the way to it.
                continue;
            }
            // A target without a name is the first app, because callers can come only through it.
            let is_target = target.get_or_insert_with(|| app.clone()) == app;
            let is_cut = cut.remove(app);
            match (change.state, change.resumed) {
                (LinkState::Offline, _) => {
                    cut.insert(app.clone());
                    notes.note(format_args!("{app} is offline; reconnecting"));
                }
                (LinkState::Online, Some(false)) if is_cut => {
                    notes.note(format_args!("{app} is online again, with a new session"))
                }
                (LinkState::Online, _) if is_cut => {
                    notes.note(format_args!("{app} is online again"));
                }
                // No note, because a command that depends on the link ends with its own error.
                (LinkState::Dropped, _) if is_target => {
                    cut.insert(app.clone());
                }
                // A first connection, or a caller behind a gateway that has left.
                (LinkState::Online | LinkState::Dropped, _) => {}
            }
        }
        pending().await
    }

    async fn wait_for(&self, is_so: impl Fn(&Seen) -> bool) {
        // The sender lives as long as this.
        let _ = self.news().wait_for(is_so).await;
    }

    /// Unregisters, unless the user is in a hurry.
    pub(crate) async fn close(self, interrupt: &Interrupt) {
        part(&self.node, interrupt).await;
    }
}

/// Ends a node politely, unless the user is in a hurry.
pub(crate) async fn part(node: &NApp, interrupt: &Interrupt) {
    interrupt.limit(PARTING, node.terminate()).await;
    node.terminate_now();
}

/// Takes note of how connections end, and for which fault if the node closed them.
fn watch_connections(node: &NApp, seen: &Arc<watch::Sender<Seen>>) -> Result<(), Failure> {
    for pattern in [
        "nact:peer:*",
        Report::REGISTER_ERROR,
        Report::REGISTER_WARNING,
    ] {
        let seen = Arc::clone(seen);
        let listening = node.listen(pattern, move |event| {
            if let Some(report) = event.payload().report() {
                seen.send_modify(|seen| seen.reported(report));
            }
        });
        listening.map_err(|error| Failure::local("start", error.to_string()))?;
    }
    Ok(())
}

fn unanswered(stage: &'static str, error: &RequestError) -> Failure {
    if let Some(rejection) = error.rejection() {
        let why = rejection.why.as_deref().unwrap_or("without a reason");
        let mut failure = Failure::new(Exit::SaidNo, stage, why, escaped(error.to_string()));
        failure.payload = Some(value::shown_answer(&rejection.payload));
        if matches!(error, RequestError::NotFound(_)) {
            failure.hint = Some("`nacp-cli ls` lists what the app offers".to_owned());
        } else if matches!(error, RequestError::Expired(_)) {
            let hint = "the earlier job may have run; to run this one, use a new key, or free an evicted one with `nacp-cli delete KEY`";
            failure.hint = Some(hint.to_owned());
        } else if let Some(kind @ ("dependency-failed" | "unknown-here")) = failure.kind() {
            failure.hint = reasons::find(kind).map(|known| known.advice.to_owned());
        } else if why == "processor-rejected" {
            let hint = match failure.kind() {
                Some("bad-argument") => {
                    "`nacp-cli ls` shows the argument's schema, if the app declares one"
                }
                _ if failure.is_about_streams() => {
                    "nothing was run; `nacp-cli call --help` says when to use --pipe"
                }
                Some("unsupported") => "name a hub with -t, or upgrade it; nothing was done",
                Some("answer-lost") => "the handler ran, but its response could not be delivered",
                _ => "the refusal is temporary: try again later",
            };
            failure.hint = Some(hint.to_owned());
        } else if matches!(error, RequestError::Failed(_) | RequestError::Aborted(_)) {
            // What the app has said is all that there is to know.
            failure.hint = None;
        }
        return failure;
    }
    if let Some(reason) = error.undelivered() {
        let exit = if reason == Undelivered::Timeout {
            Exit::TimedOut
        } else if reason == Undelivered::TooLarge {
            Exit::SaidNo
        } else {
            Exit::LinkLost
        };
        // In these cases the request may have run, which "undelivered" would deny.
        let message = if matches!(error, RequestError::Gone(_)) || reason == Undelivered::Timeout {
            escaped(error.to_string())
        } else {
            format!("undelivered: {reason}")
        };
        return Failure::new(exit, stage, reason.as_str(), message);
    }
    if let RequestError::Decode(error) = error {
        let message = format!("cannot decode the response: {error}");
        return Failure::new(Exit::Violation, stage, "malformed", message);
    }
    Failure::usage(error.to_string())
}

/// What a subscribe that failed means.
pub(crate) fn not_subscribed(stage: &'static str, error: &SubscribeError) -> Failure {
    if let SubscribeError::Rejected { why } = error {
        let why = why.as_deref().unwrap_or("without a reason");
        return Failure::new(Exit::SaidNo, stage, why, escaped(why));
    }
    if let SubscribeError::Undelivered(reason) = error {
        let is_late = *reason == Undelivered::Timeout;
        let exit = if is_late {
            Exit::TimedOut
        } else {
            Exit::LinkLost
        };
        return Failure::new(exit, stage, reason.as_str(), error.to_string());
    }
    Failure::usage(error.to_string())
}
