//! Who may connect to an app, and what each may do there.

use async_trait::async_trait;
use nacp::AppId;
use nacp::auth::{
    Admission, Applicant, Certificates, Decision, RegisterPolicy, Rights, Secrets, Wish,
};
use serde::Deserialize;

/// Admits apps by a certificate or a secret.
pub(crate) struct Credentials {
    secrets: Secrets,
    /// The ids and prefixes that have a secret.
    names: Vec<AppId>,
}

impl Credentials {
    pub(crate) fn new(secrets: Vec<(AppId, String)>) -> Self {
        Self {
            names: secrets.iter().map(|(name, _)| name.clone()).collect(),
            secrets: Secrets::new(secrets),
        }
    }
}

#[async_trait]
impl RegisterPolicy for Credentials {
    async fn decide(&self, applicant: &Applicant) -> Admission {
        // The transport reports a certificate only if the app's CA issued it.
        let names = if Certificates.decide(applicant).await.decision() == Decision::Admit {
            &applicant.proof.certificate
        } else if self.secrets.decide(applicant).await.decision() == Decision::Admit {
            &self.names
        } else {
            return Admission::refuse();
        };
        match find(names, &applicant.app) {
            // The holders of a prefix's credential can take each other's ids anyway.
            Some(prefix) if prefix.is_kind() => Admission::admit().owner(prefix.clone()),
            Some(_) | None => Admission::admit(),
        }
    }
}

/// The ids and prefixes that may do more than call handlers and use their own jobs.
#[derive(Default, Deserialize, PartialEq)]
#[serde(deny_unknown_fields)]
pub(crate) struct Granted {
    hubs: Vec<AppId>,
    operators: Vec<AppId>,
    subscribers: Vec<AppId>,
    workers: Option<Vec<AppId>>,
}

pub(crate) struct Permissions {
    pub(crate) granted: Granted,
    pub(crate) has_policy: bool,
    /// Whether every caller is the local user, which rights cannot tell from its id.
    pub(crate) is_local: bool,
}

impl Rights for Permissions {
    fn allow(&self, app: &AppId, wish: Wish<'_>) -> bool {
        let is_in = |names| find(names, app).is_some();
        let is_operator = || self.is_local || is_in(&self.granted.operators);
        match wish {
            Wish::Call(_) | Wish::Run(_) => true,
            Wish::BuiltIn("NApp.attempt") => is_in(&self.granted.hubs),
            Wish::Hear(_) => !self.has_policy || is_in(&self.granted.subscribers) || is_operator(),
            Wish::Steer(_) | Wish::BuiltIn(_) => is_operator(),
            _ => false,
        }
    }

    fn allow_offer(&self, app: &AppId, _: &str) -> Option<bool> {
        Some(find(self.granted.workers.as_ref()?, app).is_some())
    }
}

/// Returns an app's id if it is listed, or else its prefix.
fn find<'a>(names: &'a [AppId], app: &AppId) -> Option<&'a AppId> {
    app.lookup(|name| names.iter().find(|listed| *listed == name))
}
