//! Reads a key or an argument from a query, and writes a job's location (specification, 21.2.6 and 21.3.1).

use std::{fmt, iter};

use nacp_proto::Text;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::de::value::MapDeserializer;
use serde::de::{self, DeserializeOwned, IgnoredAny, IntoDeserializer, Visitor};
use serde_json::json;

use super::Problem;

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// An `EventSource` can send no header, so its credential may be here (RFC 6750, section 2.3).
const CREDENTIAL: &str = "access_token";

/// Returns the address of a job, relative to the base under which the names are served.
pub fn location(name: &str, key: &str) -> String {
    let [name, key] = [name, key].map(|it| utf8_percent_encode(it, RESERVED));
    format!("{name}?key={key}")
}

/// Undoes percent-encoding.
///
/// # Errors
///
/// Fails, and names `what`, if the result is not UTF-8.
pub fn decode(encoded: &str, what: &str) -> Result<Text, Problem> {
    let text = percent_decode_str(encoded).decode_utf8();
    text.map(Text::new).map_err(|_| Problem::not_text(what))
}

/// Returns the parameter `key`.
///
/// # Errors
///
/// Fails if there are several, or it is not UTF-8.
pub fn key(query: &str) -> Result<Option<Text>, Problem> {
    let mut keys = query.split('&').filter_map(|it| it.strip_prefix("key="));
    match (keys.next(), keys.next()) {
        (Some(key), None) => decode_form(key, "the key").map(Some),
        (None, _) => Ok(None),
        (Some(_), Some(_)) => Err(Problem::malformed("the query has several keys")),
    }
}

/// Returns the parameters as the text of a JSON object, which is empty if there are none.
///
/// The value of a parameter that [is text](is_text) is taken as it is. Any other is JSON, in which a string may lack its quotes.
///
/// # Errors
///
/// Fails if a name or a value is not UTF-8.
pub fn to_json(query: &str, is_text: fn(&str) -> bool) -> Result<String, Problem> {
    let mut fields = Vec::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let name = decode_form(name, "the name of a parameter")?;
        if name == CREDENTIAL {
            continue;
        }
        let value = decode_form(value, &format!("the parameter `{name}`"))?;
        let is_json = !is_text(&name) && serde_json::from_str::<IgnoredAny>(&value).is_ok();
        fields.push(match is_json {
            true => format!("{}:{value}", json!(name)),
            false => format!("{}:{}", json!(name), json!(value)),
        });
    }
    Ok(match fields.is_empty() {
        true => String::new(),
        false => format!("{{{}}}", fields.join(",")),
    })
}

fn decode_form(encoded: &str, what: &str) -> Result<Text, Problem> {
    decode(&encoded.replace('+', " "), what)
}

/// Returns whether the argument `A` reads this field from a string. A query cannot tell the name `7` from the number.
pub fn is_text<A: DeserializeOwned>(field: &str) -> bool {
    let argument = MapDeserializer::new(iter::once((field, Probe)));
    matches!(A::deserialize(argument), Err(Asked::Text))
}

/// A value that only notes what is asked of it.
struct Probe;

#[derive(Debug, thiserror::Error)]
#[error("the probe has no value")]
enum Asked {
    Text,
    Other,
}

impl de::Error for Asked {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::Other
    }
}

impl IntoDeserializer<'_, Asked> for Probe {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> de::Deserializer<'de> for Probe {
    type Error = Asked;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Asked> {
        Err(Asked::Other)
    }

    fn deserialize_str<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Asked> {
        Err(Asked::Text)
    }

    fn deserialize_string<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Asked> {
        Err(Asked::Text)
    }

    fn deserialize_char<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Asked> {
        Err(Asked::Text)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Asked> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Asked> {
        visitor.visit_newtype_struct(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 bytes byte_buf unit unit_struct seq tuple tuple_struct map struct enum
        identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    #[expect(dead_code, reason = "only its types matter")]
    struct Name(String);

    #[derive(Deserialize)]
    #[expect(dead_code, reason = "only its types matter")]
    struct Parameters {
        name: Option<Name>,
        size: u64,
        tags: Vec<String>,
    }

    #[test]
    fn a_text_stays_text_and_no_value_can_add_a_field() {
        for (query, expected) in [
            ("", ""),
            ("access_token=%ff", ""),
            ("name=7&size=7", r#"{"name":"7","size":7}"#),
            ("name=%22a%22+b%2B&", r#"{"name":"\"a\" b+"}"#),
            ("name&tags=[%22a%22]", r#"{"name":"","tags":["a"]}"#),
            ("size=1,%22name%22:2", r#"{"size":"1,\"name\":2"}"#),
        ] {
            let json = to_json(query, is_text::<Parameters>);
            assert_eq!(json.as_deref(), Ok(expected), "{query}");
        }
        let refusal = Problem::malformed("the parameter `name` is not UTF-8");
        assert_eq!(to_json("name=%ff", is_text::<Parameters>), Err(refusal));
    }
}
