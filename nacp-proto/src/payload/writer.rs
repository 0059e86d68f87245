//! Serializes a value as CBOR that every implementation can read (specification, 3.1).

mod compound;

use std::fmt;

use serde::ser::{self, Serialize};

use super::epoch_millis::{self, EpochMillis};
use super::portable::MAX_DEPTH;
use super::{PayloadError, wide_integer};
use crate::scan::{Major, ScanError, Scanner};
use crate::write;

use compound::Compound;

/// The names by which ciborium's `Value` and `tag` types write a tag, and an item without one.
const TAG: Name = "@@TAG@@";
const TAGGED: Name = "@@TAGGED@@";
const UNTAGGED: Name = "@@UNTAGGED@@";

const DATE: u64 = 1;
const POSITIVE_BIGNUM: u64 = 2;
const NEGATIVE_BIGNUM: u64 = 3;

type Name = &'static str;
type Result<T = ()> = std::result::Result<T, Error>;

/// Appends one item. After an error, `out` ends with a part of it.
#[inline]
pub(super) fn write<T: Serialize + ?Sized>(
    out: &mut Vec<u8>,
    value: &T,
) -> std::result::Result<(), PayloadError> {
    let mut writer = Writer {
        out: std::mem::take(out),
        depth: 0,
        ignored: None,
    };
    let written = value.serialize(&mut writer);
    *out = writer.out;
    match written.err().or(writer.ignored) {
        None => Ok(()),
        Some(Error(error)) => Err(*error),
    }
}

#[inline]
pub(super) fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    write::head(out, write::BYTES, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// The box keeps each result as small as a pointer.
#[derive(Debug, Clone, thiserror::Error)]
#[error(transparent)]
struct Error(Box<PayloadError>);

impl ser::Error for Error {
    #[cold]
    fn custom<T: fmt::Display>(message: T) -> Self {
        let message = message.to_string().into();
        Self(Box::new(PayloadError::Refused { message }))
    }
}

struct Writer {
    out: Vec<u8>,
    /// The arrays, maps and tags that are open.
    depth: usize,
    /// The first error of an element. That is half written, so the value fails even if its `Serialize` continues.
    ignored: Option<Error>,
}

impl Writer {
    /// Begins an array, a map or a tag. The caller restores the depth.
    #[inline]
    fn open(&mut self, major: u8, argument: u64) -> Result {
        if self.depth == MAX_DEPTH {
            let at = self.out.len();
            return Err(Error(Box::new(ScanError::TooDeep { at }.into())));
        }
        self.depth += 1;
        write::head(&mut self.out, major, argument);
        Ok(())
    }

    /// Begins the map that holds a variant's content under its name.
    fn open_variant(&mut self, variant: Name) -> Result {
        self.open(write::MAP, 1)?;
        write::text(&mut self.out, variant);
        Ok(())
    }

    /// As in CBOR, the magnitude of a negative integer n is -1 - n.
    fn integer_128(&mut self, is_negative: bool, magnitude: u128) -> Result {
        let (major, tag) = match is_negative {
            true => (write::NEGATIVE, NEGATIVE_BIGNUM),
            false => (write::UNSIGNED, POSITIVE_BIGNUM),
        };
        if let Ok(argument) = magnitude.try_into() {
            wide_integer::write(&mut self.out, major, argument);
            return Ok(());
        }
        self.open(write::TAG, tag)?;
        let zeros = magnitude.leading_zeros() as usize / 8;
        write_bytes(&mut self.out, &magnitude.to_be_bytes()[zeros..]);
        self.depth -= 1;
        Ok(())
    }

    /// Removes the integer that was written from `start` on. serde passes a tag's number and a date's only as some `Serialize`.
    fn take_integer(&mut self, start: usize) -> Result<i128> {
        let head = Scanner::new(&self.out[start..]).head().ok();
        self.out.truncate(start);
        let integer = head.and_then(|head| match head.major {
            Major::Unsigned => Some(head.argument.into()),
            Major::Negative => Some(-1 - i128::from(head.argument)),
            Major::Simple => wide_integer::read(head).map(i128::from),
            Major::Bytes | Major::Text | Major::Array | Major::Map | Major::Tag => None,
        });
        integer.ok_or_else(|| ser::Error::custom("a tag or a date is not an integer"))
    }

    /// Turns the milliseconds from `start` on into a date, if one can hold them.
    fn make_date(&mut self, start: usize) -> Result {
        let millis = self.take_integer(start)?;
        let seconds = i64::try_from(millis).map(|it| EpochMillis(it).seconds());
        let Ok(Some(seconds)) = seconds else {
            return millis.serialize(self);
        };
        self.open(write::TAG, DATE)?;
        self.depth -= 1;
        seconds.serialize(self)
    }
}

macro_rules! widened {
    ($($method:ident($type:ty) as $wide:ident;)+) => {
        $(#[inline]
        fn $method(self, value: $type) -> Result {
            self.$wide(value.into())
        })+
    };
}

impl<'a> ser::Serializer for &'a mut Writer {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Compound<'a>;
    type SerializeTuple = Compound<'a>;
    type SerializeTupleStruct = Compound<'a>;
    type SerializeTupleVariant = Compound<'a>;
    type SerializeMap = Compound<'a>;
    type SerializeStruct = Compound<'a>;
    type SerializeStructVariant = Compound<'a>;

    widened! {
        serialize_i8(i8) as serialize_i64;
        serialize_i16(i16) as serialize_i64;
        serialize_i32(i32) as serialize_i64;
        serialize_u8(u8) as serialize_u64;
        serialize_u16(u16) as serialize_u64;
        serialize_u32(u32) as serialize_u64;
        serialize_f32(f32) as serialize_f64;
    }

    #[inline]
    fn serialize_bool(self, value: bool) -> Result {
        write::boolean(&mut self.out, value);
        Ok(())
    }

    #[inline]
    fn serialize_u64(self, value: u64) -> Result {
        wide_integer::write(&mut self.out, write::UNSIGNED, value);
        Ok(())
    }

    #[inline]
    fn serialize_i64(self, value: i64) -> Result {
        let (major, argument) = match value < 0 {
            true => (write::NEGATIVE, !value),
            false => (write::UNSIGNED, value),
        };
        wide_integer::write(&mut self.out, major, argument.cast_unsigned());
        Ok(())
    }

    fn serialize_u128(self, value: u128) -> Result {
        self.integer_128(false, value)
    }

    fn serialize_i128(self, value: i128) -> Result {
        let magnitude = if value < 0 { !value } else { value };
        self.integer_128(value < 0, magnitude.cast_unsigned())
    }

    #[inline]
    fn serialize_f64(self, value: f64) -> Result {
        if f64::from(value as f32).to_bits() == value.to_bits() {
            return write_short_float(&mut self.out, value);
        }
        write::float(&mut self.out, value);
        Ok(())
    }

    fn serialize_char(self, value: char) -> Result {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_str(self, value: &str) -> Result {
        write::text(&mut self.out, value);
        Ok(())
    }

    #[inline]
    fn serialize_bytes(self, value: &[u8]) -> Result {
        write_bytes(&mut self.out, value);
        Ok(())
    }

    #[inline]
    fn serialize_unit(self) -> Result {
        self.out.push(write::NULL);
        Ok(())
    }

    #[inline]
    fn serialize_none(self) -> Result {
        self.serialize_unit()
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        value.serialize(self)
    }

    #[inline]
    fn serialize_unit_struct(self, _: Name) -> Result {
        self.serialize_unit()
    }

    #[inline]
    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Result {
        self.serialize_str(variant)
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Result {
        let start = self.out.len();
        value.serialize(&mut *self)?;
        match name {
            epoch_millis::NAME => self.make_date(start),
            _ => Ok(()),
        }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Result {
        let depth = self.depth;
        if (name, variant) != (TAG, UNTAGGED) {
            self.open_variant(variant)?;
        }
        value.serialize(&mut *self)?;
        self.depth = depth;
        Ok(())
    }

    #[inline]
    fn serialize_seq(self, len: Option<usize>) -> Result<Compound<'a>> {
        Compound::open(self, None, write::ARRAY, len.unwrap_or(0))
    }

    #[inline]
    fn serialize_tuple(self, len: usize) -> Result<Compound<'a>> {
        self.serialize_seq(Some(len))
    }

    #[inline]
    fn serialize_tuple_struct(self, _: Name, len: usize) -> Result<Compound<'a>> {
        self.serialize_seq(Some(len))
    }

    fn serialize_tuple_variant(
        self,
        name: Name,
        _: u32,
        variant: Name,
        len: usize,
    ) -> Result<Compound<'a>> {
        match (name, variant) {
            (TAG, TAGGED) => Compound::open(self, None, write::TAG, 0),
            _ => Compound::open(self, Some(variant), write::ARRAY, len),
        }
    }

    #[inline]
    fn serialize_map(self, len: Option<usize>) -> Result<Compound<'a>> {
        Compound::open(self, None, write::MAP, len.unwrap_or(0))
    }

    #[inline]
    fn serialize_struct(self, _: Name, len: usize) -> Result<Compound<'a>> {
        self.serialize_map(Some(len))
    }

    fn serialize_struct_variant(
        self,
        _: Name,
        _: u32,
        variant: Name,
        len: usize,
    ) -> Result<Compound<'a>> {
        Compound::open(self, Some(variant), write::MAP, len)
    }
}

/// Writes a float in 16 or 32 bits.
fn write_short_float(out: &mut Vec<u8>, value: f64) -> Result {
    ciborium::into_writer(&value, out).map_err(ser::Error::custom)
}
