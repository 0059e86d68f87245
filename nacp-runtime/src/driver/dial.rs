//! Attempts to connect to a target (specification, section 4.1).

use std::pin::pin;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use nacp_link::{DialError, DialId, Origin, Settlement};
use nacp_net::{ConnectStage, Target, TransportError};
use nacp_proto::AppId;
use nacp_transport_tcp::deadline::sleep_until;

use super::Driver;
use crate::clock::now;
use crate::dialler::attempt::{Attempt, Dial};
use crate::dialler::rests::Rests;
use crate::dialler::round::{Round, Turn};
use crate::error::connect::ConnectError;

pub(crate) const TERMINATED: ConnectError = ConnectError::Register(DialError::Terminated);
const REAUTHENTICATING: ConnectError = ConnectError::Register(DialError::Reauthenticating);

impl Driver {
    pub(crate) fn reauthentications(&self) -> u64 {
        self.lock().dialler.reauthentications()
    }

    /// Waits until [`reauthentications`](Self::reauthentications) differs from `count`.
    pub(super) async fn reauthenticated_since(&self, count: u64) {
        loop {
            let changed = self.network.notified();
            if self.reauthentications() != count {
                return;
            }
            changed.await;
        }
    }
}

/// Tries each address in turn, except those for which a proxy has refused the password (specification, 14.7).
pub(crate) async fn try_addresses(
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

pub(crate) async fn try_address(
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
pub(super) fn spawn_dial(owner: &Arc<Driver>, dial: DialId, attempt: &Arc<Attempt>) {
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
