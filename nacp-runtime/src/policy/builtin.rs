//! Policies that decide by an app's id and what its transport has verified.

use std::collections::{HashMap, HashSet};

use async_trait::async_trait;
use nacp_proto::AppId;

use super::{Admission, Applicant, RegisterPolicy};

/// Authenticates apps by a client certificate that names their id or its [prefix](AppId::kind). See
/// `Tls` (feature `tls`).
#[doc(alias = "mtls")]
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::exhaustive_structs, reason = "there is nothing to set")]
pub struct Certificates;

#[async_trait]
impl RegisterPolicy for Certificates {
    async fn decide(&self, applicant: &Applicant) -> Admission {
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
    async fn decide(&self, applicant: &Applicant) -> Admission {
        let user = applicant.app.lookup(|app| self.users.get(app));
        admit_if(user.is_some() && user == applicant.proof.user.as_ref())
    }
}

fn admit_if(is_good: bool) -> Admission {
    if is_good {
        Admission::admit()
    } else {
        Admission::refuse()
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
    async fn decide(&self, applicant: &Applicant) -> Admission {
        let has = |app: &AppId| self.apps.contains(app).then_some(());
        admit_if(applicant.app.lookup(has).is_some())
    }
}
