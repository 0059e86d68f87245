//! Encodes integers wider than 32 bits as floats, so that JavaScript reads numbers rather than
//! `BigInt`s.

use crate::scan::Head;
use crate::write;

/// JavaScript's `Number.MAX_SAFE_INTEGER`.
pub(super) const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// `info` of an argument of 64 bits.
const WIDE: u8 = 27;

/// Writes the integer that has this major type and argument.
#[inline]
pub(super) fn write(out: &mut Vec<u8>, major: u8, argument: u64) {
    // A negative integer's argument is one less than its magnitude.
    let is_negative = major == write::NEGATIVE;
    if argument <= u32::MAX.into() || argument > MAX_SAFE_INTEGER - u64::from(is_negative) {
        write::head(out, major, argument);
    } else if is_negative {
        write::float(out, -1.0 - argument as f64);
    } else {
        write::float(out, argument as f64);
    }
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
