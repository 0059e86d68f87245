use std::collections::HashMap;

/// String metadata sent with a request, such as `traceparent` or a tenant. At most [`MAX_HEADERS`] bytes.
pub type Headers = HashMap<String, String>;

/// The largest size of a request's headers in bytes, as [`headers_len`] counts them.
pub const MAX_HEADERS: usize = 8 << 10;

/// Returns the size of all names and values, plus 5 bytes for the length of each.
#[inline]
pub fn headers_len(headers: &Headers) -> usize {
    let text = |text: &String| 5 + text.len();
    let headers = headers.iter();
    headers.map(|(name, value)| text(name) + text(value)).sum()
}
