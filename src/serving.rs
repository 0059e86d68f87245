//! Handlers that are registered one at a time.
//!
//! Prefer a [service](mod@crate::service), except for a single function, or for names that are known only at run time.
//! [`IntoAbility`] and [`IntoJob`] list the signatures that a closure may have.

pub use crate::closures::{IntoAbility, IntoJob, IntoTypedJob, With};
pub use crate::contract::Ability;
pub use crate::handler::{AbilityHandler, JobHandler};
pub use crate::handlers::DuplicateHandler;
#[cfg(feature = "schema")]
pub use crate::schema::{WithSchema, with_schema};
