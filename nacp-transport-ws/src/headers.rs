use std::fmt;

use http::HeaderName;
use thiserror::Error;

/// Additional HTTP headers for a client's handshake, such as `Authorization` or `Cookie`.
///
/// They are sent in order and with their spelling, and a repeated name is sent repeatedly. The values are treated as
/// credentials: they never appear in `Debug`, errors or logs. Redirects are not followed, so they reach no other server.
///
/// ```
/// use nacp_transport_ws::RequestHeaders;
///
/// let headers = RequestHeaders::new().with("Authorization", "Bearer sesame")?;
/// assert_eq!(format!("{headers:?}"), r#"["Authorization"]"#);
/// # Ok::<(), nacp_transport_ws::HeaderError>(())
/// ```
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct RequestHeaders(Vec<(String, String)>);

/// An error from adding to [`RequestHeaders`]. It never contains a value.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HeaderError {
    /// The name is not an HTTP token. It is not repeated here, because it may be a whole header line.
    #[error("an HTTP header name is invalid: use letters, digits and `-`, without a colon")]
    Name,
    /// The value contains a line break or another control character, except a tab.
    #[error("the value of the HTTP header `{name}` has a line break or another control character")]
    #[non_exhaustive]
    Value {
        /// The header's name.
        name: String,
    },
    /// The header belongs to the handshake, or would give it a body.
    #[error("the HTTP header `{name}` is reserved for the WebSocket handshake")]
    #[non_exhaustive]
    Reserved {
        /// The header's name.
        name: String,
    },
    /// There are more than 64 headers, or their names and values exceed 16 KiB.
    #[error("the HTTP headers exceed {MAX_COUNT} entries or {MAX_BYTES} bytes")]
    TooLarge,
}

/// Common servers refuse requests at about these sizes.
const MAX_COUNT: usize = 64;
const MAX_BYTES: usize = 16 << 10;

const RESERVED: [&str; 6] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "transfer-encoding",
    "upgrade",
];

impl RequestHeaders {
    /// Creates an empty list.
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Appends a header. A value that is not ASCII is sent as UTF-8.
    ///
    /// # Errors
    ///
    /// [`HeaderError`] if the name or the value is invalid, or the headers exceed 64 entries or 16 KiB. `Host`, `Connection`,
    /// `Upgrade`, `Sec-WebSocket-*`, `Content-Length`, `Transfer-Encoding` and `Expect` are reserved.
    pub fn with(mut self, name: &str, value: impl Into<String>) -> Result<Self, HeaderError> {
        let lower = HeaderName::try_from(name).map_err(|_| HeaderError::Name)?;
        let (name, value) = (name.to_owned(), value.into());
        if RESERVED.contains(&lower.as_str()) || lower.as_str().starts_with("sec-websocket-") {
            return Err(HeaderError::Reserved { name });
        }
        if value.contains(|c: char| c.is_ascii_control() && c != '\t') {
            return Err(HeaderError::Value { name });
        }
        self.0.push((name, value));
        let bytes = self.0.iter().map(|(name, value)| name.len() + value.len());
        if self.0.len() > MAX_COUNT || bytes.sum::<usize>() > MAX_BYTES {
            return Err(HeaderError::TooLarge);
        }
        Ok(self)
    }

    /// Returns whether there are no headers.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the names and values in order.
    #[doc(hidden)]
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }

    /// Inserts the headers before the empty line that ends an encoded request.
    pub(crate) fn append_to(&self, request: &mut Vec<u8>) {
        request.truncate(request.len().saturating_sub("\r\n".len()));
        for (name, value) in &self.0 {
            request.extend([name, ": ", value, "\r\n"].concat().bytes());
        }
        request.extend(b"\r\n");
    }
}

impl fmt::Debug for RequestHeaders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.0.iter().map(|(name, _)| name);
        f.debug_list().entries(names).finish()
    }
}
