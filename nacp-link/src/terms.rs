use std::any::Any;
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Instant;

use nacp_proto::{AppId, Text};

use crate::{Role, User};

/// What a policy adds to an admission, for [`Node::handle_admitted`](crate::Node::handle_admitted).
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Terms {
    /// The user or account that the app acts for. A link never changes its principal: it is dropped first.
    pub principal: Option<Text>,
    /// When the app's connection is closed. Behind a gateway, it is checked only at admission.
    pub expiry: Option<Instant>,
    /// What [`Node::policy_value`](crate::Node::policy_value) returns for the app's requests.
    pub value: Option<PolicyValue>,
    /// Whether the policy has checked that the app id belongs to the principal, so that the node may address it.
    pub is_id_verified: bool,
    /// The role of an app without a principal.
    #[doc(hidden)]
    pub role: Role,
    /// The owner with which the app shares its jobs and keys, such as the prefix whose credential it has shown.
    #[doc(hidden)]
    pub owner: Option<AppId>,
    /// What the node makes of all this. `None` if the app has not been admitted.
    pub(crate) user: Option<User>,
    /// The user that the app's gateway has named.
    pub(crate) sender: Option<Box<User>>,
}

impl Terms {
    pub(crate) fn has_expired(&self, now: Instant) -> bool {
        self.expiry.is_some_and(|expiry| expiry <= now)
    }
}

/// A value that a policy passes to handlers. Clones share it, and `Debug` omits it.
#[derive(Clone)]
pub struct PolicyValue(Arc<dyn Any + Send + Sync>);

impl PolicyValue {
    /// Erases the type of a value.
    pub fn new(value: impl Any + Send + Sync) -> Self {
        Self(Arc::new(value))
    }

    /// Returns the value if it has this type.
    pub fn get<T: Any>(&self) -> Option<&T> {
        self.0.downcast_ref()
    }
}

// The state machines only carry it, so they cannot observe a broken invariant.
impl UnwindSafe for PolicyValue {}
impl RefUnwindSafe for PolicyValue {}

impl fmt::Debug for PolicyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PolicyValue").finish_non_exhaustive()
    }
}
