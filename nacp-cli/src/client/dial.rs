//! Resolves a target from arguments, environment and configuration, and manages the link to it.

mod diagnosis;
mod plan;
mod seen;
mod session;
mod stranger;

#[cfg(feature = "server")]
pub(crate) use plan::DefaultId;
pub(crate) use plan::{CONNECT_TIMEOUT, Plan, wait_until};
pub(crate) use seen::Seen;
pub(crate) use session::{Session, not_subscribed, part};
