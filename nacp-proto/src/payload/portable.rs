//! Checks that every implementation can decode a payload that was encoded elsewhere.

use super::PayloadError;
use crate::scan::{Head, Major, ScanError, Scanner};

/// Deepest nesting of a payload that we make: wherever it goes, also into a register's `auth`, the
/// message around it stays within the limit.
pub(super) const MAX_DEPTH: usize = crate::scan::MAX_DEPTH - 2;

/// Checks that `cbor` is one item which the reference implementation can read.
pub(super) fn check(cbor: &[u8]) -> Result<(), PayloadError> {
    let mut scanner = Scanner::new(cbor);
    item(&mut scanner, MAX_DEPTH, Place::Value)?;
    Ok(scanner.finish()?)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Value,
    Key,
}

fn item(scanner: &mut Scanner<'_>, depth: usize, place: Place) -> Result<(), PayloadError> {
    let at = scanner.at();
    let head = scanner.head()?;
    check_head(head, at, place)?;
    let inner = depth.checked_sub(1).ok_or(ScanError::TooDeep { at });
    match head.major {
        Major::Unsigned | Major::Negative | Major::Simple => Ok(()),
        Major::Bytes | Major::Text => Ok(scanner.take(head.argument).map(drop)?),
        Major::Tag => item(scanner, inner?, place),
        Major::Array | Major::Map if head.is_indefinite() => indefinite(scanner, head, inner?),
        Major::Array | Major::Map => definite(scanner, head, inner?),
    }
}

/// Walks the contents of an array or a map.
fn definite(scanner: &mut Scanner<'_>, head: Head, depth: usize) -> Result<(), PayloadError> {
    let items = head.items();
    let mut left = scanner.skip_leaves(items);
    while left > 0 {
        let is_key = head.is(Major::Map) && (items - left).is_multiple_of(2);
        item(
            scanner,
            depth,
            if is_key { Place::Key } else { Place::Value },
        )?;
        left = scanner.skip_leaves(left - 1);
    }
    Ok(())
}

/// As [`definite`], up to a break.
fn indefinite(scanner: &mut Scanner<'_>, head: Head, depth: usize) -> Result<(), PayloadError> {
    while scanner.more(head, 0)? {
        if head.is(Major::Map) {
            item(scanner, depth, Place::Key)?;
        }
        item(scanner, depth, Place::Value)?;
    }
    Ok(())
}

fn check_head(head: Head, at: usize, place: Place) -> Result<(), PayloadError> {
    let is_key = place == Place::Key;
    match head.major {
        Major::Simple if head.is_break() => Err(ScanError::InvalidHead { at }.into()),
        Major::Simple if !head.is_known_simple() => Err(PayloadError::SimpleValue { at }),
        Major::Bytes | Major::Array | Major::Map if is_key => Err(PayloadError::MapKey { at }),
        Major::Bytes | Major::Text if head.is_indefinite() => {
            Err(PayloadError::IndefiniteString { at })
        }
        Major::Unsigned
        | Major::Negative
        | Major::Bytes
        | Major::Text
        | Major::Array
        | Major::Map
        | Major::Tag
        | Major::Simple => Ok(()),
    }
}
