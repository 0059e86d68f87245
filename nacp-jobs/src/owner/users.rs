//! How a job records the user that it belongs to (specification, 20.2.4).

use nacp_link::UserId;
use nacp_proto::{AppId, Text};

/// The scope of `private_keys` is an app id, which its app chooses, and which may be any shorter string. So no app can store a job for
/// a user before isolation is switched on, or read a user's after it is switched off.
const SCOPE_BYTES: usize = AppId::MAX_BYTES + 1;

pub(crate) fn scope_of(user: &UserId) -> Text {
    let padding = ".".repeat(AppId::MAX_BYTES - user.as_str().len());
    Text::format(format_args!("{}|{padding}", user.as_str()))
}

/// Returns the user whose scope this is.
pub(crate) fn owner_of(scope: Option<&Text>) -> Option<UserId> {
    let padded = scope.filter(|scope| scope.len() == SCOPE_BYTES)?;
    padded.trim_end_matches('.').strip_suffix('|')?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scope_names_its_user_and_is_no_app_id() {
        for name in [
            "user:ann",
            "a",
            "a|",
            "a|..",
            "...",
            "user:é",
            &"x".repeat(255),
        ] {
            let scope = scope_of(&name.parse().unwrap());
            assert_eq!(owner_of(Some(&scope)).unwrap().as_str(), name);
            assert_eq!(scope.len(), 256);
            assert_eq!(owner_of(Some(&name.into())), None);
        }
    }
}
