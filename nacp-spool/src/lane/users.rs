//! Follows the app's user at one destination (specification, 19.7).

use std::collections::BTreeMap;

use super::{Context, Lane};
use crate::effect::{Notice, Ticket};
use crate::owner::Owner;

impl<T: Ticket> Lane<T> {
    /// Makes the next [`follow_user`](Self::follow_user) look for pending owners, even if the user is the same.
    pub(crate) const fn expect_pending(&mut self) {
        self.login = None;
    }

    /// Gives pending records their owners, and lets those of other users wait. Returns whether an owner must be saved.
    pub(crate) fn follow_user(&mut self, cx: &mut Context<T>) -> bool {
        if cx.config.is_for_any_user {
            return false;
        }
        let login = cx.logins.current();
        let users = cx.logins.users(&self.destination, login);
        if self.login.replace(login) == Some(login) && users == self.store.calls.users {
            return false;
        }
        let waited = self.store.calls.waiting_segments();
        self.store.calls.users = users;
        let must_save = self.resolve(cx);
        if self.store.calls.waiting_segments() != waited {
            self.schedule.rewind(&cx.config, &self.store.calls);
            let calls = &self.store.calls;
            let waiting = calls.count(|owner| owner.waits(&calls.users));
            cx.notify(Some(&self.destination), Notice::Waiting(waiting));
        }
        must_save
    }

    fn resolve(&mut self, cx: &Context<T>) -> bool {
        let mut known = BTreeMap::new();
        let mut owner_of = |login| {
            let ask = || Owner::of(&*cx.logins, &self.destination, login);
            *known.entry(login).or_insert_with(ask)
        };
        self.admission.resolve(&mut owner_of);
        self.store.calls.resolve(&mut owner_of) | self.store.dead.resolve(owner_of)
    }
}
