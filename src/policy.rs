use std::collections::HashMap;
use std::fmt;

use async_trait::async_trait;
use bytes::Bytes;

use nacp_proto::{AppId, Payload};
use subtle::ConstantTimeEq;

use crate::{Applicant, Decision, NApp, RegisterPolicy};

/// # Revoking access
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
        match &applicant.auth {
            Some(auth) if self.are_met_by(&applicant.app, auth) => Decision::Admit,
            Some(_) | None => Decision::Refuse,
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
        assert!(!format!("{policy:?}").contains("sesame"));
    }
}
