use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};

/// The buffer of the last large message, for the next one: fresh pages cost more than what is read into them.
#[derive(Debug)]
pub(super) struct Spare {
    /// Reusable only after the receiver has dropped the message.
    message: Bytes,
    pages: usize,
    pub(super) until: Instant,
}

impl Spare {
    /// The shortest message whose buffer is kept, in bytes.
    const MIN: usize = 1 << 20;

    /// How long it is kept without another large message.
    const KEPT: Duration = Duration::from_secs(1);

    /// Keeps the buffer of a message that came at `now`, if it is large. `pages` is how much of the buffer has ever
    /// been written to, in bytes.
    pub(super) fn of(message: &Bytes, pages: usize, now: Instant) -> Option<Self> {
        let until = now.checked_add(Self::KEPT)?;
        (message.len() >= Self::MIN).then(|| Self {
            message: message.clone(),
            pages,
            until,
        })
    }

    /// Returns whether the message would fill at least half of the buffer, so that a small message
    /// cannot pin a large one.
    pub(super) const fn suits(&self, total_size: u32) -> bool {
        total_size as usize >= self.pages / 2
    }

    /// Returns the bytes held, which is zero while the message is still in use.
    pub(super) fn held(&self) -> usize {
        if self.message.is_unique() {
            self.pages
        } else {
            0
        }
    }

    /// The empty buffer, and what [`held`](Self::held) said of it; `None` if it is still in use.
    pub(super) fn into_buffer(self) -> Option<(BytesMut, usize)> {
        let mut buffer = self.message.try_into_mut().ok()?;
        buffer.clear();
        Some((buffer, self.pages))
    }
}
