//! The register policy and the permissions of a running service.

use std::sync::{Arc, Once, PoisonError, RwLock};

use async_trait::async_trait;
use nacp::AppId;
use nacp::auth::{
    Admission, Applicant, Certificates, Decision, JobAccess, JobAction, RegisterPolicy, Rights,
    Secrets, Users, Wish,
};

use super::apps::{Apps, Entry};
use super::config::Config;
use crate::client::config::Secret;
use crate::error::failure::Failure;

/// The current [`Rules`]. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Access(Arc<RwLock<Arc<Rules>>>);

#[derive(Debug)]
pub(super) struct Rules {
    everybody: bool,
    /// Whether all callers are the local user.
    is_local: bool,
    /// A client that retries must not flood the log.
    forwarded_warning: Once,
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
            is_local: config.is_local(),
            forwarded_warning: Once::new(),
            secrets: Secrets::new(secrets),
            users: Users::new(users),
            apps: config.apps.clone(),
        })
    }

    fn admit_local(&self, applicant: &Applicant) -> Admission {
        if applicant.is_local {
            return Admission::local();
        }
        self.forwarded_warning.call_once(|| {
            tracing::warn!(
                app = %applicant.app,
                "refusing an app that a proxy has forwarded, since this service serves only its own machine: to admit such apps \
                 as strangers, list the proxy, as in `trusted-proxies = [\"127.0.0.1\"]`"
            );
        });
        Admission::logged_out()
    }

    /// Returns the id or the prefix whose credential an app has presented.
    async fn authenticate(&self, applicant: &Applicant) -> Option<AppId> {
        let admits = async |policy: &dyn RegisterPolicy| {
            policy.decide(applicant).await.decision() == Decision::Admit
        };
        let app = &applicant.app;
        // The transport reports a certificate only if the configured CA issued it.
        if admits(&Certificates).await {
            let names = &applicant.proof.certificate;
            app.lookup(|name| names.contains(name).then(|| name.clone()))
        } else if let Some(prefix) = self.service_of(applicant) {
            Some(prefix)
        } else if admits(&self.secrets).await {
            self.apps.table(app, |entry| entry.secret_file.is_some())
        } else if admits(&self.users).await {
            self.apps.table(app, |entry| entry.user.is_some())
        } else {
            None
        }
    }

    /// Returns the prefix of a replica that presents its service's certificate, which it also needs for its own listeners.
    fn service_of(&self, Applicant { app, proof, .. }: &Applicant) -> Option<AppId> {
        let prefix = app.kind()?;
        let service = prefix.as_str().strip_suffix("/*")?;
        let has_certificate = proof.certificate.iter().any(|it| it.as_str() == service);
        (has_certificate && self.is_replica(app, prefix.as_str())).then_some(prefix)
    }

    /// This right also queues jobs, so `*` does not give it.
    fn is_replica(&self, app: &AppId, prefix: &str) -> bool {
        let offers = self.apps.setting(app, |entry| &entry.offer);
        offers.map_or(self.is_local, |offers| offers.iter().any(|it| it == prefix))
    }

    fn may_control(&self, app: &AppId, job: &str) -> bool {
        let is_set = |key: fn(&Entry) -> &Option<_>| self.apps.setting(app, key).is_some();
        // A local app that may run or watch only some jobs must not control all.
        let is_operator = || self.is_local && !is_set(|it| &it.run) && !is_set(|it| &it.watch);
        let listed = self.apps.lists(app, |entry| &entry.control, job);
        listed.unwrap_or_else(is_operator)
    }

    fn may_watch(&self, app: &AppId, job: &str) -> bool {
        self.may_control(app, job) || self.apps.lists(app, |entry| &entry.watch, job) == Some(true)
    }

    /// Returns whether a job was started by an unverified app of the same `shared-jobs` prefix. Verified apps have one owner instead.
    fn is_shared(&self, app: &AppId, access: JobAccess<'_>) -> bool {
        let starter = access.owner.filter(|owner| !owner.is_kind());
        let prefix = starter.and_then(|starter| self.apps.co_owners(starter));
        prefix.is_some() && prefix == self.apps.co_owners(app)
    }
}

impl Access {
    pub(super) fn new(rules: Rules) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(rules))))
    }

    /// Returns the rules of a hub that has no file and only one worker. Its callers are local, or else have certificates.
    pub(crate) fn with_only_worker(worker: AppId, is_local: bool) -> Self {
        Self::new(Rules {
            everybody: is_local,
            is_local,
            forwarded_warning: Once::new(),
            secrets: Secrets::new::<&str>([]),
            users: Users::default(),
            apps: Apps::with_only_worker(worker),
        })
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
        if rules.is_local {
            return rules.admit_local(applicant);
        }
        let (app, apps) = (&applicant.app, &rules.apps);
        let is_apart = apps.setting(app, |entry| &entry.shared_jobs) == Some(&false);
        match rules.authenticate(applicant).await {
            // Its holders can take each other's ids anyway.
            Some(prefix) if prefix.is_kind() && !is_apart => Admission::admit().owner(prefix),
            Some(_) => Admission::admit(),
            None if rules.everybody && apps.table(app, Entry::has_credential).is_none() => {
                Admission::stranger()
            }
            None => Admission::refuse(),
        }
    }
}

impl Rights for Access {
    fn allow(&self, app: &AppId, wish: Wish<'_>) -> bool {
        let rules = self.rules();
        match wish {
            // A service has only the protocol's abilities, which check job permissions themselves.
            Wish::Call(_) => true,
            Wish::Run(job) => rules.apps.lists(app, |entry| &entry.run, job) != Some(false),
            Wish::Steer(job) => rules.may_control(app, job),
            // Both tell of every user.
            Wish::Hear(_) | Wish::BuiltIn("NApp.links") => rules.may_watch(app, "*"),
            Wish::BuiltIn(_) | _ => false,
        }
    }

    fn allow_offer(&self, app: &AppId, name: &str) -> Option<bool> {
        let rules = self.rules();
        let listed = rules.apps.lists(app, |entry| &entry.offer, name);
        Some(listed.unwrap_or(rules.is_local))
    }

    fn allow_replica(&self, app: &AppId, prefix: &str) -> Option<bool> {
        Some(self.rules().is_replica(app, prefix))
    }

    fn allow_job(&self, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
        let rules = self.rules();
        let is_granted = match access.action {
            JobAction::Watch => rules.may_watch(app, access.name),
            JobAction::Control => rules.may_control(app, access.name),
            JobAction::Start | _ => return None,
        };
        (is_granted || rules.is_shared(app, access)).then_some(true)
    }

    fn max_priority(&self, app: &AppId, _: &str) -> Option<i32> {
        let apps = &self.rules().apps;
        apps.setting(app, |entry| &entry.max_priority).copied()
    }

    fn owner(&self, app: &AppId) -> Option<AppId> {
        self.rules().apps.co_owners(app)
    }
}
