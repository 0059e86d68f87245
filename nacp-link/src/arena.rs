//! Shared buffers for small records, which save two allocations per message.

use bytes::BytesMut;
use nacp_proto::{Compact, Encoded};

use crate::ids::LinkKey;

const MAX_CHUNK: usize = 4096;

/// A record keeps its whole chunk alive. So only consecutive records of one link share a chunk, and chunks start small:
/// a link that does not acknowledge cannot pin much more than it is charged for.
#[derive(Debug, Default)]
pub(crate) struct Arena {
    link: LinkKey,
    free: BytesMut,
    chunk_len: usize,
}

impl Arena {
    #[inline]
    pub(crate) fn encode(&mut self, link: LinkKey, message: &Compact<'_>) -> Encoded {
        let len = message.encoded_len();
        if self.link != link || self.free.capacity() < len {
            let grown = if self.link == link {
                MAX_CHUNK.min(2 * self.chunk_len)
            } else {
                0
            };
            (self.link, self.chunk_len) = (link, len.max(grown));
            self.free = BytesMut::with_capacity(self.chunk_len);
        }
        message.encode_into(&mut self.free);
        self.free.split().freeze().into()
    }
}
