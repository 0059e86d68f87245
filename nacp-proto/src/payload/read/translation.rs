//! A value that a visitor is given in place of the item on the wire.

use std::borrow::Cow;

use serde::de::Visitor;

use super::Result;
use super::scalar::Scalar;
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
