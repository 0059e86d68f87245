//! Answers the engine's questions about the app's user.

use nacp::NApp;
use nacp::internal::{self, KnownUser, Login};

use crate::owner::Logins;
use crate::record::Destination;

impl Logins for NApp {
    fn current(&self) -> Login {
        internal::login(self)
    }

    fn users(&self, to: &Destination, login: Login) -> Vec<KnownUser> {
        match to {
            Destination::App(app) => Vec::from_iter(internal::user_at(self, login, app)),
            Destination::Any { name, among } => {
                internal::users_at_any(self, login, name, among.as_ref())
            }
        }
    }
}
