use std::fmt;

use nacp_proto::{AppId, AppIdError};

/// Sets principals apart from app ids.
const PREFIX: &str = "user:";

/// Who a caller is, at an app that isolates its users: `user:ann` for the principal `ann`, and the app id if there is no principal.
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
