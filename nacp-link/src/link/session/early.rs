//! Messages that arrive through a gateway before the app has answered our first introduction (specification, section 9).
//!
//! Release 0.1 uses the ids of a native app but never introduces itself. Only the answer shows whether such a message is
//! valid, or was sent by a native app on a link that we have dropped.

use nacp_proto::{Inbound, Message};

use super::Session;
use crate::Config;

#[derive(Debug, Default)]
pub(super) struct Early {
    messages: Vec<bytes::Bytes>,
    pub(super) bytes: u64,
}

/// Beyond this count, or `relay_max_bytes`, messages stay unacknowledged and the sender retries.
const MAX_MESSAGES: usize = 4096;

impl Session {
    /// Buffers a message if the app has not identified itself yet. Returns whether it did.
    pub(crate) fn buffer_early(&mut self, inbound: &Inbound, config: &Config) -> bool {
        if self.is_identified() {
            return false;
        }
        let early = self.early.get_or_insert_default();
        let fits = early.messages.len() < MAX_MESSAGES && early.bytes < config.relay_max_bytes;
        if fits {
            early.bytes += inbound.bytes.len() as u64;
            early.messages.push(inbound.bytes.clone());
        }
        fits
    }

    /// Empties the buffer. Returns its messages in order if the app turned out to be foreign.
    pub(crate) fn take_early(&mut self) -> Vec<Inbound> {
        let early = self.early.take().map(|early| *early).unwrap_or_default();
        let valid = early.messages.into_iter().filter(|_| self.is_foreign());
        valid
            .filter_map(|bytes| {
                let decoded = Message::decode(&bytes).ok()?;
                Some(Inbound { bytes, decoded })
            })
            .collect()
    }
}
