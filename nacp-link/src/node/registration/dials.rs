//! Our connection attempts, with their timeouts and retries.

use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_proto::{AppId, Payload};
use slotmap::SlotMap;

use crate::out::Out;
use crate::timers::{Alarm, Timer};
use crate::{DialError, DialId, Event, PeerId, Reason, Token};

/// The delays before redialling an app that considers our old connection alive, or is dialling us.
const BACKOFF: [Duration; 2] = [Duration::from_millis(250), Duration::from_millis(500)];
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// An app has at most one attempt, which all callers of `connect` share.
#[derive(Debug, Default)]
pub(crate) struct Dials {
    /// Boxed, because the slots outlive the attempts.
    by_id: SlotMap<DialId, Box<Dial>>,
    by_app: HashMap<AppId, DialId>,
}

impl Dials {
    pub(super) fn insert(&mut self, auth: Option<Payload>, deadline: Option<Instant>) -> DialId {
        self.by_id.insert_with_key(|id| {
            Box::new(Dial {
                id,
                target: None,
                auth,
                naming: Naming::AsGiven,
                waiters: Vec::new(),
                followers: Vec::new(),
                peer: None,
                registered_at: None,
                deadline,
                retry_at: None,
                refusals: 0,
                alarm: Alarm::of(Timer::Dial(id)),
            })
        })
    }

    /// Dials `target`, which must not have another attempt.
    pub(super) fn start(&mut self, id: DialId, target: Option<AppId>, out: &mut Out) {
        if let Some(dial) = self.by_id.get_mut(id) {
            self.by_app.extend(target.clone().map(|app| (app, id)));
            dial.target = target;
            dial.dial(out);
        }
    }

    /// Continues an unnamed attempt that has found `app`. If a named attempt is under way, this one is suspended until that ends,
    /// because the other's address may be dead.
    pub(super) fn reveal(&mut self, id: DialId, app: AppId, out: &mut Out) {
        let other = self.of(&app).and_then(|other| self.by_id.get_mut(other));
        match other {
            None => {
                if let Some(dial) = self.by_id.get_mut(id) {
                    dial.naming = Naming::Revealed;
                }
                self.start(id, Some(app), out);
            }
            // Its address has answered too. Taking turns would make the last of many callers wait for all the others.
            Some(other) if other.naming == Naming::Revealed => {
                let other = other.id;
                let waiters = self.remove(id, out);
                self.add_waiters(other, waiters);
            }
            Some(other) => {
                other.followers.push(id);
                if let Some(dial) = self.by_id.get_mut(id) {
                    (dial.naming, dial.peer, dial.deadline) = (Naming::Suspended, None, None);
                    dial.set_alarm(out);
                }
            }
        }
    }

    /// Continues an attempt that [`reveal`](Self::reveal) has suspended.
    pub(super) fn resume(
        &mut self,
        id: DialId,
        app: AppId,
        deadline: Option<Instant>,
        out: &mut Out,
    ) {
        if let Some(dial) = self.by_id.get_mut(id) {
            dial.deadline = deadline;
            self.reveal(id, app, out);
        }
    }

    pub(super) fn add_waiters(&mut self, id: DialId, tokens: impl IntoIterator<Item = Token>) {
        if let Some(dial) = self.by_id.get_mut(id) {
            dial.waiters.extend(tokens);
        }
    }

    /// Ends an attempt, and returns its waiters.
    pub(super) fn remove(&mut self, id: DialId, out: &mut Out) -> Vec<Token> {
        let Some(mut dial) = self.by_id.remove(id) else {
            return Vec::new();
        };
        out.timers.clear(&mut dial.alarm);
        if let Some(app) = &dial.target {
            self.by_app.remove(app);
        }
        dial.waiters
    }

    /// Redials if a retry is due. Returns the error if the attempt has timed out.
    pub(super) fn handle_timeout(&mut self, id: DialId, out: &mut Out) -> Option<DialError> {
        let dial = self.by_id.get_mut(id)?;
        out.timers.clear(&mut dial.alarm);
        dial.set_alarm(out);
        if dial.deadline.is_some_and(|at| at <= out.now()) {
            return Some(match dial.peer {
                None if dial.refusals > 0 => Reason::AppIdInUse.into(),
                None | Some(_) => DialError::ResponseTimeout,
            });
        }
        if dial.retry_at.is_some_and(|at| at <= out.now()) {
            dial.dial(out);
        }
        None
    }

    pub(super) fn get_mut(&mut self, id: DialId) -> Option<&mut Dial> {
        Some(self.by_id.get_mut(id)?)
    }

    pub(crate) fn of(&self, app: &AppId) -> Option<DialId> {
        self.by_app.get(app).copied()
    }

    pub(crate) fn target(&self, id: DialId) -> Option<&AppId> {
        self.by_id.get(id)?.target()
    }

    /// Returns whether our register to an app is unanswered.
    pub(super) fn is_registering(&self, app: &AppId) -> bool {
        let dial = self.of(app).and_then(|id| self.by_id.get(id));
        dial.is_some_and(|dial| dial.peer.is_some())
    }

    /// Returns whether an app has told our present attempt that our id is in use.
    pub(super) fn is_turned_away(&self, app: &AppId) -> bool {
        let dial = self.of(app).and_then(|id| self.by_id.get(id));
        dial.is_some_and(|dial| dial.was_refused())
    }

    pub(crate) fn ids(&self) -> Vec<DialId> {
        self.by_id.keys().collect()
    }
}

/// How an attempt came by its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Naming {
    /// The caller named the app, or its address has not answered yet.
    AsGiven,
    /// The name came from the address.
    Revealed,
    /// The address has named an app that another attempt is dialling. This one is among that attempt's `followers`.
    Suspended,
}

#[derive(Debug)]
pub(super) struct Dial {
    id: DialId,
    target: Option<AppId>,
    auth: Option<Payload>,
    naming: Naming,
    waiters: Vec<Token>,
    /// The unnamed attempts that are suspended until this one ends.
    followers: Vec<DialId>,
    /// The connection that carries our register.
    peer: Option<PeerId>,
    /// When that was sent.
    registered_at: Option<Instant>,
    deadline: Option<Instant>,
    retry_at: Option<Instant>,
    refusals: usize,
    alarm: Alarm,
}

impl Dial {
    /// Asks the driver for a new connection.
    pub(super) fn dial(&mut self, out: &mut Out) {
        (self.peer, self.retry_at) = (None, None);
        out.tell(Event::Dial(self.id));
        self.set_alarm(out);
    }

    /// Schedules a retry after `appId-in-use`.
    pub(super) fn back_off(&mut self, out: &mut Out) {
        let delay = BACKOFF.get(self.refusals).copied().unwrap_or(MAX_BACKOFF);
        self.refusals += 1;
        (self.peer, self.retry_at) = (None, out.after(delay));
        self.set_alarm(out);
    }

    fn set_alarm(&mut self, out: &mut Out) {
        let next = self.deadline.into_iter().chain(self.retry_at).min();
        out.timers.set(&mut self.alarm, next);
    }

    pub(super) fn take_followers(&mut self) -> Vec<DialId> {
        std::mem::take(&mut self.followers)
    }

    pub(super) const fn set_peer(&mut self, peer: PeerId, now: Instant) {
        (self.peer, self.registered_at) = (Some(peer), Some(now));
    }

    pub(super) const fn was_refused(&self) -> bool {
        self.refusals > 0
    }

    pub(super) const fn registered_at(&self) -> Option<Instant> {
        self.registered_at
    }

    pub(super) const fn is_suspended(&self) -> bool {
        matches!(self.naming, Naming::Suspended)
    }

    pub(super) const fn peer(&self) -> Option<PeerId> {
        self.peer
    }

    pub(super) const fn target(&self) -> Option<&AppId> {
        self.target.as_ref()
    }

    /// Returns the credentials, which an unnamed target must never receive.
    pub(super) fn auth(&self) -> Option<Payload> {
        self.auth.clone().filter(|_| self.target.is_some())
    }
}
