//! How a job records whom it belongs to: the scope of its key (specification, 20.2.4 and 20.2.6).
//!
//! Stores of 0.2.7 and before hold *earlier* scopes: none for the keys that all callers shared, an app id or a prefix for private keys,
//! and a padded name for an isolated user.

use nacp_link::{Role, User};
use nacp_proto::{AppId, Text};

use crate::io::Io;

/// Begins every scope that is not an earlier one.
const MARK: char = '\0';
const LOCAL: &str = "\0";
const STRANGERS: &str = "\0*";
/// Begins the scope of a service's user at a hub. The service's prefix and the user's scope at the replicas follow.
const SERVICE: &str = "\0\0";

/// The length of an isolated user's earlier scope, which no app id can have.
const PADDED_BYTES: usize = AppId::MAX_BYTES + 1;

/// The most bytes in the scope of a present user.
pub(super) const MAX_BYTES: usize = MARK.len_utf8() + AppId::MAX_BYTES;

/// Returns the scope of this app's own jobs, which are the local user's.
pub const fn local() -> Text {
    Text::from_static(LOCAL)
}

/// Returns the scope of the jobs that an app starts. One without a user is refused before that.
pub fn of(io: &Io, app: &AppId) -> Text {
    let user = io.node.users().user_of(app);
    match user.and_then(|user| io.node.users().owner_of(user)) {
        Some(owner) => Text::format(format_args!("{MARK}{}", owner.as_str())),
        None if user.map(User::role) == Some(Role::Local) || app == io.node.app_id() => local(),
        None => Text::from_static(STRANGERS),
    }
}

/// Returns the scope that a service's user has at the hub. It keeps two services' limits apart, and the jobs' names keep their users out.
pub fn in_service(prefix: &str, at_replica: &str) -> Text {
    Text::format(format_args!("{SERVICE}{prefix}{at_replica}"))
}

/// Reverses [`in_service`].
pub fn at_replica(scope: &str) -> Option<&str> {
    let rest = scope.strip_prefix(SERVICE)?;
    Some(&rest[rest.find(MARK)?..])
}

/// Returns the earlier scopes in which an app finds a key that its own lacks, in order.
pub fn earlier(io: &Io, app: &AppId) -> impl Iterator<Item = Option<Text>> + use<> {
    let user = io.node.users().user_of(app);
    let padded = user.and_then(User::id).map(|user| {
        let padding = ".".repeat(AppId::MAX_BYTES - user.as_str().len());
        Text::format(format_args!("{}|{padding}", user.as_str()))
    });
    let shared = user.and_then(|user| {
        io.node
            .users()
            .owner_of(user)
            .filter(|it| it != user.subject())
    });
    let names = shared.into_iter().chain([app.clone()]);
    // An app must not reach a present scope by taking it for its id.
    let private = names
        .map(|it| Text::new(it.as_str()))
        .filter(|it| is_earlier(Some(it)));
    padded.into_iter().chain(private).map(Some).chain([None])
}

pub fn is_earlier(scope: Option<&Text>) -> bool {
    scope.is_none_or(|scope| !scope.starts_with(MARK))
}

/// Returns whether an app finds the keys of this scope.
pub fn is_reached(io: &Io, app: &AppId, scope: Option<&Text>) -> bool {
    match scope {
        None => true,
        Some(_) if is_earlier(scope) => earlier(io, app).any(|it| it.as_ref() == scope),
        Some(scope) => *scope == of(io, app),
    }
}

/// Returns whether an app reaches an earlier scope only by its id. It may be a tenant's name, so the jobs of other apps in it are not this one's.
pub fn is_claimed(io: &Io, app: &AppId, scope: Option<&Text>) -> bool {
    let owner = || io.node.users().owner_of(io.node.users().user_of(app)?);
    scope.is_some_and(|it| it == app.as_str()) && owner().as_ref() != Some(app)
}

/// Returns whether all jobs of a scope belong to whoever reaches it.
pub fn is_private(scope: Option<&Text>) -> bool {
    scope.is_some_and(|scope| ![LOCAL, STRANGERS].contains(&scope.as_str()))
}

/// Returns whether a job that waits for a batch in `scope` also waits for that batch's jobs in `other`.
pub fn includes(scope: Option<&Text>, other: Option<&Text>) -> bool {
    let owner = scope.and_then(|it| it.strip_prefix(MARK));
    scope == other || owner.is_some_and(|owner| other.is_none_or(|other| other == owner))
}

/// Returns whose turns and whose share of the retained outcomes a scope uses. One credential can claim every id under its prefix.
pub fn share(scope: &Text) -> Text {
    let own = at_replica(scope).unwrap_or(scope);
    let is_principal = own.trim_start_matches(MARK).starts_with("user:");
    match own.rfind('/').filter(|_| !is_principal) {
        Some(slash) => Text::new(&scope[..=scope.len() - own.len() + slash]),
        None => scope.clone(),
    }
}

/// Returns the verified owner whose scope this is.
pub fn owner(scope: Option<&Text>) -> Option<AppId> {
    let scope = scope?;
    let padded = || {
        let name = scope.trim_end_matches('.').strip_suffix('|');
        name.filter(|_| scope.len() == PADDED_BYTES)
    };
    // The local user's and the strangers' leave no valid id.
    AppId::new(scope.strip_prefix(MARK).or_else(padded)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ids_of_a_prefix_have_one_share_and_each_principal_its_own() {
        let scopes = ["\0bob/1", "\0bob/*", "\0user:a/1", "\0ann"];
        let shares = scopes.map(|it| share(&Text::new(it)));
        assert_eq!(shares, ["\0bob/", "\0bob/", "\0user:a/1", "\0ann"]);
    }

    #[test]
    fn the_users_of_a_service_have_the_shares_that_they_have_at_a_replica() {
        let shares = ["\0user:a/1", "\0bob/1", LOCAL].map(|it| share(&in_service("api/*", it)));
        let expected = ["\0user:a/1", "\0bob/", LOCAL].map(|it| in_service("api/*", it));
        assert_eq!(shares, expected);
    }

    #[test]
    fn a_scope_names_its_verified_owner() {
        let padded = format!("{:.<256}", "a|..|");
        for (scope, expected) in [
            ("\0user:ann", Some("user:ann")),
            ("\0team/*", Some("team/*")),
            (&padded, Some("a|..")),
            (LOCAL, None),
            (STRANGERS, None),
            ("ann", None),
            ("ann|", None),
        ] {
            let found = owner(Some(&Text::new(scope)));
            assert_eq!(found.as_ref().map(AppId::as_str), expected, "{scope:?}");
        }
    }
}
