//! Changes of this app's own credentials (specification, 20.3).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use nacp_link::{KnownUser, Login};
use nacp_proto::AppId;

use crate::driver::Driver;

impl Driver {
    /// Closes the connections that this app has dialled, and redials at once with fresh credentials.
    pub fn reauthenticate(self: &Arc<Self>) {
        self.drive(|state, now| state.dialler.reauthenticate(now, state.endpoint.node_mut()));
        self.network.notify_waiters();
    }

    /// Returns the login of a request that is made now.
    #[doc(hidden)]
    #[inline]
    pub fn login(&self) -> Login {
        Login(self.login.load(Ordering::Relaxed))
    }

    /// See [`Users::user_at`](nacp_link::internal::Users::user_at).
    #[doc(hidden)]
    pub fn user_at(&self, login: Login, app: &AppId) -> Option<KnownUser> {
        self.lock().node().users().user_at(login, app)
    }

    /// See [`Users::users_at_any`](nacp_link::internal::Users::users_at_any).
    #[doc(hidden)]
    pub fn users_at_any(
        &self,
        login: Login,
        ability: &str,
        among: Option<&AppId>,
    ) -> Vec<KnownUser> {
        self.lock()
            .node()
            .users()
            .users_at_any(login, ability, among)
    }
}
