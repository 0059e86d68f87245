//! Binary values inside tagged, untagged and flattened types.
//!
//! serde copies such a type into a buffer first, and the buffer claims to be a human-readable format whatever its source. A
//! type with two forms is therefore written in the binary one but read in the readable one. The forms that their bytes identify
//! are translated on the way into the buffer. For the others, the error says what the sender has to do.

use std::net::{IpAddr, SocketAddr};

use serde::de::{self, DeserializeOwned, Expected, Visitor};

use super::{Pass, PayloadReadError, Reader, Result};
use crate::payload::{EpochMillis, SETTING};

/// How serde's buffer describes itself, which is the only way to recognise it.
const BUFFER: &str = "any value";

/// The readable form of a binary value.
pub(super) enum Translation {
    Address(String),
    Date(EpochMillis),
}

impl Translation {
    pub(super) fn visit<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Self::Address(text) => visitor.visit_string(text),
            Self::Date(EpochMillis(millis)) => visitor.visit_i64(millis),
        }
    }
}

impl Reader<'_> {
    /// Consumes the next item if `visitor` is serde's buffer and the item is an address or a date.
    #[cold]
    pub(super) fn translate(&mut self, visitor: &dyn Expected) -> Option<Translation> {
        if visitor.to_string() != BUFFER {
            return None;
        }
        self.has_buffered = true;
        match self.scanner.rest() {
            // Tag 1.
            [0xc1, ..] => self.try_binary().map(Translation::Date),
            // A map whose only key is `V4` or `V6`.
            [0xa1, 0x62, b'V', b'4' | b'6', ..] => {
                let ip = self.try_binary().map(|ip: IpAddr| ip.to_string());
                ip.or_else(|| self.try_binary().map(|addr: SocketAddr| addr.to_string()))
                    .map(Translation::Address)
            }
            _ => None,
        }
    }

    /// Consumes the next item if it is a `T` in the binary form.
    fn try_binary<T: DeserializeOwned>(&mut self) -> Option<T> {
        let mut ahead = Self::new(self.scanner.clone(), Pass::Binary);
        let value = T::deserialize(&mut ahead).ok()?;
        self.scanner = ahead.scanner;
        Some(value)
    }
}

/// Adds the remedy to an error that a binary value in the buffer can cause. The buffer's errors have only a message.
pub(super) fn with_remedy(error: PayloadReadError) -> PayloadReadError {
    const SYMPTOMS: [&str; 5] = [
        "invalid type: sequence",
        "invalid type: map",
        "invalid type: byte array",
        "invalid type: integer",
        "data did not match any variant",
    ];
    let message = error.to_string();
    if !SYMPTOMS.iter().any(|symptom| message.starts_with(symptom)) {
        return error;
    }
    de::Error::custom(format_args!(
        "{message} (if the sender uses the same type, set {SETTING} there: serde reads tagged, \
         untagged and flattened types in that form)"
    ))
}
