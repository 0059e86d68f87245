//! The app's node, as far as it knows who is logged in and binds calls to that (specification, 20.3).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use nacp::internal::{KnownUser, Login};

use crate::owner::Logins;
use crate::record::Destination;
use crate::schedule::Verdict;

pub(super) struct State {
    pub(super) login: Login,
    /// Whose credential the app has.
    pub(super) user: KnownUser,
    /// The last user that each destination has named, with the logins for which it has. Without any, no server has principals.
    named: Option<BTreeMap<Destination, (KnownUser, Vec<Login>)>>,
}

impl State {
    pub(super) fn use_principals(&mut self) {
        self.named = Some(BTreeMap::new());
    }

    /// Begins a login in which no destination has named the user. A new process also forgets the earlier ones.
    pub(super) fn begin_login(&mut self, is_new_process: bool) {
        self.login.0 += 1;
        if let Some(named) = self.named.as_mut().filter(|_| is_new_process) {
            named.clear();
        }
    }

    /// A destination has come online. Returns whether it has named the user of this login for the first time.
    pub(super) fn confirm(&mut self, to: Destination) -> bool {
        let (Some(named), user) = (&mut self.named, self.user) else {
            return false;
        };
        let known = named.entry(to).or_insert((user, Vec::new()));
        if known.0 != user {
            *known = (user, Vec::new());
        }
        let is_new = !known.1.contains(&self.login);
        known.1.extend(is_new.then_some(self.login));
        is_new
    }

    pub(super) fn user_at(&self, to: &Destination, login: Login) -> Option<KnownUser> {
        let Some(named) = &self.named else {
            return Some(KnownUser::App);
        };
        let (user, logins) = named.get(to)?;
        logins.contains(&login).then_some(*user)
    }

    /// Returns how a call ends if the node does not let it reach a server that is up.
    pub(super) fn refusal(&self, to: &Destination, bound: Option<Login>) -> Option<Verdict> {
        let Some(user) = self.user_at(to, self.login) else {
            return Some(Verdict::Unreachable);
        };
        let is_allowed =
            |login| login == Login::of_user(user) || self.user_at(to, login) == Some(user);
        (!bound.is_none_or(is_allowed)).then_some(Verdict::Interrupted)
    }
}

#[derive(Clone)]
pub(super) struct Node(Arc<Mutex<State>>);

impl Node {
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(State {
            login: Login::default(),
            user: KnownUser::App,
            named: None,
        })))
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }
}

impl Logins for Node {
    fn current(&self) -> Login {
        self.state().login
    }

    fn users(&self, to: &Destination, login: Login) -> Vec<KnownUser> {
        Vec::from_iter(self.state().user_at(to, login))
    }
}
