//! Rewrites the schemas that generators misread into forms that they read correctly.

use schemars::Schema;
use schemars::transform::{ReplaceBoolSchemas, Transform as _, transform_subschemas};
use serde_json::{Value, json};

use super::walk::descend;
use crate::schema::{INTEGER_KEYS, list};

pub(super) fn simplify(root: &mut Schema) {
    descend(root, &mut |schema| {
        open_map(schema);
        type_tuple(schema);
        join_unit_variants(schema);
        // In a union, `null` makes the other members optional, which generators know.
        if schema.get("anyOf").is_none() && schema.get("oneOf").is_none() {
            transform_subschemas(&mut untype_unit, schema);
        }
    });
    untype_unit(root);
    // Few generators read `true` as a schema.
    let mut replace = ReplaceBoolSchemas::default();
    replace.skip_additional_properties = true;
    replace.transform(root);
}

/// openapi-generator has no type for `()`: it fails for Python, and writes Go that does not compile.
fn untype_unit(schema: &mut Schema) {
    if schema.as_value()["type"] == "null" {
        schema.remove("type");
        let fields = schema.ensure_object();
        fields
            .entry("description")
            .or_insert_with(|| "Always `null`.".into());
    }
}

/// Generators ignore `patternProperties`, and so drop the entries of a map with integer keys.
fn open_map(schema: &mut Schema) {
    let patterns = schema.get("patternProperties").and_then(Value::as_object);
    let Some((pattern, values)) = patterns.and_then(|it| it.iter().next()) else {
        return;
    };
    let (pattern, values) = (pattern.clone(), values.clone());
    let is_alone = patterns.is_some_and(|it| it.len() == 1) && schema.get("properties").is_none();
    let is_closed = schema.get("additionalProperties") == Some(&json!(false));
    // Any other pattern is that of an attribute, which the server does not enforce.
    if is_alone && is_closed && INTEGER_KEYS.contains(&pattern.as_str()) {
        schema.insert("propertyNames".into(), json!({ "pattern": pattern }));
    }
    schema.remove("patternProperties");
    schema.insert("additionalProperties".into(), values);
}

/// openapi-generator ignores `prefixItems`, and needs `items`.
fn type_tuple(schema: &mut Schema) {
    if schema.get("prefixItems").is_some() && schema.get("items").is_none() {
        schema.insert("items".into(), json!({}));
    }
}

/// schemars gives each unit variant with a doc comment a schema of its own, and generators then find a string in all of them.
fn join_unit_variants(schema: &mut Schema) {
    let variants = list(&schema.as_value()["oneOf"]).iter().cloned();
    let (units, mut others): (Vec<_>, Vec<_>) = variants.partition(|it| !names_of(it).is_empty());
    if units.is_empty() {
        return;
    }
    let names: Vec<_> = units.iter().flat_map(names_of).collect();
    let notes = units.iter().filter_map(|it| {
        let (name, text) = (it["const"].as_str()?, it["description"].as_str()?);
        Some(format!("- `{name}`: {text}"))
    });
    let own = schema.get("description").and_then(Value::as_str);
    let description = Vec::from_iter(own.map(str::to_owned).into_iter().chain(notes)).join("\n");
    if !description.is_empty() {
        schema.insert("description".into(), description.into());
    }
    if others.is_empty() {
        schema.remove("oneOf");
        schema.insert("type".into(), "string".into());
        schema.insert("enum".into(), json!(names));
    } else {
        others.insert(0, json!({ "type": "string", "enum": names }));
        schema.insert("oneOf".into(), others.into());
    }
}

/// Returns the names of the unit variants that a schema describes.
fn names_of(variant: &Value) -> &[Value] {
    match variant.get("const") {
        _ if variant["type"] != "string" => &[],
        Some(name) => std::slice::from_ref(name),
        None => list(&variant["enum"]),
    }
}

/// Returns the schema of `T` and `true` for that of `Option<T>`. Generators lose a member of a union that is itself a union with `null`.
pub(super) fn without_null(schema: &Value) -> (Value, bool) {
    match (list(&schema["anyOf"]), list(&schema["type"])) {
        ([some, none], _) if none["type"] == "null" => (some.clone(), true),
        (_, [some, none]) if none == "null" => {
            let fields = schema.as_object().into_iter().flatten();
            let fields = fields.filter(|(_, value)| !value.is_null());
            let mut schema: Value = fields.map(|(key, it)| (key.clone(), it.clone())).collect();
            schema["type"] = some.clone();
            (schema, true)
        }
        _ => (schema.clone(), false),
    }
}
