use std::{borrow::Borrow, fmt, str::FromStr};

use crate::Text;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::escape::write_escaped;

/// An app's identifier: 1 to 255 bytes of UTF-8, other than `*`.
///
/// Ids are compared byte for byte, without case folding or Unicode normalisation. They are never
/// truncated and may contain NUL. Cloning is cheap, and up to 23 bytes are stored inline. `Display`
/// and `Debug` escape control characters; [`as_str`] does not.
///
/// ```
/// use nacp_proto::{AppId, AppIdError};
///
/// let app = AppId::new("weather")?;
/// assert_eq!(app.as_str(), "weather");
/// assert_eq!(AppId::new(""), Err(AppIdError::Empty));
/// assert_eq!(AppId::new("a\u{1b}[2J")?.to_string(), r"a\u{1b}[2J");
/// # Ok::<(), AppIdError>(())
/// ```
///
/// [`as_str`]: Self::as_str
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AppId(Text);

/// An error from parsing an [`AppId`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AppIdError {
    /// The string is empty.
    #[error("app id must not be empty")]
    Empty,
    /// The string is longer than [`AppId::MAX_BYTES`].
    #[error("app id must be at most 255 bytes, but has {bytes}")]
    TooLong {
        /// The string's length in bytes.
        bytes: usize,
    },
    /// The string is the reserved wildcard `*`; see [`AppId::any`].
    #[error("app id must not be `*`")]
    Wildcard,
}

impl AppId {
    /// The maximum length in bytes.
    pub const MAX_BYTES: usize = 255;

    const ANY: Text = Text::from_static("*");

    /// Creates an app id.
    ///
    /// # Errors
    ///
    /// Fails if `name` is empty, longer than [`MAX_BYTES`](Self::MAX_BYTES), or `*`.
    #[inline]
    pub fn new(name: impl AsRef<str>) -> Result<Self, AppIdError> {
        let app = Self::from_wire(name.as_ref())?;
        if app.is_any() {
            Err(AppIdError::Wildcard)
        } else {
            Ok(app)
        }
    }

    /// Returns the wildcard `*`. It is meaningful only as the destination of a register, where it
    /// matches any app.
    pub const fn any() -> Self {
        Self(Self::ANY)
    }

    /// Whether this is the wildcard [`any`](Self::any).
    pub fn is_any(&self) -> bool {
        self.0 == "*"
    }

    /// Returns the name prefix up to the last `/`, such as `render/*` for `render/7f3a`, or `None`
    /// if the id has no `/`.
    ///
    /// ```
    /// # use nacp_proto::AppId;
    /// let worker = AppId::new("render/7f3a")?;
    /// assert_eq!(worker.kind(), Some(AppId::new("render/*")?));
    /// assert!(worker.kind().is_some_and(|kind| kind.is_kind()));
    /// # Ok::<(), nacp_proto::AppIdError>(())
    /// ```
    #[doc(alias = "prefix")]
    pub fn kind(&self) -> Option<Self> {
        let (kind, _) = self.0.rsplit_once('/')?;
        Self::new(format!("{kind}/*")).ok()
    }

    /// Calls `find` with this id and, if that returns `None`, with its [name prefix](Self::kind).
    pub fn lookup<T>(&self, find: impl Fn(&Self) -> Option<T>) -> Option<T> {
        find(self).or_else(|| find(&self.kind()?))
    }

    /// Returns whether this is a [name prefix](Self::kind) rather than a single app.
    pub fn is_kind(&self) -> bool {
        self.0.ends_with("/*")
    }

    /// Returns the id, unescaped.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Like [`new`](Self::new), but `*` passes: messages may carry it.
    #[inline]
    pub(crate) fn from_wire(name: &str) -> Result<Self, AppIdError> {
        match name.len() {
            0 => Err(AppIdError::Empty),
            1..=Self::MAX_BYTES => Ok(Self(Text::new(name))),
            bytes => Err(AppIdError::TooLong { bytes }),
        }
    }
}

impl fmt::Display for AppId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_escaped(f, &self.0)
    }
}

impl fmt::Debug for AppId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AppId({:?})", self.as_str())
    }
}

impl AsRef<str> for AppId {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

impl Borrow<str> for AppId {
    fn borrow(&self) -> &str {
        self.as_str()
    }
}

impl FromStr for AppId {
    type Err = AppIdError;

    fn from_str(name: &str) -> Result<Self, AppIdError> {
        Self::new(name)
    }
}

impl TryFrom<&str> for AppId {
    type Error = AppIdError;

    fn try_from(name: &str) -> Result<Self, AppIdError> {
        Self::new(name)
    }
}

impl TryFrom<String> for AppId {
    type Error = AppIdError;

    fn try_from(name: String) -> Result<Self, AppIdError> {
        Self::new(name)
    }
}

impl Serialize for AppId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for AppId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Text::deserialize(deserializer)?;
        Self::new(&text).map_err(de::Error::custom)
    }
}
