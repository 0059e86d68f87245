//! The connection attempts in progress, and the apps that are kept online (specification, section 4.1).

pub(crate) mod attempt;
pub(crate) mod backoff;

use std::hint::cold_path;
use std::sync::{Arc, Weak};
use std::time::Instant;

use hashbrown::HashMap;
use nacp_link::{DialId, Node, Token};
use nacp_proto::AppId;
use slotmap::SecondaryMap;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use attempt::Attempt;

#[derive(Default)]
pub(crate) struct Dialler {
    dials: SecondaryMap<DialId, Weak<Attempt>>,
    /// Keeps each attempt alive until it has settled, even if its future is dropped.
    attempts: HashMap<Token, Arc<Attempt>>,
    reconnectors: HashMap<AppId, Reconnector>,
}

/// The task that keeps one dialled app online. Dropping this stops it.
pub(crate) struct Reconnector {
    pub(crate) link_changed: Arc<Notify>,
    pub(crate) is_gateway: bool,
    pub(crate) holds_requests: bool,
    pub(crate) has_auth: bool,
    pub(crate) has_http_headers: bool,
    /// When the last attempt that has ended began.
    pub(crate) last_attempt: Option<Instant>,
    pub(crate) _task: AbortOnDropHandle<()>,
}

impl Dialler {
    /// Starts an attempt. Returns `None` if it needs no connection of its own.
    pub(crate) fn connect(
        &mut self,
        now: Instant,
        node: &mut Node,
        attempt: &Arc<Attempt>,
        token: Token,
    ) -> Option<DialId> {
        self.attempts.insert(token, Arc::clone(attempt));
        let (app, auth) = (attempt.target.app().cloned(), attempt.auth.clone());
        let dial = node.connect(now, app, auth, Some(token))?;
        self.dials.insert(dial, Arc::downgrade(attempt));
        Some(dial)
    }

    pub(crate) fn attempt(&self, dial: DialId) -> Option<Arc<Attempt>> {
        self.dials.get(dial)?.upgrade()
    }

    pub(crate) fn dialling(&self) -> Vec<Arc<Attempt>> {
        self.dials.values().filter_map(Weak::upgrade).collect()
    }

    #[inline]
    pub(crate) fn settle(&mut self, token: Token) -> Option<Arc<Attempt>> {
        // Every response passes here, and `remove` hashes the key even if the map is empty.
        if self.attempts.is_empty() {
            return None;
        }
        cold_path();
        self.attempts.remove(&token)
    }

    pub(crate) fn keep_online(&mut self, app: AppId, reconnector: Reconnector) {
        self.reconnectors.insert(app, reconnector);
    }

    /// Returns whether reconnects to `app` send a kind of credential that `attempt` does not.
    pub(crate) fn would_lose_credential(&self, app: &AppId, attempt: &Attempt) -> bool {
        self.reconnectors.get(app).is_some_and(|reconnector| {
            (reconnector.has_auth && attempt.auth.is_none())
                || (reconnector.has_http_headers && !attempt.target.has_http_headers())
        })
    }

    pub(crate) fn stop(&mut self, app: &AppId) {
        self.reconnectors.remove(app);
    }

    pub(crate) fn stop_all(&mut self) {
        self.reconnectors.clear();
    }

    /// Returns whether a send that began at `since`, and has no route, must wait for a redial. The app may have returned during
    /// the backoff, so only a later attempt shows that it is unreachable (specification, 4.1.7).
    pub(crate) fn holds(&self, node: &Node, to: &AppId, since: Instant) -> bool {
        self.reconnectors.iter().any(|(app, reconnector)| {
            reconnector.holds_requests
                && (app == to || reconnector.is_gateway)
                && reconnector.last_attempt.is_none_or(|began| began <= since)
                && node.link_state(app).is_none()
        })
    }

    /// Stops holding the sends that are older than an attempt, since an app that leaves at once must not hold them for ever.
    /// Returns whether they must be woken.
    pub(crate) fn handle_redialled(&mut self, app: &AppId, began: Instant) -> bool {
        self.reconnectors.get_mut(app).is_some_and(|reconnector| {
            reconnector.last_attempt = Some(began);
            reconnector.holds_requests
        })
    }

    /// Wakes the app's reconnect task. Returns whether sends to other apps may be waiting for this link.
    pub(crate) fn handle_link(&self, app: &AppId) -> bool {
        self.reconnectors.get(app).is_some_and(|reconnector| {
            reconnector.link_changed.notify_one();
            reconnector.is_gateway && reconnector.holds_requests
        })
    }
}
