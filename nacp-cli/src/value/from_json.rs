//! JSON as CBOR.
//!
//! Each container is split into the texts of its elements, so a number is still seen as it was written. The `arbitrary_precision`
//! and `preserve_order` features of `serde_json` are not an option: they change every `serde_json::Value` in the build.
//!
//! HTTP's reader makes a single pass instead, which cannot look ahead to tell a form such as `$bytes` from an ordinary object.

use std::collections::BTreeSet;
use std::fmt;

use ciborium_ll::{Encoder, Header, simple};
use nacp::internal::decimal;
use nacp::proto::{Draft, Payload, PayloadError};
use serde::de::{Deserializer as _, MapAccess, SeqAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;
use thiserror::Error;

use super::bigint;
use super::syntax::SyntaxError;

type Result<T = ()> = std::result::Result<T, ValueError>;

/// The limit of a payload, which also bounds the recursion here.
const MAX_DEPTH: usize = 126;

/// Why a text is no payload.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ValueError {
    #[error("not JSON: {0}")]
    NotJson(SyntaxError),
    #[error("{0}")]
    NotSendable(#[from] PayloadError),
    #[error("nested more than {} levels deep", MAX_DEPTH)]
    TooDeep,
    #[error("not exact: a float would round {text} to {float:?}; shorten it, or send a string")]
    Rounded { text: String, float: f64 },
    #[error("ambiguous: the field {0:?} appears twice")]
    Repeated(String),
    #[error("`{key}` does not hold {expected}")]
    BadForm {
        key: &'static str,
        expected: &'static str,
    },
}

impl ValueError {
    /// Returns whether the text is JSON, of which a payload would lose a part.
    pub(crate) const fn is_loss(&self) -> bool {
        matches!(self, Self::Rounded { .. } | Self::Repeated(_))
    }
}

impl From<serde_json::Error> for ValueError {
    fn from(error: serde_json::Error) -> Self {
        Self::NotJson(SyntaxError::of_part(&error))
    }
}

/// Reads JSON as a payload. A text of nothing but white space is the empty map.
pub fn payload(json: &str) -> Result<Payload> {
    if json.trim().is_empty() {
        return Ok(Payload::empty());
    }
    Ok(Payload::from_cbor(from_json(json)?)?)
}

fn from_json(json: &str) -> Result<Vec<u8>> {
    let mut writer = Writer::default();
    let invalid = |error| ValueError::NotJson(SyntaxError::new(&error));
    writer.value(serde_json::from_str(json).map_err(invalid)?)?;
    Ok(writer.cbor)
}

#[derive(Default)]
struct Writer {
    cbor: Vec<u8>,
    depth: usize,
}

impl Writer {
    fn value(&mut self, json: &RawValue) -> Result {
        if self.depth > MAX_DEPTH {
            return Err(ValueError::TooDeep);
        }
        self.depth += 1;
        let text = json.get();
        match text.as_bytes() {
            [b'n', ..] => self.header(Header::Simple(simple::NULL)),
            [b't', ..] => self.header(Header::Simple(simple::TRUE)),
            [b'f', ..] => self.header(Header::Simple(simple::FALSE)),
            [b'"', ..] => self.text(&serde_json::from_str::<String>(text)?),
            [b'[', ..] => self.container(text, Header::Array, Self::value)?,
            [b'{', ..] => self.object(&Deserializer::from_str(text).deserialize_map(Entries)?)?,
            _ if decimal::is_integer(text) => self.integer(text)?,
            _ => self.float(text)?,
        }
        self.depth -= 1;
        Ok(())
    }

    fn header(&mut self, header: Header) {
        Encoder::from(&mut self.cbor)
            .push(header)
            .expect("a vector accepts every write");
    }

    fn text(&mut self, text: &str) {
        self.header(Header::Text(Some(text.len())));
        self.cbor.extend_from_slice(text.as_bytes());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.header(Header::Bytes(Some(bytes.len())));
        self.cbor.extend_from_slice(bytes);
    }

    fn float(&mut self, text: &str) -> Result {
        let float = serde_json::from_str(text)?;
        if !decimal::carries(float, text) {
            let text = format!("{text:.64}");
            return Err(ValueError::Rounded { text, float });
        }
        self.header(Header::Float(float));
        Ok(())
    }

    fn integer(&mut self, digits: &str) -> Result {
        if let Ok(integer) = digits.parse::<i128>() {
            self.cbor.extend_from_slice(Draft::new(&integer)?.as_cbor());
            return Ok(());
        }
        let (tag, bytes) = bigint::from_decimal(digits)
            .ok_or_else(|| bad_form("$bigint", "a decimal integer of up to 4096 bits"))?;
        self.header(Header::Tag(tag));
        self.bytes(&bytes);
        Ok(())
    }

    /// Writes the elements of a JSON array, and then moves the header with their number in front of them.
    fn container(
        &mut self,
        array: &str,
        header: fn(Option<usize>) -> Header,
        element: fn(&mut Self, &RawValue) -> Result,
    ) -> Result {
        let start = self.cbor.len();
        let each = EachElement(|json: &RawValue| element(self, json));
        let count = Deserializer::from_str(array).deserialize_seq(each)??;
        let end = self.cbor.len();
        self.header(header(Some(count)));
        let length = self.cbor.len() - end;
        self.cbor[start..].rotate_right(length);
        Ok(())
    }

    fn object(&mut self, entries: &[(String, &RawValue)]) -> Result {
        let mut names = BTreeSet::new();
        if let Some((name, _)) = entries.iter().find(|(name, _)| !names.insert(name)) {
            return Err(ValueError::Repeated(format!("{name:.64}")));
        }
        if let Some(written) = self.form(entries) {
            return written;
        }
        self.header(Header::Map(Some(entries.len())));
        entries.iter().try_for_each(|(key, value)| {
            self.text(key);
            self.value(value)
        })
    }

    /// Writes one of the objects that stand for what JSON lacks. Returns `None` for any other object.
    fn form(&mut self, entries: &[(String, &RawValue)]) -> Option<Result> {
        match entries {
            [(key, json)] => {
                let text = || serde_json::from_str::<String>(json.get()).ok();
                Some(match key.as_str() {
                    "$bytes" => hex::decode(text()?)
                        .map(|bytes| self.bytes(&bytes))
                        .map_err(|_| bad_form("$bytes", "hexadecimal digits")),
                    "$float" => text()?
                        .parse()
                        .map(|float| self.header(Header::Float(float)))
                        .map_err(|_| bad_form("$float", "a number, `NaN`, `inf` or `-inf`")),
                    "$bigint" => self.integer(&text()?),
                    "$map" if json.get().starts_with('[') => {
                        self.container(json.get(), Header::Map, Self::pair)
                    }
                    _ => return None,
                })
            }
            [_, _] => {
                let field = |name| entries.iter().find(|(key, _)| key == name);
                let (tag, value) = (field("$tag")?.1.get().parse().ok()?, field("value")?.1);
                self.header(Header::Tag(tag));
                Some(self.value(value))
            }
            _ => None,
        }
    }

    fn pair(&mut self, json: &RawValue) -> Result {
        let (key, value) = serde_json::from_str(json.get())
            .map_err(|_| bad_form("$map", "pairs of a key and a value"))?;
        self.value(key)?;
        self.value(value)
    }
}

const fn bad_form(key: &'static str, expected: &'static str) -> ValueError {
    ValueError::BadForm { key, expected }
}

/// Calls a function with each element of an array. Yields their number, or the function's first error.
struct EachElement<F>(F);

impl<'de, F: FnMut(&RawValue) -> Result> Visitor<'de> for EachElement<F> {
    type Value = Result<usize>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(
        mut self,
        mut array: A,
    ) -> std::result::Result<Self::Value, A::Error> {
        let mut count = Ok(0);
        while let Some(json) = array.next_element()? {
            count = count.and_then(|count| self.0(json).map(|()| count + 1));
        }
        Ok(count)
    }
}

/// Yields the entries of an object, in their order.
struct Entries;

impl<'de> Visitor<'de> for Entries {
    type Value = Vec<(String, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(
        self,
        mut object: A,
    ) -> std::result::Result<Self::Value, A::Error> {
        std::iter::from_fn(|| object.next_entry().transpose()).collect()
    }
}
