//! The channel between gateways of one network.

use std::fmt;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use nacp_proto::{Encoded, Inbound, Instance, Message};

use super::Driver;

/// Carries messages between gateways that share their apps: give it to `Builder::fabric`.
///
/// It may lose messages, repeat them, and take its time: the apps at both ends repair that. Messages from one gateway to another
/// should keep their order.
pub trait Fabric: Send + Sync + 'static {
    /// A gateway takes part from now on: what others send to it, or to all, goes to `arrivals`. Called once, on the runtime of
    /// the gateway, before anything is sent.
    fn join(&self, gateway: Instance, arrivals: Arrivals);

    /// Takes a message to another gateway, or to all others, without waiting. `false` if it cannot now, and the message is
    /// dropped.
    fn send(&self, from: Instance, to: Option<Instance>, message: Encoded) -> bool;
}

/// Where a [`Fabric`] brings what has come.
#[derive(Clone)]
pub struct Arrivals(Weak<Driver>);

impl Arrivals {
    pub(crate) fn new(driver: &Arc<Driver>) -> Self {
        Self(Arc::downgrade(driver))
    }

    /// The fabric is there, for the first time: the gateway asks the others who is with them.
    pub fn joined(&self) {
        if let Some(driver) = self.0.upgrade() {
            driver.drive(|state, now| state.node().handle_joined(now));
        }
    }

    /// Messages have come, in this order. Bytes that are none are reported and dropped.
    ///
    /// `false` if the gateway has ended, and wants no more.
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
                tracing::warn!(%error, "another gateway has sent what is no message");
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

impl fmt::Debug for Arrivals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Arrivals").finish_non_exhaustive()
    }
}
