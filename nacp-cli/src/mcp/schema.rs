//! Adapts a handler's JSON Schemas to MCP, where arguments and structured results are objects.

use rmcp::model::JsonObject;
use serde_json::{Value, json};

/// The property that holds an argument whose schema is not that of an object.
const WRAPPER: &str = "argument";

/// The same for a handler without a schema, which may have a field named `argument` of its own.
const UNTYPED_WRAPPER: &str = "_argument";

/// The definition that stands for `#` once the root of a schema has been replaced.
const ROOT: &str = "nacp.root";

/// How the arguments of a tool call map to the handler's argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Passing {
    Object,
    Wrapped,
    Untyped,
}

impl Passing {
    pub(super) fn argument(self, mut arguments: JsonObject) -> Result<Value, String> {
        let wrapped = match self {
            Self::Wrapped => arguments.remove(WRAPPER).unwrap_or_default(),
            Self::Untyped
                if arguments.len() == 1
                    && let Some(it) = arguments.remove(UNTYPED_WRAPPER) =>
            {
                it
            }
            Self::Untyped | Self::Object => return Ok(Value::Object(arguments)),
        };
        match arguments.keys().next() {
            Some(name) => Err(format!("unknown parameter `{name}`")),
            None => Ok(wrapped),
        }
    }
}

/// Returns the `inputSchema` for a declared argument schema.
pub(super) fn input(declared: Option<&str>) -> (JsonObject, Passing) {
    let Some(mut schema) = parse(declared) else {
        let description = "The whole argument, if it is not an object. Otherwise omit this and pass the object's fields.";
        let properties = json!({ UNTYPED_WRAPPER: { "description": description } });
        let schema =
            json!({ "type": "object", "properties": properties, "additionalProperties": true });
        return (object(schema), Passing::Untyped);
    };
    if schema["type"] == "object" {
        return (object(schema), Passing::Object);
    }
    if schema["type"] == "null" {
        return (
            object(json!({ "type": "object", "properties": {} })),
            Passing::Wrapped,
        );
    }
    let mut root = detach_root(&mut schema);
    if let Some(inner) = optional_object(&schema, &root) {
        root.extend(inner);
        return (root, Passing::Object);
    }
    let required: &[&str] = if is_nullable(&schema) {
        &[]
    } else {
        &[WRAPPER]
    };
    root.extend(object(
        json!({ "type": "object", "properties": { WRAPPER: schema }, "required": required }),
    ));
    (root, Passing::Wrapped)
}

/// Returns the `outputSchema` for a declared result schema, if the result is an object.
pub(super) fn output(declared: Option<&str>) -> Option<JsonObject> {
    parse(declared)
        .filter(|schema| schema["type"] == "object")
        .map(object)
}

fn parse(declared: Option<&str>) -> Option<Value> {
    let mut schema = Value::Object(serde_json::from_str(declared?).ok()?);
    // The TypeScript SDK 1.x rejects the whole tool list if one property has a boolean schema.
    visit(&mut schema, &mut |schema| {
        let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
        for property in properties.into_iter().flat_map(JsonObject::values_mut) {
            if let Value::Bool(allows) = *property {
                *property = if allows {
                    json!({})
                } else {
                    json!({ "not": {} })
                };
            }
        }
    });
    Some(schema)
}

/// Prepares a schema for use below a new root, and returns the keywords that the new root must have.
fn detach_root(schema: &mut Value) -> JsonObject {
    let mut refers_to_root = false;
    visit(schema, &mut |schema| {
        if let Some(Value::String(target)) = schema.get_mut("$ref")
            && (target == "#" || target.starts_with("#/") && !target.starts_with("#/$defs/"))
        {
            target.insert_str(1, &format!("/$defs/{ROOT}"));
            refers_to_root = true;
        }
    });
    let take = |keyword: &str| Some((keyword.to_owned(), schema.as_object_mut()?.remove(keyword)?));
    let mut root: JsonObject = ["$schema", "$id", "$defs"]
        .into_iter()
        .filter_map(take)
        .collect();
    if refers_to_root
        && let Value::Object(definitions) = root.entry("$defs").or_insert_with(|| json!({}))
    {
        definitions.insert(ROOT.to_owned(), schema.clone());
    }
    root
}

/// Returns the object schema inside "an object or null". Clients always send an object, so it needs no wrapper.
fn optional_object(schema: &Value, root: &JsonObject) -> Option<JsonObject> {
    let inner = match schema["anyOf"].as_array()?.as_slice() {
        [inner, null] | [null, inner] if null["type"] == "null" => inner,
        _ => return None,
    };
    let name = inner["$ref"]
        .as_str()
        .and_then(|target| target.strip_prefix("#/$defs/"));
    let inner = name
        .and_then(|name| root.get("$defs")?.get(name))
        .unwrap_or(inner);
    (inner["type"] == "object").then(|| object(inner.clone()))
}

fn is_nullable(schema: &Value) -> bool {
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    schema["type"] == "null"
        || list("type").any(|name| name == "null")
        || list("anyOf").chain(list("oneOf")).any(is_nullable)
}

/// Calls `change` with a schema and each of its subschemas, but not with data such as defaults.
fn visit(schema: &mut Value, change: &mut impl FnMut(&mut JsonObject)) {
    if let Value::Array(schemas) = schema {
        schemas.iter_mut().for_each(|schema| visit(schema, change));
    }
    let Value::Object(schema) = schema else {
        return;
    };
    change(schema);
    for (keyword, value) in schema {
        match (keyword.as_str(), value) {
            ("const" | "default" | "enum" | "examples", _) => {}
            (
                "properties" | "patternProperties" | "dependentSchemas" | "$defs" | "definitions",
                Value::Object(named),
            ) => {
                named.values_mut().for_each(|schema| visit(schema, change));
            }
            (_, value) => visit(value, change),
        }
    }
}

fn object(value: Value) -> JsonObject {
    serde_json::from_value(value).unwrap_or_default()
}

#[cfg(feature = "validation")]
#[cfg(test)]
mod tests {
    use super::*;

    fn adapted(schema: &Value) -> Value {
        input(Some(&schema.to_string())).0.into()
    }

    #[test]
    fn wrapping_preserves_the_targets_of_references() {
        let items = json!({ "anyOf": [{ "$ref": "#" }, { "$ref": "#/definitions/N" }, { "$ref": "#/$defs/Box" }] });
        let boxed = json!({ "type": "object", "properties": { "default": { "$ref": "#" } } });
        let schema = adapted(&json!({
            "type": "array",
            "items": items,
            "definitions": { "N": { "type": "number" } },
            "$defs": { "Box": boxed },
        }));
        let accepts = |argument| jsonschema::is_valid(&schema, &json!({ "argument": argument }));
        assert!(accepts(json!([1, [[2]], { "default": [3] }])));
        assert!(!accepts(json!([["a"]])));
        assert!(!accepts(json!([{ "default": { "argument": [] } }])));
    }

    #[test]
    fn an_argument_is_required_unless_it_may_be_null() {
        for (schema, is_optional) in [
            (json!({ "type": "null" }), true),
            (json!({ "type": ["integer", "null"] }), true),
            (
                json!({ "anyOf": [{ "enum": ["a"] }, { "type": "null" }] }),
                true,
            ),
            (json!({ "type": "integer" }), false),
        ] {
            assert_eq!(
                jsonschema::is_valid(&adapted(&schema), &json!({})),
                is_optional,
                "{schema}"
            );
        }
    }

    #[test]
    fn boolean_properties_become_objects_and_data_is_untouched() {
        let data = json!({ "properties": { "a": true } });
        let schema = adapted(
            &json!({ "type": "object", "properties": { "a": true, "b": false }, "default": data }),
        );
        assert_eq!(schema["properties"], json!({ "a": {}, "b": { "not": {} } }));
        assert_eq!(schema["default"], data);
    }
}
