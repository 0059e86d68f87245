//! Outgoing connections, and reconnecting (specification, section 4.1).

use std::pin::pin;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use nacp_link::{DialError, DialId, Origin, Settlement};
use nacp_net::{ConnectStage, Target, TransportError};
use nacp_proto::AppId;
use nacp_transport_tcp::deadline::sleep_until;
use tokio::sync::Notify;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::{Driver, State};
use crate::clock::now;
use crate::connect_error::ConnectError;
use crate::dialler::Reconnector;
use crate::dialler::attempt::{Attempt, Dial};
use crate::dialler::backoff::{Backoff, random};
use crate::reconnect::Reconnect;
use crate::wakes::Wakes;

/// The most distinct errors that one `connect` logs while it keeps trying.
const MAX_LOGGED: usize = 16;

/// How long an address may take if there are others to try: a gateway needs 3 s to find that an older connection of the app, at
/// another gateway, is no more.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(4);

impl Driver {
    /// Returns the default options for [`connect`](Self::connect).
    pub fn dial_options(&self) -> Dial {
        let mut dial = Dial::default();
        (dial.auth, dial.reconnect) = (self.options.auth.clone(), self.options.reconnect);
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
        dial: Dial,
    ) -> Result<AppId, ConnectError> {
        if self.options.exposes_auth {
            target = target.expose_http_headers();
        }
        let _connecting = Connecting::new(self);
        let (mut backoff, mut logged) = (Backoff::new(Reconnect::default()), Vec::new());
        let mut denied = Denied::default();
        loop {
            let error = match try_addresses(self, &mut target, &dial, &mut denied).await {
                Err(error)
                    if dial.keeps_trying && !error.is_wrong() && backoff.may_heal(&error) =>
                {
                    error
                }
                ended => return ended,
            };
            if denied.covers(&target) || (target.addresses().len() == 1 && error.is_permanent()) {
                return Err(error);
            }
            let text = error.to_string();
            if logged.len() < MAX_LOGGED && !logged.contains(&text) {
                tracing::warn!(%target, %error, "cannot connect yet");
                logged.push(text);
            }
            let delay = backoff.next_delay();
            let slept = self.scheduler.enter(async move { sleep(delay).await });
            slept
                .await
                .ok_or(ConnectError::Register(DialError::Terminated))?;
            target.rotate(1);
        }
    }

    /// Has the sends that wait for a redial try again.
    pub(super) fn wake_senders(&self) {
        let senders: Vec<_> = self.lock().pending.senders.wakers().collect();
        senders.into_iter().for_each(Waker::wake);
    }
}

/// Informs the endpoint of a `connect` for as long as it lasts.
struct Connecting<'a>(&'a Arc<Driver>);

impl<'a> Connecting<'a> {
    fn new(driver: &'a Arc<Driver>) -> Self {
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

#[cold]
pub(super) fn handle_settled(
    driver: &Arc<Driver>,
    state: &mut State,
    attempt: Arc<Attempt>,
    settlement: &Settlement,
    wakes: &mut Wakes,
) {
    if let Settlement::Connected(app) = settlement
        && attempt.reconnect.is_enabled
    {
        keep_online(driver, state, app, &attempt);
    }
    // After `appId-in-use`, this server is the one that has our session.
    let is_failure = |error: &DialError| !matches!(error.as_str(), "appId-in-use" | "terminated");
    let has_failed = matches!(settlement, Settlement::DialFailed(error) if is_failure(error));
    // Dropping the attempt can run user code too.
    wakes.call(move || {
        if has_failed {
            attempt.stages.failed();
        }
    });
}

fn keep_online(driver: &Arc<Driver>, state: &mut State, app: &AppId, attempt: &Attempt) {
    // Only the attempt's own register shows that the app admits us without the credential (specification, 4.1.7).
    if attempt.target.app().is_none()
        && !attempt.has_registered()
        && state.dialler.would_lose_credential(app, attempt)
    {
        return;
    }
    let redial = Box::new(Redial {
        app: app.clone(),
        target: attempt.target.clone().expect(app.clone()),
        dial: attempt.redial(),
        backoff: Backoff::new(attempt.reconnect),
    });
    let link_changed = Arc::new(Notify::new());
    let task = redial.run(Arc::clone(driver), Arc::clone(&link_changed));
    let reconnector = Reconnector {
        link_changed,
        is_gateway: state.node().here(app).is_some_and(|info| info.is_gateway),
        holds_requests: attempt.reconnect.holds_requests,
        has_auth: attempt.auth.is_some(),
        has_http_headers: attempt.target.has_http_headers(),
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
}

impl Redial {
    async fn run(mut self: Box<Self>, driver: Arc<Driver>, link_changed: Arc<Notify>) {
        let others = self.target.addresses().len() - 1;
        loop {
            let since = now();
            while driver.lock().node().here(&self.app).is_some() {
                link_changed.notified().await;
            }
            self.backoff.lasted(now().saturating_duration_since(since));
            sleep(self.backoff.next_delay()).await;
            // Apps that have lost one address must not all move to the same next one.
            self.target.rotate(1 + (random() * others as f64) as usize);
            let began = now();
            // A link that has worked outlasts a refusal, which may be an outage of the proxy's directory.
            let denied = &mut Denied::default();
            // Boxed, because there is one such task for each link and it is usually idle.
            let result =
                Box::pin(try_addresses(&driver, &mut self.target, &self.dial, denied)).await;
            if driver.lock().dialler.handle_redialled(&self.app, began) {
                driver.wake_senders();
            }
            let Err(error) = result else {
                self.backoff.is_in_use = false;
                continue;
            };
            tracing::debug!(app = %self.app, %error, "cannot reconnect");
            if !self.backoff.may_heal(&error) {
                tracing::warn!(app = %self.app, %error, "giving up reconnecting");
                driver.drive(|state, now| state.endpoint.handle_refused(now, &self.app));
                driver.lock().dialler.stop(&self.app);
                return driver.wake_senders();
            }
        }
    }
}

/// The addresses for which a proxy has refused the password (specification, 14.7).
#[derive(Default)]
struct Denied(Vec<String>);

impl Denied {
    /// Returns the positions of the other addresses.
    fn usable(&self, target: &Target) -> impl Iterator<Item = usize> {
        let addresses = target.addresses().iter().enumerate();
        addresses.filter_map(|(at, address)| (!self.0.contains(address)).then_some(at))
    }

    fn covers(&self, target: &Target) -> bool {
        self.usable(target).next().is_none()
    }
}

/// Tries each usable address in turn. Afterwards the one tried last is the target's first.
async fn try_addresses(
    driver: &Arc<Driver>,
    target: &mut Target,
    dial: &Dial,
    denied: &mut Denied,
) -> Result<AppId, ConnectError> {
    let (mut untried, mut refusal) = (denied.usable(target).count(), None);
    loop {
        let next = denied.usable(target).next().unwrap_or(0);
        target.rotate(next);
        let limit = (untried > 1).then_some(ADDRESS_TIMEOUT);
        let error = match try_address(driver, Attempt::new(target, dial), limit).await {
            Err(error) if !error.is_wrong() => error,
            ended => return ended,
        };
        if error.is_refused_password() {
            denied.0.push(target.address().to_owned());
        }
        // A caller with its own retry loop must learn of a refused password.
        let error = refusal.unwrap_or(error);
        if untried <= 1 || denied.covers(target) {
            return Err(error);
        }
        refusal = error.is_refused_password().then_some(error);
        untried -= 1;
        target.rotate(1);
    }
}

async fn try_address(
    driver: &Arc<Driver>,
    attempt: Attempt,
    limit: Option<Duration>,
) -> Result<AppId, ConnectError> {
    let attempt = Arc::new(attempt);
    loop {
        let (mut outcome, dial) = driver.drive(|state, now| {
            let (outcome, node) = (state.pending.tokens.insert(), state.endpoint.node_mut());
            let dial = state.dialler.connect(now, node, &attempt, outcome.token);
            (outcome, dial)
        });
        let is_elsewhere = dial.is_none() && !is_tried(driver, &attempt);
        let mut settled = None;
        if let Some((limit, dial)) = limit.zip(dial) {
            let timer = sleep_until((now() + limit).into());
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
            Settlement::Delivered | Settlement::Answered(_) | _ => {
                Err(ConnectError::Register(DialError::Terminated))
            }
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
pub(super) fn spawn_dial(owner: &Arc<Driver>, dial: DialId, attempt: &Arc<Attempt>) {
    let (driver, settled) = (Arc::clone(owner), attempt.settled.clone());
    let (target, stages) = (attempt.target.clone(), attempt.stages.clone());
    let established = attempt.take_channel();
    let attempt = Arc::downgrade(attempt);
    owner.spawn(async move {
        stages.tell(|| ConnectStage::Dialling);
        let dialling = match established {
            Some(channel) => Box::pin(std::future::ready(Ok(channel))),
            None => driver.options.transport.dial(&target, &stages),
        };
        let Some(dialled) = settled.run_until_cancelled(dialling).await else {
            return;
        };
        let has_auth = attempt
            .upgrade()
            .is_some_and(|attempt| attempt.auth.is_some());
        let fault = match dialled {
            Ok(channel) if !has_auth || channel.is_private() || driver.options.exposes_auth => {
                return driver.attach(channel, Origin::Dialled(dial), attempt);
            }
            Ok(_) | Err(TransportError::Exposed) => ConnectError::Exposed,
            Err(fault) => ConnectError::Transport(fault),
        };
        tracing::debug!(%target, %fault, "dial failed");
        if let Some(attempt) = attempt.upgrade() {
            attempt.failed(fault);
        }
        driver.drive(|state, now| state.node().handle_dial_failed(now, dial));
    });
}
