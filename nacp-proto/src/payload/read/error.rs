use std::cell::Cell;
use std::fmt::{self, Write};

use serde::de::{self, Unexpected};

use super::{date_errors, refusal};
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
        observe(&message);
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

/// Counts the refusals that can make a pass succeed with a wrong value: a flattened `Option` or an untagged enum discards the error,
/// and continues with `None` or another variant. The counts wrap.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Refused {
    /// Binary addresses, which serde's buffer cannot read.
    pub(super) addresses: u32,
    /// Positive integers that travel as floats, refused by a visitor that may take them as signed.
    pub(super) wide_integers: u32,
}

thread_local! {
    /// serde gives the code that creates an error no access to the reader.
    static REFUSED: Cell<Refused> = const { Cell::new(Refused { addresses: 0, wide_integers: 0 }) };
}

/// Returns this thread's counts.
#[inline]
pub(super) fn refused() -> Refused {
    REFUSED.get()
}

/// Observes each error message as it is created.
fn observe(message: &str) {
    refusal::observe(message);
    date_errors::observe(message);
    let mut counts = refused();
    let expected = message.strip_prefix("invalid type: map, expected ");
    if matches!(expected, Some("IP address" | "socket address")) {
        counts.addresses = counts.addresses.wrapping_add(1);
    } else if refusal::may_want_signed(message) {
        counts.wide_integers = counts.wide_integers.wrapping_add(1);
    }
    REFUSED.set(counts);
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
