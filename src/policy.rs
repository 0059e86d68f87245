use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;

use nacp_proto::{AppId, Payload};
use subtle::{Choice, ConstantTimeEq};

use crate::NApp;
use crate::auth::{Admission, Applicant, RegisterPolicy};

/// # Changing the user
impl NApp {
    /// Reconnects to every app that this one has dialled, with the credential that [`auth_with`](crate::Builder::auth_with) or
    /// [`http_headers_with`](crate::Connect::http_headers_with) returns now. Call it after each login and logout.
    ///
    /// Everything resumes if the user is the same. Otherwise the earlier
    /// requests, watches and subscriptions fail with [`UserChanged`](crate::Undelivered::UserChanged). Later ones wait for the new
    /// connection, and fail in the same way if this is called again first.
    ///
    /// It also redials an app that has refused a reconnect. A connection for which reconnecting is off is just closed.
    #[doc(alias("login", "logout"))]
    pub fn reauthenticate(&self) {
        self.driver().reauthenticate();
    }
}

/// # Revoking access
impl NApp {
    /// Rechecks running work against the current [permissions](crate::Builder::rights).
    ///
    /// Requests that are no longer allowed fail with `forbidden`; a keyed job continues without
    /// those callers. New requests and events are always checked against the current permissions.
    #[doc(alias = "revoke")]
    pub fn revise_rights(&self) {
        self.driver().revise_rights();
    }

    /// Authenticates the apps on accepted connections again, after the policy's data or the CA has changed. Closes the
    /// connections that the policy does not admit or whose certificate is no longer trusted, and returns their apps.
    ///
    /// Their links go offline, so an app that returns with valid credentials within the grace period resumes. The policy
    /// sees the original credential, unless it exceeds 8 KiB. Without a policy, and for apps behind a gateway, nothing is checked.
    ///
    /// If the policy returns [`Decision::Later`](crate::auth::Decision::Later), panics or takes over 10 s, as when its session store is down, the connection is
    /// closed and its app returned too. That app redials until it is admitted. Up to 16 connections are checked at a time.
    ///
    /// The jobs of a disconnected app continue, and its queued ones still start. To stop them, use
    /// [`revise_rights`](Self::revise_rights) and, for keyed jobs, [`steer`](Self::steer).
    ///
    /// A new [`Admission`] replaces the connection's expiry and value. If it has expired or names another principal, the
    /// connection is closed too, and in the latter case the link is dropped.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future leaves the remaining connections unchecked.
    #[doc(alias = "revoke")]
    pub async fn revise_policy(&self) -> Vec<AppId> {
        self.driver().revise_policy().await
    }

    /// Replaces the [TLS configuration](crate::Builder::tls) for new connections, as with a renewed key from a secret manager. It
    /// blocks while it reads files. [`revise_policy`](Self::revise_policy) then closes the connections that new CAs do not trust.
    ///
    /// # Errors
    ///
    /// Fails if the keys are unusable, the certificate would be removed or be another app's, or the app has a custom
    /// [`transport`](crate::Builder::transport). The previous configuration then stays in use.
    #[cfg(feature = "tls")]
    pub fn reload_tls(
        &self,
        tls: crate::connection::Tls,
    ) -> Result<(), crate::connection::TlsError> {
        let exposure = &self.driver().options().exposure;
        if exposure.has_custom_transport {
            return Err(crate::connection::TlsError::Config(
                "the app has a custom transport".into(),
            ));
        }
        exposure.sockets.reload_tls(tls)
    }
}

/// Authenticates each app by its own secret, sent in `auth` as a string or as bytes.
///
/// Secrets are compared in constant time. By default they are sent only over encrypted or local
/// connections; see [`expose_auth`](crate::Builder::expose_auth).
///
/// Clones share their secrets, so keep one to change them while the app runs. A change applies to later registrations, and
/// [`NApp::revise_policy`] applies it to open connections.
///
/// ```
/// # async fn rotate(server: nacp::NApp, secrets: nacp::auth::Secrets, agents: nacp::AppId) {
/// secrets.set(agents.clone(), ["old", "new"]);
/// // … once the agents have the new secret:
/// secrets.set(agents, ["new"]);
/// server.revise_policy().await;
/// # }
/// ```
#[derive(Clone, Default)]
pub struct Secrets {
    secrets: Arc<Mutex<Table>>,
}

type Table = HashMap<AppId, Vec<Box<[u8]>>>;

impl Secrets {
    /// Creates a policy that admits only these apps. A prefix such as `render/*` sets one secret
    /// for all ids under it.
    pub fn new<S: AsRef<[u8]>>(secrets: impl IntoIterator<Item = (AppId, S)>) -> Self {
        let policy = Self::default();
        for (app, secret) in secrets {
            policy.set(app, [secret]);
        }
        policy
    }

    /// Replaces the secrets of an app or a prefix. Any one of them admits it. With none it is refused, even if a prefix covers it.
    #[doc(alias("rotate", "insert"))]
    pub fn set<S: AsRef<[u8]>>(&self, app: AppId, secrets: impl IntoIterator<Item = S>) {
        let secrets = secrets.into_iter().map(|it| it.as_ref().into()).collect();
        self.lock().insert(app, secrets);
    }

    /// Removes the entry of an app or a prefix, and returns whether there was one. A prefix that covers it then applies.
    pub fn remove(&self, app: &AppId) -> bool {
        self.lock().remove(app).is_some()
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.secrets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn are_met_by(&self, app: &AppId, auth: &Payload) -> bool {
        let text = || auth.decode::<String>().ok().map(Bytes::from);
        // An empty secret usually comes from an unset variable or an empty file.
        let Some(given) = auth
            .as_byte_string()
            .or_else(text)
            .filter(|it| !it.is_empty())
        else {
            return false;
        };
        let table = self.lock();
        let secrets = app.lookup(|app| table.get(app)).into_iter().flatten();
        secrets
            .fold(Choice::from(0), |is_met, secret| {
                is_met | given.ct_eq(secret)
            })
            .into()
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.lock().keys()).finish()
    }
}

#[async_trait]
impl RegisterPolicy for Secrets {
    async fn decide(&self, applicant: &Applicant) -> Admission {
        match &applicant.auth {
            Some(auth) if self.are_met_by(&applicant.app, auth) => Admission::admit(),
            Some(_) | None => Admission::refuse(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_met_by_its_text_and_its_bytes_from_its_app_alone() {
        let [ali, eve] = ["ali", "eve"].map(|name| AppId::new(name).unwrap());
        let policy = Secrets::new([(ali.clone(), "open sesame")]);
        let text = Payload::new("open sesame").unwrap();
        assert!(policy.are_met_by(&ali, &text));
        assert!(policy.are_met_by(&ali, &Payload::byte_string("open sesame")));
        assert!(!policy.are_met_by(&eve, &text));
        let [kind, worker, other] =
            ["render/*", "render/7", "encode/7"].map(|name| AppId::new(name).unwrap());
        let kinds = Secrets::new([(kind, "open sesame")]);
        assert!(kinds.are_met_by(&worker, &text));
        assert!(!kinds.are_met_by(&other, &text));
        assert!(!policy.are_met_by(&ali, &Payload::new("open sesam").unwrap()));
        assert!(!policy.are_met_by(&ali, &Payload::new(&7).unwrap()));
        let empty = Secrets::new([(ali.clone(), "")]);
        assert!(!empty.are_met_by(&ali, &Payload::new("").unwrap()));
        let shown = format!("{policy:?}");
        assert!(shown.contains("ali"), "{shown}");
        // A derived `Debug` would print the bytes of "sesa".
        assert!(!shown.contains("sesame") && !shown.contains("115, 101, 115, 97"));
    }
}
