//! What becomes of an argument's unknown fields, and how a request chooses that.

use crate::Headers;

/// What a typed handler does with a field that its argument's type lacks.
///
/// serde reads flattened, untagged and internally or adjacently tagged types through a buffer, which hides the fields that they ignore.
/// A field of the type `IgnoredAny` is a known one.
///
/// ```
/// # use std::collections::BTreeMap;
/// use nacp_proto::{Payload, UnknownFields};
///
/// #[derive(Debug, serde::Deserialize)]
/// struct Limit { amount: Option<u32> }
///
/// let typo = Payload::new(&BTreeMap::from([("ammount", 5)]))?;
/// assert_eq!(typo.decode_argument::<Limit>(UnknownFields::Ignore)?.amount, None);
/// let error = typo.decode_argument::<Limit>(UnknownFields::Refuse).unwrap_err();
/// assert_eq!(error.to_string(), "unknown field `ammount`, expected `amount`");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnknownFields {
    /// For an argument that a program has built, and whose type may be of another version.
    #[default]
    Ignore,
    /// For an argument that a person has written, where such a field is likely a typo.
    Refuse,
}

const HEADER: &str = "nacp-unknown-fields";
const REFUSE: &str = "refuse";

impl UnknownFields {
    /// Returns what a request asks for.
    #[inline]
    pub fn requested_by(headers: &Headers) -> Self {
        match headers.get(HEADER).map(String::as_str) {
            Some(REFUSE) => Self::Refuse,
            Some(_) | None => Self::Ignore,
        }
    }

    /// Changes a request's headers so that they ask for this.
    pub fn set_in(self, headers: &mut Headers) {
        match self {
            Self::Ignore => headers.remove(HEADER),
            Self::Refuse => headers.insert(HEADER.to_owned(), REFUSE.to_owned()),
        };
    }
}
