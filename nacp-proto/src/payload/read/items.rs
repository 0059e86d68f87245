//! Looks through a payload's items without a type, after a pass has failed.

use super::Number;
use crate::payload::wide_integer;
use crate::scan::{Head, Major, Scanner};

/// A longer key is data, such as an id, and not the name of a field.
const MAX_FIELD: usize = 64;

pub(super) struct Item<'a> {
    pub(super) at: usize,
    pub(super) head: Head,
    /// The content of a text of definite length, and otherwise empty.
    pub(super) text: &'a [u8],
    pub(super) is_key: bool,
    /// The innermost key above the item that looks like the name of a field.
    pub(super) field: &'a [u8],
}

/// Visits the next item and all inside it, in order. It was scanned before, so its depth is bounded.
pub(super) fn walk<'a>(mut scanner: Scanner<'a>, visit: &mut dyn FnMut(&Item<'a>)) {
    item(&mut scanner, false, &[], visit);
}

/// Returns the item's text.
fn item<'a>(
    scanner: &mut Scanner<'a>,
    is_key: bool,
    field: &'a [u8],
    visit: &mut dyn FnMut(&Item<'a>),
) -> Option<&'a [u8]> {
    let (at, head) = (scanner.at(), untagged_head(scanner)?);
    let is_container = head.is(Major::Array) || head.is(Major::Map);
    let mut text = &[][..];
    if head.is(Major::Text) && !head.is_indefinite() {
        text = scanner.take(head.argument).ok()?;
    } else if !is_container {
        scanner.skip_content(head, at, 0).ok()?;
    }
    visit(&Item {
        at,
        head,
        text,
        is_key,
        field,
    });
    let mut done = 0;
    while is_container && scanner.more(head, done).ok()? {
        let key = if head.is(Major::Map) {
            item(scanner, true, field, visit)?
        } else {
            &[]
        };
        item(
            scanner,
            false,
            if is_field(key) { key } else { field },
            visit,
        )?;
        done += 1;
    }
    Some(text)
}

pub(in crate::payload) fn untagged_head(scanner: &mut Scanner<'_>) -> Option<Head> {
    std::iter::from_fn(|| scanner.head().ok()).find(|head| !head.is(Major::Tag))
}

pub(super) fn is_field(key: &[u8]) -> bool {
    key.len() <= MAX_FIELD
        && key.first().is_some_and(|first| !first.is_ascii_digit())
        && key
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

/// Reads a number or a boolean, and spells it as a JSON key.
pub(in crate::payload) fn scalar_as_text(scanner: &mut Scanner<'_>) -> Option<String> {
    let head = scanner.head().ok()?;
    Some(match (head.major, wide_integer::read(head)) {
        (_, Some(integer)) => integer.to_string(),
        (Major::Unsigned, _) => head.argument.to_string(),
        (Major::Negative, _) => (-1 - i128::from(head.argument)).to_string(),
        (Major::Tag, _) => match Number::read_big(head.argument, scanner).ok()?? {
            Number::Positive(value) => value.to_string(),
            other @ (Number::Negative(_) | Number::Float(_)) => other.signed(&"").ok()?.to_string(),
        },
        _ => match head.float() {
            Some(float) => format!("{float:?}"),
            None => head.bool()?.to_string(),
        },
    })
}
