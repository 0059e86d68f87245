//! Finds the schemas in a document. A default, an example or a map of properties may look like one, and is skipped.

use schemars::Schema;
use schemars::transform::transform_subschemas;
use serde_json::Value;

/// Calls a function for each schema in a schema, from the inside out.
pub(super) fn each_schema(value: &mut Value, each: &mut dyn FnMut(&mut Schema)) {
    if let Ok(schema) = value.try_into() {
        descend(schema, each);
    }
}

/// As [`each_schema`], for what is known to be a schema.
pub(super) fn descend(schema: &mut Schema, each: &mut dyn FnMut(&mut Schema)) {
    transform_subschemas(&mut |it: &mut Schema| descend(it, each), schema);
    // schemars writes this keyword, but does not follow it.
    if let Some(rest) = schema.get_mut("unevaluatedProperties") {
        each_schema(rest, each);
    }
    each(schema);
}

/// Calls a function for each schema in a path item.
pub(super) fn each_schema_of_path(part: &mut Value, each: &mut dyn FnMut(&mut Schema)) {
    match part {
        Value::Object(fields) => {
            for (key, value) in fields {
                match key.as_str() {
                    "schema" | "x-item-schema" => each_schema(value, each),
                    _ => each_schema_of_path(value, each),
                }
            }
        }
        Value::Array(items) => items
            .iter_mut()
            .for_each(|it| each_schema_of_path(it, each)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
