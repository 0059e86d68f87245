//! Dates and binary addresses inside tagged, untagged and flattened types.
//!
//! serde copies such a type into a buffer first. That has no tags, and claims to be a human-readable format whatever its source.
//! So a date enters it as a number, and an address that 0.2 has written in the binary form as text, if its bytes identify it.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use serde::de::{DeserializeOwned, Expected};

use super::scalar::Scalar;
use super::translation::Translation;
use super::{Pass, Reader, counts};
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
            && let Some(address) = self.binary_address()
        {
            return Some(Translation::Text(address));
        }
        self.adaptations?;
        self.adapt_any(&description)
    }

    /// Consumes a date, unless `visitor` may want its tag.
    pub(super) fn buffered_date(&mut self, visitor: &dyn Expected) -> Option<Scalar> {
        if !self.untags_dates && visitor.to_string() != BUFFER {
            return None;
        }
        counts::count_date();
        self.date()
    }

    pub(super) fn date(&mut self) -> Option<Scalar> {
        let EpochMillis(millis) = self.try_binary()?;
        Some(Scalar::Signed(millis))
    }

    /// Consumes a map whose only key is `V4` or `V6`, if it is an address.
    fn binary_address(&mut self) -> Option<String> {
        if !matches!(self.scanner.rest(), [0xa1, 0x62, b'V', b'4' | b'6', ..]) {
            return None;
        }
        let ip = self.try_binary().map(|ip: IpAddr| ip.to_string());
        ip.or_else(|| self.try_binary().map(|addr: SocketAddr| addr.to_string()))
    }

    /// Consumes the next item if it is a `T` in the binary form.
    pub(super) fn try_binary<T: DeserializeOwned>(&mut self) -> Option<T> {
        let mut ahead = Self::new(self.scanner.clone(), Pass::Binary);
        let value = T::deserialize(&mut ahead).ok()?;
        self.scanner = ahead.scanner;
        Some(value)
    }
}
