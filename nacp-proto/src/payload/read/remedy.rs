//! What to do about a mismatch that JSON would not have had.

use std::net::{IpAddr, SocketAddr};

use super::adaptations::JSON_VALUE;
use super::error::unknown_variant;
use super::items::{self, Item};
use super::refusal::{Found, Refusal};
use crate::payload::{SETTING, wide_integer};
use crate::scan::Scanner;

const NO_VARIANT: &str = "data did not match any variant";

/// The errors that a binary value in [serde's buffer](super::buffered) can cause.
const SYMPTOMS: [&str; 5] = [
    "invalid type: sequence",
    "invalid type: map",
    "invalid type: byte array",
    "invalid type: integer",
    NO_VARIANT,
];

const WIDE: &str = "a whole float beyond 32 bits reads as an integer, so a visitor of floats needs `visit_u64` and `visit_i64`";
const KEYS: &str = "use string keys in this tagged, untagged or flattened type";
const NOT_JSON: &str = "the payload is not JSON: decode it as a `ciborium::Value`";

/// Returns the remedy for an error, if one is known.
pub(super) fn find(cbor: &[u8], message: &str, has_buffered: bool) -> Option<String> {
    let refusal = Refusal::parse(message);
    let specific = match refusal.as_ref().map(|it| (&it.found, it.expected.as_str())) {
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
    };
    if !has_buffered || !is_symptom(message) {
        return specific.map(str::to_owned);
    }
    let also = specific
        .map(|remedy| format!("; {remedy}"))
        .unwrap_or_default();
    Some(format!(
        "if the sender uses the same type, set {SETTING} there: serde reads tagged, untagged and \
         flattened types in that form{also}"
    ))
}

fn is_symptom(message: &str) -> bool {
    // Any enum with a variant `V4(Ipv4Addr)` has the bytes of an `IpAddr`, and is translated like one.
    let is_address =
        |name: &str| name.parse::<IpAddr>().is_ok() || name.parse::<SocketAddr>().is_ok();
    SYMPTOMS.iter().any(|symptom| message.starts_with(symptom))
        || unknown_variant(message).is_some_and(is_address)
}

fn has(cbor: &[u8], is_wanted: impl Fn(&Item<'_>) -> bool) -> bool {
    let mut has = false;
    items::walk(Scanner::new(cbor), &mut |item| has |= is_wanted(item));
    has
}
