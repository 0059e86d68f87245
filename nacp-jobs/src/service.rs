//! How a service's jobs are named at a hub, and who its replicas are (specification, 16.9).
//!
//! The replicas of `api` have ids under the prefix `api/*` at their hub, where their job `export` is named `api/*:export`.

use nacp_link::Role;
use nacp_proto::{AppId, Decl, Entry, Text};

use crate::io::Io;

/// Ends the prefix in a name. No configuration of 0.2 can have a job name with a `*`.
const SEPARATOR: &str = "/*:";

/// Returns the name of a service's job at the hub.
pub fn qualify(prefix: &AppId, name: &str) -> Text {
    Text::format(format_args!("{}:{name}", prefix.as_str()))
}

/// Returns the prefix in a hub's job name, and the name that the service uses. `None` if it is not a service's.
pub fn split(name: &str) -> Option<(&str, &str)> {
    let end = name.find(SEPARATOR)? + SEPARATOR.len();
    Some((&name[..end - 1], &name[end..]))
}

/// Returns whether a hub takes an app for a replica of the service with this prefix.
pub fn is_replica(io: &Io, app: &AppId, prefix: &str) -> bool {
    let Some(user) = io.node.users().user_of(app) else {
        return false;
    };
    // A principal may claim any id.
    let is_named = user.id().is_none_or(|user| {
        (user.principal()).is_none_or(|name| prefix.strip_suffix("/*") == Some(name))
    });
    let rights = io.node.config().permissions();
    let ruling = rights.and_then(|rights| rights.allow_replica(user.subject(), prefix));
    app.kind().is_some_and(|own| own.as_str() == prefix)
        && is_named
        && ruling.unwrap_or_else(|| user.role() == Role::Local)
}

/// Returns whether a hub may give an app the jobs of this name.
pub fn may_work(io: &Io, app: &AppId, name: &str) -> bool {
    match split(name) {
        Some((prefix, _)) => is_replica(io, app, prefix),
        None => io.node.users().may_offer(app, name),
    }
}

/// Returns whether a hub must take its attempts of this name from an app. A replica without a link is left to its lease.
pub fn has_lost_right(io: &Io, app: &AppId, name: &str) -> bool {
    let is_known = split(name).is_none() || io.node.users().user_of(app).is_some();
    is_known && !may_work(io, app, name)
}

/// Returns this app's prefix at another, if that is the hub that keeps its jobs.
pub(crate) fn prefix_at(io: &Io, app: &AppId) -> Option<AppId> {
    let alias = io.node.apps().alias()?;
    (alias.at == *app).then(|| alias.id.kind())?
}

/// Returns the handler that an app means by a name, if that is this replica's hub and the name is its service's.
pub(crate) fn handler_of(io: &Io, app: &AppId, name: &str) -> Option<Text> {
    let (prefix, name) = split(name)?;
    (prefix_at(io, app)?.as_str() == prefix).then(|| Text::new(name))
}

/// Has a replica declare its jobs to its hub, under their names there.
pub(crate) fn declare(io: &mut Io) {
    let apps = io.node.apps();
    let Some(prefix) = apps.alias().and_then(|alias| alias.id.kind()) else {
        return;
    };
    let jobs = apps.own_brief_decl(io.node.app_id()).events.iter();
    let events = jobs.map(|job| Entry {
        name: qualify(&prefix, &job.name),
        at_most: job.at_most,
        ..Entry::default()
    });
    let decl = Decl {
        events: events.collect(),
        abilities: Vec::new(),
    };
    io.node.apps_mut().set_alias_decl(decl);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_splits_at_its_first_prefix() {
        let name = qualify(&"eu/api/*".parse().unwrap(), "b/*:c");
        assert_eq!(name, "eu/api/*:b/*:c");
        assert_eq!(split(&name), Some(("eu/api/*", "b/*:c")));
        assert_eq!(split("video/encode"), None);
    }
}
