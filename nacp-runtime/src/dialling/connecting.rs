//! Outgoing connections, and reconnecting (specification, section 4.1).

use std::pin::pin;
use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use nacp_link::{DialError, DialId, Origin, Settlement};
use nacp_net::{ConnectStage, Target, TransportError};
use nacp_proto::AppId;
use nacp_transport_tcp::deadline::sleep_until;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::dialler::attempt::{Attempt, Credentials, Dial};
use super::dialler::backoff::{Backoff, random};
use super::dialler::rests::Rests;
use super::dialler::round::{Round, Turn, spread};
use super::dialler::standing_target::Renewal;
use super::dialler::{Delays, Reconnector};
use super::error::ConnectError;
use super::reconnect::Reconnect;
use crate::clock::now;
use crate::driver::{Driver, State};
use crate::sync::wakes::Wakes;

/// The most distinct errors that one `connect` logs while it keeps trying.
const MAX_LOGGED: usize = 16;

pub(super) const TERMINATED: ConnectError = ConnectError::Register(DialError::Terminated);
const REAUTHENTICATING: ConnectError = ConnectError::Register(DialError::Reauthenticating);

impl Driver {
    /// Returns the default options for [`connect`](Self::connect).
    pub fn dial_options(&self) -> Dial {
        let mut dial = Dial::default();
        (dial.auth, dial.reconnect) = (self.options.auth.clone(), self.options.reconnect);
        dial.auth_with.clone_from(&self.options.auth_with);
        dial
    }

    /// Brings an app online, and returns its id. If the future is dropped, the current attempt continues.
    ///
    /// # Errors
    ///
    /// Returns the error of the last attempt, or a proxy's refusal of the password for another address.
    pub async fn connect(
        self: &Arc<Self>,
        mut target: Target,
        mut dial: Dial,
    ) -> Result<AppId, ConnectError> {
        dial.leaves_on_drain &= dial.reconnect.is_enabled;
        if self.options.exposes_auth {
            target = target.expose_http_headers();
        }
        if let Some(app) = target.app() {
            self.lock().dialler.forget_refused(app);
        }
        let _connecting = Connecting::new(self);
        let policy = Reconnect {
            longest: dial.reconnect.raised_longest(),
            ..Reconnect::default()
        };
        let (mut backoff, mut warnings) = (Backoff::new(policy), Warnings::default());
        let mut rests = Rests::default();
        loop {
            let network_changed = self.network.notified();
            let error = match try_addresses(self, &mut target, &dial, &mut rests).await {
                Err(error)
                    if dial.keeps_trying && !error.is_wrong() && backoff.may_heal(&error) =>
                {
                    error
                }
                ended => return ended,
            };
            let is_denied = rests.next_attempt(now(), target.addresses()).is_none();
            if is_denied || (target.addresses().len() == 1 && error.is_permanent()) {
                return Err(error);
            }
            warnings.warn(&target, &error);
            self.back_off(&mut backoff, network_changed).await;
            target.rotate(1);
        }
    }

    /// Checks every connection, and ends every wait between two attempts.
    pub fn network_changed(self: &Arc<Self>) {
        self.drive(|state, now| state.node().handle_network_changed(now));
        self.network.notify_waiters();
    }

    pub(super) fn next_delay(&self, backoff: &mut Backoff) -> Duration {
        backoff.next_delay(self.lock().endpoint.max_redial_delay())
    }

    /// Returns whether an app is online on a connection of its own.
    pub(crate) fn is_connected(&self, app: &AppId) -> bool {
        self.lock().node().here(app).is_some()
    }

    /// Updates a backoff after the end of a connection to `app` that began at `since`.
    pub(super) fn note_end(&self, backoff: &mut Backoff, app: &AppId, since: Instant) {
        let has_departed = self.lock().node().has_departed(app);
        backoff.handle_end(now().saturating_duration_since(since), has_departed);
    }

    /// `network_changed` must be older than the failed attempt, which may have used the old network.
    async fn back_off(&self, backoff: &mut Backoff, network_changed: Notified<'_>) {
        let delay = self.next_delay(backoff);
        let slept = self.scheduler.enter(async move { sleep(delay).await });
        tokio::select! {
            biased;
            () = network_changed => backoff.reset(),
            // If the runtime has shut down, the next attempt fails as terminated.
            _ = slept => {}
        }
    }

    /// Has the sends that wait for a redial try again.
    pub(crate) fn wake_senders(&self) {
        let senders: Vec<_> = self.lock().pending.senders.wakers().collect();
        senders.into_iter().for_each(Waker::wake);
    }
}

/// The errors that have been logged since the app was last online.
#[derive(Default)]
pub(crate) struct Warnings(Vec<String>);

impl Warnings {
    pub(crate) fn warn(&mut self, target: &Target, error: &ConnectError) {
        let text = error.to_string();
        if self.0.len() < MAX_LOGGED && !self.0.contains(&text) {
            tracing::warn!(target = %target.redacted(), %error, "cannot connect yet");
            self.0.push(text);
        }
    }
}

/// Informs the endpoint of a `connect` for as long as it lasts.
pub(super) struct Connecting<'a>(&'a Arc<Driver>);

impl<'a> Connecting<'a> {
    pub(crate) fn new(driver: &'a Arc<Driver>) -> Self {
        driver.drive(|state, now| state.endpoint.handle_connecting(now, true));
        Self(driver)
    }
}

impl Drop for Connecting<'_> {
    fn drop(&mut self) {
        self.0
            .drive(|state, now| state.endpoint.handle_connecting(now, false));
    }
}

pub(crate) fn handle_settled(
    driver: &Arc<Driver>,
    state: &mut State,
    attempt: Arc<Attempt>,
    settlement: &Settlement,
    wakes: &mut Wakes,
) {
    if let Settlement::Connected(app) = settlement {
        state.dialler.handle_connected(app);
        if let Some(forever) = &attempt.forever {
            state.name_forever(now(), forever, app);
        }
        if attempt.leaves_on_drain {
            state.node().leave_on_drain(app);
        }
        keep_online(driver, state, app, &attempt, wakes);
    }
    // After `appId-in-use`, this server is the one that has our session.
    let is_failure = |error: &DialError| {
        !matches!(
            error.as_str(),
            "appId-in-use" | "terminated" | "reauthenticating"
        )
    };
    let has_failed = matches!(settlement, Settlement::DialFailed(error) if is_failure(error));
    // Dropping the attempt can run user code too.
    wakes.call(move || {
        if has_failed {
            attempt.stages.failed();
        }
    });
}

fn keep_online(
    driver: &Arc<Driver>,
    state: &mut State,
    app: &AppId,
    attempt: &Attempt,
    wakes: &mut Wakes,
) {
    let (target, dial) = (attempt.target.clone().expect(app.clone()), attempt.redial());
    let credentials = Credentials::of(&target, &dial);
    if let Some(present) = state.dialler.reconnector(app) {
        let loses_nothing = credentials.cover(present.credentials);
        if let Some(forever) = &present.forever {
            let is_renewal = attempt.reconnect.is_enabled && attempt.has_registered();
            if is_renewal && loses_nothing && forever.is_at(&target) {
                present.credentials = credentials;
                let renewal = Renewal {
                    target,
                    auth: dial.auth,
                    auth_with: dial.auth_with,
                    http_headers_with: dial.http_headers_with,
                };
                let unused = forever.renewal.lock().replace(Box::new(renewal));
                wakes.call(|| drop(unused));
            }
            return;
        }
        // Only the attempt's own register shows that the app admits us without the credential (specification, 4.1.7).
        if attempt.target.app().is_none() && !attempt.has_registered() && !loses_nothing {
            return;
        }
    }
    if !attempt.reconnect.is_enabled {
        return;
    }
    let redial = Box::new(Redial {
        app: app.clone(),
        target,
        dial,
        backoff: Backoff::new(attempt.reconnect),
        reauthentications: state.dialler.reauthentications(),
    });
    let link_changed = Arc::new(Notify::new());
    let task = redial.run(Arc::clone(driver), Arc::clone(&link_changed));
    let is_gateway = state.node().here(app).is_some_and(|info| info.is_gateway);
    let reconnector = Reconnector {
        link_changed,
        delays: if is_gateway { Delays::All } else { Delays::Own },
        holds_requests: attempt.reconnect.holds_requests,
        is_logging_in: false,
        credentials,
        forever: None,
        last_attempt: None,
        _task: AbortOnDropHandle::new(
            driver
                .scheduler
                .spawn_boxed(driver.tasks.track_future(task)),
        ),
    };
    state.dialler.keep_online(app.clone(), reconnector);
}

struct Redial {
    app: AppId,
    target: Target,
    dial: Dial,
    backoff: Backoff,
    /// The driver's count before the last attempt.
    reauthentications: u64,
}

impl Redial {
    async fn run(mut self: Box<Self>, driver: Arc<Driver>, link_changed: Arc<Notify>) {
        let mut network_changed = driver.network.notified();
        loop {
            let since = now();
            while driver.is_connected(&self.app) {
                link_changed.notified().await;
            }
            driver.note_end(&mut self.backoff, &self.app, since);
            // The futures are boxed, because there is one such task for each link and it is usually idle.
            loop {
                // A login stays at the address that has the session.
                if self.reauthentications == driver.reauthentications() {
                    Box::pin(driver.back_off(&mut self.backoff, network_changed)).await;
                    spread(&mut self.target, random());
                }
                network_changed = driver.network.notified();
                if Box::pin(self.redial(&driver, &link_changed)).await
                    || driver.is_connected(&self.app)
                {
                    break;
                }
            }
        }
    }

    /// Tries each address, and returns whether one has connected. After a final refusal, waits for new credentials.
    async fn redial(&mut self, driver: &Arc<Driver>, link_changed: &Arc<Notify>) -> bool {
        self.reauthentications = driver.reauthentications();
        let began = now();
        // A link that has worked outlasts a refusal, which may be an outage of the proxy's directory.
        let rests = &mut Rests::default();
        let result = try_addresses(driver, &mut self.target, &self.dial, rests).await;
        if driver.lock().dialler.handle_redialled(&self.app, began) {
            driver.wake_senders();
        }
        let Err(error) = result else {
            self.backoff.is_in_use = false;
            return true;
        };
        tracing::debug!(app = %self.app, %error, "cannot reconnect");
        if !self.backoff.may_heal(&error) {
            tracing::warn!(app = %self.app, %error, "giving up reconnecting");
            self.give_up(driver, link_changed);
            driver.reauthenticated_since(self.reauthentications).await;
        }
        false
    }

    fn give_up(&self, driver: &Arc<Driver>, link_changed: &Arc<Notify>) {
        driver.drive(|state, now| {
            if state.dialler.reauthentications() != self.reauthentications {
                return;
            }
            state.endpoint.handle_refused(now, &self.app);
            // Another thread may just have replaced this task.
            let present = state.dialler.reconnector(&self.app);
            if present.is_some_and(|it| Arc::ptr_eq(&it.link_changed, link_changed)) {
                state.dialler.handle_refused(&self.app);
                state.pending.watched.end(&self.app);
            }
        });
        driver.wake_senders();
    }
}

/// Tries each address in turn, except those for which a proxy has refused the password (specification, 14.7).
async fn try_addresses(
    driver: &Arc<Driver>,
    target: &mut Target,
    dial: &Dial,
    rests: &mut Rests,
) -> Result<AppId, ConnectError> {
    let (mut round, mut failure) = (Round::default(), TERMINATED);
    while let Some(turn) = round.next(now(), target, rests) {
        let error = match try_address(driver, target, dial, turn).await {
            Err(error) if !error.is_wrong() => error,
            ended => return ended,
        };
        if error.is_refused_password() {
            rests.handle_refused_password(target.address());
        }
        // A caller with its own retry loop must learn of a refused password.
        if !failure.is_refused_password() {
            failure = error;
        }
    }
    Err(failure)
}

/// Creates an attempt with fresh credentials.
async fn prepare(driver: &Driver, target: &Target, dial: &Dial) -> Result<Attempt, ConnectError> {
    let mut attempt = Attempt::new(target, dial);
    let limit = driver.waits.credential;
    let auth = attempt
        .auth_with
        .as_ref()
        .map(|it| it.supply(target, limit));
    let headers = dial
        .http_headers_with
        .as_ref()
        .map(|it| it.supply(target, limit));
    if auth.is_none() && headers.is_none() {
        return Ok(attempt);
    }
    let supplied: BoxFuture<'static, Result<_, ConnectError>> = Box::pin(async move {
        if let Some(auth) = auth {
            attempt.auth = Some(auth.await?);
        }
        if let Some(headers) = headers {
            attempt.target = headers.await?;
        }
        Ok(attempt)
    });
    let supplied = driver
        .ended
        .run_until_cancelled(driver.scheduler.enter(supplied));
    supplied.await.flatten().ok_or(TERMINATED)?
}

pub(super) async fn try_address(
    driver: &Arc<Driver>,
    target: &Target,
    dial: &Dial,
    turn: Turn,
) -> Result<AppId, ConnectError> {
    loop {
        match try_credentials(driver, target, dial, turn).await {
            Err(ConnectError::Register(DialError::Reauthenticating)) => {}
            ended => return ended,
        }
    }
}

/// Fetches the credentials once, and tries an address with them.
async fn try_credentials(
    driver: &Arc<Driver>,
    target: &Target,
    dial: &Dial,
    turn: Turn,
) -> Result<AppId, ConnectError> {
    let reauthentications = driver.reauthentications();
    let attempt = tokio::select! {
        biased;
        () = driver.reauthenticated_since(reauthentications) => return Err(REAUTHENTICATING),
        prepared = prepare(driver, target, dial) => Arc::new(prepared?),
    };
    loop {
        let (mut outcome, dial) = driver.drive(|state, now| {
            if attempt
                .forever
                .as_ref()
                .is_some_and(|it| state.dialler.has_ended(it))
            {
                return Err(TERMINATED);
            }
            if state.dialler.reauthentications() != reauthentications {
                return Err(REAUTHENTICATING);
            }
            let (outcome, node) = (state.pending.tokens.insert(), state.endpoint.node_mut());
            let dial = state.dialler.connect(now, node, &attempt, outcome.token);
            Ok((outcome, dial))
        })?;
        let is_elsewhere = dial.is_none() && !is_tried(driver, &attempt);
        let mut settled = None;
        if let Some(dial) = dial.filter(|_| !turn.is_last) {
            let timer = sleep_until((now() + driver.waits.address).into());
            settled = driver.scheduler.until(timer, pin!(outcome.settled())).await;
            if settled.is_none() {
                driver.drive(|state, now| state.node().handle_dial_failed(now, dial));
            }
        }
        let settlement = match settled {
            Some(settlement) => settlement,
            None => outcome.settled().await,
        };
        return match settlement {
            Settlement::Connected(app) => Ok(app),
            // It says nothing of this address.
            Settlement::DialFailed(error) if is_elsewhere && error != DialError::Terminated => {
                continue;
            }
            Settlement::DialFailed(error) => Err(attempt.error(error)),
            Settlement::Delivered | Settlement::Answered(_) | _ => Err(TERMINATED),
        };
    }
}

/// Whether an attempt is under way that is like this one.
fn is_tried(driver: &Driver, attempt: &Attempt) -> bool {
    // Not dropped under the lock: a listener to stages may own what needs it.
    let others = driver.lock().dialler.dialling();
    others.iter().any(|other| other.is_like(attempt))
}

/// Opens a connection for an attempt, unless the attempt ends first.
pub(crate) fn spawn_dial(owner: &Arc<Driver>, dial: DialId, attempt: &Arc<Attempt>) {
    let (driver, settled) = (Arc::clone(owner), attempt.settled.clone());
    let (target, stages) = (attempt.target.clone(), attempt.stages.clone());
    let attempt = Arc::downgrade(attempt);
    owner.spawn(async move {
        stages.tell(|| ConnectStage::Dialling);
        let dialling = driver.options.transport.dial(&target, &stages);
        let Some(dialled) = settled.run_until_cancelled(dialling).await else {
            return;
        };
        let has_auth = attempt
            .upgrade()
            .is_some_and(|attempt| attempt.auth.is_some());
        let fault = match dialled {
            Ok(channel) if !has_auth || channel.is_private() || driver.options.exposes_auth => {
                driver.attach(channel, Origin::Dialled(dial), attempt);
                return;
            }
            Ok(_) | Err(TransportError::Exposed) => ConnectError::Exposed,
            Err(TransportError::Target(fault)) => ConnectError::Target(fault),
            Err(fault) => ConnectError::Transport(fault),
        };
        tracing::debug!(target = %target.redacted(), %fault, "dial failed");
        if let Some(attempt) = attempt.upgrade() {
            attempt.failed(fault);
        }
        driver.drive(|state, now| state.node().handle_dial_failed(now, dial));
    });
}
