//! What to do about a mismatch that JSON would not have had.

use super::adaptations::JSON_VALUE;
use super::items::{self, Item};
use super::refusal::{Found, Refusal};
use crate::payload::wide_integer;
use crate::scan::Scanner;

const NO_VARIANT: &str = "data did not match any variant";

const WIDE: &str = "a whole float beyond 32 bits reads as an integer, so a visitor of floats needs `visit_u64` and `visit_i64`";
const KEYS: &str = "use string keys in this tagged, untagged or flattened type";
const NOT_JSON: &str = "the payload is not JSON: decode it as a `ciborium::Value`";

/// Returns the remedy for an error, if one is known.
pub(super) fn find(cbor: &[u8], message: &str, has_buffered: bool) -> Option<&'static str> {
    let refusal = Refusal::parse(message);
    match refusal.as_ref().map(|it| (&it.found, it.expected.as_str())) {
        Some((_, JSON_VALUE)) if !has_buffered => Some(NOT_JSON),
        Some((Found::Sequence, expected)) if expected.starts_with("struct ") => {
            Some("send a map of its fields")
        }
        _ if !has_buffered => None,
        Some((Found::WideInteger { .. }, _)) => Some(WIDE),
        Some((Found::Quoted(text), _)) => {
            has(cbor, |item| item.is_key && item.text == text.as_bytes()).then_some(KEYS)
        }
        None if message.starts_with(NO_VARIANT) => {
            has(cbor, |item| wide_integer::read(item.head).is_some()).then_some(WIDE)
        }
        _ => None,
    }
}

fn has(cbor: &[u8], is_wanted: impl Fn(&Item<'_>) -> bool) -> bool {
    let mut has = false;
    items::walk(Scanner::new(cbor), &mut |item| has |= is_wanted(item));
    has
}
