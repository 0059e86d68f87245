//! Encodes integers wider than 32 bits as floats, so that JavaScript reads numbers rather than
//! `BigInt`s.

use crate::scan::{DOUBLE, Head, Major};

/// JavaScript's `Number.MAX_SAFE_INTEGER`.
pub(super) const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// `info` of an argument of 64 bits.
const WIDE: u8 = 27;

/// Whether the integer with this head goes out as a float.
pub(super) fn becomes_float(head: Head) -> bool {
    // A negative integer's argument is one less than its magnitude.
    let magnitude = head
        .argument
        .saturating_add(u64::from(head.is(Major::Negative)));
    head.info == WIDE && magnitude <= MAX_SAFE_INTEGER
}

/// Writes a float over the integer that lies at `at`. Both take nine bytes.
pub(super) fn write_as_float(cbor: &mut [u8], at: usize) {
    let item = cbor.get_mut(at..).and_then(<[u8]>::first_chunk_mut);
    let Some([first, argument @ ..]): Option<&mut [u8; 9]> = item else {
        return;
    };
    let magnitude = u64::from_be_bytes(*argument);
    let float = if *first == WIDE {
        magnitude as f64
    } else {
        -1.0 - magnitude as f64
    };
    *first = DOUBLE;
    *argument = float.to_be_bytes();
}

/// The integer for which a float on the wire stands: one that needs more than 32 bits.
pub(super) fn read(head: Head) -> Option<i64> {
    let float = head.float().filter(|_| head.info == WIDE)?;
    let integer = float as i64;
    (is_wide(integer) && integer as f64 == float).then_some(integer)
}

/// Whether an integer travels as a float.
pub(super) fn is_wide(integer: i64) -> bool {
    !(-(1 << 32)..1 << 32).contains(&integer) && integer.unsigned_abs() <= MAX_SAFE_INTEGER
}
