//! The node's role as a gateway (specification, section 9). [`Fabric`], [`ForeignSenders`], [`Senders`] and [`Watchers`] own its state.

mod fabric;
mod foreign;
mod membership;
mod presence;
mod relay;
mod senders;
mod takeover;
mod watchers;

pub(super) use fabric::Fabric;
pub(super) use foreign::ForeignSenders;
pub(super) use presence::is_watched;
pub(super) use relay::lane_of;
pub(super) use senders::Senders;
pub(super) use watchers::{PROMISE, Watchers};
