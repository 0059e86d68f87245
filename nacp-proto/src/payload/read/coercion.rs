//! The last resort: presents an item as it would have arrived had JavaScript sent it as JSON (specification, 3.1.10).
//!
//! An integer is rounded to a float, a whole double is an integer, a key spells a float, and a date is its ISO text. This runs only
//! after every other pass has failed, so it changes no value that decodes without it.

use super::iso_date;
use super::number::Number;
use super::scalar::Scalar;
use super::translation::Translation;
use super::{Pass, PayloadReadError, Reader, Result, items};
use crate::payload::EpochMillis;
use crate::payload::wide_integer::{self, MAX_SAFE_INTEGER};
use crate::scan::{DOUBLE, Major, Scanner};

// The first byte of each kind of item.
const WIDE_NEGATIVE: u8 = 0x3b;
const DATE: u8 = 0xc1;
const BIGNUM: u8 = 0xc2;
const NEGATIVE_BIGNUM: u8 = 0xc3;

/// An `f32` holds every integer below this.
const EXACT_IN_F32: u64 = 1 << 24;

/// What [serde's buffer](super::buffered) gets for a date. The visitors behind it cannot be told apart, so all get the same.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coercion {
    DatesAsText,
    DatesAsMillis,
}

/// Returns whether a payload has an item that coercion could change.
pub(super) fn applies_to(cbor: &[u8]) -> bool {
    let mut applies = false;
    items::walk(Scanner::new(cbor), &mut |item| {
        let bytes = cbor.get(item.at..).unwrap_or_default();
        let is_integer = item.head.is(Major::Unsigned) || item.head.is(Major::Negative);
        applies |= matches!(bytes, [DATE | BIGNUM | NEGATIVE_BIGNUM, ..])
            || (is_integer && item.head.argument >= EXACT_IN_F32)
            || whole_double(&mut Scanner::new(bytes)).is_some()
            || (item.is_key && quoted_float(item.text).is_some());
    });
    applies
}

impl<'de> Reader<'de> {
    fn coercion(&self) -> Option<Coercion> {
        self.adaptations?.coercion
    }

    /// Consumes the next item if `visitor`, which has asked for any value, needs it as JSON has it.
    pub(super) fn coerce_any(
        &mut self,
        visitor: &str,
        is_buffer: bool,
    ) -> Option<Translation<'de>> {
        let (known, coercion) = (self.adaptations?, self.coercion()?);
        if !is_buffer && !known.refuses_scalars(visitor) {
            return None;
        }
        if !self.is_at_date() {
            let number = self
                .take(whole_double)
                .or_else(|| self.take(beyond_64_bits));
            return number.map(Translation::Scalar);
        }
        if is_buffer && coercion == Coercion::DatesAsMillis {
            return None;
        }
        let text = self.coerce_text()?;
        known.has_spelled_date.set(true);
        Some(Translation::Text(text))
    }

    /// Consumes a date, for a visitor that has asked for a string.
    pub(super) fn coerce_text(&mut self) -> Option<String> {
        self.coercion().filter(|_| self.is_at_date())?;
        let mut ahead = Self::new(self.scanner.clone(), Pass::Binary);
        let EpochMillis(millis) = ahead.try_binary()?;
        let text = iso_date::format(millis)?;
        self.scanner = ahead.scanner;
        Some(text)
    }

    #[inline]
    pub(super) fn is_at_date(&self) -> bool {
        matches!(self.scanner.rest(), [DATE, ..])
    }

    /// Consumes a key that spells a number, for a visitor that has asked for a float.
    pub(super) fn coerce_float_key(&mut self) -> Option<Number> {
        self.coercion().filter(|_| self.is_at_string_key())?;
        self.take(|scanner| quoted_float(scanner.take_short_text()?))
            .map(Number::Float)
    }

    /// Rounds a number that the requested float cannot hold exactly.
    #[cold]
    pub(super) fn coerce_float<T>(
        &self,
        number: Number,
        round: fn(Number) -> Option<T>,
    ) -> Result<T> {
        let rounded = self.coercion().and_then(|_| round(number));
        rounded.ok_or(PayloadReadError::TooWide)
    }
}

/// Reads an integer that is a double without being wide, as -0 and -2^32 are in JavaScript.
fn whole_double(scanner: &mut Scanner<'_>) -> Option<Scalar> {
    let is_double = matches!(scanner.rest(), [DOUBLE, ..]);
    let head = scanner.head().ok().filter(|_| is_double)?;
    let float = head
        .float()
        .filter(|_| wide_integer::read(head).is_none())?;
    let is_whole = float.fract() == 0.0 && float.abs() <= MAX_SAFE_INTEGER as f64;
    is_whole.then(|| Scalar::integer(float as i128))?
}

/// Reads an integer for which serde's buffer has no type, as the float that `serde_json` makes of it.
fn beyond_64_bits(scanner: &mut Scanner<'_>) -> Option<Scalar> {
    if !matches!(
        scanner.rest(),
        [WIDE_NEGATIVE | BIGNUM | NEGATIVE_BIGNUM, ..]
    ) {
        return None;
    }
    let number = Number::read(scanner, &"an integer").ok()?;
    let fits = number
        .signed(&"an integer")
        .is_ok_and(|it| Scalar::integer(it).is_some());
    number.nearest_f64().filter(|_| !fits).map(Scalar::Float)
}

fn quoted_float(key: &[u8]) -> Option<f64> {
    let text = str::from_utf8(key).ok()?;
    let float: f64 = text.parse().ok()?;
    (float.is_finite() && !text.starts_with(['+', '.'])).then_some(float)
}
