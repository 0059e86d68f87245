//! Whose a record is, and whether it may be sent now (specification, 19.7).

use nacp::internal::{KnownUser, Login};

use crate::record::Destination;

/// What the app knows of its logins.
pub(crate) trait Logins: Send {
    fn current(&self) -> Login;

    /// Returns as whom the apps of a destination have known this one during a login. It is empty if none has said.
    fn users(&self, to: &Destination, login: Login) -> Vec<KnownUser>;
}

/// The user as which a record may run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    /// It was made without a principal.
    Anybody,
    /// It was made under the principal with this tag.
    Principal(u128),
    /// It was made in this login, whose user the destination has yet to name.
    Pending(Login),
    /// Its login has ended before that. Since any principal could be the wrong one, it runs only without one.
    Unknown,
}

impl Owner {
    /// Returns the owner of a record that was made during `login`.
    pub(crate) fn of(logins: &dyn Logins, to: &Destination, login: Login) -> Self {
        // Read first, so that a login which ends in between has been asked about to its end.
        let is_current = login == logins.current();
        let users = logins.users(to, login);
        let mut principals = users.iter().filter(|user| **user != KnownUser::App);
        match (principals.next(), principals.next()) {
            (Some(KnownUser::Principal(tag)), None) => Self::Principal(*tag),
            (None, _) if !users.is_empty() => Self::Anybody,
            _ if is_current => Self::Pending(login),
            _ => Self::Unknown,
        }
    }

    /// Returns what a later process knows of it.
    pub(crate) const fn stored(self) -> Self {
        match self {
            Self::Pending(_) => Self::Unknown,
            Self::Anybody | Self::Principal(_) | Self::Unknown => self,
        }
    }

    /// Returns what an attempt is bound to, or `None` for the login at its start. The node checks it when it sends the call.
    pub(crate) fn login(self) -> Option<Login> {
        match self {
            Self::Pending(login) => Some(login),
            Self::Anybody | Self::Principal(_) | Self::Unknown => self.user().map(Login::of_user),
        }
    }

    /// Returns whether a record waits while its destination knows the app as `users`. While those are unknown, its attempt asks.
    pub(crate) fn waits(self, users: &[KnownUser]) -> bool {
        !users.is_empty() && self.user().is_some_and(|user| !users.contains(&user))
    }

    const fn user(self) -> Option<KnownUser> {
        match self {
            Self::Anybody | Self::Pending(_) => None,
            Self::Principal(tag) => Some(KnownUser::Principal(tag)),
            Self::Unknown => Some(KnownUser::App),
        }
    }
}
