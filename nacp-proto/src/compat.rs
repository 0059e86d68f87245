//! The deprecated API of 0.1.
#![expect(deprecated, reason = "deprecated items refer to each other")]

use crate::{Body, Envelope, Message, MessageId, Text};

pub use ciborium;

#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `Text`")]
pub type SmolStr = Text;

/// Whether the other end of a connection is authenticated.
///
/// 0.1 had it in `nacp-link`, which re-exports it. It is defined here because transports need it too.
#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `nacp::auth::Proof`")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(clippy::exhaustive_enums, reason = "it was exhaustive in 0.1")]
pub enum Trust {
    Unproven,
    /// The peer is on loopback or has presented a verified certificate.
    Proven,
}

impl Text {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `from_static`")]
    pub const fn new_static(text: &'static str) -> Self {
        Self::from_static(text)
    }

    /// # Panics
    ///
    /// If the string is longer than 23 bytes.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `new` or `from_static`")]
    pub const fn new_inline(text: &str) -> Self {
        Self(smol_str::SmolStr::new_inline(text))
    }
}

#[doc(hidden)]
impl From<smol_str::SmolStr> for Text {
    fn from(text: smol_str::SmolStr) -> Self {
        Self(text)
    }
}

impl Message {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use the public fields")]
    pub fn into_parts(self) -> (Envelope, Body) {
        let Self {
            id,
            from,
            to,
            time,
            body,
        } = self;
        (Envelope { id, from, to, time }, body)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `new` or the public fields")]
    pub fn from_parts(envelope: Envelope, body: Body) -> Self {
        let Envelope { id, from, to, time } = envelope;
        Self {
            id,
            from,
            to,
            time,
            body,
        }
    }
}

impl MessageId {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "`to_text` needs no buffer")]
    pub const UUID_TEXT_LEN: usize = Self::UUID_STR_LEN;

    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `to_text`")]
    pub fn text_in<'a>(&'a self, buffer: &'a mut [u8; Self::UUID_TEXT_LEN]) -> &'a str {
        self.as_str_in(buffer)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `to_text().len()`")]
    pub fn text_len(&self) -> usize {
        self.str_len()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `to_text`")]
    pub fn to_smol_str(&self) -> Text {
        self.to_text()
    }
}

/// For `#[serde(with = "js_integer")]`: encodes an integer so that JavaScript reads a number, not a `BigInt`.
#[doc(hidden)]
#[deprecated(
    since = "0.2.1",
    note = "`Payload::new` encodes every integer this way"
)]
pub mod js_integer {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    /// The largest integer that a JavaScript number represents unambiguously.
    const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

    pub fn serialize<T, S>(integer: &T, serializer: S) -> Result<S::Ok, S::Error>
    where
        T: Serialize + Copy + TryInto<i64>,
        S: Serializer,
    {
        let needs_64_bits = |value: i64| !(-(1 << 32)..1 << 32).contains(&value);
        match (*integer).try_into() {
            Ok(value) if needs_64_bits(value) && value.unsigned_abs() <= MAX_SAFE_INTEGER => {
                serializer.serialize_f64(value as f64)
            }
            Ok(_) | Err(_) => integer.serialize(serializer),
        }
    }

    pub fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
    where
        T: Deserialize<'de>,
        D: Deserializer<'de>,
    {
        T::deserialize(deserializer)
    }
}
