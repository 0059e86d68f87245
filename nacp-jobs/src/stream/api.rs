//! The types with which a driver uses streams.

use nacp_link::Undelivered;

use crate::effect::Outcome;
use crate::effect::mailbox::Interrupted;

/// Which streams a job's handler uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Streaming {
    /// Only output, which a caller without streams receives as parts.
    Output,
    /// Input, and perhaps output. A caller without streams is refused.
    Input,
    /// Only output, of which the newest item matters (specification, 17.9). It has room only once the last item is acknowledged.
    /// The handler is interrupted when its reader leaves or the app drains, and must then return.
    Watch,
    /// Only output, which its reader can continue with another request (specification, 17.10). The handler is interrupted as a watch's is.
    Resumable,
}

impl Streaming {
    /// Returns whether the caller opens the job again if it is interrupted, so that nothing has to wait for it.
    pub const fn is_reopenable(self) -> bool {
        matches!(self, Self::Watch | Self::Resumable)
    }
}

/// The state of a stream after [`Endpoint::write_item`](crate::Endpoint::write_item).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Written {
    /// Whether another item may follow at once.
    pub is_writable: bool,
    /// Whether this item has nearly filled a segment, or travels as a part. Until then, a driver may leave the effects for later items to join.
    pub fills_segment: bool,
}

/// Why a stream cannot be read or written.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum StreamFailure {
    /// At the caller: the job has ended without success.
    Job(Box<Outcome>),
    /// At the worker: the handler should stop.
    Interrupted(Interrupted),
    /// The stream is no longer read, or has been closed.
    Closed,
    /// The caller has cut the input short.
    Reset,
    /// The item exceeds the receiver's limit. The stream continues without it.
    #[non_exhaustive]
    TooLarge {
        /// Its size in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
    },
    /// The link cannot carry the stream.
    Undelivered(Undelivered),
    /// The peer has broken this rule.
    Violation(&'static str),
}

pub(super) type Violation = &'static str;
