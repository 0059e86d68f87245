use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use hashbrown::HashMap;
use nacp_link::{Rights, Wish};
use nacp_proto::AppId;

/// What each app may do here that has been let in: nothing but what is said. Clones are the same; what is changed counts from
/// the next call on, and [`NApp::revise_rights`](crate::NApp::revise_rights) ends what is no longer allowed.
///
/// ```
/// use nacp::{Allowed, AppId, Grants, NApp};
///
/// let grants = Grants::new(Allowed::default().hear("clock:*"));
/// grants.set(AppId::new("studio")?, Allowed::default().call("status").run("render"));
/// grants.set(AppId::new("operator")?, Allowed::everything());
/// let builder = NApp::builder("worker").rights(grants);
/// # Ok::<(), nacp::AppIdError>(())
/// ```
#[derive(Debug, Clone, Default)]
pub struct Grants(Arc<RwLock<Granted>>);

#[derive(Debug, Default)]
struct Granted {
    others: Allowed,
    apps: HashMap<AppId, Allowed>,
}

/// What an app may do: see [`Grants`]. `*` is every name.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Allowed {
    is_everything: bool,
    calls: Vec<String>,
    runs: Vec<String>,
    hears: Vec<String>,
    steers: Vec<String>,
}

impl Allowed {
    /// All that there is.
    pub fn everything() -> Self {
        Self {
            is_everything: true,
            ..Self::default()
        }
    }

    /// To call this ability.
    pub fn call(mut self, ability: impl Into<String>) -> Self {
        self.calls.push(ability.into());
        self
    }

    /// To have this job done, and to join it under a key.
    pub fn run(mut self, job: impl Into<String>) -> Self {
        self.runs.push(job.into());
        self
    }

    /// To hear the events that this pattern matches, and to subscribe to whatever is no wider.
    pub fn hear(mut self, pattern: impl Into<String>) -> Self {
        self.hears.push(pattern.into());
        self
    }

    /// To see and [steer](crate::NApp::steer) the jobs of this name that others have asked for. Its own it always may.
    pub fn steer(mut self, job: impl Into<String>) -> Self {
        self.steers.push(job.into());
        self
    }

    fn allows(&self, wish: Wish<'_>) -> bool {
        let has = |names: &[String], name| names.iter().any(|known| known == "*" || known == name);
        self.is_everything
            || match wish {
                Wish::Call(ability) => has(&self.calls, ability),
                Wish::Run(job) => has(&self.runs, job),
                Wish::Hear(pattern) => self.hears.iter().any(|known| covers(known, pattern)),
                Wish::Steer(job) => has(&self.steers, job),
                _ => false,
            }
    }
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
    /// This is what every app may that is not [named](Self::set).
    pub fn new(others: Allowed) -> Self {
        let apps = HashMap::new();
        Self(Arc::new(RwLock::new(Granted { others, apps })))
    }

    /// This is what an app may from now on, in the place of what it was allowed before. `render/*` is whoever has a name that
    /// begins with `render/`, and nothing of his own here.
    ///
    /// Whoever may come in by a certificate or secret of the kind `render/*` may take any name of that kind: what `render/boss` alone
    /// may do, all of them can. Give such rights to names outside of the kind.
    pub fn set(&self, app: AppId, allowed: Allowed) {
        self.write().apps.insert(app, allowed);
    }

    /// An app may no more than all others from now on.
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
        let granted = self.read();
        let allowed = app.lookup(|app| granted.apps.get(app));
        allowed.unwrap_or(&granted.others).allows(wish)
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
