//! Presents items as `serde_json` would, to types that have refused them as they are.
//!
//! JSON has only string keys and no byte strings, and ignores which kind of number a visitor asks for. Types come to rely on
//! that. A visitor that reads from the payload is recognised by its description, and adapted to alone. One behind
//! [serde's buffer](super::buffered) cannot be seen, so there all items of the refused kind change.

use std::cell::Cell;
use std::collections::BTreeSet;

use serde::de::Expected;

use super::buffered::is_buffer;
use super::coercion::Coercion;
use super::refusal::{self, Found, Refusal};
use super::scalar::Scalar;
use super::translation::{Key, Translation};
use super::{Pass, PayloadReadError, Reader, items};
use crate::payload::{UINT8_ARRAY, wide_integer};
use crate::scan::{Head, Major, Scanner};

/// How `serde_json::Value` describes itself.
pub(super) const JSON_VALUE: &str = "any valid JSON value";

/// These visitors keep the reader's conversions, which never round an integer.
pub(super) const PRIMITIVES: [&str; 14] = [
    "u8", "u16", "u32", "u64", "u128", "usize", "i8", "i16", "i32", "i64", "i128", "isize", "f32",
    "f64",
];

/// What earlier passes have shown about the requested type.
#[derive(Default)]
pub(super) struct Adaptations {
    refusals: Vec<Refusal>,
    /// Whether the buffer gets byte strings as sequences.
    lists_bytes: bool,
    /// Whether the buffer gets all keys as strings.
    quotes_keys: bool,
    /// The offsets of the string keys that the buffer gets as integers or booleans.
    unquoted_keys: BTreeSet<usize>,
    /// Whether wide integers go to `visit_i64` whatever their sign, as they did up to 0.2.3.
    is_signed: bool,
    pub(super) coercion: Option<Coercion>,
    /// Whether a visitor that asks for any value has been given a date's text.
    pub(super) has_spelled_date: Cell<bool>,
    has_listed: Cell<bool>,
    has_quoted: Cell<bool>,
    /// The offset behind the head of the latest item whose type has asked which form it reads.
    pub(super) form_asked_at: Cell<Option<usize>>,
}

impl Adaptations {
    pub(super) fn new(coercion: Option<Coercion>) -> Self {
        Self {
            coercion,
            ..Self::default()
        }
    }

    pub(super) fn signed() -> Self {
        Self {
            is_signed: true,
            ..Self::default()
        }
    }

    /// Takes in the refusals of a pass that failed with `error`. Returns whether another pass could end differently.
    pub(super) fn learn(
        &mut self,
        cbor: &[u8],
        error: &PayloadReadError,
        has_buffered: bool,
        refusals: Vec<Refusal>,
    ) -> bool {
        let before = self.extent();
        // If the error is no refusal itself, it may stand for any that were discarded.
        let fatal = error.message().and_then(Refusal::parse);
        let is_cause = |refusal: &&Refusal| fatal.as_ref().is_none_or(|fatal| fatal == *refusal);
        let mut quoted = BTreeSet::new();
        for refusal in refusals.iter().filter(is_cause) {
            if let Found::Quoted(text) = &refusal.found {
                quoted.insert(text.as_bytes());
            } else if has_buffered && self.refusals.contains(refusal) {
                // Adapting to this visitor has not helped, so it is behind the buffer.
                self.lists_bytes |= refusal.found == Found::Bytes;
                self.quotes_keys |= refusal.found.is_scalar();
            }
        }
        self.unquote(cbor, &quoted);
        for refusal in refusals {
            if !self.refusals.contains(&refusal) {
                self.refusals.push(refusal);
            }
        }
        self.extent() != before
    }

    fn extent(&self) -> (usize, usize, bool, bool) {
        (
            self.refusals.len(),
            self.unquoted_keys.len(),
            self.lists_bytes,
            self.quotes_keys,
        )
    }

    /// Selects the keys in every field that has a refused one. Other fields may have real strings that look like numbers.
    fn unquote(&mut self, cbor: &[u8], refused: &BTreeSet<&[u8]>) {
        if refused.is_empty() {
            return;
        }
        let mut fields = BTreeSet::new();
        items::walk(Scanner::new(cbor), &mut |item| {
            if item.is_key && refused.contains(item.text) {
                fields.insert(item.field);
            }
        });
        items::walk(Scanner::new(cbor), &mut |item| {
            let is_quoted = || {
                str::from_utf8(item.text)
                    .ok()
                    .and_then(Scalar::unquoted)
                    .is_some()
            };
            if item.is_key && fields.contains(item.field) && is_quoted() {
                self.unquoted_keys.insert(item.at);
            }
        });
    }

    pub(super) fn changes_buffer(&self) -> bool {
        self.has_listed.get() || self.has_quoted.get() || !self.unquoted_keys.is_empty()
    }

    /// Returns whether a visitor may have refused an item only because it was changed for another. If serde has discarded that
    /// error, the value has a wrong `None` or variant.
    pub(super) fn may_have_caused(&self, refusals: &[Refusal]) -> bool {
        let is_caused = |Refusal { found, expected }: &Refusal| match found {
            Found::Sequence => {
                self.has_listed.get() && !self.refuses(expected, |it| *it == Found::Bytes)
            }
            Found::Quoted(_) => self.has_quoted.get() && !self.refuses_scalars(expected),
            Found::Scalar | Found::WideInteger { .. } => {
                !self.unquoted_keys.is_empty()
                    && !self.refuses(expected, |it| matches!(it, Found::Quoted(_)))
            }
            Found::Bytes | Found::Tag => false,
        };
        let mut new = refusals.iter().filter(|it| !self.refusals.contains(it));
        self.changes_buffer() && (refusal::is_full(refusals) || new.any(is_caused))
    }

    fn refuses(&self, visitor: &str, is_kind: impl Fn(&Found) -> bool) -> bool {
        self.refusals
            .iter()
            .any(|it| is_kind(&it.found) && it.expected == visitor)
    }

    pub(super) fn refuses_scalars(&self, visitor: &str) -> bool {
        self.refuses(visitor, Found::is_scalar)
    }

    fn refuses_wide(&self, visitor: &str) -> bool {
        self.refuses(visitor, |it| matches!(it, Found::WideInteger { .. }))
    }
}

impl<'de> Reader<'de> {
    /// Consumes the next item if `visitor`, which has asked for any value, needs it in another shape.
    pub(super) fn adapt_any(&mut self, visitor: &str) -> Option<Translation<'de>> {
        let known = self.adaptations?;
        if self.scanner.at() == 0 && visitor == JSON_VALUE {
            // Programs decode a whole payload as this type to learn whether it is JSON.
            self.adaptations = None;
            return None;
        }
        if self.is_at_key()
            && let Some(key) = self.adapt_key(visitor, is_buffer(visitor))
        {
            return Some(key.into());
        }
        let lists_bytes = known.lists_bytes && is_buffer(visitor);
        if (lists_bytes || known.refuses(visitor, |it| *it == Found::Bytes))
            && let Some(bytes) = self.take(byte_sequence)
        {
            known.has_listed.update(|has| has || lists_bytes);
            return Some(bytes);
        }
        if self.peek().ok()?.is(Major::Tag) && known.refuses(visitor, |it| *it == Found::Tag) {
            return self.date().map(Translation::Scalar);
        }
        let wide = self.take(|scanner| {
            let integer = wide_integer::read(scanner.head().ok()?)?;
            let float = || {
                known
                    .refuses_wide(visitor)
                    .then_some(Scalar::Float(integer as f64))
            };
            known
                .is_signed
                .then_some(Scalar::Signed(integer))
                .or_else(float)
        });
        wide.map(Translation::Scalar)
    }

    fn adapt_key(&mut self, visitor: &str, is_buffer: bool) -> Option<Key<'de>> {
        let known = self.adaptations?;
        if is_buffer && known.unquoted_keys.contains(&self.scanner.at()) {
            return self.take(unquoted).map(Key::Scalar);
        }
        let quotes = is_buffer && known.quotes_keys;
        if !quotes && !known.refuses_scalars(visitor) {
            return None;
        }
        let key = self.take(items::scalar_as_text)?;
        known.has_quoted.update(|has| has || quotes);
        Some(Key::Text(key.into()))
    }

    /// Consumes a field name that is a number or a boolean. A struct passes it to the buffer of its flattened fields.
    pub(super) fn adapt_identifier(&mut self, visitor: &dyn Expected) -> Option<Key<'de>> {
        self.adaptations.filter(|_| self.is_at_key())?;
        self.adapt_key(&visitor.to_string(), true).or_else(|| {
            let scalar = self.take(|scanner| scalar(scanner, true));
            scalar
                .map(Key::Scalar)
                .or_else(|| Some(Key::Text(self.adapt_text()?.into())))
        })
    }

    /// Consumes a key that is a number or a boolean, for a visitor that has asked for a string.
    pub(super) fn adapt_text(&mut self) -> Option<String> {
        self.adaptations.filter(|_| self.is_at_key())?;
        self.take(items::scalar_as_text)
    }

    /// Consumes a number as the kind that it is, whichever kind a hand-written visitor has asked for.
    pub(super) fn adapt_number(&mut self, visitor: &dyn Expected) -> Option<Scalar> {
        let known = self.adaptations.filter(|known| !known.is_signed)?;
        let visitor = visitor.to_string();
        if PRIMITIVES.contains(&&*visitor) || known.refuses(&visitor, |it| *it == Found::Scalar) {
            return None;
        }
        if self.is_at_string_key() {
            return self.take(unquoted);
        }
        self.take(|scanner| scalar(scanner, !known.refuses_wide(&visitor)))
    }

    /// Returns whether a visitor that has asked for bytes gets those of the string behind `head`. The standard byte types do not, nor
    /// does a type with two forms, since the string may be an encoding such as Base64.
    pub(super) fn takes_text_as_bytes(&self, head: Head, visitor: &dyn Expected) -> bool {
        self.adaptations.is_some_and(|known| {
            let is_other_form =
                self.pass != Pass::Readable && known.form_asked_at.get() == Some(self.scanner.at());
            head.is(Major::Text) && !is_other_form && !visitor.to_string().contains("byte array")
        })
    }

    /// Consumes what `read` reads, unless that returns `None`.
    pub(super) fn take<T>(
        &mut self,
        read: impl FnOnce(&mut Scanner<'de>) -> Option<T>,
    ) -> Option<T> {
        let mut ahead = self.scanner.clone();
        let value = read(&mut ahead)?;
        self.scanner = ahead;
        Some(value)
    }
}

fn unquoted(scanner: &mut Scanner<'_>) -> Option<Scalar> {
    Scalar::unquoted(str::from_utf8(scanner.take_short_text()?).ok()?)
}

fn byte_sequence<'de>(scanner: &mut Scanner<'de>) -> Option<Translation<'de>> {
    let mut head = scanner.head().ok()?;
    if head.is(Major::Tag) && head.argument == UINT8_ARRAY {
        head = scanner.head().ok()?;
    }
    head.is(Major::Bytes)
        .then(|| scanner.string(head).ok().map(Translation::Sequence))?
}

fn scalar(scanner: &mut Scanner<'_>, takes_wide_integers: bool) -> Option<Scalar> {
    let head = scanner.head().ok()?;
    match (head.major, wide_integer::read(head)) {
        (_, Some(integer)) if takes_wide_integers => Scalar::integer(integer.into()),
        (Major::Unsigned, _) => Some(Scalar::Unsigned(head.argument)),
        (Major::Negative, _) => Scalar::integer(-1 - i128::from(head.argument)),
        _ => head
            .float()
            .map(Scalar::Float)
            .or_else(|| head.bool().map(Scalar::Bool)),
    }
}
