//! Serde access to arrays, maps and enums.

use serde::de::{self, DeserializeSeed, Visitor};

use super::{PayloadReadError, Reader, Result};
use crate::scan::{Head, MAX_DEPTH, UNDEFINED};

/// Ends an indefinite length.
const BREAK: u8 = 0xff;

/// The names of a struct's fields, in their order.
pub(super) type Fields = &'static [&'static str];

/// The items of an array, or the entries of a map, that are still to come.
pub(super) struct Entries<'a, 'de> {
    reader: &'a mut Reader<'de>,
    /// Those of a definite length, and otherwise 0.
    left: u64,
    is_indefinite: bool,
    ended: bool,
    /// The fields, if this is a struct.
    known: Option<Fields>,
}

impl<'a, 'de> Entries<'a, 'de> {
    #[inline]
    pub(super) const fn new(reader: &'a mut Reader<'de>, head: Head) -> Self {
        Self {
            reader,
            left: head.argument,
            is_indefinite: head.is_indefinite(),
            ended: false,
            known: None,
        }
    }

    #[inline]
    pub(super) const fn of_struct(self, known: Option<Fields>) -> Self {
        Self { known, ..self }
    }

    #[inline]
    fn more(&mut self) -> bool {
        if self.left > 0 {
            self.left -= 1;
            return true;
        }
        self.ended = self.ended || !self.is_indefinite || self.reader.scanner.skip_if(&[BREAK]);
        !self.ended
    }

    /// As [`more`](Self::more), after passing over the entries whose value is `undefined`.
    #[cold]
    fn more_defined(&mut self) -> Result<bool> {
        while self.more() {
            let mut ahead = self.reader.scanner.clone();
            ahead.skip_item(MAX_DEPTH)?;
            if !ahead.skip_if(&[UNDEFINED]) {
                return Ok(true);
            }
            self.reader.scanner = ahead;
        }
        Ok(false)
    }

    /// Checks that a visitor that has succeeded has taken everything. For one that has failed, it adds this container to the path
    /// of the error, unless that came after all entries.
    #[inline]
    pub(super) fn finish(&mut self, has_succeeded: bool) -> Result<()> {
        if self.ended {
            Ok(())
        } else {
            self.finish_early(has_succeeded)
        }
    }

    fn finish_early(&mut self, has_succeeded: bool) -> Result<()> {
        if has_succeeded && self.more() {
            return Err(de::Error::custom("more items than expected"));
        }
        if !self.ended {
            self.reader.failed_at = self.reader.position();
            self.reader.failed_at.depth += 1;
        }
        Ok(())
    }

    #[inline]
    fn left(&self) -> Option<usize> {
        usize::try_from(self.left)
            .ok()
            .filter(|_| !self.is_indefinite)
    }
}

impl<'de> de::SeqAccess<'de> for &mut Entries<'_, 'de> {
    type Error = PayloadReadError;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        if self.more() {
            seed.deserialize(&mut *self.reader).map(Some)
        } else {
            Ok(None)
        }
    }

    fn size_hint(&self) -> Option<usize> {
        self.left()
    }
}

impl<'de> de::MapAccess<'de> for &mut Entries<'_, 'de> {
    type Error = PayloadReadError;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        let has_more = match self.reader.skips_undefined {
            true => self.more_defined()?,
            false => self.more(),
        };
        if has_more {
            self.reader.key_at = self.reader.scanner.at();
            if self.reader.is_strict {
                self.reader.note_key(self.known);
            }
            self.reader.is_in_struct = self.known.is_some();
            seed.deserialize(&mut *self.reader).map(Some)
        } else {
            Ok(None)
        }
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        seed.deserialize(&mut *self.reader)
    }

    fn size_hint(&self) -> Option<usize> {
        self.left()
    }
}

/// A map of one entry: a variant with its content.
impl<'de> de::EnumAccess<'de> for &mut Entries<'_, 'de> {
    type Error = PayloadReadError;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        if !self.more() {
            return Err(de::Error::custom("a map without the name of a variant"));
        }
        Ok((seed.deserialize(&mut *self.reader)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for &mut Entries<'_, 'de> {
    type Error = PayloadReadError;

    fn unit_variant(self) -> Result<()> {
        de::Deserialize::deserialize(&mut *self.reader)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        seed.deserialize(&mut *self.reader)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        de::Deserializer::deserialize_seq(&mut *self.reader, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Fields, visitor: V) -> Result<V::Value> {
        de::Deserializer::deserialize_struct(&mut *self.reader, "", fields, visitor)
    }
}

/// A text: the name of a variant without content.
pub(super) struct UnitVariant<'a, 'de>(pub(super) &'a mut Reader<'de>);

impl<'de> de::EnumAccess<'de> for UnitVariant<'_, 'de> {
    type Error = PayloadReadError;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        Ok((seed.deserialize(&mut *self.0)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for UnitVariant<'_, 'de> {
    type Error = PayloadReadError;

    fn unit_variant(self) -> Result<()> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, _: S) -> Result<S::Value> {
        Err(without_content())
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, _: V) -> Result<V::Value> {
        Err(without_content())
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &'static [&'static str], _: V) -> Result<V::Value> {
        Err(without_content())
    }
}

fn without_content() -> PayloadReadError {
    de::Error::custom("the variant has no content")
}
