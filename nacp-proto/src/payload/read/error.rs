use std::fmt::{self, Write};

use serde::de::{self, Unexpected};

use super::{counts, date_errors, refusal};
use crate::scan::{Head, Major, ScanError};

/// An error from deserializing a payload.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PayloadReadError {
    /// The value does not match the requested type.
    #[error("{message}")]
    Unfit {
        /// The path of the value unless it is the whole payload, what was found, and what was expected.
        message: Box<str>,
    },
    /// A number is outside the range of the requested type, or is a float too large to stand for one integer.
    #[error("the number does not fit the requested type")]
    TooWide,
    /// A string is not valid UTF-8.
    #[error("a string is not valid UTF-8")]
    NotUtf8,
    /// The bytes are not CBOR.
    #[error(transparent)]
    NotWellFormed(#[from] ScanError),
}

impl PayloadReadError {
    pub(super) fn message(&self) -> Option<&str> {
        let Self::Unfit { message } = self else {
            return None;
        };
        Some(message)
    }

    fn unfit(text: &dyn fmt::Display) -> Self {
        // Untagged enums create errors on the way to a success, so this avoids growing the string.
        let mut message = String::with_capacity(128);
        let _ = write!(message, "{text}");
        refusal::observe(&message);
        date_errors::observe(&message);
        counts::count_error(&message);
        Self::Unfit {
            message: message.as_str().into(),
        }
    }
}

impl de::Error for PayloadReadError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::unfit(&message)
    }
}

/// Returns the name that a message reports as an unknown variant.
pub(super) fn unknown_variant(message: &str) -> Option<&str> {
    message.strip_prefix("unknown variant `")?.split('`').next()
}

/// The error for an item that is not what was expected.
pub(super) fn unexpected(head: Head, expected: &dyn de::Expected) -> PayloadReadError {
    de::Error::invalid_type(describe(head), expected)
}

pub(super) fn describe(head: Head) -> Unexpected<'static> {
    match head.major {
        Major::Unsigned => Unexpected::Unsigned(head.argument),
        Major::Negative => Unexpected::Other("negative integer"),
        Major::Bytes => Unexpected::Other("byte string"),
        Major::Text => Unexpected::Other("text"),
        Major::Array => Unexpected::Seq,
        Major::Map => Unexpected::Map,
        Major::Tag => Unexpected::Other("tag"),
        Major::Simple => match (head.float(), head.bool()) {
            (Some(float), _) => Unexpected::Float(float),
            (None, Some(value)) => Unexpected::Bool(value),
            (None, None) if head.is_nothing() => Unexpected::Unit,
            (None, None) => Unexpected::Other("unassigned simple value"),
        },
    }
}
