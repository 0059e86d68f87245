//! Outgoing connections (specification, section 4.1).
//!
//! The driver makes the attempts and redials after a `connect`. [`forever`] keeps a target online without end.

mod forever;
mod login;

use std::sync::Arc;

use nacp_net::Target;
use nacp_proto::AppId;

use crate::clock::now;
use crate::dialler::attempt::Dial;
use crate::dialler::backoff::Backoff;
use crate::dialler::reconnect::Reconnect;
use crate::dialler::rests::Rests;
use crate::driver::Driver;
use crate::driver::dial::try_addresses;
use crate::error::connect::ConnectError;

/// The most distinct errors that one `connect` logs while it keeps trying.
const MAX_LOGGED: usize = 16;

impl Driver {
    /// Returns the default options for [`connect`](Self::connect).
    pub fn dial_options(&self) -> Dial {
        let mut dial = Dial::default();
        (dial.auth, dial.reconnect) = (self.options.auth.clone(), self.options.reconnect);
        dial.auth_with.clone_from(&self.options.auth_with);
        dial
    }

    /// Brings an app online, and returns its id. If the future is dropped, the current attempt continues.
    ///
    /// # Errors
    ///
    /// Returns the error of the last attempt, or a proxy's refusal of the password for another address.
    pub async fn connect(
        self: &Arc<Self>,
        mut target: Target,
        mut dial: Dial,
    ) -> Result<AppId, ConnectError> {
        dial.leaves_on_drain &= dial.reconnect.is_enabled;
        if self.options.exposes_auth {
            target = target.expose_http_headers();
        }
        if let Some(app) = target.app() {
            self.lock().dialler.forget_refused(app);
        }
        let _connecting = Connecting::new(self);
        let policy = Reconnect {
            longest: dial.reconnect.raised_longest(),
            ..Reconnect::default()
        };
        let (mut backoff, mut warnings) = (Backoff::new(policy), Warnings::default());
        let mut rests = Rests::default();
        loop {
            let network_changed = self.network.notified();
            let error = match try_addresses(self, &mut target, &dial, &mut rests).await {
                Err(error)
                    if dial.keeps_trying && !error.is_wrong() && backoff.may_heal(&error) =>
                {
                    error
                }
                ended => return ended,
            };
            let is_denied = rests.next_attempt(now(), target.addresses()).is_none();
            if is_denied || (target.addresses().len() == 1 && error.is_permanent()) {
                return Err(error);
            }
            warnings.warn(&target, &error);
            self.back_off(&mut backoff, network_changed).await;
            target.rotate(1);
        }
    }

    /// Checks every connection, and ends every wait between two attempts.
    pub fn network_changed(self: &Arc<Self>) {
        self.drive(|state, now| state.node().handle_network_changed(now));
        self.network.notify_waiters();
    }
}

/// The errors that have been logged since the app was last online.
#[derive(Default)]
struct Warnings(Vec<String>);

impl Warnings {
    fn warn(&mut self, target: &Target, error: &ConnectError) {
        let text = error.to_string();
        if self.0.len() < MAX_LOGGED && !self.0.contains(&text) {
            tracing::warn!(target = %target.redacted(), %error, "cannot connect yet");
            self.0.push(text);
        }
    }
}

/// Informs the endpoint of a `connect` for as long as it lasts.
struct Connecting<'a>(&'a Arc<Driver>);

impl<'a> Connecting<'a> {
    fn new(driver: &'a Arc<Driver>) -> Self {
        driver.drive(|state, now| state.endpoint.handle_connecting(now, true));
        Self(driver)
    }
}

impl Drop for Connecting<'_> {
    fn drop(&mut self) {
        self.0
            .drive(|state, now| state.endpoint.handle_connecting(now, false));
    }
}
