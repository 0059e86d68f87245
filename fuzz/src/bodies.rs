use nacp_jobs::http::json;
use nacp_proto::Payload;
use serde_json::Value;

const MAX_SAFE_INTEGER: f64 = ((1_u64 << 53) - 1) as f64;

/// An HTTP body is accepted exactly if it is JSON of at most 126 levels, without a repeated field or a number that would be rounded, and keeps its value as a payload. Any payload becomes
/// valid JSON, or is refused.
pub fn bodies(data: &[u8]) {
    if let Ok(payload) = Payload::from_cbor(data.to_vec())
        && let Ok(text) = json::write(&payload, &mut |_| Ok(()))
    {
        serde_json::from_slice::<&serde_json::value::RawValue>(&text).unwrap();
    }

    let text = data.strip_prefix("\u{feff}".as_bytes()).unwrap_or(data);
    let expected = serde_json::from_slice::<Value>(text)
        .ok()
        .filter(|_| depth(text) <= 126);
    match json::read(data, &mut |_| Ok(())) {
        Ok(payload) if text.is_empty() => assert_eq!(payload, Payload::empty()),
        Ok(payload) => {
            let text = json::write(&payload, &mut |_| Ok(())).unwrap();
            let (value, expected) = (serde_json::from_slice(&text).unwrap(), expected.unwrap());
            assert_eq!(written_fields(data), fields(&expected));
            assert!(is_same(&value, &expected), "{value} is not {expected}");
        }
        Err(problem)
            if problem
                .detail
                .starts_with("invalid JSON: an integer exceeds") =>
        {
            assert!(has_wide_integer(text))
        }
        Err(problem)
            if problem
                .detail
                .starts_with("invalid JSON: a float would round") =>
        {
            assert!(may_be_rounded(text))
        }
        Err(problem) if problem.detail.contains("appears twice") => {
            assert!(expected.is_none_or(|it| written_fields(text) > fields(&it)));
        }
        Err(problem) => assert_eq!((problem.status, expected), (400, None)),
    }
}

/// JSON has one type of number, and a payload's whole float up to 2^53 - 1 is read as an integer (specification, 3.1).
fn is_same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) if b.is_f64() && !a.is_f64() => a
            .as_f64()
            .is_some_and(|a| a.abs() <= MAX_SAFE_INTEGER && Some(a) == b.as_f64()),
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            a.keys().eq(b.keys()) && a.values().zip(b.values()).all(|(a, b)| is_same(a, b))
        }
        _ => a == b,
    }
}

fn has_wide_integer(json: &[u8]) -> bool {
    let text = String::from_utf8_lossy(json);
    let words = text.split(|it: char| !it.is_ascii_digit() && it != '-');
    // A parser ends a number at a second sign.
    let mut numbers = words.flat_map(|word| word.split('-').enumerate());
    numbers.any(|(signs, digits)| match digits.parse::<u128>() {
        Ok(magnitude) => signs > 0 && magnitude > i128::MIN.unsigned_abs(),
        Err(_) => !digits.is_empty(),
    })
}

/// Returns whether a number has more digits than a float is sure to keep, or an exponent near the end of its range.
fn may_be_rounded(json: &[u8]) -> bool {
    let text = String::from_utf8_lossy(json).to_lowercase();
    let mut words = text.split(|it: char| !it.is_ascii_digit() && it != '.');
    let is_small = |rest: &str| rest.bytes().take_while(u8::is_ascii_digit).count() > 2;
    words.any(|word| word.len() > 16) || text.split("e-").skip(1).any(is_small)
}

fn fields(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(fields).sum(),
        Value::Object(object) => object.len() + object.values().map(fields).sum::<usize>(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

fn written_fields(json: &[u8]) -> usize {
    outside_strings(json).filter(|byte| *byte == b':').count()
}

/// Counts in the text, since a value has lost all but the last of the fields with one name.
fn depth(json: &[u8]) -> usize {
    let levels = outside_strings(json).scan(0_usize, |open, byte| {
        match byte {
            b'[' | b'{' => *open += 1,
            b']' | b'}' => *open = open.saturating_sub(1),
            _ => {}
        }
        Some(*open)
    });
    levels.max().unwrap_or(0)
}

fn outside_strings(json: &[u8]) -> impl Iterator<Item = u8> {
    let (mut is_string, mut is_escaped) = (false, false);
    json.iter().copied().filter(move |&byte| {
        is_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        !is_string
    })
}
