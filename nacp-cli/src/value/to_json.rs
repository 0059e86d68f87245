use ciborium::Value;
use serde_json::{Map, Number, json};

/// The largest whole number up to which a 64-bit float holds every other: 2^53.
const EXACT: f64 = 9_007_199_254_740_992.0;

/// CBOR as JSON.
pub(crate) fn to_json(value: &Value) -> serde_json::Value {
    match value {
        Value::Null => serde_json::Value::Null,
        Value::Bool(flag) => (*flag).into(),
        Value::Text(text) => text.as_str().into(),
        Value::Bytes(bytes) => json!({ "$bytes": hex::encode(bytes) }),
        Value::Integer(integer) => whole(i128::from(*integer)),
        Value::Float(float) => number(*float),
        Value::Array(items) => items.iter().map(to_json).collect(),
        Value::Map(entries) => map(entries),
        Value::Tag(tag, inner) => tagged(*tag, inner),
        _ => serde_json::Value::Null,
    }
}

fn whole(integer: i128) -> serde_json::Value {
    if let Ok(small) = i64::try_from(integer) {
        return small.into();
    }
    match u64::try_from(integer) {
        Ok(large) => large.into(),
        Err(_) => json!({ "$bigint": integer.to_string() }),
    }
}

/// A whole float is how JavaScript sends an integer above 32 bits.
fn number(float: f64) -> serde_json::Value {
    let is_whole = float.fract() == 0.0 && float.abs() <= EXACT;
    if is_whole && !(float == 0.0 && float.is_sign_negative()) {
        #[expect(clippy::cast_possible_truncation, reason = "whole, and within 2^53")]
        return (float as i64).into();
    }
    match Number::from_f64(float) {
        Some(number) => number.into(),
        None => json!({ "$float": float.to_string() }),
    }
}

fn map(entries: &[(Value, Value)]) -> serde_json::Value {
    // Keys first: converting values before the form is known would double the work at each level of nesting.
    let keys = entries
        .iter()
        .map(|(key, _)| key.as_text().map(str::to_owned));
    match keys.collect::<Option<Vec<_>>>() {
        Some(keys) => {
            let values = entries.iter().map(|(_, value)| to_json(value));
            keys.into_iter().zip(values).collect::<Map<_, _>>().into()
        }
        None => {
            let pairs = entries.iter();
            let pairs = pairs.map(|(key, value)| json!([to_json(key), to_json(value)]));
            json!({ "$map": pairs.collect::<Vec<_>>() })
        }
    }
}

fn tagged(tag: u64, inner: &Value) -> serde_json::Value {
    match super::bigint::from_tag(tag, inner) {
        Some(integer) => i128::try_from(&integer)
            .map_or_else(|_| json!({ "$bigint": integer.to_string() }), whole),
        None => json!({ "$tag": tag, "value": to_json(inner) }),
    }
}
