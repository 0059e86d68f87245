//! The register policy and the permissions of a running service.

use std::sync::{Arc, PoisonError, RwLock};

use async_trait::async_trait;
use nacp::AppId;
use nacp::auth::{
    Admission, Applicant, Certificates, Decision, JobAccess, JobAction, RegisterPolicy, Rights,
    Secrets, Users, Wish,
};

use super::apps::Apps;
use super::config::Config;
use crate::client::config::Secret;
use crate::error::failure::Failure;

/// The current [`Rules`]. Clones share them.
#[derive(Debug, Clone)]
pub(super) struct Access(Arc<RwLock<Arc<Rules>>>);

#[derive(Debug)]
pub(super) struct Rules {
    everybody: bool,
    secrets: Secrets,
    users: Users,
    apps: Apps,
}

impl Rules {
    /// Reads the secret files.
    pub(super) fn load(config: &Config) -> Result<Self, Failure> {
        let (mut secrets, mut users) = (Vec::new(), Vec::new());
        for (app, entry) in &config.apps.named {
            if let Some(file) = &entry.secret_file {
                let secret = Secret::from_file(&config.folder.join(file))?;
                secrets.push((app.clone(), secret.reveal().to_owned()));
            }
            users.extend(entry.user.map(|user| (app.clone(), user)));
        }
        Ok(Self {
            everybody: config.everybody,
            secrets: Secrets::new(secrets),
            users: Users::new(users),
            apps: config.apps.clone(),
        })
    }
}

impl Access {
    pub(super) fn new(rules: Rules) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(rules))))
    }

    pub(super) fn replace(&self, rules: Rules) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(rules);
    }

    fn rules(&self) -> Arc<Rules> {
        Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

#[async_trait]
impl RegisterPolicy for Access {
    async fn decide(&self, applicant: &Applicant) -> Admission {
        let rules = self.rules();
        if rules.everybody && !rules.apps.requires_credential(&applicant.app) {
            return Admission::admit();
        }
        // The transport reports a certificate only if the configured CA issued it.
        let policies: [&dyn RegisterPolicy; 3] = [&Certificates, &rules.secrets, &rules.users];
        for policy in policies {
            if policy.decide(applicant).await.decision() == Decision::Admit {
                return Admission::admit();
            }
        }
        Admission::refuse()
    }
}

impl Rights for Access {
    fn allow(&self, app: &AppId, wish: Wish<'_>) -> bool {
        let apps = &self.rules().apps;
        !apps.restricts_jobs
            || match wish {
                // A service has only the protocol's abilities, which check job permissions themselves.
                Wish::Call(_) => true,
                Wish::Run(job) => apps.grants(app, |entry| &entry.run, job),
                Wish::Steer(job) => apps.grants(app, |entry| &entry.control, job),
                // Its events can carry the progress of any job.
                Wish::Hear(_) => {
                    apps.grants(app, |entry| &entry.control, "*")
                        || apps.grants(app, |entry| &entry.watch, "*")
                }
                Wish::BuiltIn(_) | _ => false,
            }
    }

    fn allow_offer(&self, app: &AppId, name: &str) -> Option<bool> {
        let apps = &self.rules().apps;
        Some(!apps.restricts_offers || apps.grants(app, |entry| &entry.offer, name))
    }

    fn allow_job(&self, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
        let apps = &self.rules().apps;
        let controls = access.action != JobAction::Start
            && apps.grants(app, |entry| &entry.control, access.name);
        let watches = access.action == JobAction::Watch
            && apps.grants(app, |entry| &entry.watch, access.name);
        (controls || watches).then_some(true)
    }

    fn max_priority(&self, app: &AppId, _: &str) -> Option<i32> {
        let apps = &self.rules().apps;
        apps.setting(app, |entry| &entry.max_priority).copied()
    }

    fn owner(&self, app: &AppId) -> Option<AppId> {
        self.rules().apps.co_owners(app)
    }
}
