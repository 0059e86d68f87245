//! Who may start, watch and control a job (specification, 15.6 and 20.2).

use nacp_link::{JobAccess, JobAction, Wish};
use nacp_proto::{AppId, Text};

use super::users;
use crate::ids::JobKey;
use crate::io::Io;

/// Returns what a key means when this app uses it.
pub(crate) fn scoped(io: &Io, app: &AppId, name: Text, key: Text) -> JobKey {
    let scope = key_scope(io, app, &name);
    JobKey { name, key, scope }
}

pub(crate) fn key_scope(io: &Io, app: &AppId, name: &str) -> Option<Text> {
    user_scope(io, app).or_else(|| io.node.config().permissions()?.key_scope(app, name))
}

pub(crate) fn user_scope(io: &Io, app: &AppId) -> Option<Text> {
    io.node.user_of(app).map(users::scope_of)
}

/// Returns whose job the permissions are asked about: its user's under isolation, and otherwise that of the app that has started it.
pub(crate) fn owner(io: &Io, scope: Option<&Text>, from: Option<&AppId>) -> Option<AppId> {
    match io.node.isolates_users() {
        true => users::owner_of(scope).map(|user| user.as_app_id().clone()),
        false => from.cloned(),
    }
}

pub(crate) fn max_priority(io: &Io, app: &AppId, name: &str) -> Option<i32> {
    let rights = io.node.config().permissions();
    rights
        .filter(|_| app != io.node.app_id())?
        .max_priority(app, name)
}

fn ruling(io: &Io, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
    let rights = io.node.config().permissions();
    match io.node.user_of(app) {
        _ if app == io.node.app_id() => Some(true),
        Some(user) => rights?.allow_job(user.as_app_id(), access),
        None if io.node.isolates_users() => Some(false),
        None => rights.map_or(Some(true), |rights| rights.allow_job(app, access)),
    }
}

pub(crate) fn may_run(io: &Io, app: &AppId, name: &str) -> bool {
    app == io.node.app_id() || io.node.may(app, Wish::Run(name))
}

pub(crate) fn may_steer(io: &Io, app: &AppId, name: &str) -> bool {
    app == io.node.app_id() || io.node.may(app, Wish::Steer(name))
}

/// Decides for an app that names a job by its key. `from` has started the job, if there is one.
pub(crate) fn allows_by_key(
    io: &Io,
    app: &AppId,
    action: JobAction,
    key: &JobKey,
    from: Option<&AppId>,
) -> bool {
    let owner = from.and_then(|_| owner(io, key.scope.as_ref(), from));
    let may_run = || may_run(io, app, &key.name);
    match ruling(
        io,
        app,
        JobAccess::new(action, &key.name, Some(&key.key), owner.as_ref()),
    ) {
        Some(is_allowed) => is_allowed && (action != JobAction::Start || may_run()),
        None => may_run(),
    }
}

/// Decides for an app that lists jobs, names one by its id, or signals one that it is attached to.
pub(crate) fn allows(io: &Io, app: &AppId, access: JobAccess<'_>, is_attached: bool) -> bool {
    ruling(io, app, access).unwrap_or_else(|| {
        let is_own = match io.node.user_of(app) {
            Some(user) => access.owner == Some(user.as_app_id()),
            None => {
                is_attached
                    && (access.owner == Some(app) || io.node.may(app, Wish::Run(access.name)))
            }
        };
        is_own || io.node.may(app, Wish::Steer(access.name))
    })
}

/// The node has already checked [`Wish::Run`].
pub(crate) fn may_start_unkeyed(io: &Io, app: &AppId, name: &str) -> bool {
    ruling(io, app, JobAccess::new(JobAction::Start, name, None, None)) != Some(false)
}

/// Returns whose share of the retained outcomes an app's jobs use: its credential's, or `None` if it has shown none.
pub(crate) fn principal(io: &Io, app: &AppId) -> Option<AppId> {
    if app == io.node.app_id() {
        return Some(app.clone());
    }
    let rights = io.node.config().permissions();
    rights.and_then(|rights| rights.principal(app)).or_else(|| {
        // One credential can claim every id under its prefix.
        let credential = || app.kind().unwrap_or_else(|| app.clone());
        io.node.has_policy().then(credential)
    })
}
