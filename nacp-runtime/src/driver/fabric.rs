//! The channel between gateways of one network.

use std::sync::Weak;

use bytes::Bytes;
use nacp_proto::{Encoded, Inbound, Instance, Message};

use super::Driver;

/// The message transport between the gateways of a cluster. Pass it to `Builder::fabric`.
///
/// It may lose, duplicate or delay messages, since apps retransmit and deduplicate end to end. It
/// should preserve the order between any two gateways.
#[doc(alias("cluster", "backplane"))]
pub trait Fabric: Send + Sync + 'static {
    /// Starts delivering this gateway's messages and all broadcasts to `arrivals`. Called once, on
    /// the gateway's runtime, before any send.
    fn join(&self, gateway: Instance, arrivals: Arrivals);

    /// Sends a message to one gateway, or with `None` to all others. Must not block. Returns
    /// `false` if the message was dropped.
    fn send(&self, from: Instance, to: Option<Instance>, message: Encoded) -> bool;
}

/// The inbox into which a [`Fabric`] delivers a gateway's messages.
#[doc(alias = "inbox")]
#[derive(Debug, Clone)]
pub struct Arrivals(pub(super) Weak<Driver>);

impl Arrivals {
    /// Reports the fabric's first connection. The gateway then requests the other gateways'
    /// members.
    pub fn joined(&self) {
        if let Some(driver) = self.0.upgrade() {
            driver.drive(|state, now| state.node().handle_joined(now));
        }
    }

    /// Delivers messages in order. Malformed ones are logged and dropped.
    ///
    /// Returns `false` once the gateway has terminated.
    pub fn take(&self, messages: impl IntoIterator<Item = Bytes>) -> bool {
        let Some(driver) = self
            .0
            .upgrade()
            .filter(|driver| !driver.ended.is_cancelled())
        else {
            return false;
        };
        let read = |bytes: Bytes| match Message::decode(&bytes) {
            Ok(decoded) => Some(Inbound { bytes, decoded }),
            Err(error) => {
                tracing::warn!(%error, "dropping a malformed message from another gateway");
                None
            }
        };
        let messages: Vec<_> = messages.into_iter().filter_map(read).collect();
        driver.drive(|state, now| {
            for message in messages {
                state.node().handle_carried(now, message);
            }
        });
        true
    }
}
