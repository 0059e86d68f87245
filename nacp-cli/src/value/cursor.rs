//! Reads CBOR in place.

use std::borrow::Cow;
use std::cell::Cell;

use ciborium_ll::{Decoder, Header, simple};

/// The unread bytes. Methods take `&self`, as `Serialize` does, and return `None` for malformed input.
#[derive(Debug, Clone)]
pub(super) struct Cursor<'a>(Cell<&'a [u8]>);

impl<'a> Cursor<'a> {
    pub(super) const fn new(cbor: &'a [u8]) -> Self {
        Self(Cell::new(cbor))
    }

    /// Returns the distance from the end.
    pub(super) const fn position(&self) -> usize {
        self.0.get().len()
    }

    /// Continues where a clone has stopped.
    pub(super) fn advance_to(&self, ahead: &Self) {
        self.0.set(ahead.0.get());
    }

    pub(super) fn header(&self) -> Option<Header> {
        let mut rest = self.0.get();
        let header = Decoder::from(&mut rest).pull().ok();
        self.0.set(rest);
        header
    }

    /// Returns whether a container has another element, and consumes the break that ends it.
    pub(super) fn has_next(&self, left: &mut Option<usize>) -> bool {
        match (left, self.0.get()) {
            (Some(0), _) => false,
            (Some(left), _) => {
                *left -= 1;
                true
            }
            (None, [0xff, rest @ ..]) => {
                self.0.set(rest);
                false
            }
            (None, _) => true,
        }
    }

    /// Returns the content of the string whose header has just been read.
    pub(super) fn string(&self, length: Option<usize>) -> Option<Cow<'a, [u8]>> {
        if let Some(length) = length {
            return self.take(length).map(Cow::Borrowed);
        }
        let mut whole = Vec::new();
        while let Header::Bytes(length) | Header::Text(length) = self.header()? {
            whole.extend_from_slice(self.take(length?)?);
        }
        Some(whole.into())
    }

    /// Reads a text of definite length. Returns `None` for any other item.
    pub(super) fn text(&self) -> Option<&'a str> {
        let Header::Text(length) = self.header()? else {
            return None;
        };
        str::from_utf8(self.take(length?)?).ok()
    }

    fn take(&self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.get().split_at_checked(length)?;
        self.0.set(rest);
        Some(taken)
    }

    /// Skips one item. Returns `None` unless all text in it is UTF-8 and all simple values are assigned.
    ///
    /// For each map with a key that is not text, it passes the [position](Self::position) behind the map's header and a cursor at
    /// each of its keys. `keys` is room for those. The depth limit of payloads bounds the recursion.
    pub(super) fn survey(
        &self,
        keys: &mut Vec<Self>,
        other_keys: &mut impl FnMut(usize, &[Self]),
    ) -> Option<()> {
        match self.header()? {
            Header::Bytes(length) => drop(self.string(length)?),
            Header::Text(length) => _ = str::from_utf8(&self.string(length)?).ok()?,
            Header::Tag(_) => self.survey(keys, other_keys)?,
            Header::Array(mut left) => {
                while self.has_next(&mut left) {
                    self.survey(keys, other_keys)?;
                }
            }
            Header::Map(mut left) => {
                let (map, first) = (self.position(), keys.len());
                while self.has_next(&mut left) {
                    keys.push(self.clone());
                    self.survey(keys, other_keys)?;
                    self.survey(keys, other_keys)?;
                }
                if !keys[first..].iter().all(Self::is_text) {
                    other_keys(map, &keys[first..]);
                }
                keys.truncate(first);
            }
            Header::Positive(_) | Header::Negative(_) | Header::Float(_) => {}
            Header::Simple(simple::FALSE..=simple::UNDEFINED) => {}
            Header::Simple(_) | Header::Break => return None,
        }
        Some(())
    }

    const fn is_text(&self) -> bool {
        matches!(self.0.get(), [0x60..0x80, ..])
    }
}
