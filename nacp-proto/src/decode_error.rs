//! The error shared by the decoders of both envelopes.

use crate::ScanError;

/// An error that makes a message unusable and closes its connection (specification, section 3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The bytes are not exactly one CBOR item.
    #[error(transparent)]
    NotWellFormed(#[from] ScanError),
    /// The item is not a map.
    #[error("the message is not a map")]
    NotAMap,
    /// A required key is missing or invalid.
    #[error("the message has no usable `{key}`")]
    Unusable {
        /// `type`, `id`, `from` or `to`.
        key: &'static str,
    },
    /// A compact envelope is truncated or has an invalid field.
    #[error("the compact message has a missing or invalid `{field}`")]
    Compact {
        /// The field's name in the specification.
        field: &'static str,
    },
}

impl DecodeError {
    /// Returns the reason code (specification, section 2).
    pub const fn reason(self) -> &'static str {
        "decode-failed"
    }
}
