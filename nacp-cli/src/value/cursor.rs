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

    fn take(&self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.get().split_at_checked(length)?;
        self.0.set(rest);
        Some(taken)
    }

    /// Skips one item. The depth limit of payloads bounds the recursion.
    pub(super) fn skip(&self) -> Option<()> {
        match self.header()? {
            Header::Bytes(length) | Header::Text(length) => drop(self.string(length)?),
            Header::Tag(_) => self.skip()?,
            Header::Array(mut left) => {
                while self.has_next(&mut left) {
                    self.skip()?;
                }
            }
            Header::Map(mut left) => {
                while self.has_next(&mut left) {
                    self.skip()?;
                    self.skip()?;
                }
            }
            Header::Positive(_) | Header::Negative(_) | Header::Float(_) | Header::Simple(_) => {}
            Header::Break => return None,
        }
        Some(())
    }

    /// Returns whether `is_key` accepts each key of the map whose header has just been read.
    pub(super) fn has_only_keys(
        &self,
        mut left: Option<usize>,
        is_key: impl Fn(&Self) -> bool,
    ) -> bool {
        let ahead = self.clone();
        while ahead.has_next(&mut left) {
            if !is_key(&ahead.clone()) || ahead.skip().and_then(|()| ahead.skip()).is_none() {
                return false;
            }
        }
        true
    }

    /// Returns whether all text is UTF-8 and all simple values are assigned.
    pub(super) fn is_readable(&self) -> bool {
        let ahead = self.clone();
        std::iter::from_fn(|| ahead.header()).all(|header| {
            if let Header::Bytes(length) = header {
                ahead.string(length).is_some()
            } else if let Header::Text(length) = header {
                let text = ahead.string(length);
                text.is_some_and(|text| str::from_utf8(&text).is_ok())
            } else if let Header::Simple(value) = header {
                (simple::FALSE..=simple::UNDEFINED).contains(&value)
            } else {
                true
            }
        })
    }
}
