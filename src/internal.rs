//! What `nacp-spool`, `nacp-cli` and the Python package need of an app. It is not covered by semantic versioning.

pub use nacp_jobs::Paging;
// The CLI always has this feature, which builds `serde_json` anyway.
#[cfg(feature = "schema")]
pub use nacp_jobs::json;
pub use nacp_jobs::service::split as split_service;
pub use nacp_jobs::wire::KEEP_RESULTS;
pub use nacp_link::{KnownUser, Login};
use nacp_runtime::{DetachedCall, Waits};

use crate::{AppId, Headers, NApp, Payload, RawRequest};

/// Makes a call that was [detached](DetachedCall), here or in an earlier process, and returns the result undecoded.
pub fn request_detached(app: &NApp, call: DetachedCall) -> RawRequest {
    let call = call.attach(&app.route);
    RawRequest { call }
}

/// Returns the argument and the headers of the request that the link to `peer` will replay first.
pub fn oldest_request(app: &NApp, peer: &AppId) -> Option<(Payload, Headers)> {
    app.driver().oldest_request(peer)
}

/// Returns the time limits that follow from the app's options.
pub fn waits(app: &NApp) -> Waits {
    app.driver().waits()
}

/// Returns the login of a request that is made now.
pub fn login(app: &NApp) -> Login {
    app.driver().login()
}

/// Returns the login in which `app` has made a call, or else its present one.
pub fn login_of(app: &NApp, call: &DetachedCall) -> Login {
    call.login(app.driver())
}

/// Binds a call to a login, which may be that of a [user](Login::of_user).
pub fn set_login(app: &NApp, call: &mut DetachedCall, login: Login) {
    call.set_login(app.driver(), login);
}

/// Returns as whom `peer` has known the app during a login, or `None` if it has not said.
pub fn user_at(app: &NApp, login: Login, peer: &AppId) -> Option<KnownUser> {
    app.driver().user_at(login, peer)
}

/// As [`user_at`], for the apps that a load-balanced call may go to.
pub fn users_at_any(
    app: &NApp,
    login: Login,
    ability: &str,
    among: Option<&AppId>,
) -> Vec<KnownUser> {
    app.driver().users_at_any(login, ability, among)
}
