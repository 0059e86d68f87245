//! What is kept of a message that is too large: enough to acknowledge it, and to fail its call (specification, 3.2.4).

use bytes::{Bytes, BytesMut};

/// The format of an abridged message: a marker, its first bytes and its last bytes.
pub(crate) struct Abridged;

impl Abridged {
    /// No message begins with it, so that an abridged one can never be decoded as a whole one.
    const MARKER: u8 = 0xff;

    /// The bytes kept of each end. They hold the longest envelope.
    const END: usize = 4 << 10;

    /// Discards all but both ends of the bytes that have arrived. Returns how many that were.
    pub(super) fn shorten(message: &mut BytesMut) -> usize {
        let surplus = message.len().saturating_sub(2 * Self::END);
        if surplus > 0 {
            message.copy_within(Self::END + surplus.., Self::END);
            message.truncate(2 * Self::END);
        }
        surplus
    }

    pub(super) fn encode(shortened: &[u8]) -> Bytes {
        [&[Self::MARKER], shortened].concat().into()
    }

    /// Returns the first and the last bytes. They overlap in a short message.
    pub(crate) fn ends(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
        let kept = bytes.strip_prefix(&[Self::MARKER])?;
        let len = kept.len().min(Self::END);
        Some((kept.get(..len)?, kept.get(kept.len() - len..)?))
    }
}
