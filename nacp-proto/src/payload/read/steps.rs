//! The steps of reading that do not depend on the visitor. They are here so that they are not compiled for each type.

use std::borrow::Cow;
use std::str::FromStr;

use serde::de::{self, Expected};

use super::error::unexpected;
use super::number::Number;
use super::scalar::Scalar;
use super::translation::Key;
use super::{Pass, PayloadReadError, Reader, Result};
use crate::payload::wide_integer;
use crate::scan::{Head, MAX_DEPTH, Major, UNDEFINED};
use crate::write::NULL;

/// The start of an item that can be read as a sequence.
pub(super) enum Sequence<'de> {
    Array(Head),
    /// The content of a byte string, and its innermost tag.
    Bytes(Cow<'de, [u8]>, Option<u64>),
}

impl<'de> Reader<'de> {
    #[inline]
    pub(super) fn is_at_key(&self) -> bool {
        self.key_at == self.scanner.at() && self.key_at != 0
    }

    /// Returns whether the next item is a map key in the readable form, where every key is a string.
    #[inline]
    pub(super) fn is_at_string_key(&self) -> bool {
        self.pass == Pass::Readable
            && self.is_at_key()
            && self.peek().is_ok_and(|head| head.is(Major::Text))
    }

    fn parse_key<T: FromStr>(&mut self, expected: &dyn Expected) -> Result<T> {
        let key = self.string()?;
        let parsed = str::from_utf8(&key).ok().and_then(|key| key.parse().ok());
        parsed.ok_or_else(|| de::Error::invalid_value(de::Unexpected::Other("map key"), expected))
    }

    fn string(&mut self) -> Result<Cow<'de, [u8]>> {
        let head = self.scanner.head()?;
        Ok(self.scanner.string(head)?)
    }

    /// The next head that is no tag.
    #[inline]
    pub(super) fn head(&mut self) -> Result<Head> {
        loop {
            let head = self.scanner.head()?;
            if !head.is(Major::Tag) {
                return Ok(head);
            }
        }
    }

    /// The next head, which stays where it is.
    pub(super) fn peek(&self) -> Result<Head> {
        Ok(self.scanner.clone().head()?)
    }

    fn number(&mut self, expected: &dyn Expected) -> Result<Number> {
        Number::read(&mut self.scanner, expected)
    }

    #[inline]
    pub(super) fn unsigned<T: TryFrom<u128> + From<u8> + FromStr>(
        &mut self,
        expected: &dyn Expected,
    ) -> Result<T> {
        match self.scanner.take_small_unsigned() {
            Some(small) => Ok(small.into()),
            None => self.other_unsigned(expected),
        }
    }

    fn other_unsigned<T: TryFrom<u128> + FromStr>(&mut self, expected: &dyn Expected) -> Result<T> {
        let value = match self.scanner.take_medium_unsigned() {
            Some(value) => value.into(),
            None if self.is_at_string_key() => return self.parse_key(expected),
            None => self.u128(expected)?,
        };
        T::try_from(value).map_err(|_| PayloadReadError::TooWide)
    }

    fn u128(&mut self, expected: &dyn Expected) -> Result<u128> {
        let wide = self.take(|it| wide_integer::read(it.head().ok()?)?.try_into().ok());
        wide.map_or_else(|| self.number(expected)?.unsigned(expected), Ok)
    }

    /// Reads a number that is most likely a float.
    #[inline]
    fn float(&mut self, expected: &dyn Expected) -> Result<Number> {
        let mut ahead = self.scanner.clone();
        let head = ahead.head()?;
        let number = match head.float() {
            Some(float) => Number::Float(float),
            None if head.is(Major::Unsigned) => Number::Positive(head.argument.into()),
            None if head.is(Major::Negative) => Number::negative(head.argument),
            None => return self.other_float(expected),
        };
        self.scanner = ahead;
        Ok(number)
    }

    fn other_float(&mut self, expected: &dyn Expected) -> Result<Number> {
        self.coerce_float_key()
            .map_or_else(|| self.number(expected), Ok)
    }

    pub(super) fn f32(&mut self, expected: &dyn Expected) -> Result<f32> {
        let number = self.float(expected)?;
        number
            .f32()
            .or_else(|_| self.coerce_float(number, Number::nearest_f32))
    }

    #[inline]
    pub(super) fn f64(&mut self, expected: &dyn Expected) -> Result<f64> {
        match self.scanner.take_double() {
            Some(float) => Ok(float),
            None => self.other_f64(expected),
        }
    }

    fn other_f64(&mut self, expected: &dyn Expected) -> Result<f64> {
        let number = self.float(expected)?;
        number
            .f64()
            .or_else(|_| self.coerce_float(number, Number::nearest_f64))
    }

    pub(super) fn signed<T: TryFrom<i128> + FromStr>(
        &mut self,
        expected: &dyn Expected,
    ) -> Result<T> {
        if self.is_at_string_key() {
            return self.parse_key(expected);
        }
        T::try_from(self.i128(expected)?).map_err(|_| PayloadReadError::TooWide)
    }

    fn i128(&mut self, expected: &dyn Expected) -> Result<i128> {
        let wide = self.take(|it| Some(wide_integer::read(it.head().ok()?)?.into()));
        wide.map_or_else(|| self.number(expected)?.signed(expected), Ok)
    }

    /// Reads a string of less than 256 bytes, if one is next.
    #[inline]
    pub(super) fn short_text(&mut self) -> Option<Result<&'de str>> {
        let text = self.scanner.take_short_text()?;
        Some(str::from_utf8(text).map_err(|_| PayloadReadError::NotUtf8))
    }

    /// Reads a string that is not short.
    pub(super) fn other_text(&mut self, expected: &dyn Expected) -> Result<Cow<'de, str>> {
        if self.adaptations.is_some()
            && let Some(text) = self.adapt_text().or_else(|| self.coerce_text())
        {
            return Ok(Cow::Owned(text));
        }
        let head = self.head()?;
        if head.is(Major::Text) {
            self.utf8(head)
        } else {
            Err(unexpected(head, expected))
        }
    }

    /// Reads the name of a field or variant that is not a short string.
    pub(super) fn other_identifier(&mut self, expected: &dyn Expected) -> Result<Key<'de>> {
        if let Some(name) = self.adapt_identifier(expected) {
            return Ok(name);
        }
        let head = self.head()?;
        if head.is(Major::Unsigned) {
            Ok(Key::Scalar(Scalar::Unsigned(head.argument)))
        } else if head.is(Major::Text) {
            self.utf8(head).map(Key::Text)
        } else {
            Err(unexpected(head, expected))
        }
    }

    pub(super) fn utf8(&mut self, head: Head) -> Result<Cow<'de, str>> {
        let text = match self.scanner.string(head)? {
            Cow::Borrowed(text) => str::from_utf8(text).ok().map(Cow::Borrowed),
            Cow::Owned(text) => String::from_utf8(text).ok().map(Cow::Owned),
        };
        text.ok_or(PayloadReadError::NotUtf8)
    }

    pub(super) fn boolean(&mut self, expected: &dyn Expected) -> Result<bool> {
        if self.is_at_string_key() {
            return self.parse_key(expected);
        }
        let head = self.head()?;
        head.bool().ok_or_else(|| unexpected(head, expected))
    }

    pub(super) fn unit(&mut self, expected: &dyn Expected) -> Result<()> {
        let head = self.head()?;
        if head.is_nothing() {
            Ok(())
        } else {
            Err(unexpected(head, expected))
        }
    }

    /// Reads null or undefined, if that is next.
    #[inline]
    pub(super) fn take_nothing(&mut self) -> bool {
        self.scanner.skip_if(&[NULL]) || self.scanner.skip_if(&[UNDEFINED])
    }

    pub(super) fn skip(&mut self) -> Result<()> {
        Ok(self.scanner.skip_item(MAX_DEPTH)?)
    }

    #[inline]
    pub(super) fn map_head(&mut self, expected: &dyn Expected) -> Result<Head> {
        match self.scanner.take_small_map() {
            Some(head) => Ok(head),
            None => self.other_map_head(expected),
        }
    }

    fn other_map_head(&mut self, expected: &dyn Expected) -> Result<Head> {
        let head = self.head()?;
        if head.is(Major::Map) {
            Ok(head)
        } else {
            Err(unexpected(head, expected))
        }
    }

    /// Reads the head of a variant with content. The name of one without content stays unread.
    pub(super) fn variant_head(&mut self, expected: &dyn Expected) -> Result<Option<Head>> {
        let before = self.scanner.clone();
        let head = self.head()?;
        if head.is(Major::Text) {
            self.scanner = before;
            Ok(None)
        } else if head.is(Major::Map) {
            Ok(Some(head))
        } else {
            Err(unexpected(head, expected))
        }
    }

    pub(super) fn sequence(&mut self, expected: &dyn Expected) -> Result<Sequence<'de>> {
        let mut tag = None;
        loop {
            let head = self.scanner.head()?;
            if head.is(Major::Array) {
                return Ok(Sequence::Array(head));
            } else if head.is(Major::Bytes) {
                return Ok(Sequence::Bytes(self.scanner.string(head)?, tag));
            } else if !head.is(Major::Tag) {
                return Err(unexpected(head, expected));
            }
            tag = Some(head.argument);
        }
    }
}
