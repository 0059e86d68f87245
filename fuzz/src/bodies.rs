use nacp_jobs::http::json;
use nacp_proto::Payload;
use serde_json::Value;

/// An HTTP body is accepted exactly if it is JSON of at most 126 levels, and keeps its value as a payload. Any payload becomes
/// valid JSON, or is refused.
pub fn bodies(data: &[u8]) {
    if let Ok(payload) = Payload::from_cbor(data.to_vec())
        && let Ok(text) = json::write(&payload, &mut |_| Ok(()))
    {
        serde_json::from_slice::<&serde_json::value::RawValue>(&text).unwrap();
    }

    let text = data.strip_prefix("\u{feff}".as_bytes()).unwrap_or(data);
    let expected = serde_json::from_slice::<Value>(text).ok();
    match json::read(data, &mut |_| Ok(())) {
        Ok(payload) if text.is_empty() => assert!(payload.is_empty()),
        Ok(payload) => {
            let text = json::write(&payload, &mut |_| Ok(())).unwrap();
            assert_eq!(serde_json::from_slice(&text).ok(), expected);
        }
        Err(problem) => {
            assert_eq!(problem.status, 400);
            assert!(
                expected.is_none_or(|value| depth(&value) > 126),
                "{problem:?}"
            );
        }
    }
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}
