use std::collections::{HashMap, HashSet};
use std::fmt;

use async_trait::async_trait;
use bytes::Bytes;

use nacp_proto::{AppId, Payload};
use subtle::ConstantTimeEq;

use crate::{Applicant, Decision, NApp, RegisterPolicy};

impl NApp {
    /// Authenticates the apps on accepted connections again, after the policy's data or the CA has changed. Closes the
    /// connections that the policy does not admit or whose certificate is no longer trusted, and returns their apps.
    ///
    /// Their links go offline, so an app that returns with valid credentials within the grace period resumes. The policy
    /// sees the original credential, unless it exceeds 8 KiB. Without a policy, and for apps behind a gateway, nothing is checked.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future leaves the remaining connections unchecked.
    #[doc(alias("revoke", "reauthenticate"))]
    pub async fn revise_policy(&self) -> Vec<AppId> {
        self.driver().revise_policy().await
    }
}

/// Authenticates apps by a client certificate that names their id or its [prefix](AppId::kind). See
/// `Tls` (feature `tls`).
#[doc(alias = "mtls")]
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::exhaustive_structs, reason = "there is nothing to set")]
pub struct Certificates;

#[async_trait]
impl RegisterPolicy for Certificates {
    async fn decide(&self, applicant: &Applicant) -> Decision {
        let names = &applicant.proof.certificate;
        let has = |app: &AppId| names.contains(app).then_some(());
        admit_if(applicant.app.lookup(has).is_some())
    }
}

/// Authenticates apps on Unix sockets by the user id of their process.
#[derive(Debug, Clone, Default)]
pub struct Users {
    users: HashMap<AppId, u32>,
}

impl Users {
    /// Creates a policy that admits only these pairs of app id and user id.
    pub fn new(users: impl IntoIterator<Item = (AppId, u32)>) -> Self {
        Self {
            users: users.into_iter().collect(),
        }
    }
}

#[async_trait]
impl RegisterPolicy for Users {
    async fn decide(&self, applicant: &Applicant) -> Decision {
        let user = applicant.app.lookup(|app| self.users.get(app));
        admit_if(user.is_some() && user == applicant.proof.user.as_ref())
    }
}

const fn admit_if(is_good: bool) -> Decision {
    if is_good {
        Decision::Admit
    } else {
        Decision::Refuse
    }
}

/// Admits the listed app ids without authenticating them.
///
/// Any client can claim any id, so use this only on a trusted network.
#[derive(Debug, Clone, Default)]
pub struct Allowlist {
    apps: HashSet<AppId>,
}

impl Allowlist {
    /// Creates a policy that admits only these ids or name prefixes.
    pub fn new(apps: impl IntoIterator<Item = AppId>) -> Self {
        Self {
            apps: apps.into_iter().collect(),
        }
    }
}

#[async_trait]
impl RegisterPolicy for Allowlist {
    async fn decide(&self, applicant: &Applicant) -> Decision {
        let has = |app: &AppId| self.apps.contains(app).then_some(());
        admit_if(applicant.app.lookup(has).is_some())
    }
}

/// Authenticates each app by its own secret, sent in `auth` as a string or as bytes.
///
/// Secrets are compared in constant time. By default they are sent only over encrypted or local
/// connections; see [`expose_auth`](crate::Builder::expose_auth).
#[derive(Clone, Default)]
pub struct Secrets {
    secrets: HashMap<AppId, Box<[u8]>>,
}

impl Secrets {
    /// Creates a policy that admits only these apps. A prefix such as `render/*` sets one secret
    /// for all ids under it.
    pub fn new<S: AsRef<[u8]>>(secrets: impl IntoIterator<Item = (AppId, S)>) -> Self {
        let secrets = secrets.into_iter();
        Self {
            secrets: secrets
                .map(|(app, secret)| (app, secret.as_ref().into()))
                .collect(),
        }
    }

    fn are_met_by(&self, app: &AppId, auth: &Payload) -> bool {
        let text = || auth.decode::<String>().ok().map(Bytes::from);
        let given = auth.as_byte_string().or_else(text);
        let secret = app.lookup(|app| self.secrets.get(app));
        // An empty secret usually comes from an unset variable or an empty file.
        let known = secret.filter(|secret| !secret.is_empty()).zip(given);
        known.is_some_and(|(secret, given)| given.ct_eq(secret).into())
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.secrets.keys()).finish()
    }
}

#[async_trait]
impl RegisterPolicy for Secrets {
    async fn decide(&self, applicant: &Applicant) -> Decision {
        let auth = applicant.auth.as_ref();
        admit_if(auth.is_some_and(|auth| self.are_met_by(&applicant.app, auth)))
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
        assert!(!format!("{policy:?}").contains("sesame"));
    }
}
