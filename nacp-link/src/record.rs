use std::time::Instant;

use nacp_proto::{Encoded, MessageId, MessageType};
use nacp_queue::Rank;

use crate::Token;
use crate::sharing::Share;

/// One outgoing message, encoded once: a replay sends the same bytes again.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) id: MessageId,
    pub(crate) message_type: MessageType,
    pub(crate) rank: Rank,
    pub(crate) encoded: Encoded,
    /// How many events it carries. Progress updates do not count.
    pub(crate) events: u16,
    /// Who waits for its ACK, or for a notify its acceptance.
    pub(crate) token: Option<Token>,
    /// The link's epoch in which it was queued.
    pub(crate) epoch: u32,
    /// When it was last submitted, if ever.
    pub(crate) submitted_at: Option<Instant>,
    /// Whether the caller has abandoned it, so that it is not replayed.
    pub(crate) is_cancelled: bool,
    pub(crate) repeat: Repeat,
    /// Whether it is a request that a notice of its abandonment may overtake.
    pub(crate) repeats_notice: bool,
    /// Keeps a large payload charged while other links hold it too.
    pub(crate) _share: Option<Box<Share>>,
}

/// Whether a record may be replayed to a new instance of the app.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    Always,
    /// Its key keeps it from running twice, unless it has gone to a foreign app.
    UnderKey,
    Never,
}

impl Record {
    /// Returns whether it may have run already, and so must not reach another session of the app.
    pub(crate) const fn is_spent(&self) -> bool {
        self.submitted_at.is_some() && matches!(self.repeat, Repeat::Never)
    }

    /// Returns whether an app may handle it twice without harm.
    pub(crate) fn is_idempotent(&self) -> bool {
        self.message_type == MessageType::Response
            || (self.message_type == MessageType::Request && self.repeat == Repeat::Always)
    }
}

impl nacp_queue::Record for Record {
    fn bytes(&self) -> u64 {
        self.encoded.len() as u64
    }

    fn rank(&self) -> Rank {
        self.rank
    }
}
