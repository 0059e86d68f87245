//! Integers of any size. Beyond 64 bits, CBOR stores them as bytes under tags 2 and 3.

use ciborium_ll::tag::{BIGNEG, BIGPOS};
use num_bigint::{BigInt, Sign};

/// Decimal conversion takes quadratic time, so longer integers are written as `$tag`.
const MAX_BYTES: usize = 512;
/// The length of the longest such integer, with its sign.
const MAX_DIGITS: usize = 1235;

/// Returns the tag and the bytes of a decimal integer.
pub(super) fn from_decimal(digits: &str) -> Option<(u64, Vec<u8>)> {
    let integer: BigInt = (digits.len() <= MAX_DIGITS)
        .then_some(digits)?
        .parse()
        .ok()?;
    let (tag, magnitude) = match integer.sign() {
        Sign::Minus => (BIGNEG, !integer),
        Sign::NoSign | Sign::Plus => (BIGPOS, integer),
    };
    Some((tag, magnitude.to_bytes_be().1))
}

pub(super) fn from_tag(tag: u64, bytes: &[u8]) -> Option<BigInt> {
    let magnitude = || BigInt::from_bytes_be(Sign::Plus, bytes);
    match tag {
        _ if bytes.len() > MAX_BYTES => None,
        BIGPOS => Some(magnitude()),
        BIGNEG => Some(!magnitude()),
        _ => None,
    }
}
