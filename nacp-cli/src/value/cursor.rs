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

    /// Returns whether `is_key` accepts each key of the map whose header has just been read.
    pub(super) fn has_only_keys(
        &self,
        mut left: Option<usize>,
        is_key: impl Fn(&Self) -> bool,
    ) -> bool {
        let ahead = self.clone();
        while ahead.has_next(&mut left) {
            if !is_key(&ahead.clone()) || ahead.survey().and_then(|_| ahead.survey()).is_none() {
                return false;
            }
        }
        true
    }

    /// Skips one item, and returns whether all keys in it are text. Returns `None` unless all text is UTF-8 and all simple values are assigned.
    /// The depth limit of payloads bounds the recursion.
    pub(super) fn survey(&self) -> Option<bool> {
        let mut has_text_keys = true;
        match self.header()? {
            Header::Bytes(length) => drop(self.string(length)?),
            Header::Text(length) => _ = str::from_utf8(&self.string(length)?).ok()?,
            Header::Tag(_) => has_text_keys = self.survey()?,
            Header::Array(mut left) => {
                while self.has_next(&mut left) {
                    has_text_keys &= self.survey()?;
                }
            }
            Header::Map(mut left) => {
                while self.has_next(&mut left) {
                    let is_text = matches!(self.0.get(), [0x60..0x80, ..]);
                    has_text_keys &= is_text & self.survey()? & self.survey()?;
                }
            }
            Header::Positive(_) | Header::Negative(_) | Header::Float(_) => {}
            Header::Simple(simple::FALSE..=simple::UNDEFINED) => {}
            Header::Simple(_) | Header::Break => return None,
        }
        Some(has_text_keys)
    }
}
