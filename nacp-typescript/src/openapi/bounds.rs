//! Leaves a schema only the bounds that the server enforces.

use schemars::Schema;
use serde_json::{Value, json};

/// What the attributes of schemars can state, and serde ignores. The same keywords describe `NonZeroU32`, `char` and `[T; N]`, which
/// cannot be told from a field with an attribute. These lose their bounds too, and the server refuses a value outside them.
const UNENFORCED: [&str; 15] = [
    "minimum",
    "maximum",
    "exclusiveMinimum",
    "exclusiveMaximum",
    "multipleOf",
    "minLength",
    "maxLength",
    "pattern",
    "minItems",
    "maxItems",
    "uniqueItems",
    "contains",
    "minProperties",
    "maxProperties",
    "if",
];

pub(super) fn restate(schema: &mut Schema) {
    let Some(schema) = schema.as_object_mut() else {
        return;
    };
    schema.retain(|key, value| match key.as_str() {
        "format" => value != "email",
        // This is `NonZeroI32`. Any other negation would refuse too much once it has lost its own bounds.
        "not" => *value == json!({ "const": 0 }),
        key => !UNENFORCED.contains(&key),
    });
    let items = schema.get("prefixItems").and_then(Value::as_array);
    if let Some(length) = items.map(Vec::len) {
        schema.extend(["minItems", "maxItems"].map(|key| (key.to_owned(), length.into())));
    }
    let format = schema.get("format").and_then(Value::as_str);
    if let Some(Value::Object(range)) = format.and_then(range_of) {
        schema.extend(range);
    }
}

/// Returns the keywords of a numeric type. Generators know the formats `int32` and `int64`, and take any other integer to have 32 bits.
fn range_of(format: &str) -> Option<Value> {
    let range = |format: &str, minimum: i64, maximum: u64| json!({ "format": format, "minimum": minimum, "maximum": maximum });
    Some(match format {
        "int8" => range("int32", i8::MIN.into(), i8::MAX as u64),
        "int16" => range("int32", i16::MIN.into(), i16::MAX as u64),
        "int32" => range("int32", i32::MIN.into(), i32::MAX as u64),
        "int64" | "int" => range("int64", i64::MIN, i64::MAX as u64),
        "uint8" => range("int32", 0, u8::MAX.into()),
        "uint16" => range("int32", 0, u16::MAX.into()),
        "uint32" => range("int64", 0, u32::MAX.into()),
        "uint64" | "uint" => range("int64", 0, u64::MAX),
        // A `Value` cannot hold their bounds.
        "int128" => json!({ "format": "int64" }),
        "uint128" => json!({ "format": "int64", "minimum": 0 }),
        "float" => json!({ "minimum": f64::from(f32::MIN), "maximum": f64::from(f32::MAX) }),
        _ => return None,
    })
}
