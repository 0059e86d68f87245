//! Numbers and booleans, as `serde_json` presents them.

use serde::de::{self, Visitor};

#[derive(Clone, Copy)]
pub(super) enum Scalar {
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    Bool(bool),
}

impl Scalar {
    /// Returns the integer or boolean key that the readable form writes exactly as `text`.
    pub(super) fn unquoted(text: &str) -> Option<Self> {
        if let Ok(value) = text.parse() {
            return Some(Self::Bool(value));
        }
        Self::integer(text.parse().ok().filter(|n: &i128| n.to_string() == text)?)
    }

    /// As in `serde_json`, only a negative integer is signed.
    pub(super) fn integer(value: i128) -> Option<Self> {
        let unsigned = value.try_into().map(Self::Unsigned);
        unsigned
            .or_else(|_| value.try_into().map(Self::Signed))
            .ok()
    }

    pub(super) fn visit<'de, V: Visitor<'de>, E: de::Error>(
        self,
        visitor: V,
    ) -> Result<V::Value, E> {
        match self {
            Self::Unsigned(value) => visitor.visit_u64(value),
            Self::Signed(value) => visitor.visit_i64(value),
            Self::Float(value) => visitor.visit_f64(value),
            Self::Bool(value) => visitor.visit_bool(value),
        }
    }
}
