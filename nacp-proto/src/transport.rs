//! The types shared by a node and its transports.

use bytes::Bytes;

use crate::Decoded;

/// A connection's send priority (specification, section 7).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(clippy::exhaustive_enums, reason = "the specification has these two")]
pub enum Lane {
    /// Small, urgent messages. They overtake bulk traffic, even between the frames of a message.
    Control,
    /// All other messages, in FIFO order.
    Bulk,
}

/// How to close a connection, from most to least graceful.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(clippy::exhaustive_enums, reason = "a transport must know them all")]
pub enum Close {
    /// Write what is queued, then shut down writing.
    Flush,
    /// Write what is queued and shut down writing, then discard input until the peer closes, for at
    /// most 1 s.
    Refuse,
    /// Reset the connection, discarding queued messages and the operating system's send buffer.
    Abort,
}

/// The cumulative number of messages that a connection has fully written to the operating system.
/// This does not imply that the peer has received them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(clippy::exhaustive_structs, reason = "one number for each lane")]
pub struct Accepted {
    /// Messages in the control lane.
    pub control: u64,
    /// Messages in the bulk lane.
    pub bulk: u64,
}

impl Accepted {
    /// Increments a lane's count.
    #[inline]
    pub const fn count(&mut self, lane: Lane) {
        match lane {
            Lane::Control => self.control += 1,
            Lane::Bulk => self.bulk += 1,
        }
    }
}

/// A received message, with its original bytes for relaying.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::exhaustive_structs, reason = "the bytes and what they say")]
pub struct Inbound {
    /// The message's bytes.
    pub bytes: Bytes,
    /// The decoded message.
    pub decoded: Decoded,
}
