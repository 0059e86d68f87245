//! A JavaScript value, and the two ways in which a page can send it.

use ciborium::Value;
use nacp_proto::Payload;

#[derive(Debug, Clone)]
pub(super) enum Js {
    Undefined,
    Null,
    Bool(bool),
    Number(f64),
    BigInt(i128),
    Text(String),
    /// Milliseconds since 1970.
    Date(i64),
    Array(Vec<Self>),
    Object(Vec<(String, Self)>),
}

const SAFE: f64 = (1_u64 << 53) as f64;

impl Js {
    pub(super) fn object<const N: usize>(entries: [(&str, Self); N]) -> Self {
        Self::Object(entries.map(|(key, value)| (key.into(), value)).into())
    }

    /// Returns the text of `JSON.stringify`, with two changes: a `BigInt` is its digits, and a number from 2^53 on is always written
    /// as a float, since the integers of that size are `BigInt`s.
    pub(super) fn stringify(&self) -> String {
        let quoted = |text: &str| serde_json::to_string(text).unwrap();
        match self {
            Self::Undefined | Self::Null => "null".into(),
            Self::Bool(value) => value.to_string(),
            Self::Number(n) if n.fract() == 0.0 && n.abs() < SAFE => (*n as i64).to_string(),
            Self::Number(n) => format!("{n:e}"),
            Self::BigInt(n) => n.to_string(),
            Self::Text(text) => quoted(text),
            Self::Date(millis) => quoted(&iso(*millis)),
            Self::Array(items) => {
                let items: Vec<_> = items.iter().map(Self::stringify).collect();
                format!("[{}]", items.join(","))
            }
            Self::Object(entries) => {
                let entry = |(key, value): &(String, Self)| {
                    format!("{}:{}", quoted(key), value.stringify())
                };
                let entries: Vec<_> = defined(entries).map(entry).collect();
                format!("{{{}}}", entries.join(","))
            }
        }
    }

    /// Returns what the JavaScript package sends.
    pub(super) fn encode(&self) -> Payload {
        let mut cbor = Vec::new();
        self.write(&mut cbor);
        Payload::from_received(cbor).unwrap()
    }

    fn write(&self, cbor: &mut Vec<u8>) {
        match self {
            Self::Undefined => cbor.push(0xf7),
            Self::Null => cbor.push(0xf6),
            Self::Bool(value) => cbor.push(0xf4 + u8::from(*value)),
            Self::Number(n) if is_small_integer(*n) => Self::BigInt(*n as i128).write(cbor),
            Self::Number(n) => {
                cbor.push(0xfb);
                cbor.extend(n.to_be_bytes());
            }
            Self::BigInt(n) => ciborium::into_writer(n, cbor).unwrap(),
            Self::Text(text) => ciborium::into_writer(text, cbor).unwrap(),
            Self::Date(millis) => {
                cbor.push(0xc1);
                Self::Number(*millis as f64 / 1000.0).write(cbor);
            }
            Self::Array(items) => {
                head(0x80, items.len(), cbor);
                items.iter().for_each(|item| item.write(cbor));
            }
            Self::Object(entries) => {
                head(0xa0, defined(entries).count(), cbor);
                for (key, value) in defined(entries) {
                    Self::Text(key.clone()).write(cbor);
                    value.write(cbor);
                }
            }
        }
    }
}

fn is_small_integer(n: f64) -> bool {
    n.fract() == 0.0 && n.abs() < 4_294_967_296.0 && !(n == 0.0 && n.is_sign_negative())
}

fn defined(entries: &[(String, Js)]) -> impl Iterator<Item = &(String, Js)> {
    entries.iter().filter(|it| !matches!(it.1, Js::Undefined))
}

fn head(major: u8, len: usize, cbor: &mut Vec<u8>) {
    let at = cbor.len();
    ciborium::into_writer(&len, &mut *cbor).unwrap();
    cbor[at] |= major;
}

/// `Date.prototype.toISOString`, with chrono's calendar.
pub(super) fn iso(millis: i64) -> String {
    use chrono::Datelike as _;
    let date = chrono::DateTime::from_timestamp_millis(millis).unwrap();
    let year = match date.year() {
        year @ 0..=9999 => format!("{year:04}"),
        year => format!("{year:+07}"),
    };
    let (month, day, time) = (date.month(), date.day(), date.time().to_string());
    let (time, fraction) = (&time[..8], millis.rem_euclid(1000));
    format!("{year}-{month:02}-{day:02}T{time}.{fraction:03}Z")
}

/// Returns whether JavaScript reads a value as it would this JSON, given that bytes are a `Uint8Array`, and an integer beyond 2^53
/// is a `BigInt`.
#[expect(clippy::wildcard_enum_match_arm, reason = "JSON has nothing else")]
pub(super) fn has_shape(value: &Value, json: &serde_json::Value) -> bool {
    match value {
        Value::Null => json.is_null(),
        Value::Bool(value) => json == value,
        Value::Text(text) => json == text,
        Value::Bytes(bytes) => *json == serde_json::json!(bytes),
        Value::Float(n) => json.as_f64() == Some(*n),
        Value::Integer(n) => match json.as_number().and_then(serde_json::Number::as_i128) {
            Some(expected) => i128::from(*n) == expected,
            None => json.as_f64() == Some(i128::from(*n) as f64),
        },
        Value::Array(items) => json.as_array().is_some_and(|json| {
            json.len() == items.len() && items.iter().zip(json).all(|(a, b)| has_shape(a, b))
        }),
        Value::Map(entries) => json.as_object().is_some_and(|json| {
            let matches = |(key, value): &(Value, Value)| {
                let expected = key.as_text().and_then(|key| json.get(key));
                expected.is_some_and(|json| has_shape(value, json))
            };
            json.len() == entries.len() && entries.iter().all(matches)
        }),
        _ => false,
    }
}
