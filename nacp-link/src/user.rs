use std::fmt;

use nacp_proto::{AppId, AppIdError};
use serde::{Deserialize, Serialize};

/// Sets principals apart from app ids.
const PREFIX: &str = "user:";

/// An id that ends in so many hex digits is taken to be random.
const RANDOM_DIGITS: usize = 12;

/// A verified user: `user:ann` for the principal `ann`, and the app id if there is no principal.
///
/// Permissions are asked about this name. An app without a principal is refused if its id begins with `user:`, so no app id can pass
/// for a principal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UserId(AppId);

impl UserId {
    /// Returns the user with this principal.
    ///
    /// # Errors
    ///
    /// Fails if the principal has more than 250 bytes.
    pub fn of_principal(principal: &str) -> Result<Self, AppIdError> {
        AppId::new(format!("{PREFIX}{principal}")).map(Self)
    }

    /// Returns the user of an app without a principal, unless that app's id is reserved for a principal.
    pub fn of_app(app: &AppId) -> Option<Self> {
        (!app.as_str().starts_with(PREFIX)).then(|| Self(app.clone()))
    }

    /// Reverses [`as_app_id`](Self::as_app_id).
    #[doc(hidden)]
    pub const fn from_name(name: AppId) -> Self {
        Self(name)
    }

    /// Returns the principal as the policy has given it, or `None` if the user is an app id.
    pub fn principal(&self) -> Option<&str> {
        self.as_str().strip_prefix(PREFIX)
    }

    /// Returns the whole name, which is unique among principals and app ids. Store this to record an owner.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Returns the name in the form that [`Rights`](crate::Rights) and [`Grants`](crate::Grants) use.
    pub const fn as_app_id(&self) -> &AppId {
        &self.0
    }
}

/// Reads what [`as_str`](Self::as_str) has returned.
impl std::str::FromStr for UserId {
    type Err = AppIdError;

    fn from_str(name: &str) -> Result<Self, AppIdError> {
        AppId::new(name).map(Self)
    }
}

/// Escapes control characters.
impl fmt::Display for UserId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// What is known of a caller (specification, 20.1.1).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[expect(clippy::exhaustive_enums, reason = "the three roles on the wire")]
pub enum Role {
    /// It is on this machine, and the app has no policy.
    Local,
    /// A policy or a gateway has admitted it, or it was dialled.
    #[default]
    Verified,
    /// Nothing is known of it.
    Stranger,
}

/// The user of a link, which never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct User {
    pub(crate) role: Role,
    /// The app id, unless it has a principal.
    pub(crate) name: AppId,
    /// Set if it shares its jobs and keys with others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<AppId>,
    /// Whether what is sent to the link's app id is meant for this user (specification, 20.1.7).
    pub(crate) is_addressable: bool,
    /// Whether it has a principal, and a policy has verified its app id too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_id_verified: bool,
    /// Whether it is a web page or an HTTP client.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_web: bool,
}

impl User {
    pub(crate) fn of_app(role: Role, app: &AppId) -> Self {
        Self {
            role,
            name: app.clone(),
            owner: None,
            is_addressable: true,
            is_id_verified: false,
            is_web: false,
        }
    }

    pub(crate) fn of_principal(
        principal: &str,
        app: &AppId,
        is_id_verified: bool,
    ) -> Result<Self, AppIdError> {
        let id = app.as_str();
        let digits = id.bytes().rev().take_while(u8::is_ascii_hexdigit).count();
        // Only directly, so that `org` has no claim to the ids of `org/ann`.
        let is_under_name = id.rsplit_once('/').map_or(id, |(parent, _)| parent) == principal;
        Ok(Self {
            is_addressable: is_id_verified || is_under_name || digits >= RANDOM_DIGITS,
            is_id_verified,
            ..Self::of_app(Role::Verified, &UserId::of_principal(principal)?.0)
        })
    }

    /// Returns how far it is known.
    pub const fn role(&self) -> Role {
        self.role
    }

    /// Returns it if it is verified.
    pub fn id(&self) -> Option<UserId> {
        (self.role == Role::Verified).then(|| UserId(self.name.clone()))
    }

    /// Returns whether it is verified as a principal, and not as an app id.
    pub fn has_principal(&self) -> bool {
        self.role == Role::Verified && self.name.as_str().starts_with(PREFIX)
    }

    /// Returns the name that the rights are asked about. An id that is merely claimed must not get a principal's rights.
    pub fn subject(&self) -> &AppId {
        static NOBODY: AppId = AppId::any();
        match self.role != Role::Verified && self.name.as_str().starts_with(PREFIX) {
            true => &NOBODY,
            false => &self.name,
        }
    }
}

/// The payload of a sender notice (specification, 20.4.1).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Notice {
    pub(crate) app: AppId,
    pub(crate) user: User,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_addressable_if_it_is_random_under_the_principal_or_verified() {
        for (app, is_verified, is_addressable) in [
            ("anns-phone", false, false),
            ("anns-phone", true, true),
            ("ann", false, true),
            ("ann/phone", false, true),
            ("anna/phone", false, false),
            ("ann/bob/phone", false, false),
            ("tab-0123456789ab", false, true),
            ("tab-0123456789a", false, false),
        ] {
            let user = User::of_principal("ann", &app.parse().unwrap(), is_verified).unwrap();
            assert_eq!(user.is_addressable, is_addressable, "{app}");
        }
    }
}
