//! Who may start, watch and control a job (specification, 15.6 and 20.2).

use nacp_link::{Answer, JobAccess, JobAction, Role, Wish};
use nacp_proto::{AppId, Text};

use super::scope;
use crate::failure::Failure;
use crate::ids::JobKey;
use crate::io::Io;
use crate::service;
use crate::wire::derive_id;

/// What the permissions need to know of a job.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    pub name: &'a str,
    pub key: Option<&'a str>,
    pub scope: Option<&'a Text>,
    /// The app that has started it.
    pub from: &'a AppId,
}

impl<'a> Subject<'a> {
    pub(crate) fn of(key: &'a JobKey, from: &'a AppId) -> Self {
        Self {
            name: &key.name,
            key: Some(&key.key),
            scope: key.scope.as_ref(),
            from,
        }
    }
}

/// Returns the key under which this app starts a job.
pub fn scoped(io: &Io, app: &AppId, name: Text, key: Text) -> JobKey {
    let scope = Some(scope::of(io, app));
    JobKey { name, key, scope }
}

/// Returns what else an app's key means if it names no job.
pub fn earlier_keys<'a>(
    io: &Io,
    app: &AppId,
    key: &'a JobKey,
) -> impl Iterator<Item = JobKey> + use<'a> {
    scope::earlier(io, app).map(|scope| JobKey {
        scope,
        ..key.clone()
    })
}

/// Returns whose `max_jobs_per_caller` a job counts against.
pub fn payer(scope: Option<&Text>, from: &AppId) -> AppId {
    // With its service's prefix, a user's name may be too long for an id.
    let shortened = || {
        let scope = scope.filter(|it| scope::at_replica(it).is_some())?;
        AppId::new(derive_id(&[], scope).to_text()).ok()
    };
    (scope::owner(scope).or_else(shortened)).unwrap_or_else(|| from.clone())
}

/// Refuses to start a job under a key that no later process could find, since repeating the key would run it again.
pub fn check_returns(io: &Io, app: &AppId) -> Result<(), Answer> {
    if !io.node.users().is_transient_owner(app) {
        return Ok(());
    }
    let error = "a key needs a user who can return, and this app's id was generated: give it a fixed name, or have the server name a \
                 principal or grant `shared_jobs` to its prefix";
    Err(Failure::new(error).answer("forbidden"))
}

pub fn max_priority(io: &Io, app: &AppId, name: &str) -> Option<i32> {
    let rights = io.node.config().permissions()?;
    rights.max_priority(io.node.users().user_of(app)?.subject(), name)
}

fn ruling(io: &Io, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
    let Some((prefix, _)) = service::split(access.name) else {
        return granted(io, app, access);
    };
    // No app of the hub owns a service's job. Its replicas have checked their own rights (specification, 16.9.2).
    let is_operator =
        || granted(io, app, access).unwrap_or_else(|| may_steer(io, app, access.name));
    Some(service::is_replica(io, app, prefix) || is_operator())
}

fn granted(io: &Io, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
    match io.node.users().user_of(app) {
        Some(user) => io
            .node
            .config()
            .permissions()?
            .allow_job(user.subject(), access),
        None => Some(app == io.node.app_id()),
    }
}

pub fn may_run(io: &Io, app: &AppId, name: &str) -> bool {
    app == io.node.app_id() || io.node.users().may(app, Wish::Run(name))
}

pub fn may_steer(io: &Io, app: &AppId, name: &str) -> bool {
    app == io.node.app_id() || io.node.users().may(app, Wish::Steer(name))
}

/// Returns whether an app may list every user's jobs of a name.
pub fn may_list(io: &Io, app: &AppId, name: &str) -> bool {
    let access = JobAccess::new(JobAction::Watch, name, None, None);
    ruling(io, app, access).unwrap_or_else(|| may_steer(io, app, name))
}

/// Decides for an app that has found a job by its key. `from` has started the job, if there is one.
pub fn allows_by_key(
    io: &Io,
    app: &AppId,
    action: JobAction,
    key: &JobKey,
    from: Option<&AppId>,
) -> bool {
    if from.is_some_and(|it| it != app) && scope::is_claimed(io, app, key.scope.as_ref()) {
        return false;
    }
    let owner = from.map(|from| payer(key.scope.as_ref(), from));
    let may_run = || may_run(io, app, &key.name);
    let access = JobAccess::new(action, &key.name, Some(&key.key), owner.as_ref());
    match ruling(io, app, access) {
        Some(is_allowed) => is_allowed && (action != JobAction::Start || may_run()),
        None => may_run(),
    }
}

/// Decides for an app that lists jobs, names one by its id, or signals one that it is attached to.
pub fn allows(
    io: &Io,
    app: &AppId,
    action: JobAction,
    job: Subject<'_>,
    is_attached: bool,
) -> bool {
    let owner = payer(job.scope, job.from);
    let access = JobAccess::new(action, job.name, job.key, Some(&owner));
    ruling(io, app, access).unwrap_or_else(|| {
        let has_joined = || {
            is_attached
                && scope::is_reached(io, app, job.scope)
                && (job.from == app || may_run(io, app, job.name))
        };
        may_steer(io, app, job.name) || is_own(io, app, job.scope, job.from) || has_joined()
    })
}

/// Returns whether a right lets an app at a job, whoever owns it.
pub fn may_oversee(io: &Io, app: &AppId, action: JobAction, job: Subject<'_>) -> bool {
    let owner = payer(job.scope, job.from);
    let access = JobAccess::new(action, job.name, job.key, Some(&owner));
    ruling(io, app, access).unwrap_or_else(|| may_steer(io, app, job.name))
}

/// Returns whether a job belongs to an app's user, whether or not the app waits for it.
pub(crate) fn is_own(io: &Io, app: &AppId, scope: Option<&Text>, from: &AppId) -> bool {
    let users = io.node.users();
    let has_submitted = || {
        users.user_of(app).is_some_and(|user| match scope {
            // Any stranger can take another's id.
            Some(_) => user.role() == Role::Local && from == app,
            None => {
                from == app
                    || from
                        .kind()
                        .is_some_and(|it| users.owner_of(user) == Some(it))
            }
        })
    };
    let is_private =
        || scope::is_private(scope) && (from == app || !scope::is_claimed(io, app, scope));
    scope::is_reached(io, app, scope) && (is_private() || has_submitted())
}

/// Returns whether an app may delete an evicted key, whose submitter is not known. Where apps share a scope, it is therefore
/// enough to run the job and to know its key, and for the local user to run it.
pub(crate) fn may_free(io: &Io, app: &AppId, job: Subject<'_>) -> bool {
    let owner = payer(job.scope, job.from);
    let access = JobAccess::new(JobAction::Control, job.name, job.key, Some(&owner));
    ruling(io, app, access).unwrap_or_else(|| {
        let is_known = job.key.is_some() || job.scope == Some(&scope::local());
        let is_own = scope::is_reached(io, app, job.scope)
            && !scope::is_claimed(io, app, job.scope)
            && (scope::is_private(job.scope) || (is_known && may_run(io, app, job.name)));
        is_own || may_steer(io, app, job.name)
    })
}

/// The node has already checked [`Wish::Run`].
pub fn may_start_unkeyed(io: &Io, app: &AppId, name: &str) -> bool {
    ruling(io, app, JobAccess::new(JobAction::Start, name, None, None)) != Some(false)
}
