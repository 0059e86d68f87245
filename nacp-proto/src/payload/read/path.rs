//! Turns the offset of an error into a path such as `lines[1].quantity`, so that reading keeps no track of one.

use std::fmt::{self, Write};
use std::ops::RangeInclusive;

use serde::de::Unexpected;

use super::error::{describe, unknown_variant};
use super::items::{self, Item};
use crate::escape::write_escaped;
use crate::payload::wide_integer;
use crate::scan::{MAX_DEPTH, Major, Scanner};

/// A longer path loses its middle.
const MAX_STEPS: usize = 12;
const MAX_KEY_CHARS: usize = 40;
/// A longer message loses its middle. serde quotes strings and names in full.
const MAX_MESSAGE: usize = 1024;

/// The errors that quote a key themselves, unescaped.
const ABOUT_NAMES: [&str; 3] = ["unknown field", "unknown variant", "duplicate field"];

/// Where an error arose.
#[derive(Clone, Copy)]
pub(super) struct Position {
    /// The offset behind the last byte that was read.
    pub(super) at: usize,
    /// How many containers were in the middle of an entry. This tells an item from the containers that end with it.
    pub(super) depth: usize,
}

/// An entry of an array or a map.
struct Step<'a> {
    index: u64,
    key: Option<Scanner<'a>>,
    value: Scanner<'a>,
}

/// Returns the message behind its path.
pub(super) fn locate(cbor: &[u8], position: Position, message: &str) -> String {
    let last = position.at.saturating_sub(1);
    let mut steps = steps_to(cbor, last..=last);
    steps.truncate(position.depth);
    let value = steps
        .last()
        .map_or_else(|| Scanner::new(cbor), |step| step.value.clone());
    let is_about_name = ABOUT_NAMES.iter().any(|start| message.starts_with(start));
    if is_about_name && last < value.at() {
        steps.pop();
    } else if let Some(suspects) = suspects(value, position.at, message) {
        steps = steps_to(cbor, suspects);
    }
    let message = shortened(message);
    let located = fmt::from_fn(|f| {
        write_path(f, &steps)?;
        if is_about_name {
            write_escaped(f, &message)
        } else {
            f.write_str(&message)
        }
    });
    located.to_string()
}

/// Returns the entries that contain all of `offsets`, outermost first.
fn steps_to(cbor: &[u8], offsets: RangeInclusive<usize>) -> Vec<Step<'_>> {
    let mut steps = Vec::new();
    descend(&mut Scanner::new(cbor), *offsets.end(), &mut steps);
    steps.retain(|step| step.key.as_ref().unwrap_or(&step.value).at() <= *offsets.start());
    steps
}

/// Goes past one item. At `offset` it stops with `None`, which leaves the open entries in `steps`.
fn descend<'a>(scanner: &mut Scanner<'a>, offset: usize, steps: &mut Vec<Step<'a>>) -> Option<()> {
    let (at, head) = (scanner.at(), items::untagged_head(scanner)?);
    if head.is(Major::Array) || head.is(Major::Map) {
        let mut index = 0;
        while scanner.at() <= offset && scanner.more(head, index).ok()? {
            let key = head.is(Major::Map).then(|| scanner.clone());
            if key.is_some() {
                scanner.skip_item(MAX_DEPTH).ok()?;
            }
            steps.push(Step {
                index,
                key,
                value: scanner.clone(),
            });
            descend(scanner, offset, steps)?;
            steps.pop();
            index += 1;
        }
    } else {
        scanner.skip_content(head, at, 0).ok()?;
    }
    (scanner.at() <= offset).then_some(())
}

/// Returns the span of the items in `value` that the message may describe, if all of it was read first, as serde's buffer does.
fn suspects(value: Scanner<'_>, at: usize, message: &str) -> Option<RangeInclusive<usize>> {
    let mut end = value.clone();
    end.skip_item(MAX_DEPTH).ok().filter(|()| end.at() == at)?;
    let found = message
        .strip_prefix("invalid type: ")
        .or_else(|| message.strip_prefix("invalid value: "));
    let variant = unknown_variant(message);
    found.or(variant)?;
    let (mut span, mut text) = (None::<RangeInclusive<usize>>, String::new());
    items::walk(value, &mut |item| {
        text.clear();
        let is_found = found.is_some_and(|found| {
            write!(text, "{},", as_buffered(item)).is_ok() && found.starts_with(&text)
        });
        if is_found || variant.is_some_and(|name| name.as_bytes() == item.text) {
            span = Some(span.as_ref().map_or(item.at, |span| *span.start())..=item.at);
        }
    });
    span
}

/// Describes an item as the errors of serde's buffer do.
fn as_buffered<'a>(item: &Item<'a>) -> Unexpected<'a> {
    match (
        item.head.major,
        wide_integer::read(item.head),
        i64::try_from(item.head.argument),
    ) {
        (_, Some(integer), _) => Unexpected::Signed(integer),
        (Major::Negative, _, Ok(argument)) => Unexpected::Signed(-1 - argument),
        (Major::Text, ..) => Unexpected::Str(str::from_utf8(item.text).unwrap_or_default()),
        (Major::Bytes, ..) => Unexpected::Bytes(&[]),
        _ => describe(item.head),
    }
}

fn write_path(f: &mut fmt::Formatter<'_>, steps: &[Step<'_>]) -> fmt::Result {
    let omitted = MAX_STEPS / 2..steps.len().saturating_sub(MAX_STEPS / 2);
    for (n, step) in steps.iter().enumerate() {
        match step.key.clone() {
            _ if omitted.contains(&n) => f.write_str(if n == omitted.start { "…" } else { "" }),
            Some(key) => write_key(f, key, if n == 0 { "" } else { "." }),
            None => write!(f, "[{}]", step.index),
        }?;
    }
    f.write_str(if steps.is_empty() { "" } else { ": " })
}

fn write_key(f: &mut fmt::Formatter<'_>, mut key: Scanner<'_>, dot: &str) -> fmt::Result {
    if let Some(scalar) = items::scalar_as_text(&mut key.clone()) {
        return write!(f, "[{scalar}]");
    }
    let head = items::untagged_head(&mut key).filter(|head| head.is(Major::Text));
    let Some(bytes) = head.and_then(|head| key.string(head).ok()) else {
        return f.write_str("[?]");
    };
    let start = bytes.get(..4 * (MAX_KEY_CHARS + 1)).unwrap_or(&bytes);
    let mut text = String::from_utf8_lossy(start).into_owned();
    if items::is_field(&bytes) {
        return write!(f, "{dot}{text}");
    }
    if let Some((cut, _)) = text.char_indices().nth(MAX_KEY_CHARS) {
        text.replace_range(cut.., "…");
    }
    write!(f, "[{text:?}]")
}

fn shortened(message: &str) -> String {
    if message.len() <= MAX_MESSAGE {
        return message.to_owned();
    }
    let (start, _) = message.split_at(message.floor_char_boundary(MAX_MESSAGE / 2));
    let (_, end) = message.split_at(message.ceil_char_boundary(message.len() - MAX_MESSAGE / 2));
    format!("{start}…{end}")
}
