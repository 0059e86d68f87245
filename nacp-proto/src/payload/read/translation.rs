//! A value that a visitor is given in place of the item on the wire.

use std::borrow::Cow;

use serde::de::Visitor;

use super::Result;
use super::typed_array::TypedArray;

pub(super) enum Translation<'de> {
    Scalar(Scalar),
    Text(String),
    /// The content of a byte string, as numbers.
    Sequence(Cow<'de, [u8]>),
}

/// A map key. Having no sequence keeps the code for each struct's field names small.
pub(super) enum Key<'de> {
    Scalar(Scalar),
    Text(Cow<'de, str>),
}

#[derive(Clone, Copy)]
pub(super) enum Scalar {
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    Bool(bool),
}

impl<'de> Translation<'de> {
    pub(super) fn visit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Self::Scalar(scalar) => scalar.visit(visitor),
            Self::Text(text) => visitor.visit_string(text),
            Self::Sequence(bytes) => visitor.visit_seq(TypedArray::new(None, &bytes)?),
        }
    }
}

impl<'de> From<Key<'de>> for Translation<'de> {
    fn from(key: Key<'de>) -> Self {
        match key {
            Key::Scalar(scalar) => Self::Scalar(scalar),
            Key::Text(text) => Self::Text(text.into_owned()),
        }
    }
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

    pub(super) fn visit<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Self::Unsigned(value) => visitor.visit_u64(value),
            Self::Signed(value) => visitor.visit_i64(value),
            Self::Float(value) => visitor.visit_f64(value),
            Self::Bool(value) => visitor.visit_bool(value),
        }
    }
}
