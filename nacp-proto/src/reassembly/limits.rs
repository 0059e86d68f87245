use std::time::Duration;

use crate::frame::MAX_UNREGISTERED;

/// The per-connection limits of a [`Reassembler`](super::Reassembler) (specification, section 2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReassemblyLimits {
    pub(super) max_message_bytes: u64,
    pub(super) max_unregistered_bytes: u64,
    pub(super) max_messages: usize,
    pub(super) timeout: Duration,
}

impl ReassemblyLimits {
    /// Sets the maximum message size in bytes. Default 1 GiB.
    ///
    /// The first frame of a larger message is an error. Values above the protocol's maximum of
    /// 2^32-1 have no further effect.
    #[must_use]
    pub const fn max_message_bytes(self, bytes: u64) -> Self {
        Self {
            max_message_bytes: bytes,
            ..self
        }
    }

    /// Limits both buffered bytes and message size until the peer has registered. Default 1 MiB.
    ///
    /// The limit applies to bytes received, not to declared sizes.
    /// [`FrameDecoder::handle_registered`](crate::FrameDecoder::handle_registered) lifts it.
    #[must_use]
    pub const fn max_unregistered_bytes(self, bytes: u64) -> Self {
        Self {
            max_unregistered_bytes: bytes,
            ..self
        }
    }

    /// Limits the number of concurrent partial messages. Default 64.
    ///
    /// A message in one frame does not count. With zero, every message must be one frame.
    #[must_use]
    pub const fn max_messages(self, count: usize) -> Self {
        Self {
            max_messages: count,
            ..self
        }
    }

    /// Sets how long a partial message may go without new data. Default 30 s.
    ///
    /// [`Duration::MAX`] disables the timeout.
    #[must_use]
    pub const fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }
}

impl Default for ReassemblyLimits {
    fn default() -> Self {
        Self {
            max_message_bytes: 1 << 30,
            max_unregistered_bytes: MAX_UNREGISTERED,
            max_messages: 64,
            timeout: Duration::from_secs(30),
        }
    }
}
