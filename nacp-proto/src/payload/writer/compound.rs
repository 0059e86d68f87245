//! Arrays, maps and tags that are being written.

use std::sync::Once;

use serde::ser::{self, Serialize};

use super::{Error, Name, Result, Writer};
use crate::payload::{PayloadError, read};
use crate::scan::{Major, Scanner};
use crate::write;

/// An array with this many small numbers is assumed to be bytes that lack `serde_bytes`.
const MANY_NUMBERS: usize = 64 << 10;

/// As in JSON, a declared length is only a hint: the head is replaced at the end if the count differs.
pub(super) struct Compound<'a> {
    writer: &'a mut Writer,
    major: u8,
    /// The offsets of the head, and of what follows it.
    start: usize,
    content: usize,
    declared: usize,
    /// A map's entry is two.
    items: usize,
    outer_depth: usize,
}

impl<'a> Compound<'a> {
    #[inline]
    pub(super) fn open(
        writer: &'a mut Writer,
        variant: Option<Name>,
        major: u8,
        declared: usize,
    ) -> Result<Self> {
        let outer_depth = writer.depth;
        if let Some(variant) = variant {
            writer.open_variant(variant)?;
        }
        let start = writer.out.len();
        writer.open(major, declared as u64)?;
        Ok(Self {
            content: writer.out.len(),
            writer,
            major,
            start,
            declared,
            items: 0,
            outer_depth,
        })
    }

    #[inline]
    fn item<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.items += 1;
        let written = value.serialize(&mut *self.writer);
        written.map_err(|error| self.writer.remember(error))
    }

    /// Inlined, the name is a constant, and is copied without a call.
    #[inline(always)]
    fn field<T: Serialize + ?Sized>(&mut self, name: Name, value: &T) -> Result {
        self.items += 1;
        write::text(&mut self.writer.out, name);
        self.item(value)
    }

    /// On the wire, the position makes an item a key, whichever method writes it.
    #[inline]
    fn key_or_value<T: Serialize + ?Sized>(&mut self, item: &T) -> Result {
        let (at, is_key) = (self.writer.out.len(), self.items.is_multiple_of(2));
        self.item(item)?;
        match self.writer.out.get(at) {
            Some(write::TEXT..write::ARRAY) => Ok(()),
            _ if is_key => self.writer.check_key(at),
            _ => Ok(()),
        }
    }

    #[inline]
    fn close(self, len: usize) -> Result {
        self.writer.depth = self.outer_depth;
        if len != self.declared {
            self.writer
                .replace_head(self.start..self.content, self.major, len as u64);
        }
        Ok(())
    }

    #[inline]
    fn close_array(self) -> Result {
        let len = self.items;
        // The number of a byte takes one or two.
        if len >= MANY_NUMBERS && self.writer.out.len() - self.content <= 2 * len {
            warn_of_numbers();
        }
        self.close(len)
    }

    #[inline]
    fn close_map(self) -> Result {
        if !self.items.is_multiple_of(2) {
            return Err(ser::Error::custom("a map's last key has no value"));
        }
        let len = self.items / 2;
        self.close(len)
    }

    /// Moves the first item into the head, as the tag's number.
    fn number_tag(&mut self) -> Result {
        let number = self.writer.take_integer(self.content)?;
        let number = number.try_into().map_err(ser::Error::custom)?;
        self.writer
            .replace_head(self.start..self.content, write::TAG, number);
        Ok(())
    }
}

impl Writer {
    #[cold]
    fn remember(&mut self, error: Error) -> Error {
        self.ignored.get_or_insert_with(|| error.clone());
        error
    }

    fn replace_head(&mut self, old: std::ops::Range<usize>, major: u8, argument: u64) {
        let mut head = [0; write::MAX_HEAD];
        let mut free = &mut head[..];
        write::head(&mut free, major, argument);
        let len = write::MAX_HEAD - free.len();
        self.out.splice(old, head[..len].iter().copied());
    }

    /// Checks the key from `at` on. An integer beyond 64 bits would be a byte string, so it becomes its text, as in JSON.
    fn check_key(&mut self, at: usize) -> Result {
        let key = Scanner::new(&self.out[at..]);
        let head = read::untagged_head(&mut key.clone());
        if !head.is_some_and(|it| matches!(it.major, Major::Bytes | Major::Array | Major::Map)) {
            return Ok(());
        }
        let Some(text) = read::scalar_as_text(&mut key.clone()) else {
            return Err(self.remember(Error(Box::new(PayloadError::MapKey { at }))));
        };
        self.out.truncate(at);
        write::text(&mut self.out, text);
        Ok(())
    }
}

macro_rules! compounds {
    ($($state:ident::$method:ident($($name:ident)?) by $write:ident, $close:ident;)+) => {
        $(impl ser::$state for Compound<'_> {
            type Ok = ();
            type Error = Error;

            #[inline(always)]
            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result {
                self.$write($($name,)? value)
            }

            #[inline]
            fn end(self) -> Result {
                self.$close()
            }
        })+
    };
}

compounds! {
    SerializeSeq::serialize_element() by item, close_array;
    SerializeTuple::serialize_element() by item, close_array;
    SerializeTupleStruct::serialize_field() by item, close_array;
    SerializeStruct::serialize_field(name) by field, close_map;
    SerializeStructVariant::serialize_field(name) by field, close_map;
}

impl ser::SerializeMap for Compound<'_> {
    type Ok = ();
    type Error = Error;

    #[inline]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result {
        self.key_or_value(key)
    }

    #[inline]
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.key_or_value(value)
    }

    #[inline]
    fn end(self) -> Result {
        self.close_map()
    }
}

impl ser::SerializeTupleVariant for Compound<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.item(value)?;
        if self.major == write::TAG && self.items == 1 {
            return self
                .number_tag()
                .map_err(|error| self.writer.remember(error));
        }
        Ok(())
    }

    fn end(self) -> Result {
        match (self.major, self.items) {
            (write::TAG, 2) => self.close(0),
            (write::TAG, _) => Err(ser::Error::custom("a tag needs exactly one item")),
            _ => self.close_array(),
        }
    }
}

#[cold]
fn warn_of_numbers() {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(
            "encoding a long byte sequence as an array of numbers, which is slow: use \
             `bytes::Bytes` or `serde_bytes`"
        );
    });
}
