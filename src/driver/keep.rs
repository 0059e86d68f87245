use std::sync::Arc;
use std::time::Duration;

use nacp_link::{DialError, LinkState};
use nacp_proto::{AppId, Payload};
use tokio::sync::Notify;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::{Attempt, Core, State, now};
use crate::{ConnectError, Reconnect, Stages, Target};

/// Keeps one dialled app online until it is dropped (specification, section 4.1).
pub(super) struct Keeper {
    changed: Arc<Notify>,
    _task: AbortOnDropHandle<()>,
}

/// Whom a keeper dials.
struct Kept {
    app: AppId,
    target: Target,
    auth: Option<Payload>,
    reconnect: Reconnect,
}

/// The wait while the other side thinks that our old connection lives.
const IN_USE: Duration = Duration::from_secs(1);

/// The waits before attempts: each up to twice as long as the one before, and drawn anew, so that many nodes that lost the
/// same peer do not come back at one moment.
pub(crate) struct Backoff {
    policy: Reconnect,
    next: Duration,
    is_in_use: bool,
}

impl Backoff {
    pub(crate) fn new(policy: Reconnect) -> Self {
        Self {
            policy,
            next: policy.first_delay(),
            is_in_use: false,
        }
    }

    /// A link has lasted so long.
    fn lasted(&mut self, time: Duration) {
        if self.policy.is_stable(time, self.next) {
            self.next = self.policy.first_delay();
        }
    }

    pub(crate) async fn wait(&mut self) {
        let drawn = self.policy.jittered(self.next, random());
        sleep(if self.is_in_use { IN_USE } else { drawn }).await;
        self.next = self.policy.next_delay(self.next);
    }

    /// An attempt has failed. Whether another one may succeed.
    pub(crate) fn may_heal(&mut self, error: &ConnectError) -> bool {
        let why = refusal(error);
        self.is_in_use = why == Some("appId-in-use");
        let is_final = matches!(
            why,
            Some("version-mismatch" | "unauthorized" | "dual-gateway")
        );
        !is_final
    }
}

impl Keeper {
    pub(super) fn link_changed(&self) {
        self.changed.notify_one();
    }
}

impl State {
    /// Keeps an app online from now on that this attempt has got online, if that is wanted.
    pub(super) fn keep_online(&mut self, core: &Arc<Core>, app: &AppId, attempt: &Attempt) {
        if !attempt.reconnect.is_enabled {
            return;
        }
        let kept = Kept {
            app: app.clone(),
            target: attempt.target.clone().expect(app.clone()),
            auth: attempt.auth.clone(),
            reconnect: attempt.reconnect,
        };
        let changed = Arc::new(Notify::new());
        let keeping = Arc::clone(core).keep(kept, Arc::clone(&changed));
        let keeper = Keeper {
            changed,
            _task: AbortOnDropHandle::new(core.tasks.spawn_on(keeping, &core.runtime)),
        };
        self.keepers.insert(app.clone(), keeper);
    }

    /// Keeps an app online no longer.
    pub(crate) fn give_up(&mut self, app: &AppId) {
        self.keepers.remove(app);
    }

    pub(crate) fn give_up_all(&mut self) {
        self.keepers.clear();
    }
}

impl Core {
    async fn keep(self: Arc<Self>, mut kept: Kept, changed: Arc<Notify>) {
        let mut backoff = Backoff::new(kept.reconnect);
        let others = kept.target.addresses().len() - 1;
        loop {
            let since = now();
            while self.is_connected(&kept.app) {
                changed.notified().await;
            }
            backoff.lasted(now().saturating_duration_since(since));
            backoff.wait().await;
            // Those that have lost one address do not all go to the next.
            kept.target.rotate(1 + (random() * others as f64) as usize);
            let Err(error) = self.dial_again(&mut kept).await else {
                backoff.is_in_use = false;
                continue;
            };
            tracing::debug!(app = %kept.app, %error, "cannot connect again");
            if !backoff.may_heal(&error) {
                tracing::warn!(app = %kept.app, %error, "does not try to connect again");
                return self.lock().give_up(&kept.app);
            }
        }
    }

    async fn dial_again(self: &Arc<Self>, kept: &mut Kept) -> Result<AppId, ConnectError> {
        let auth = &kept.auth;
        let attempt =
            |target| Attempt::new(target, auth.clone(), Reconnect::OFF, Stages::default());
        // Boxed, for a keeper mostly waits, and there is one for each link.
        Box::pin(self.connect(&mut kept.target, attempt)).await
    }

    /// Whether an app has a connection of its own here.
    fn is_connected(&self, app: &AppId) -> bool {
        let link = self.lock().node.link(app);
        link.is_some_and(|link| link.state == LinkState::Online && link.gateway.is_none())
    }
}

/// Why the other side said no, if it did.
fn refusal(error: &ConnectError) -> Option<&str> {
    match error {
        ConnectError::Register(DialError::Refused { why }) => Some(why),
        ConnectError::Target(_)
        | ConnectError::Transport(_)
        | ConnectError::Exposed
        | ConnectError::Fault { .. }
        | ConnectError::Register(_) => None,
    }
}

/// From 0 to 1.
fn random() -> f64 {
    // Without a source of randomness the whole wait is the safe one.
    getrandom::u64().map_or(1.0, |bits| (bits >> 11) as f64 / (1u64 << 53) as f64)
}
