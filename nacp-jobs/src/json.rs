//! Converts JSON to CBOR, for HTTP and the CLI (specification, 21.2.2).
//!
//! It builds no tree, which could take thirty times the memory of its text. It works on tokens because it must see how each number was
//! written, which `serde_json` tells a visitor only with a feature that changes every `Value` in the build.

mod decimal;

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hasher as _};
use std::io;

use ciborium_ll::{Encoder, Header, simple};
use hashbrown::HashSet;
use nacp_proto::Draft;
use serde::de::IgnoredAny;
use thiserror::Error;

/// The levels of a payload. A message and the mark of a resubmission take the other two.
pub const MAX_DEPTH: usize = 126;

/// The CBOR tag of an integer, and its bytes.
type Bignum = (u64, Vec<u8>);

/// What a conversion accepts.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// The most levels of arrays and objects.
    pub depth: usize,
    /// Converts a decimal integer beyond 128 bits, unless it is too long.
    pub wide_integer: fn(&str) -> Option<Bignum>,
}

/// Why a text is not converted. Quoted parts of it are cut to 64 characters.
#[derive(Debug, Error)]
#[expect(
    clippy::exhaustive_enums,
    reason = "only the crates of this release see it"
)]
pub enum JsonError {
    #[error(transparent)]
    Syntax(serde_json::Error),
    /// The grammar allows this string or number, but it has no value.
    #[error("{0}")]
    Meaningless(&'static str),
    #[error("it is nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("an integer exceeds 128 bits (a float needs a point or an exponent)")]
    TooWide,
    #[error("a float would round {text} to {float:?} (shorten it, or send a string)")]
    Rounded { text: String, float: f64 },
    #[error("the field `{0}` appears twice")]
    Repeated(String),
    #[error(transparent)]
    Output(#[from] io::Error),
}

/// Writes `json` as one CBOR item, with arrays and maps of indefinite length. After an error, the output is incomplete.
pub fn to_cbor(json: &str, bounds: Bounds, cbor: &mut impl io::Write) -> Result<(), JsonError> {
    serde_json::from_str::<IgnoredAny>(json).map_err(JsonError::Syntax)?;
    // For each open container, the hashes of its fields. The names themselves would take several times the memory of the text.
    let mut open: Vec<HashSet<u64>> = Vec::new();
    let mut rest = json;
    while let Some(token) = next_token(&mut rest) {
        let header = match token {
            "[" | "{" if open.len() == bounds.depth => return Err(JsonError::TooDeep),
            "[" | "{" => {
                open.push(HashSet::new());
                match token {
                    "[" => Header::Array(None),
                    _ => Header::Map(None),
                }
            }
            "]" | "}" => {
                open.pop();
                Header::Break
            }
            "null" => Header::Simple(simple::NULL),
            "true" => Header::Simple(simple::TRUE),
            "false" => Header::Simple(simple::FALSE),
            _ if token.starts_with('"') => {
                let text = unquoted(token)?;
                let is_name = rest.trim_ascii_start().starts_with(':');
                if is_name && open.last_mut().is_some_and(|it| !it.insert(hash(&text))) {
                    return Err(JsonError::Repeated(format!("{text:.64}")));
                }
                Encoder::from(&mut *cbor).text(&text, None)?;
                continue;
            }
            _ if decimal::is_integer(token) => {
                write_integer(token, bounds, cbor)?;
                continue;
            }
            _ => Header::Float(float(token)?),
        };
        Encoder::from(&mut *cbor).push(header)?;
    }
    Ok(())
}

/// Takes the next bracket, string, number or word from what remains of valid JSON.
fn next_token<'j>(rest: &mut &'j str) -> Option<&'j str> {
    *rest = rest.trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
    let length = if rest.starts_with(['[', ']', '{', '}']) {
        1
    } else {
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        values.byte_offset()
    };
    let token;
    (token, *rest) = rest.split_at_checked(length)?;
    Some(token)
}

fn unquoted(token: &str) -> Result<Cow<'_, str>, JsonError> {
    match token.strip_circumfix('"', '"') {
        Some(text) if !text.contains('\\') => Ok(text.into()),
        // Every other fault of an escape is one of syntax.
        _ => serde_json::from_str(token)
            .map_err(|_| JsonError::Meaningless("lone surrogate in hex escape")),
    }
}

fn hash(name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(name.as_bytes());
    hasher.finish()
}

fn float(token: &str) -> Result<f64, JsonError> {
    // `str::parse` misreads a very large exponent.
    let float =
        serde_json::from_str(token).map_err(|_| JsonError::Meaningless("number out of range"))?;
    if !decimal::carries(float, token) {
        let text = format!("{token:.64}");
        return Err(JsonError::Rounded { text, float });
    }
    Ok(float)
}

fn write_integer(digits: &str, bounds: Bounds, cbor: &mut impl io::Write) -> Result<(), JsonError> {
    if let Ok(integer) = digits.parse() {
        return Ok(Encoder::from(cbor).push(Header::Positive(integer))?);
    }
    if let Ok(integer) = digits.parse::<i64>() {
        return Ok(Encoder::from(cbor).push(Header::Negative((!integer).cast_unsigned()))?);
    }
    let draft = match (digits.parse::<i128>(), digits.parse::<u128>()) {
        (Ok(integer), _) => Draft::new(&integer),
        (_, Ok(integer)) => Draft::new(&integer),
        _ => {
            let (tag, bytes) = (bounds.wide_integer)(digits).ok_or(JsonError::TooWide)?;
            let mut encoder = Encoder::from(cbor);
            encoder.push(Header::Tag(tag))?;
            return Ok(encoder.bytes(&bytes, None)?);
        }
    };
    Ok(cbor.write_all(draft.map_err(io::Error::other)?.as_cbor())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(json: &str) -> Result<String, String> {
        let bounds = Bounds {
            depth: 3,
            wide_integer: |_| None,
        };
        let mut cbor = Vec::new();
        to_cbor(json, bounds, &mut cbor).map_err(|why| why.to_string())?;
        Ok(hex::encode(cbor))
    }

    #[test]
    fn each_token_is_one_item_whatever_surrounds_it() {
        for (json, cbor) in [
            (
                " [ 1 ,\r\n\t-1,1.5,-0,true,false,null ] ",
                "9f0120f93e00f98000f5f4f6ff",
            ),
            (
                r#"{"a" : "a", "b":{"a":[]}}"#,
                "bf616161616162bf61619fffffff",
            ),
            (
                r#"["]:,", "\"\\", "é\u00e9"]"#,
                "9f635d3a2c62225c64c3a9c3a9ff",
            ),
            ("4294967296", "1b0000000100000000"),
            ("-9223372036854775808", "3b7fffffffffffffff"),
            ("18446744073709551616", "c249010000000000000000"),
        ] {
            assert_eq!(convert(json).as_deref(), Ok(cbor), "{json}");
        }
    }

    #[test]
    fn an_exponent_counts_in_full() {
        let number = |zeros: usize| format!("0.{}1e700000", "0".repeat(zeros));
        assert_eq!(convert(&number(699_999)), convert("1.0"));
        assert_eq!(
            convert(&number(69_999)),
            Err("number out of range".to_owned())
        );
    }

    #[test]
    fn what_has_no_exact_value_is_refused() {
        for (json, error) in [
            ("[1 2]", "expected `,` or `]` at line 1 column 4"),
            ("1 2", "trailing characters at line 1 column 3"),
            (r#""\ud800""#, "lone surrogate in hex escape"),
            ("1e999", "number out of range"),
            (
                r#"{"a":{"a":1},"\u0061" :2}"#,
                "the field `a` appears twice",
            ),
        ] {
            assert_eq!(convert(json), Err(error.to_owned()), "{json}");
        }
        assert_eq!(convert("[[[[]]]]"), Err(JsonError::TooDeep.to_string()));
        assert_eq!(
            convert(&"9".repeat(39)),
            Err(JsonError::TooWide.to_string())
        );
    }
}
