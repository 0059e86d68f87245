//! Keeps database passwords and the queries of URLs out of messages, wherever they were typed.

use std::env;
use std::ffi::OsString;
use std::sync::LazyLock;

use crate::escape::escaped;

/// Replaces a whole connection string: in a malformed one, any part may belong to the password.
const MASK: &str = "<connection string>";

const PASSWORD_KEYS: [&str; 2] = ["password", "pwd"];

/// The connection strings and URLs with a query among the arguments and this program's environment variables, longest first.
static TYPED: LazyLock<Vec<String>> = LazyLock::new(|| {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    let arguments = env::args_os().skip(1).map(text);
    let arguments = arguments.map(|argument| without_option(&argument).to_owned());
    let variables = env::vars_os()
        .filter(|(name, _)| name.to_string_lossy().starts_with("NACP_"))
        .map(|(_, value)| text(value));
    let mut typed: Vec<_> = arguments.chain(variables).collect();
    typed.retain(|text| may_have_password(text) || query_of(text).is_some());
    typed.sort_by_key(|text| std::cmp::Reverse(text.len()));
    typed
});

/// Returns the value in `--name=value` or `-nvalue`, or else the whole argument.
fn without_option(argument: &str) -> &str {
    let value = match argument.strip_prefix("--") {
        Some(long) => long.split_once('=').map(|(_, value)| value),
        None => argument.strip_prefix('-').and_then(|short| short.get(1..)),
    };
    value.map_or(argument, |value| value.trim_start_matches('='))
}

/// Removes from a message the connection strings and queries that this process was given.
pub(crate) fn masked(message: String) -> String {
    TYPED.iter().fold(message, |message, typed| {
        let message = mask(&message, typed);
        match query_of(typed) {
            Some(query) => message.replace(query, ""),
            None => message,
        }
    })
}

/// Returns the query, with its `?`, if the text is a target. A URL in a JSON argument is not one.
fn query_of(text: &str) -> Option<&str> {
    let (start, url) = text.split_once("://")?;
    let query = url.get(url.find('?')?..)?;
    (query.len() > 1 && !start.contains(['"', ' '])).then_some(query)
}

/// Removes one value from a message, as written or escaped, if it may have a password.
pub(crate) fn mask(message: &str, value: &str) -> String {
    if !may_have_password(value) {
        return message.to_owned();
    }
    let mut forms = vec![format!("{value:?}"), escaped(value), value.to_owned()];
    // An error may also quote the part that is wrong.
    forms.extend(credentials_of(value).map(|it| format!("{it}@")));
    let replace = |message: String, form: &String| message.replace(form, MASK);
    forms.iter().fold(message.to_owned(), replace)
}

/// Returns `user:password`, if the text is a URL with both.
fn credentials_of(text: &str) -> Option<&str> {
    let (credentials, _) = text.split_once(":/")?.1.rsplit_once('@')?;
    credentials
        .contains(':')
        .then(|| credentials.trim_start_matches('/'))
}

/// Returns whether the text is a URL with credentials, or has a password among its `key=value` pairs.
fn may_have_password(text: &str) -> bool {
    let has_credentials = credentials_of(text).is_some();
    has_credentials
        || has_key(text, &PASSWORD_KEYS)
        || is_database_url(text) && text.contains(['?', '@'])
}

/// Returns whether what was given as an address is a connection string. A WebSocket URL may have any query.
pub(crate) fn is_database_address(text: &str) -> bool {
    is_database_url(text) || !text.contains("://") && has_key(text, &PASSWORD_KEYS)
}

fn is_database_url(text: &str) -> bool {
    let text = text.trim_start().to_ascii_lowercase();
    ["postgres", "jdbc:"]
        .iter()
        .any(|scheme| text.starts_with(scheme))
        && text
            .split('@')
            .next()
            .is_some_and(|start| start.contains(":/"))
}

/// Returns whether a store's name is meant for a database. It must not become a local file, or be printed as its name.
pub(crate) fn is_connection_string(text: &str) -> bool {
    let start = text.split(['/', '\\']).next().unwrap_or_default();
    let has_credentials = start
        .rsplit_once('@')
        .is_some_and(|(user, _)| user.contains(':'));
    has_credentials
        || ["://", "postgres:", "postgresql:"]
            .iter()
            .any(|mark| text.contains(mark))
        || has_key(text, &["host", "dbname"])
        || may_have_password(text)
}

fn has_key(text: &str, keys: &[&str]) -> bool {
    let text = text.to_ascii_lowercase();
    let mut before_values = text.rsplit('=').skip(1);
    before_values.any(|before| keys.iter().any(|key| before.trim_end().ends_with(key)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_and_addresses_are_not_taken_for_connection_strings() {
        for file in [
            "jobs.redb",
            r"C:\Users\a@b\jobs",
            "passwords/a=b",
            "postgres.redb",
        ] {
            assert!(!is_connection_string(file), "{file}");
        }
        for target in [
            "hub@tls://host:7420",
            "tls://hub@host:7420",
            "postgres@ws://host:80/?a",
        ] {
            assert_eq!(mask(target, target), target);
        }
    }

    #[test]
    fn credentials_are_removed_from_a_quoted_part_of_a_target() {
        let masked = mask(
            "`u:secret@host:1` is not valid",
            "bank@ws://u:secret@host:1",
        );
        assert_eq!(masked, "`<connection string>host:1` is not valid");
    }
}
