//! Outgoing connections (specification, section 4.1).
//!
//! [`connecting`] makes the attempts and reconnects, [`forever`] keeps a target online without end, and the [`dialler`] holds their state.

pub(crate) mod connecting;
pub(crate) mod dialler;
pub(crate) mod error;
mod forever;
mod login;
pub(crate) mod reconnect;
