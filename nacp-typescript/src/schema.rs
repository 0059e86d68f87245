//! Reads a JSON Schema as the type that JavaScript sends or receives. What a type cannot express, such as a pattern, is left out.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value};

use crate::text::Docs;
use crate::types::{Key, Property, Type};

/// The largest integer that arrives as a `number`.
const MAX_SAFE_INTEGER: f64 = 9_007_199_254_740_991.0;

/// An array of a fixed length is a tuple up to this one.
const MAX_TUPLE: u64 = 8;

/// The patterns that schemars gives the keys of a map if they are integers.
pub(crate) const INTEGER_KEYS: [&str; 2] = [r"^\d+$", r"^-?\d+$"];

/// Which way a value travels. serde's attributes can give a type another form in each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    ToServer,
    ToClient,
}

/// Stands in for `bytes::Bytes`, whose own schema describes JSON's array instead of CBOR's byte string.
pub(crate) struct Bytes;

impl JsonSchema for Bytes {
    fn schema_name() -> Cow<'static, str> {
        "Bytes".into()
    }

    fn schema_id() -> Cow<'static, str> {
        "bytes::Bytes".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        true.into()
    }
}

pub(crate) fn docs(schema: &Value) -> Docs {
    let parts = ["title", "description"].map(|key| schema[key].as_str());
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    Docs::new(&parts.join("\n\n"), schema["deprecated"] == true)
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub(crate) direction: Direction,
    pub(crate) definitions: &'a Map<String, Value>,
}

impl Reader<'_> {
    pub(crate) fn read(self, schema: &Value) -> Type {
        match self.tagged_map(schema) {
            Some(merged) => self.read_part(&merged, false),
            None => self.read_part(schema, false),
        }
    }

    /// `is_flattened`: the schema describes some of the properties of an enclosing object.
    fn read_part(self, schema: &Value, is_flattened: bool) -> Type {
        if *schema == false {
            return Type::NEVER;
        }
        let has_fields = is_flattened || schema["type"] == "object";
        let mut parts = Vec::from_iter(target(schema).map(reference));
        parts.extend(
            list(&schema["allOf"])
                .iter()
                .map(|it| self.read_part(it, has_fields)),
        );
        for members in ["oneOf", "anyOf"]
            .into_iter()
            .filter_map(|key| schema.get(key))
        {
            let read = |it| {
                if has_fields {
                    self.read_flattened(it)
                } else {
                    self.read(it)
                }
            };
            parts.push(Type::documented_union(
                list(members).iter().map(|it| (docs(it), read(it))),
            ));
        }
        // Beside flattened enums, a struct without fields of its own says nothing.
        let is_bare_object = schema["type"] == "object" && self.properties(schema).is_empty();
        if parts.is_empty() || !is_bare_object {
            parts.insert(0, self.read_own(schema));
        }
        Type::intersection(parts)
    }

    /// Reads a variant of a flattened enum.
    fn read_flattened(self, variant: &Value) -> Type {
        // schemars describes a documented unit variant as if it were not flattened.
        if let Some(name) = variant["const"].as_str() {
            let (key, docs, value) = (
                Key::Required(name.to_owned()),
                Docs::default(),
                Type::plain("null"),
            );
            return Type::Object(vec![Property { key, docs, value }]);
        }
        let merged = self.tagged_map(variant);
        let read = self.read_part(merged.as_ref().unwrap_or(variant), true);
        // An empty schema stands for `None`, which must not absorb the other variants.
        if read == Type::Unknown {
            Type::plain("object")
        } else {
            read
        }
    }

    /// Joins a variant's tag with the named map that it wraps. As an intersection, the map's index signature would exclude the tag.
    fn tagged_map(self, schema: &Value) -> Option<Value> {
        let (tags, map) = (
            schema["properties"].as_object()?,
            self.definitions.get(&target(schema)?)?,
        );
        let mut merged = map
            .as_object()
            .filter(|_| !other_values(map).is_empty())?
            .clone();
        let named = map["properties"]
            .as_object()
            .into_iter()
            .flatten()
            .chain(tags);
        let required = list(&schema["required"])
            .iter()
            .chain(list(&map["required"]));
        merged.insert(
            "properties".into(),
            named.map(|(key, it)| (key.clone(), it.clone())).collect(),
        );
        merged.insert("required".into(), required.cloned().collect());
        Some(merged.into())
    }

    /// Reads the keywords that do not combine other schemas.
    fn read_own(self, schema: &Value) -> Type {
        if let Some(value) = schema.get("const") {
            return literal(value);
        } else if let Some(values) = schema.get("enum") {
            return Type::union(list(values).iter().map(literal));
        }
        match &schema["type"] {
            Value::Array(names) => Type::union(names.iter().map(|it| self.read_as(it, schema))),
            name @ Value::String(_) => self.read_as(name, schema),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => Type::Unknown,
        }
    }

    fn read_as(self, name: &Value, schema: &Value) -> Type {
        match name.as_str().unwrap_or_default() {
            "string"
                if self.direction == Direction::ToServer && schema["format"] == "date-time" =>
            {
                Type::union(["string", "Date"].map(Type::plain))
            }
            name @ ("null" | "boolean" | "string") => Type::plain(name),
            "integer" | "number" if is_narrow(schema) => Type::plain("number"),
            "integer" | "number" => Type::union(["number", "bigint"].map(Type::plain)),
            "array" => self.read_array(schema),
            "object" => self.read_object(schema),
            _ => Type::Unknown,
        }
    }

    fn read_array(self, schema: &Value) -> Type {
        let first: Vec<_> = list(&schema["prefixItems"])
            .iter()
            .map(|it| self.read(it))
            .collect();
        let rest = self.read(&schema["items"]);
        let length = schema["maxItems"]
            .as_u64()
            .filter(|max| *max == 0 || schema["minItems"] == *max);
        match length {
            Some(length) if length == first.len() as u64 => Type::Tuple(first),
            Some(length @ ..=MAX_TUPLE) if first.is_empty() => {
                Type::Tuple(vec![rest; length as usize])
            }
            Some(_) | None => Type::Array(Box::new(Type::union(first.into_iter().chain([rest])))),
        }
    }

    fn read_object(self, schema: &Value) -> Type {
        let mut properties = self.properties(schema);
        if properties.is_empty() {
            // `{}` would accept a string or a number too.
            let is_closed = schema["additionalProperties"] == false;
            properties.push(index(
                "string",
                if is_closed {
                    Type::NEVER
                } else {
                    Type::Unknown
                },
            ));
        }
        Type::Object(properties)
    }

    fn properties(self, schema: &Value) -> Vec<Property> {
        let required = list(&schema["required"]);
        let position = |name: &str| required.iter().position(|it| it == name);
        let mut named: Vec<_> = schema["properties"]
            .as_object()
            .into_iter()
            .flatten()
            .collect();
        // The map's own order depends on a feature of serde_json. `required` has that of the declaration.
        named.sort_by_key(|(name, _)| (position(name).unwrap_or(usize::MAX), *name));
        let mut properties = Vec::new();
        for (name, value) in named {
            let (docs, value) = (docs(value), self.read(value));
            let (key, value) = match position(name) {
                Some(_) => (Key::Required(name.clone()), value),
                // So that it also accepts `undefined` under `exactOptionalPropertyTypes`.
                None => (
                    Key::Optional(name.clone()),
                    Type::union([value, Type::plain("undefined")]),
                ),
            };
            properties.push(Property { key, docs, value });
        }
        properties.extend(self.other_properties(schema, &properties));
        properties
    }

    /// Returns the index signature of a map, also of one that is flattened into a struct.
    fn other_properties(self, schema: &Value, named: &[Property]) -> Option<Property> {
        let others = other_values(schema);
        if others.is_empty() {
            return None;
        }
        let is_numeric = others.iter().all(|(keys, _)| INTEGER_KEYS.contains(keys));
        let values = others.into_iter().map(|(_, it)| self.read(it));
        if is_numeric && named.is_empty() {
            return Some(index("number", Type::union(values)));
        }
        // TypeScript applies an index signature to the named properties too, and to those of flattened enums.
        let is_combined = ["$ref", "allOf", "oneOf", "anyOf"]
            .iter()
            .any(|key| schema.get(key).is_some());
        let named = named
            .iter()
            .map(|it| it.value.clone())
            .chain(is_combined.then_some(Type::Unknown));
        Some(index("string", Type::union(values.chain(named))))
    }
}

fn index(kind: &'static str, value: Type) -> Property {
    let (key, docs) = (Key::Index(kind), Docs::default());
    Property { key, docs, value }
}

/// Returns the schemas of the properties that have no name, each with the pattern of its keys.
fn other_values(schema: &Value) -> Vec<(&str, &Value)> {
    let patterns = schema["patternProperties"]
        .as_object()
        .into_iter()
        .flatten();
    let rest = ["additionalProperties", "unevaluatedProperties"].map(|key| schema.get(key));
    let rest = rest
        .into_iter()
        .flatten()
        .filter(|it| **it != false)
        .map(|it| ("", it));
    patterns
        .map(|(keys, it)| (keys.as_str(), it))
        .chain(rest)
        .collect()
}

/// Returns the name of the definition that a schema refers to.
fn target(schema: &Value) -> Option<String> {
    let encoded = schema["$ref"].as_str()?.strip_prefix("#/$defs/")?;
    Some(decode_name(encoded))
}

/// Returns the name of a definition, from the last segment of a reference to it.
pub(crate) fn decode_name(encoded: &str) -> String {
    let pointer = percent_decode_str(encoded).decode_utf8_lossy();
    pointer.replace("~1", "/").replace("~0", "~")
}

fn reference(name: String) -> Type {
    if name == Bytes::schema_name() {
        Type::bytes()
    } else {
        Type::Named(name)
    }
}

fn literal(value: &Value) -> Type {
    match value {
        Value::Null | Value::Bool(_) | Value::String(_) => Type::Plain(value.to_string()),
        Value::Number(_) if is_safe(value) => Type::Plain(value.to_string()),
        Value::Number(number) if !number.is_f64() => Type::Plain(format!("{number}n")),
        Value::Number(_) | Value::Array(_) | Value::Object(_) => Type::Unknown,
    }
}

fn is_safe(number: &Value) -> bool {
    number
        .as_f64()
        .is_some_and(|it| it.abs() <= MAX_SAFE_INTEGER)
}

/// Returns whether every value is a `number` in JavaScript.
fn is_narrow(schema: &Value) -> bool {
    let format = schema["format"].as_str().unwrap_or_default();
    matches!(
        format,
        "int8" | "int16" | "int32" | "uint8" | "uint16" | "uint32" | "float" | "double"
    ) || (is_safe(&schema["minimum"]) && is_safe(&schema["maximum"]))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::types::Names;

    /// Derived schemas are checked against real values in the tests of `nacp`.
    #[test]
    fn a_handwritten_schema_gets_a_type_that_includes_its_values() {
        let reader = Reader {
            direction: Direction::ToClient,
            definitions: &Map::new(),
        };
        for (schema, expected) in [
            (json!(true), "unknown"),
            (json!(false), "never"),
            (json!({ "type": 7, "enum": "a" }), "never"),
            (json!({ "$ref": "https://example.org/schema" }), "unknown"),
            (
                json!({ "enum": [1, "a", null, u64::MAX] }),
                r#"1 | "a" | null | 18446744073709551615n"#,
            ),
            (json!({ "type": "integer" }), "number | bigint"),
            (
                json!({ "type": "integer", "minimum": 0, "maximum": 1e15 }),
                "number",
            ),
            (json!({ "type": "array" }), "unknown[]"),
            (
                json!({ "type": "array", "prefixItems": [{ "type": "null" }], "items": { "type": "string" } }),
                "(null | string)[]",
            ),
            (
                json!({ "type": "object", "additionalProperties": false }),
                "{ [key: string]: never }",
            ),
            (
                json!({ "allOf": [{ "type": "string" }, { "enum": ["a", "b"] }] }),
                r#"string & ("a" | "b")"#,
            ),
        ] {
            assert_eq!(reader.read(&schema).print(&Names::new(), ""), expected);
        }
    }
}
