//! CBOR as JSON.

use std::collections::BTreeSet;
use std::fmt;

use ciborium_ll::{Header, simple};
use nacp::Payload;
use nacp::proto::EpochMillis;
use num_bigint::BigInt;
use serde::ser::{Error, SerializeMap, SerializeSeq};
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::bigint;
use super::cursor::Cursor;

/// The tag with which JavaScript marks a `Uint8Array`.
const UINT8_ARRAY: u64 = 64;
const DATE: u64 = 1;

/// A payload that serializes as the JSON it was made from, with its keys in their order.
///
/// Only for the text serializers of `serde_json`. `{:#}` indents it.
#[derive(Debug, Clone)]
pub struct Json(Payload, Style);

/// How the values that JSON has only in part are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Style {
    Plain,
    /// An integer beyond 64 bits is a `$bigint`, which a [`Value`] or `jq` cannot round.
    Printed,
    /// So too. Besides, integer and boolean keys are text and a date is its milliseconds, as a method's schema says.
    Answer,
}

impl Json {
    /// Returns the form for a worker's command, in which every integer is a number.
    pub fn new(payload: &Payload) -> Self {
        Self(payload.clone(), Style::Plain)
    }

    /// Returns the form for this program's output, which has `$bigint`.
    pub(crate) fn printed(payload: &Payload) -> Self {
        Self(payload.clone(), Style::Printed)
    }

    /// Returns the form for what a call yields.
    pub(crate) fn answer(payload: &Payload) -> Self {
        Self(payload.clone(), Style::Answer)
    }
}

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Whole(self.0.as_cbor(), self.1).serialize(serializer)
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = if f.alternate() {
            serde_json::to_string_pretty(self)
        } else {
            serde_json::to_string(self)
        };
        f.write_str(&text.map_err(|_| fmt::Error)?)
    }
}

/// Returns a payload as a tree, for inspection. Unlike [`Json::printed`], it sorts keys.
pub(crate) fn shown(payload: &Payload) -> Value {
    tree(payload.as_cbor(), Style::Printed)
}

/// As [`shown`], in the form of [`Json::answer`].
pub(crate) fn shown_answer(payload: &Payload) -> Value {
    tree(payload.as_cbor(), Style::Answer)
}

/// As [`shown`], for a decoded value.
pub(crate) fn to_json(value: &ciborium::Value) -> Value {
    let mut cbor = Vec::new();
    ciborium::into_writer(value, &mut cbor).expect("a vector accepts every value");
    tree(&cbor, Style::Printed)
}

fn tree(cbor: &[u8], style: Style) -> Value {
    serde_json::to_value(Whole(cbor, style)).unwrap_or_else(|_| unreadable(cbor))
}

fn unreadable(cbor: &[u8]) -> Value {
    json!({ "$cbor": hex::encode(cbor) })
}

/// One well-formed item.
struct Whole<'a>(&'a [u8], Style);

impl Serialize for Whole<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (cursor, style, mut pair_lists) = (Cursor::new(self.0), self.1, BTreeSet::new());
        let survey = cursor.clone().survey(&mut Vec::new(), &mut |map, keys| {
            if style != Style::Answer || !are_distinct_as_text(keys) {
                pair_lists.insert(map);
            }
        });
        if survey.is_none() {
            return unreadable(self.0).serialize(serializer);
        }
        Next {
            cursor,
            style,
            pair_lists,
        }
        .serialize(serializer)
    }
}

/// Serializes the next item each time.
struct Next<'a> {
    cursor: Cursor<'a>,
    style: Style,
    /// The positions of the maps that are written as `$map`. A look ahead at each map would read a value once for each level above it.
    pair_lists: BTreeSet<usize>,
}

impl Serialize for Next<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let malformed = || S::Error::custom("malformed CBOR");
        let string = |length| self.cursor.string(length).ok_or_else(malformed);
        match self.cursor.header().ok_or_else(malformed)? {
            Header::Positive(integer) => serializer.serialize_u64(integer),
            Header::Negative(inverse) => match i64::try_from(inverse) {
                Ok(inverse) => serializer.serialize_i64(!inverse),
                Err(_) => self.integer(&!BigInt::from(inverse), serializer),
            },
            Header::Float(float) => number(float, serializer),
            Header::Simple(simple::FALSE) => serializer.serialize_bool(false),
            Header::Simple(simple::TRUE) => serializer.serialize_bool(true),
            Header::Simple(_) => serializer.serialize_unit(),
            Header::Text(length) => serializer
                .serialize_str(str::from_utf8(&string(length)?).map_err(S::Error::custom)?),
            Header::Bytes(length) => {
                serializer.collect_map([("$bytes", hex::encode(string(length)?))])
            }
            Header::Array(left) => Elements(&self.cursor, left, self).serialize(serializer),
            Header::Map(left) => self.map(left, serializer),
            Header::Tag(tag) => self.tagged(tag, serializer),
            Header::Break => Err(malformed()),
        }
    }
}

impl Next<'_> {
    fn map<S: Serializer>(
        &self,
        mut left: Option<usize>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        if self.pair_lists.contains(&self.cursor.position()) {
            return serializer.collect_map([("$map", Elements(&self.cursor, left, (self, self)))]);
        }
        let mut map = serializer.serialize_map(left)?;
        while self.cursor.has_next(&mut left) {
            map.serialize_entry(self, self)?;
        }
        map.end()
    }

    fn tagged<S: Serializer>(&self, tag: u64, serializer: S) -> Result<S::Ok, S::Error> {
        let ahead = self.cursor.clone();
        if tag == DATE
            && self.style == Style::Answer
            && let Some(millis) = millis(&ahead)
        {
            self.cursor.advance_to(&ahead);
            return serializer.serialize_i64(millis);
        }
        let ahead = self.cursor.clone();
        if let Some(Header::Bytes(length)) = ahead.header() {
            if tag == UINT8_ARRAY {
                return self.serialize(serializer);
            }
            let bytes = ahead.string(length);
            if let Some(integer) = bytes.and_then(|bytes| bigint::from_tag(tag, &bytes)) {
                self.cursor.advance_to(&ahead);
                return self.integer(&integer, serializer);
            }
        }
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("$tag", &tag)?;
        map.serialize_entry("value", self)?;
        map.end()
    }

    fn integer<S: Serializer>(&self, integer: &BigInt, serializer: S) -> Result<S::Ok, S::Error> {
        let is_wide = i64::try_from(integer).is_err() && u64::try_from(integer).is_err();
        if is_wide && self.style != Style::Plain {
            return serializer.collect_map([("$bigint", integer.to_string())]);
        }
        let digits = RawValue::from_string(integer.to_string());
        digits.map_err(S::Error::custom)?.serialize(serializer)
    }
}

/// Returns whether an object can have these keys. Of `1` and `"1"`, a reader would keep only one.
fn are_distinct_as_text(keys: &[Cursor<'_>]) -> bool {
    let mut seen = BTreeSet::new();
    keys.iter().all(|key| {
        let next = Next {
            cursor: key.clone(),
            style: Style::Answer,
            pair_lists: BTreeSet::new(),
        };
        is_quotable(&key.clone())
            && serde_json::to_string(&next).is_ok_and(|json| {
                let quoted = json.strip_circumfix('"', '"');
                seen.insert(quoted.unwrap_or(&json).to_owned())
            })
    })
}

/// Returns whether `serde_json` can write a key as text.
fn is_quotable(key: &Cursor<'_>) -> bool {
    match key.header() {
        Some(Header::Text(_)) => true,
        Some(Header::Positive(_) | Header::Simple(simple::FALSE | simple::TRUE)) => true,
        Some(Header::Negative(inverse)) => i64::try_from(inverse).is_ok(),
        Some(Header::Float(float)) => float.is_finite(),
        Some(Header::Tag(DATE)) => millis(key).is_some(),
        _ => false,
    }
}

/// Reads the seconds behind the tag of a date.
fn millis(cursor: &Cursor<'_>) -> Option<i64> {
    let seconds = match cursor.header() {
        Some(Header::Positive(integer)) => integer as f64,
        Some(Header::Negative(inverse)) => -1.0 - inverse as f64,
        Some(Header::Float(float)) => float,
        _ => return None,
    };
    Some(EpochMillis::from_seconds(seconds)?.0)
}

/// An array that repeats its last field for each element that a container has left.
struct Elements<'a, 'b, T>(&'a Cursor<'b>, Option<usize>, T);

impl<T: Serialize> Serialize for Elements<'_, '_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut left = self.1;
        let mut array = serializer.serialize_seq(left)?;
        while self.0.has_next(&mut left) {
            array.serialize_element(&self.2)?;
        }
        array.end()
    }
}

/// JavaScript sends an integer that does not fit 32 bits as a float, so in that range a whole float is taken for an integer.
fn number<S: Serializer>(float: f64, serializer: S) -> Result<S::Ok, S::Error> {
    const IN_32_BITS: std::ops::RangeInclusive<f64> = i32::MIN as f64..=u32::MAX as f64;
    const EXACT: f64 = (1_u64 << 53) as f64;
    if !float.is_finite() {
        serializer.collect_map([("$float", float.to_string())])
    } else if float.fract() == 0.0 && float.abs() <= EXACT && !IN_32_BITS.contains(&float) {
        serializer.serialize_i64(float as i64)
    } else {
        serializer.serialize_f64(float)
    }
}
