//! Parsing and matching of wildcard patterns.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use thiserror::Error;

/// What joins the segments of a name.
pub(crate) const SEPARATOR: char = ':';
/// The segment of a pattern that matches any one segment of a name.
pub(crate) const STAR: &str = "*";

/// A parsed pattern that selects event names.
///
/// A name consists of segments separated by `:`. A pattern segment that is exactly `*` matches any
/// one segment, including an empty one. All other segments, such as `a*`, `**` and the empty segment,
/// are compared byte for byte. There is no multi-segment wildcard, so the pattern and the name must
/// have the same number of segments.
///
/// Cloning is cheap because the string is shared.
///
/// # Example
///
/// ```
/// use nacp_bus::Pattern;
///
/// let pattern = Pattern::parse("orders:*:paid")?;
/// assert!(pattern.matches("orders:17:paid"));
/// assert!(pattern.matches("orders::paid"));
/// assert!(!pattern.matches("orders:paid"));
/// assert!(!pattern.matches("orders:17:18:paid"));
/// # Ok::<(), nacp_bus::PatternError>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pattern {
    text: Arc<str>,
    is_literal: bool,
}

/// One segment of a [`Pattern`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(
    clippy::exhaustive_enums,
    reason = "a segment is a literal or a star, users may match on both"
)]
pub enum Segment<'a> {
    /// The wildcard `*`, which matches any one segment.
    Any,
    /// Matches only this segment.
    Literal(&'a str),
}

/// An error from parsing a [`Pattern`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PatternError {
    /// The pattern exceeds the length limit.
    #[error("the pattern has {bytes} bytes, more than the limit of {limit}")]
    TooLong {
        /// The length of the pattern, in bytes.
        bytes: usize,
        /// The maximum length, in bytes.
        limit: usize,
    },
}

impl Pattern {
    /// The maximum length that [`parse`](Self::parse) accepts, in bytes.
    pub const MAX_BYTES: usize = 1024;

    /// Parses a pattern of at most [`MAX_BYTES`](Self::MAX_BYTES) bytes.
    ///
    /// Every string within the limit is valid. The empty pattern matches only the empty name.
    ///
    /// # Errors
    ///
    /// Returns [`PatternError::TooLong`] if `text` exceeds the limit.
    pub fn parse(text: &str) -> Result<Self, PatternError> {
        Self::parse_within(text, Self::MAX_BYTES)
    }

    /// Parses a pattern of at most `limit` bytes.
    ///
    /// # Errors
    ///
    /// Returns [`PatternError::TooLong`] if `text` exceeds the limit.
    pub fn parse_within(text: &str, limit: usize) -> Result<Self, PatternError> {
        let bytes = text.len();
        if bytes > limit {
            return Err(PatternError::TooLong { bytes, limit });
        }
        Ok(Self {
            text: text.into(),
            is_literal: text.split(SEPARATOR).all(|segment| segment != STAR),
        })
    }

    /// Returns the pattern as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns whether the pattern has no wildcard, and therefore matches exactly one name.
    #[must_use]
    pub fn is_literal(&self) -> bool {
        self.is_literal
    }

    /// Returns the segments from left to right. There is always at least one.
    pub fn segments(&self) -> impl Iterator<Item = Segment<'_>> {
        self.text.split(SEPARATOR).map(|segment| match segment {
            STAR => Segment::Any,
            literal => Segment::Literal(literal),
        })
    }

    /// Returns whether the pattern matches `name`. A `*` in the *name* is an ordinary segment.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        if self.is_literal {
            return *self.text == *name;
        }
        let mut names = name.split(SEPARATOR);
        let mut own = self.text.split(SEPARATOR);
        let fits = |segment| {
            names
                .next()
                .is_some_and(|name| segment == STAR || segment == name)
        };
        own.all(fits) && names.next().is_none()
    }

    pub(crate) fn text(&self) -> &Arc<str> {
        &self.text
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Pattern").field(&self.text).finish()
    }
}

impl AsRef<str> for Pattern {
    fn as_ref(&self) -> &str {
        &self.text
    }
}

impl FromStr for Pattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        Self::parse(text)
    }
}

impl TryFrom<&str> for Pattern {
    type Error = PatternError;

    fn try_from(text: &str) -> Result<Self, PatternError> {
        Self::parse(text)
    }
}
