//! The connection attempts in progress, and the apps that are kept online (specification, section 4.1).

pub(crate) mod attempt;
pub(crate) mod backoff;
pub(crate) mod reconnect;
pub(crate) mod rests;
pub(crate) mod round;
pub(crate) mod standing_target;
pub(crate) mod supplier;

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_link::{DialId, Node, Token};
use nacp_net::Target;
use nacp_proto::AppId;
use slotmap::SecondaryMap;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use attempt::{Attempt, Credentials};
use standing_target::Forever;

#[derive(Default)]
pub(crate) struct Dialler {
    dials: SecondaryMap<DialId, Weak<Attempt>>,
    /// Keeps each attempt alive until it has settled, even if its future is dropped.
    attempts: HashMap<Token, Arc<Attempt>>,
    reconnectors: HashMap<AppId, Reconnector>,
    /// Those of `forever()` whose app has not revealed its name yet.
    unnamed: Vec<Reconnector>,
    /// Those whose app has refused this one. They wait for a reauthentication.
    refused: HashMap<AppId, Reconnector>,
    reauthentications: u64,
}

/// The task that keeps one dialled app online. Dropping this stops it.
pub(crate) struct Reconnector {
    pub(crate) link_changed: Arc<Notify>,
    /// Which sends can wait for it. The endpoint holds those of a `forever()`.
    pub(crate) delays: Delays,
    /// Whether they always wait for its next attempt.
    pub(crate) holds_requests: bool,
    /// Whether it has yet to connect since a reauthentication. Until then they wait for up to a grace period.
    pub(crate) is_logging_in: bool,
    pub(crate) credentials: Credentials,
    pub(crate) forever: Option<Arc<Forever>>,
    /// When the last attempt that has ended began.
    pub(crate) last_attempt: Option<Instant>,
    pub(crate) _task: AbortOnDropHandle<()>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delays {
    None,
    /// Those to its app.
    Own,
    /// All, since its app is a gateway.
    All,
}

impl Reconnector {
    /// Orders a `forever()` after the earlier ones, and after any plain `connect`.
    fn order(&self) -> Option<u64> {
        self.forever.as_ref().map(|forever| forever.order)
    }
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

    pub(crate) fn reauthenticate(&mut self, now: Instant, node: &mut Node) {
        self.reauthentications += 1;
        for (app, reconnector) in self.refused.drain() {
            self.reconnectors.entry(app).or_insert(reconnector);
        }
        node.reauthenticate(now);
        for (app, reconnector) in &mut self.reconnectors {
            // A connection that the app has dialled stays.
            reconnector.is_logging_in = node.apps().here(app).is_none();
        }
    }

    pub(crate) fn handle_connected(&mut self, app: &AppId) {
        self.forget_refused(app);
        if let Some(reconnector) = self.reconnectors.get_mut(app) {
            reconnector.is_logging_in = false;
        }
    }

    /// Keeps a reauthentication from reviving a credential that a later `connect` replaces.
    pub(crate) fn forget_refused(&mut self, app: &AppId) {
        self.refused.remove(app);
    }

    pub(crate) fn handle_refused(&mut self, app: &AppId) {
        self.refused.extend(self.reconnectors.remove_entry(app));
    }

    /// Returns a number that must not change between fetching a credential and starting its attempt.
    pub(crate) const fn reauthentications(&self) -> u64 {
        self.reauthentications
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
        self.attempts.remove(&token)
    }

    pub(crate) fn keep_online(&mut self, app: AppId, reconnector: Reconnector) {
        self.reconnectors.insert(app, reconnector);
    }

    /// Adds a `forever()`, and returns what it replaces.
    pub(crate) fn keep_forever(
        &mut self,
        target: &Target,
        new: Reconnector,
    ) -> Option<Reconnector> {
        if let Some(app) = target.app() {
            return self.reconnectors.insert(app.clone(), new);
        }
        let replaced = self.take_unnamed(|forever| forever.is_at(target));
        self.unnamed.push(new);
        replaced
    }

    pub(crate) fn take_unnamed(
        &mut self,
        is_meant: impl Fn(&Forever) -> bool,
    ) -> Option<Reconnector> {
        let is_meant = |it: &Reconnector| it.forever.as_deref().is_some_and(&is_meant);
        let at = self.unnamed.iter().position(is_meant)?;
        Some(self.unnamed.swap_remove(at))
    }

    /// Adds a `forever()` under the name that its address has given. If the app then has two tasks, returns the one that must end.
    pub(crate) fn keep_revealed(&mut self, app: &AppId, new: Reconnector) -> Option<Reconnector> {
        let old = self.reconnectors.get(app);
        if old
            .is_some_and(|old| old.order() > new.order() || !new.credentials.cover(old.credentials))
        {
            return Some(new);
        }
        self.reconnectors.insert(app.clone(), new)
    }

    pub(crate) fn reconnector(&mut self, app: &AppId) -> Option<&mut Reconnector> {
        self.reconnectors.get_mut(app)
    }

    /// Returns whether a `forever()` has ended. On another thread, its task may not have noticed yet.
    pub(crate) fn has_ended(&self, forever: &Forever) -> bool {
        let named = forever.app.get().and_then(|app| self.reconnectors.get(app));
        let mut candidates = named.into_iter().chain(&self.unnamed);
        !candidates.any(|it| it.order() == Some(forever.order))
    }

    pub(crate) fn stop(&mut self, app: &AppId) -> Option<Reconnector> {
        self.forget_refused(app);
        self.reconnectors.remove(app)
    }

    pub(crate) fn stop_all(&mut self) -> impl Iterator<Item = Reconnector> + use<> {
        self.refused.clear();
        let named = std::mem::take(&mut self.reconnectors).into_values();
        named.chain(std::mem::take(&mut self.unnamed))
    }

    /// Returns whether a send that began at `since`, and has no route, must wait for a redial. The app may have returned during
    /// the backoff, so only a later attempt shows that it is unreachable (specification, 4.1.7).
    pub(crate) fn holds(&self, node: &Node, to: &AppId, since: Instant) -> bool {
        self.reconnectors.iter().any(|(app, reconnector)| {
            let has_waited_at_most = |time| {
                let waited = |began: Instant| began.saturating_duration_since(since);
                reconnector
                    .last_attempt
                    .is_none_or(|began| waited(began) <= time)
            };
            (reconnector.delays == Delays::All || (reconnector.delays == Delays::Own && app == to))
                && ((reconnector.holds_requests && has_waited_at_most(Duration::ZERO))
                    || (reconnector.is_logging_in
                        && has_waited_at_most(node.apps().reconnect_grace())))
                && node.link_state(app).is_none()
        })
    }

    /// Stops holding the sends that are older than an attempt, since an app that leaves at once must not hold them for ever.
    /// Returns whether they must be woken.
    pub(crate) fn handle_redialled(&mut self, app: &AppId, began: Instant) -> bool {
        self.reconnectors.get_mut(app).is_some_and(|reconnector| {
            reconnector.last_attempt = Some(began);
            reconnector.delays != Delays::None
        })
    }

    /// Wakes the app's reconnect task. Returns whether sends to other apps may be waiting for this link.
    pub(crate) fn handle_link(&self, app: &AppId) -> bool {
        self.reconnectors.get(app).is_some_and(|reconnector| {
            reconnector.link_changed.notify_one();
            reconnector.delays == Delays::All
                && (reconnector.holds_requests || reconnector.is_logging_in)
        })
    }
}
