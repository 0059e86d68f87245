use thiserror::Error;

use crate::load::Load;

/// The count and byte limits of a part of an [`Outbox`](crate::Outbox).
///
/// ```
/// use nacp_queue::{Caps, CapsError};
///
/// let caps = Caps::new(1024, 4 << 30)?;
/// assert_eq!((caps.count(), caps.bytes()), (1024, 4 << 30));
/// assert_eq!(Caps::new(0, 1), Err(CapsError::ZeroCount));
/// assert_eq!(Caps::new(usize::MAX, u64::MAX), Ok(Caps::NONE));
/// # Ok::<(), CapsError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caps {
    count: usize,
    bytes: u64,
}

impl Caps {
    /// No caps: [`usize::MAX`] records and [`u64::MAX`] bytes.
    pub const NONE: Self = Self {
        count: usize::MAX,
        bytes: u64::MAX,
    };

    /// Caps of `count` records and `bytes` bytes.
    ///
    /// # Errors
    ///
    /// Returns an error that names the option if a cap is zero.
    pub const fn new(count: usize, bytes: u64) -> Result<Self, CapsError> {
        if count == 0 {
            return Err(CapsError::ZeroCount);
        }
        if bytes == 0 {
            return Err(CapsError::ZeroBytes);
        }
        Ok(Self { count, bytes })
    }

    /// Returns the maximum number of records.
    #[must_use]
    pub const fn count(self) -> usize {
        self.count
    }

    /// Returns the maximum number of bytes.
    #[must_use]
    pub const fn bytes(self) -> u64 {
        self.bytes
    }

    /// Whether `used` is within these caps. One record that is alone always is.
    pub(crate) fn hold(self, used: Load) -> bool {
        used.count <= 1 || (used.count <= self.count && used.bytes <= self.bytes)
    }

    /// What may be held when a record arrives in the place of others: a cap that is already exceeded
    /// is raised to the current load, and the other cap stays as it is.
    pub(crate) fn or_no_more_than(self, used: Load) -> Self {
        if self.hold(used) {
            return self;
        }
        Self {
            count: self.count.max(used.count),
            bytes: self.bytes.max(used.bytes),
        }
    }
}

/// Why caps were refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CapsError {
    /// The cap on records is zero.
    #[error("queue_max_count must be at least 1")]
    ZeroCount,
    /// The cap on bytes is zero.
    #[error("queue_max_bytes must be at least 1")]
    ZeroBytes,
}
