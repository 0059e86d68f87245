//! Incoming connections, and who may have one (specification, section 10).
//!
//! [`accept`] asks the [`policy`](crate::policy), [`refusals`] slows guessing down, and [`revoke`] applies a change to those that were admitted.

pub(crate) mod accept;
pub(crate) mod exposure;
pub(crate) mod refusals;
mod revoke;
