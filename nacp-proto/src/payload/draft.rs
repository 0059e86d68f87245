//! A serialized value in a buffer that its thread reuses.

use std::cell::Cell;
use std::fmt;

use castaway::cast;
use serde::Serialize;

use super::{Payload, PayloadError, writer};

/// A thread keeps no buffer of a larger capacity. That one becomes the payload instead.
const MAX_KEPT: usize = 128 << 10;

thread_local! {
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// What [`Payload::new`] would hold, for a caller that copies it elsewhere and so needs no allocation.
#[doc(hidden)]
pub struct Draft(Vec<u8>);

impl Draft {
    /// Fails like [`Payload::new`].
    #[inline]
    pub fn new<T: Serialize + ?Sized>(value: &T) -> Result<Self, PayloadError> {
        // A nested draft finds the cell empty, and so does one in a thread's destructors.
        let mut draft = Self(SPARE.try_with(Cell::take).unwrap_or_default());
        match as_bytes(value) {
            Some(bytes) => writer::write_bytes(&mut draft.0, bytes),
            None => writer::write(&mut draft.0, value)?,
        }
        Ok(draft)
    }

    #[inline]
    pub fn as_cbor(&self) -> &[u8] {
        &self.0
    }

    pub fn to_payload(&self) -> Payload {
        // `Bytes` takes an exact copy without a second allocation.
        Payload::from_scanned(Box::<[u8]>::from(self.as_cbor()).into())
    }

    pub fn into_payload(mut self) -> Payload {
        match self.0.capacity() <= MAX_KEPT {
            true => self.to_payload(),
            false => Payload::from_scanned(std::mem::take(&mut self.0).into()),
        }
    }
}

impl Drop for Draft {
    #[inline]
    fn drop(&mut self) {
        if self.0.capacity() <= MAX_KEPT {
            self.0.clear();
            _ = SPARE.try_with(|spare| spare.set(std::mem::take(&mut self.0)));
        }
    }
}

impl fmt::Debug for Draft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Draft({} bytes)", self.0.len())
    }
}

/// Returns a `Vec<u8>` or a `[u8]`, which serde would write number by number.
#[inline]
pub(super) fn as_bytes<T: ?Sized>(value: &T) -> Option<&[u8]> {
    let vector = cast!(value, &Vec<u8>).map(Vec::as_slice);
    vector.or_else(|value| cast!(value, &[u8])).ok()
}
