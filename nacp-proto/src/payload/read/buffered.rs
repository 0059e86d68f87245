//! Binary values inside tagged, untagged and flattened types.
//!
//! serde copies such a type into a buffer first, and the buffer claims to be a human-readable format whatever its source. A
//! type with two forms is therefore written in the binary one but read in the readable one. The forms that their bytes identify
//! are translated on the way into the buffer. For the others, the error says what the sender has to do.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use serde::de::{DeserializeOwned, Expected};

use super::scalar::Scalar;
use super::translation::Translation;
use super::{Pass, Reader};
use crate::payload::EpochMillis;

/// How serde's buffer describes itself, which is the only way to recognise it.
const BUFFER: &str = "any value";

/// Returns whether a visitor is the buffer, or passes it the keys of an internally tagged enum.
pub(super) fn is_buffer(visitor: &str) -> bool {
    visitor == BUFFER || visitor.ends_with("` or any other value")
}

impl<'de> Reader<'de> {
    /// Consumes the next item if `visitor` needs it in another shape.
    pub(super) fn translate(&mut self, visitor: &dyn Expected) -> Option<Translation<'de>> {
        let mut description = String::with_capacity(64);
        write!(description, "{visitor}").ok()?;
        let is_buffered_value = description == BUFFER;
        self.has_buffered |= is_buffered_value;
        if let Some(coerced) = self.coerce_any(&description, is_buffered_value) {
            return Some(coerced);
        }
        if is_buffered_value
            && self.pass == Pass::Translating
            && let Some(readable) = self.readable_form()
        {
            return Some(readable);
        }
        self.adaptations?;
        self.adapt_any(&description)
    }

    pub(super) fn date(&mut self) -> Option<Translation<'de>> {
        let EpochMillis(millis) = self.try_binary()?;
        Some(Translation::Scalar(Scalar::Signed(millis)))
    }

    /// Consumes the next item if it is an address or a date.
    fn readable_form(&mut self) -> Option<Translation<'de>> {
        match self.scanner.rest() {
            // Tag 1.
            [0xc1, ..] => self.date(),
            // A map whose only key is `V4` or `V6`.
            [0xa1, 0x62, b'V', b'4' | b'6', ..] => {
                let ip = self.try_binary().map(|ip: IpAddr| ip.to_string());
                ip.or_else(|| self.try_binary().map(|addr: SocketAddr| addr.to_string()))
                    .map(Translation::Text)
            }
            _ => None,
        }
    }

    /// Consumes the next item if it is a `T` in the binary form.
    pub(super) fn try_binary<T: DeserializeOwned>(&mut self) -> Option<T> {
        let mut ahead = Self::new(self.scanner.clone(), Pass::Binary);
        let value = T::deserialize(&mut ahead).ok()?;
        self.scanner = ahead.scanner;
        Some(value)
    }
}
