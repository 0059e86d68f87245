//! Who may start, watch and control a job (specification, 15.6).

use nacp_link::{JobAccess, JobAction, Wish};
use nacp_proto::{AppId, Text};

use crate::ids::JobKey;
use crate::io::Io;

/// Returns what a key means when this app uses it.
pub(crate) fn scoped(io: &Io, app: &AppId, name: Text, key: Text) -> JobKey {
    let scope = key_scope(io, app, &name);
    JobKey { name, key, scope }
}

pub(crate) fn key_scope(io: &Io, app: &AppId, name: &str) -> Option<Text> {
    io.node.config().permissions()?.key_scope(app, name)
}

pub(crate) fn max_priority(io: &Io, app: &AppId, name: &str) -> Option<i32> {
    let rights = io.node.config().permissions();
    rights
        .filter(|_| app != io.node.app_id())?
        .max_priority(app, name)
}

fn ruling(io: &Io, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
    match io.node.config().permissions() {
        Some(rights) if app != io.node.app_id() => rights.allow_job(app, access),
        Some(_) | None => Some(true),
    }
}

pub(crate) fn may_run(io: &Io, app: &AppId, name: &str) -> bool {
    app == io.node.app_id() || io.node.may(app, Wish::Run(name))
}

pub(crate) fn may_steer(io: &Io, app: &AppId, name: &str) -> bool {
    app == io.node.app_id() || io.node.may(app, Wish::Steer(name))
}

/// Decides for an app that names a job by its key.
pub(crate) fn allows_by_key(
    io: &Io,
    app: &AppId,
    action: JobAction,
    key: &JobKey,
    owner: Option<&AppId>,
) -> bool {
    let may_run = || may_run(io, app, &key.name);
    match ruling(
        io,
        app,
        JobAccess::new(action, &key.name, Some(&key.key), owner),
    ) {
        Some(is_allowed) => is_allowed && (action != JobAction::Start || may_run()),
        None => may_run(),
    }
}

/// Decides for an app that lists jobs, names one by its id, or signals one that it is attached to.
pub(crate) fn allows(io: &Io, app: &AppId, access: JobAccess<'_>, is_attached: bool) -> bool {
    ruling(io, app, access).unwrap_or_else(|| {
        let is_own =
            is_attached && (access.owner == Some(app) || io.node.may(app, Wish::Run(access.name)));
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
