//! Escaping of arbitrary strings for use as one segment of a name.

use std::borrow::Cow;

const ESCAPED: [char; 3] = [':', '*', '%'];

/// Converts a string to one literal segment by percent-encoding `:`, `*` and `%`.
///
/// Use this for untrusted input, such as an id that becomes part of a name. Unescaped, the id `a:b`
/// would be two segments, and the id `*` would make a pattern match every other id.
///
/// Different strings give different segments. [`unescape_segment`] is the inverse.
///
/// ```
/// use nacp_bus::escape_segment;
///
/// assert_eq!(escape_segment("plain"), "plain");
/// assert_eq!(escape_segment("a:b"), "a%3Ab");
/// assert_eq!(escape_segment("*"), "%2A");
/// assert_eq!(escape_segment("100%"), "100%25");
/// ```
#[must_use]
pub fn escape_segment(text: &str) -> Cow<'_, str> {
    if !text.contains(ESCAPED) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            ':' => escaped.push_str("%3A"),
            '*' => escaped.push_str("%2A"),
            '%' => escaped.push_str("%25"),
            other => escaped.push(other),
        }
    }
    Cow::Owned(escaped)
}

/// Reverses [`escape_segment`].
///
/// Only the three sequences that `escape_segment` produces are decoded. Everything else is returned
/// unchanged.
///
/// ```
/// use nacp_bus::unescape_segment;
///
/// assert_eq!(unescape_segment("a%3Ab"), "a:b");
/// assert_eq!(unescape_segment("100%2541"), "100%41");
/// assert_eq!(unescape_segment("%7E"), "%7E");
/// ```
#[must_use]
pub fn unescape_segment(segment: &str) -> Cow<'_, str> {
    if !segment.contains('%') {
        return Cow::Borrowed(segment);
    }
    let mut text = String::with_capacity(segment.len());
    let mut rest = segment;
    while let Some((before, after)) = rest.split_once('%') {
        text.push_str(before);
        let (decoded, width) = decode(after);
        text.push(decoded);
        rest = after.get(width..).unwrap_or_default();
    }
    text.push_str(rest);
    Cow::Owned(text)
}

/// What a `%` followed by `after` stands for, and how many bytes of `after` belong to it.
fn decode(after: &str) -> (char, usize) {
    match after.get(..2) {
        Some("3A") => (':', 2),
        Some("2A") => ('*', 2),
        Some("25") => ('%', 2),
        _ => ('%', 0),
    }
}
