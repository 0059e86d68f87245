//! How many bytes a link may leave unacknowledged behind a gateway (specification, 9.2.10).
//!
//! A gateway drops what it cannot buffer, and only an ACK timeout repairs that. So one with small limits announces them.

use std::num::NonZeroU32;

use bytes::Bytes;
use nacp_proto::Payload;
use serde::{Deserialize, Serialize};

use crate::Config;
use crate::extra_keys::{extend, register_keys};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RelayWindow(NonZeroU32);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Keys {
    relay_window: u64,
}

impl RelayWindow {
    /// That of a gateway which announces none.
    pub(crate) const DEFAULT: Self = Self(NonZeroU32::new(4 << 20).unwrap());

    fn new(bytes: u64) -> Self {
        // Segments must fit it, and smaller ones would be mostly headers.
        let bytes = bytes.clamp(1 << 10, Self::DEFAULT.bytes());
        NonZeroU32::new(bytes as u32).map_or(Self::DEFAULT, Self)
    }

    pub(crate) const fn bytes(self) -> u64 {
        self.0.get() as u64
    }

    /// Adds this node's window to a register or its response. Returns `None` if there is nothing to announce.
    pub(crate) fn announce(config: &Config, payload: impl FnOnce() -> Payload) -> Option<Payload> {
        // Notifies may take half of the buffer. Relaying stops at 6/16 of the memory, so that leaves room for several senders.
        let window = Self::new((config.relay_max_bytes / 2).min(config.memory_limit() / 16));
        let relay_window = window.bytes();
        (config.is_gateway && window != Self::DEFAULT)
            .then(|| extend(&payload(), &Keys { relay_window }))?
    }

    pub(crate) fn of_response(payload: &Payload) -> Self {
        Self::of(payload.decode().ok())
    }

    /// Reads an encoded register.
    pub(crate) fn of_register(message: Bytes) -> Self {
        Self::of(register_keys(message))
    }

    fn of(keys: Option<Keys>) -> Self {
        keys.map_or(Self::DEFAULT, |keys| Self::new(keys.relay_window))
    }
}
