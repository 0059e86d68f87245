//! What an app may do with a job or a batch, whether or not it is attached.

use nacp_jobs::Failure;
use nacp_jobs::JobQuery;
use nacp_jobs::io::Io;
use nacp_jobs::owner::{access, scope};
use nacp_link::{Answer, JobAction};
use nacp_proto::{AppId, Text};

use crate::catalog::{Group, Job};
use crate::job::record::Record;

/// Returns whether an app that has named a job, by its key or its id, may be attached to it.
pub(crate) fn may_wait(io: &Io, app: &AppId, record: &Record) -> bool {
    let (action, owner) = (JobAction::Watch, Some(&record.from));
    scope::is_reached(io, app, record.scope.as_ref())
        && access::allows_by_key(io, app, action, &record.job_key(), owner)
        || access::may_oversee(io, app, action, record.subject())
}

/// Returns whether a job is an app's own, or the app may steer it. Knowing its key is not enough.
pub(crate) fn may_manage(io: &Io, app: &AppId, record: &Record) -> bool {
    access::allows(io, app, JobAction::Control, record.subject(), false)
}

/// Returns whether an app that names a batch may know how many of its jobs have this name and scope.
fn may_count(io: &Io, app: &AppId, name: &Text, scope: Option<&Text>) -> bool {
    access::may_run(io, app, name) && scope::is_reached(io, app, scope)
}

/// Returns whether an app that names a batch may know of this part of it.
pub(crate) fn may_see(io: &Io, app: &AppId, group: &Group) -> bool {
    access::may_list(io, app, &group.name) || may_count(io, app, &group.name, group.scope.as_ref())
}

/// Returns whether a job that is withheld from an app counts as denied, so that a partial answer does not pass for a whole one.
pub(crate) fn is_countable(io: &Io, app: &AppId, query: &JobQuery, job: &Job) -> bool {
    query.batch.is_some() && may_count(io, app, &job.record.name, job.record.scope.as_ref())
}

pub(crate) fn check_priority(
    io: &Io,
    app: &AppId,
    name: &str,
    priority: i32,
) -> Result<(), Answer> {
    match access::max_priority(io, app, name) {
        Some(max) if priority > max => {
            let error = format!("this app's highest priority for `{name}` is {max}");
            Err(Failure::new(error).answer("forbidden"))
        }
        Some(_) | None => Ok(()),
    }
}
