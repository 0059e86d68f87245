//! Messages that arrive through a gateway before the app has answered our first introduction (specification, section 9).
//!
//! Release 0.1 uses the ids of a native app but never introduces itself. Only the answer shows whether such a message is
//! valid, or was sent by a native app on a link that we have dropped.

use nacp_proto::{Decoded, Inbound, Message};

use crate::link::Link;
use crate::out::Out;

#[derive(Debug, Default)]
pub(super) struct Early {
    messages: Vec<bytes::Bytes>,
    pub(super) bytes: u64,
}

/// Beyond this count, or `relay_max_bytes`, messages stay unacknowledged and the sender retries.
const MAX_MESSAGES: usize = 4096;

impl Link {
    /// Buffers a message if the app has not identified itself yet.
    pub(crate) fn buffer_early(&mut self, inbound: &Inbound, out: &mut Out) {
        let has_room = self.early.messages.len() < MAX_MESSAGES
            && self.early.bytes < self.config.relay_max_bytes;
        if has_room && !self.is_known() {
            self.early.bytes += inbound.bytes.len() as u64;
            self.early.messages.push(inbound.bytes.clone());
            out.touch(self.key);
        }
    }

    /// Empties the buffer. Returns its messages in order if the app turned out to be foreign.
    pub(crate) fn take_early(&mut self) -> Vec<Decoded> {
        let early = std::mem::take(&mut self.early);
        let valid = early.messages.iter().filter(|_| self.is_foreign());
        valid
            .filter_map(|bytes| Message::decode(bytes).ok())
            .collect()
    }
}
