//! JSON as a payload, with the forms that stand for what JSON lacks.

use ciborium_ll::{Encoder, Header};
use nacp::internal::json::{self, Bounds, JsonError, MAX_DEPTH};
use nacp::proto::{Draft, Payload, PayloadError};
use thiserror::Error;

use super::bigint;
use super::cursor::Cursor;
use super::syntax::SyntaxError;

type Result<T = ()> = std::result::Result<T, ValueError>;

const WELL_FORMED: &str = "the conversion writes one whole item";

const BOUNDS: Bounds = Bounds {
    // A `$map` takes three levels of JSON for one of the payload.
    depth: 3 * (MAX_DEPTH + 1),
    wide_integer: bigint::from_decimal,
};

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

impl From<JsonError> for ValueError {
    fn from(error: JsonError) -> Self {
        match error {
            JsonError::Syntax(error) => Self::NotJson(SyntaxError::new(&error)),
            JsonError::TooDeep => Self::TooDeep,
            JsonError::TooWide => bad_integer(),
            JsonError::Rounded { text, float } => Self::Rounded { text, float },
            JsonError::Repeated(name) => Self::Repeated(name),
            JsonError::Meaningless(_) | JsonError::Output(_) => {
                Self::NotJson(SyntaxError::somewhere(error.to_string()))
            }
        }
    }
}

/// Reads JSON as a payload. A text of nothing but white space is the empty map.
pub fn payload(json: &str) -> Result<Payload> {
    if json.trim().is_empty() {
        return Ok(Payload::empty());
    }
    let (mut plain, mut writer) = (Vec::new(), Writer::default());
    json::to_cbor(json, BOUNDS, &mut plain)?;
    writer.value(&Cursor::new(&plain))?;
    Ok(Payload::from_cbor(writer.cbor)?)
}

/// Copies converted JSON. It resolves the forms, and writes lengths and integers as a Rust caller would.
#[derive(Default)]
struct Writer {
    cbor: Vec<u8>,
    depth: usize,
}

impl Writer {
    fn value(&mut self, item: &Cursor<'_>) -> Result {
        if self.depth > MAX_DEPTH {
            return Err(ValueError::TooDeep);
        }
        self.depth += 1;
        match item.header().expect(WELL_FORMED) {
            Header::Array(_) => self.container(item, Header::Array, Self::value)?,
            Header::Map(_) => self.object(item)?,
            Header::Positive(integer) => self.integer(integer.into())?,
            Header::Negative(inverse) => self.integer(!i128::from(inverse))?,
            header @ (Header::Text(length) | Header::Bytes(length)) => {
                self.header(header);
                let content = item.string(length).expect(WELL_FORMED);
                self.cbor.extend_from_slice(&content);
            }
            // Only a wide integer has a tag yet. Its bytes are no further level of the JSON.
            header @ Header::Tag(_) => {
                self.header(header);
                self.depth -= 1;
                return self.value(item);
            }
            header @ (Header::Float(_) | Header::Simple(_) | Header::Break) => self.header(header),
        }
        self.depth -= 1;
        Ok(())
    }

    fn header(&mut self, header: Header) {
        Encoder::from(&mut self.cbor)
            .push(header)
            .expect("a vector accepts every write");
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.header(Header::Bytes(Some(bytes.len())));
        self.cbor.extend_from_slice(bytes);
    }

    fn integer(&mut self, integer: i128) -> Result {
        self.cbor.extend_from_slice(Draft::new(&integer)?.as_cbor());
        Ok(())
    }

    fn decimal_integer(&mut self, digits: &str) -> Result {
        if let Ok(integer) = digits.parse() {
            return self.integer(integer);
        }
        let (tag, bytes) = bigint::from_decimal(digits).ok_or_else(bad_integer)?;
        self.header(Header::Tag(tag));
        self.bytes(&bytes);
        Ok(())
    }

    /// Writes the elements up to a break, and then moves the header with their number in front of them.
    fn container(
        &mut self,
        elements: &Cursor<'_>,
        header: fn(Option<usize>) -> Header,
        element: fn(&mut Self, &Cursor<'_>) -> Result,
    ) -> Result {
        let (start, mut count) = (self.cbor.len(), 0);
        while elements.has_next(&mut None) {
            element(self, elements)?;
            count += 1;
        }
        let end = self.cbor.len();
        self.header(header(Some(count)));
        let length = self.cbor.len() - end;
        self.cbor[start..].rotate_right(length);
        Ok(())
    }

    fn object(&mut self, entries: &Cursor<'_>) -> Result {
        let ahead = entries.clone();
        match fields_of_form(&ahead).and_then(|fields| self.form(&fields)) {
            Some(written) => {
                entries.advance_to(&ahead);
                written
            }
            None => self.container(entries, Header::Map, |writer, entry| {
                writer.value(entry)?;
                writer.value(entry)
            }),
        }
    }

    /// Writes one of the objects that stand for what JSON lacks. Returns `None` for any other object.
    fn form(&mut self, fields: &[(&str, Cursor<'_>)]) -> Option<Result> {
        Some(match fields {
            [("$bytes", digits)] => hex::decode(digits.text()?)
                .map(|bytes| self.bytes(&bytes))
                .map_err(|_| bad_form("$bytes", "hexadecimal digits")),
            [("$float", float)] => (float.text()?.parse())
                .map(|float| self.header(Header::Float(float)))
                .map_err(|_| bad_form("$float", "a number, `NaN`, `inf` or `-inf`")),
            [("$bigint", digits)] => self.decimal_integer(digits.text()?),
            [("$map", pairs)] if pairs.header() == Some(Header::Array(None)) => {
                self.container(pairs, Header::Map, Self::pair)
            }
            [("$tag", tag), ("value", value)] | [("value", value), ("$tag", tag)] => {
                let Header::Positive(tag) = tag.header()? else {
                    return None;
                };
                self.header(Header::Tag(tag));
                self.value(value)
            }
            _ => return None,
        })
    }

    fn pair(&mut self, pair: &Cursor<'_>) -> Result {
        let no_pair = || bad_form("$map", "pairs of a key and a value");
        if pair.header() != Some(Header::Array(None)) {
            return Err(no_pair());
        }
        let mut count = 0;
        while pair.has_next(&mut None) {
            self.value(pair)?;
            count += 1;
        }
        (count == 2).ok_or_else(no_pair)
    }
}

/// Reads an object to its end, unless its fields show that it is no form. Returns their names, and a cursor at each value.
fn fields_of_form<'a>(entries: &Cursor<'a>) -> Option<Vec<(&'a str, Cursor<'a>)>> {
    let mut fields = Vec::new();
    while entries.has_next(&mut None) {
        let name = entries.text()?;
        if fields.len() == 2 || !(name.starts_with('$') || name == "value") {
            return None;
        }
        fields.push((name, entries.clone()));
        entries.survey(&mut Vec::new(), &mut |_, _| {})?;
    }
    Some(fields)
}

const fn bad_form(key: &'static str, expected: &'static str) -> ValueError {
    ValueError::BadForm { key, expected }
}

const fn bad_integer() -> ValueError {
    bad_form("$bigint", "a decimal integer of up to 4096 bits")
}
