use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use nacp_link::{DialError, DialId, Origin, Settlement};
use nacp_proto::{AppId, Payload};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{Core, WaitsFor};
use crate::{Channel, ConnectError, ConnectStage, Reconnect, Stages, Target};

/// How long an address may take if there are others to try: a gateway needs 3 s to find that an older connection of the app, at
/// another gateway, is no more.
const PATIENCE: Duration = Duration::from_secs(4);

/// One attempt to get an app online. It may take several connections, one after another, and lives as long as anybody
/// waits for its outcome.
pub(crate) struct Attempt {
    pub(super) target: Target,
    pub(super) auth: Option<Payload>,
    pub(super) reconnect: Reconnect,
    pub(super) stages: Stages,
    /// An established connection to use instead of the first dial.
    channel: Mutex<Option<Channel>>,
    /// What was wrong with the last connection, if that is known.
    fault: Mutex<Option<ConnectError>>,
    settled: CancellationToken,
    _settle: DropGuard,
}

impl Attempt {
    pub(crate) fn new(
        target: Target,
        auth: Option<Payload>,
        reconnect: Reconnect,
        stages: Stages,
    ) -> Self {
        let settled = CancellationToken::new();
        Self {
            target,
            auth,
            reconnect,
            stages,
            channel: Mutex::default(),
            fault: Mutex::default(),
            _settle: settled.clone().drop_guard(),
            settled,
        }
    }

    pub(crate) fn over(mut self, channel: Option<Channel>) -> Self {
        self.channel = Mutex::new(channel);
        self
    }

    fn take_channel(&self) -> Option<Channel> {
        let mut channel = self.channel.lock().unwrap_or_else(PoisonError::into_inner);
        channel.take()
    }

    pub(super) fn failed(&self, fault: ConnectError) {
        *self.fault.lock().unwrap_or_else(PoisonError::into_inner) = Some(fault);
    }

    /// Whether it is the same wish as another: what becomes of one holds for both.
    fn is_like(&self, other: &Self) -> bool {
        self.target == other.target && self.auth == other.auth
    }

    fn error(&self, error: DialError) -> ConnectError {
        let mut fault = self.fault.lock().unwrap_or_else(PoisonError::into_inner);
        match fault.take() {
            Some(fault) if error == DialError::TransportClosed => fault,
            Some(_) | None => ConnectError::Register(error),
        }
    }
}

impl Core {
    /// Gets an app online: by an attempt at each of its addresses in turn, or by one that is under way. If that one is for
    /// another address and fails, an own one follows. The attempt goes on if the future is dropped. Afterwards the address
    /// that was tried last is the target's first.
    pub(crate) async fn connect(
        self: &Arc<Self>,
        target: &mut Target,
        attempt: impl Fn(Target) -> Attempt,
    ) -> Result<AppId, ConnectError> {
        for _ in 1..target.addresses().len() {
            let trying = self.try_address(attempt(target.clone()), Some(PATIENCE));
            match trying.await {
                Err(error) if !error.is_wrong() => target.rotate(1),
                ended => return ended,
            }
        }
        self.try_address(attempt(target.clone()), None).await
    }

    async fn try_address(
        self: &Arc<Self>,
        attempt: Attempt,
        patience: Option<Duration>,
    ) -> Result<AppId, ConnectError> {
        let attempt = Arc::new(attempt);
        loop {
            let (mut outcome, dial) = self.turn(|state, now| {
                let waits_for = WaitsFor::Connection(Arc::clone(&attempt));
                let outcome = state.waiters.wait(waits_for);
                let (app, auth) = (attempt.target.app().cloned(), attempt.auth.clone());
                let dial = state.node.connect(now, app, auth, Some(outcome.token));
                if let Some(dial) = dial {
                    state.dials.insert(dial, Arc::downgrade(&attempt));
                }
                (outcome, dial)
            });
            let is_elsewhere = dial.is_none() && !self.is_tried(&attempt);
            let own = patience.zip(dial);
            let settled = match own {
                Some((patience, _)) => timeout(patience, outcome.settled()).await.ok(),
                None => None,
            };
            if let (None, Some((_, dial))) = (&settled, own) {
                self.turn(|state, now| state.node.handle_dial_failed(now, dial));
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
    fn is_tried(&self, attempt: &Attempt) -> bool {
        // Not dropped under the lock: a listener to stages may own what needs it.
        let others: Vec<_> = (self.lock().dials.values())
            .filter_map(Weak::upgrade)
            .collect();
        others.iter().any(|other| other.is_like(attempt))
    }

    /// Makes a connection for an attempt, as long as that goes on.
    pub(super) fn spawn_dial(self: &Arc<Self>, dial: DialId, attempt: &Arc<Attempt>) {
        let (core, settled) = (Arc::clone(self), attempt.settled.clone());
        let (target, stages) = (attempt.target.clone(), attempt.stages.clone());
        let established = attempt.take_channel();
        let attempt = Arc::downgrade(attempt);
        self.spawn(async move {
            stages.tell(|| ConnectStage::Dialling);
            let dialling = match established {
                Some(channel) => Box::pin(std::future::ready(Ok(channel))),
                None => core.parts.transport.dial(&target, &stages),
            };
            let Some(dialled) = settled.run_until_cancelled(dialling).await else {
                return;
            };
            let has_auth = attempt
                .upgrade()
                .is_some_and(|attempt| attempt.auth.is_some());
            let fault = match dialled {
                Ok(channel) if !has_auth || channel.is_private() || core.parts.exposes_auth => {
                    return core.attach(channel, Origin::Dialled(dial), attempt);
                }
                Ok(_) => ConnectError::Exposed,
                Err(fault) => ConnectError::Transport(fault),
            };
            tracing::debug!(%target, %fault, "dial failed");
            if let Some(attempt) = attempt.upgrade() {
                attempt.failed(fault);
            }
            core.turn(|state, now| state.node.handle_dial_failed(now, dial));
        });
    }
}
