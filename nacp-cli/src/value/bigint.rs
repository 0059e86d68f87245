//! Integers beyond 64 bits, which CBOR stores under tags 2 and 3.

use ciborium::Value;
use num_bigint::{BigInt, Sign};

/// Decimal conversion takes quadratic time, so longer integers are written as `$tag`.
const MAX_BYTES: usize = 512;
/// The length of the longest such integer, with its sign.
const MAX_DIGITS: usize = 1235;

pub(super) fn from_decimal(digits: &str) -> Option<Value> {
    let integer: BigInt = (digits.len() <= MAX_DIGITS)
        .then_some(digits)?
        .parse()
        .ok()?;
    if let Ok(Ok(small)) = i128::try_from(&integer).map(TryInto::try_into) {
        return Some(Value::Integer(small));
    }
    let (tag, magnitude) = match integer.sign() {
        Sign::Minus => (3, !integer),
        Sign::NoSign | Sign::Plus => (2, integer),
    };
    Some(Value::Tag(
        tag,
        Box::new(Value::Bytes(magnitude.to_bytes_be().1)),
    ))
}

pub(super) fn from_tag(tag: u64, inner: &Value) -> Option<BigInt> {
    let bytes = inner.as_bytes().filter(|bytes| bytes.len() <= MAX_BYTES)?;
    let magnitude = BigInt::from_bytes_be(Sign::Plus, bytes);
    match tag {
        2 => Some(magnitude),
        3 => Some(!magnitude),
        _ => None,
    }
}

/// Rewrites the integers in valid JSON that `serde_json` would round as `{"$bigint": ..}`. Returns `None` if there are none.
///
/// Its `arbitrary_precision` feature is not an option: that changes how every `serde_json::Value` in the build serializes.
pub(super) fn quote_literals(json: &str) -> Option<String> {
    let bytes = json.as_bytes();
    let mut quoted = String::new();
    let (mut copied, mut at, mut in_string) = (0, 0, false);
    while let Some(byte) = bytes.get(at) {
        let start = at;
        at += 1;
        match byte {
            b'\\' => at += 1,
            b'"' => in_string = !in_string,
            b'-' | b'0'..=b'9' if !in_string => {
                at += bytes[at..]
                    .iter()
                    .take_while(|byte| b"0123456789+-.eE".contains(byte))
                    .count();
                let number = &json[start..at];
                if is_wide_integer(number) {
                    quoted.extend([&json[copied..start], r#"{"$bigint":""#, number, r#""}"#]);
                    copied = at;
                }
            }
            _ => {}
        }
    }
    (copied > 0).then(|| quoted + &json[copied..])
}

fn is_wide_integer(number: &str) -> bool {
    !number.contains(['.', 'e', 'E'])
        && number.parse::<i64>().is_err()
        && number.parse::<u64>().is_err()
}
