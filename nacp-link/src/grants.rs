use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use hashbrown::HashMap;
use nacp_proto::AppId;

use crate::rights::{JobAccess, JobAction, Rights, Wish};

/// A table of per-app permissions that denies whatever it does not list.
///
/// Pass it to `Builder::rights`. Clones share the table. Changes apply from the next request;
/// `NApp::revise_rights` applies them to running work.
///
/// ```
/// # use nacp_link::{Allowed, Grants};
/// # use nacp_proto::AppId;
/// let grants = Grants::new(Allowed::default().hear("clock:*"));
/// grants.set(AppId::new("studio")?, Allowed::default().call("status").run("render"));
/// grants.set(AppId::new("operator")?, Allowed::everything());
/// # Ok::<(), nacp_proto::AppIdError>(())
/// ```
#[doc(alias("acl", "permissions"))]
#[derive(Debug, Clone, Default)]
pub struct Grants(Arc<RwLock<Granted>>);

#[derive(Debug, Default)]
struct Granted {
    others: Allowed,
    apps: HashMap<AppId, Allowed>,
}

impl Granted {
    fn of(&self, app: &AppId) -> &Allowed {
        app.lookup(|app| self.apps.get(app)).unwrap_or(&self.others)
    }
}

/// One app's permissions in [`Grants`]. The name `*` matches every ability or job, but no [built-in](Wish::BuiltIn).
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Allowed {
    is_everything: bool,
    calls: Vec<String>,
    runs: Vec<String>,
    hears: Vec<String>,
    steers: Vec<String>,
    watches: Vec<String>,
    offers: Vec<String>,
    shares_jobs: bool,
    max_priority: Option<i32>,
}

impl Allowed {
    /// Allows every action.
    pub fn everything() -> Self {
        Self {
            is_everything: true,
            ..Self::default()
        }
    }

    /// Allows calling this ability.
    pub fn call(mut self, ability: impl Into<String>) -> Self {
        self.calls.push(ability.into());
        self
    }

    /// Allows starting this job, and joining the user's own by key.
    pub fn run(mut self, job: impl Into<String>) -> Self {
        self.runs.push(job.into());
        self
    }

    /// Allows subscribing to this pattern or a narrower one, and receiving the matching events.
    #[doc(alias = "subscribe")]
    pub fn hear(mut self, pattern: impl Into<String>) -> Self {
        self.hears.push(pattern.into());
        self
    }

    /// Allows listing and controlling other callers' jobs of this name. An
    /// app needs no permission for its own jobs.
    #[doc(alias = "control")]
    pub fn steer(mut self, job: impl Into<String>) -> Self {
        self.steers.push(job.into());
        self
    }

    /// Allows listing all users' jobs of this name, and following them at a hub, but not starting or controlling them.
    pub fn watch(mut self, job: impl Into<String>) -> Self {
        self.watches.push(job.into());
        self
    }

    /// Allows the app to receive a hub's jobs of this name, and `run_any` and `request_any` requests for it.
    ///
    /// With its own prefix as the name, such as `api/*`, the app may keep the jobs of the service `api` at this hub. `*` does not
    /// include that.
    ///
    /// After changing it for a connected app, call `revise_rights`.
    pub fn offer(mut self, name: impl Into<String>) -> Self {
        self.offers.push(name.into());
        self
    }

    /// Lets the apps of one prefix, such as the processes `backend/*`, be one [owner](Rights::owner) of their jobs and
    /// idempotency keys.
    pub const fn shared_jobs(mut self) -> Self {
        self.shares_jobs = true;
        self
    }

    /// Caps the priority that the app may give a job at a hub. Below 0, it is also the priority of
    /// the app's jobs that have none. By default there is no cap.
    pub const fn max_priority(mut self, priority: i32) -> Self {
        self.max_priority = Some(priority);
        self
    }

    fn allows(&self, wish: Wish<'_>) -> bool {
        self.is_everything
            || match wish {
                Wish::Call(ability) => has(&self.calls, ability),
                Wish::Run(job) => has(&self.runs, job),
                Wish::Hear(pattern) => self.hears.iter().any(|known| covers(known, pattern)),
                Wish::Steer(job) => has(&self.steers, job),
                Wish::BuiltIn(name) => self
                    .calls
                    .iter()
                    .chain(&self.runs)
                    .any(|known| known == name),
            }
    }
}

fn has(names: &[String], name: &str) -> bool {
    names.iter().any(|known| known == "*" || known == name)
}

/// Whether everything that `other` matches is matched by `pattern`, too.
fn covers(pattern: &str, other: &str) -> bool {
    let (mut pattern, mut other) = (pattern.split(':'), other.split(':'));
    loop {
        match (pattern.next(), other.next()) {
            (None, None) => return true,
            (Some(known), Some(wished)) if known == "*" || known == wished => {}
            (_, _) => return false,
        }
    }
}

impl Grants {
    /// Creates a table in which `others` applies to every app without an [entry](Self::set).
    pub fn new(others: Allowed) -> Self {
        let apps = HashMap::new();
        Self(Arc::new(RwLock::new(Granted { others, apps })))
    }

    /// Replaces an app's permissions. A prefix such as `render/*` applies to every app under it
    /// that has no entry of its own.
    ///
    /// A certificate or secret for `render/*` can claim any id under that prefix, including a
    /// privileged `render/boss`. Keep privileged ids outside shared prefixes.
    pub fn set(&self, app: AppId, allowed: Allowed) {
        self.write().apps.insert(app, allowed);
    }

    /// Removes an app's entry, so that its prefix's entry or the default applies.
    pub fn reset(&self, app: &AppId) {
        self.write().apps.remove(app);
    }

    fn read(&self) -> RwLockReadGuard<'_, Granted> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Granted> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Rights for Grants {
    fn allow(&self, app: &AppId, wish: Wish<'_>) -> bool {
        self.read().of(app).allows(wish)
    }

    fn allow_offer(&self, app: &AppId, name: &str) -> Option<bool> {
        let granted = self.read();
        let allowed = granted.of(app);
        Some(allowed.is_everything || has(&allowed.offers, name))
    }

    fn allow_replica(&self, app: &AppId, prefix: &str) -> Option<bool> {
        let granted = self.read();
        let allowed = granted.of(app);
        Some(allowed.is_everything || allowed.offers.iter().any(|known| known == prefix))
    }

    fn allow_job(&self, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
        let is_watch = access.action == JobAction::Watch;
        (is_watch && has(&self.read().of(app).watches, access.name)).then_some(true)
    }

    fn owner(&self, app: &AppId) -> Option<AppId> {
        self.read().of(app).shares_jobs.then(|| app.kind())?
    }

    fn max_priority(&self, app: &AppId, _: &str) -> Option<i32> {
        self.read().of(app).max_priority
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_covers_what_is_no_wider() {
        for (pattern, other, is_covered) in [
            ("clock:*", "clock:tick", true),
            ("clock:*", "clock:*", true),
            ("clock:*", "*:tick", false),
            ("clock:*", "*:*", false),
            ("clock:*", "clock", false),
            ("clock", "clock:tick", false),
            ("*", "clock", true),
        ] {
            assert_eq!(covers(pattern, other), is_covered, "{pattern} {other}");
        }
    }
}
