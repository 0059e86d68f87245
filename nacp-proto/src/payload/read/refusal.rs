//! What a visitor has refused. Errors from serde's buffer have only a message, so that is the source.

use std::cell::RefCell;

use super::scalar::Scalar;
use crate::payload::wide_integer;

/// The most refusals that one pass records. Without a later one, a decode may fail that could have been adapted.
const MAX_RECORDED: usize = 256;

/// A visitor's answer that it takes no value of some kind.
#[derive(PartialEq)]
pub(super) struct Refusal {
    pub(super) found: Found,
    /// How the visitor describes itself.
    pub(super) expected: String,
}

#[derive(PartialEq)]
pub(super) enum Found {
    /// An integer that travels as a float.
    WideInteger {
        is_negative: bool,
    },
    /// Any other number, or a boolean.
    Scalar,
    /// A string that spells an integer or a boolean.
    Quoted(String),
    Bytes,
    Sequence,
    Tag,
}

impl Refusal {
    pub(super) fn parse(message: &str) -> Option<Self> {
        let (found, expected) = message
            .strip_prefix("invalid type: ")?
            .split_once(", expected ")?;
        Some(Self {
            found: Found::parse(found)?,
            expected: expected.to_owned(),
        })
    }

    pub(super) fn is_wide_unsigned(&self) -> bool {
        self.found == Found::WideInteger { is_negative: false }
    }
}

impl Found {
    fn parse(found: &str) -> Option<Self> {
        let mut parts = found.split(['`', '"']);
        Some(match (parts.next()?, parts.next().unwrap_or_default()) {
            ("integer ", digits) if digits.parse().is_ok_and(wide_integer::is_wide) => {
                Self::WideInteger {
                    is_negative: digits.starts_with('-'),
                }
            }
            ("integer " | "negative integer" | "floating point " | "boolean ", _) => Self::Scalar,
            ("string ", text) if Scalar::unquoted(text).is_some() => Self::Quoted(text.to_owned()),
            ("byte array", _) => Self::Bytes,
            ("sequence", _) => Self::Sequence,
            ("enum", _) => Self::Tag,
            _ => return None,
        })
    }

    pub(super) const fn is_scalar(&self) -> bool {
        matches!(self, Self::Scalar | Self::WideInteger { .. })
    }
}

thread_local! {
    /// Untagged enums and flattened options discard their errors, and serde gives the code that creates one no access to the reader.
    static RECORDED: RefCell<Option<Vec<Refusal>>> = const { RefCell::new(None) };
}

/// Runs a pass, and returns its distinct refusals too.
pub(super) fn record<T>(pass: impl FnOnce() -> T) -> (T, Vec<Refusal>) {
    let _outer = Outer(replace(Some(Vec::new())));
    (pass(), replace(None).unwrap_or_default())
}

/// Restores the record of an enclosing decode, also if the type panics.
struct Outer(Option<Vec<Refusal>>);

impl Drop for Outer {
    fn drop(&mut self) {
        replace(self.0.take());
    }
}

fn replace(refusals: Option<Vec<Refusal>>) -> Option<Vec<Refusal>> {
    RECORDED
        .try_with(|recorded| recorded.replace(refusals))
        .ok()?
}

/// Adds an error message to the record, if one is being made.
pub(super) fn observe(message: &str) {
    let _ = RECORDED.try_with(|recorded| {
        if let Some(refusals) = &mut *recorded.borrow_mut()
            && refusals.len() < MAX_RECORDED
            && let Some(refusal) = Refusal::parse(message)
            && !refusals.contains(&refusal)
        {
            refusals.push(refusal);
        }
    });
}

/// Returns whether a record may lack some refusals.
pub(super) const fn is_full(refusals: &[Refusal]) -> bool {
    refusals.len() >= MAX_RECORDED
}

/// Returns whether `message` refuses a wide positive integer, and is not from a common visitor that takes no number at all.
pub(super) fn may_want_signed(message: &str) -> bool {
    let refusal = message.strip_prefix("invalid type: integer `");
    let Some((digits, expected)) = refusal.and_then(|rest| rest.split_once('`')) else {
        return false;
    };
    let expected = expected.trim_start_matches(", expected ");
    digits
        .parse()
        .is_ok_and(|integer| integer > 0 && wide_integer::is_wide(integer))
        && !matches!(expected, "a string" | "a boolean" | "a sequence" | "a map")
        && !expected.starts_with("struct ")
}
