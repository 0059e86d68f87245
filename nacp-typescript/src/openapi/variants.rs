//! Gives each variant of an enum a schema with a name, and a tagged enum a discriminator.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::components::SCHEMAS;
use super::{claim, pascal_case};
use crate::schema::list;

pub(super) fn name_all(schemas: &mut Map<String, Value>) {
    let known = schemas.clone();
    let mut taken: BTreeSet<_> = known.keys().cloned().collect();
    for (name, schema) in known.iter().filter(|(_, it)| it.get("oneOf").is_some()) {
        let mut variants = variants_of(schema, &known);
        let tag = tag_of(&variants);
        let mut mapping = Map::new();
        for variant in &mut variants {
            if let Some(label) = label_of(variant, tag.as_deref()) {
                let name = claim(&mut taken, &format!("{name}{}", pascal_case(&label)));
                let reference = format!("{SCHEMAS}{name}");
                schemas.insert(
                    name,
                    std::mem::replace(variant, json!({ "$ref": reference })),
                );
                mapping.insert(label, reference.into());
            }
        }
        let mut union = only(schema, is_annotation);
        union["oneOf"] = variants.into();
        if let Some(tag) = tag {
            union["discriminator"] = json!({ "propertyName": tag, "mapping": mapping });
        }
        schemas.insert(name.clone(), union);
    }
}

/// Returns the whole forms of a value. Generators drop the properties that stand beside `oneOf` or `$ref`, as those of a struct with
/// a flattened enum do, and the tag of a variant that wraps a struct.
fn variants_of(schema: &Value, known: &Map<String, Value>) -> Vec<Value> {
    let name = schema["$ref"]
        .as_str()
        .and_then(|it| it.strip_prefix(SCHEMAS));
    let (parts, own) = match name.and_then(|it| known.get(it)) {
        Some(target) if schema.get("properties").is_some() => (
            std::slice::from_ref(target),
            only(schema, |key| key != "$ref"),
        ),
        _ if schema.get("oneOf").is_some() => (
            list(&schema["oneOf"]),
            only(schema, |key| key != "oneOf" && !is_annotation(key)),
        ),
        _ => return vec![schema.clone()],
    };
    let variants = parts.iter().flat_map(|it| variants_of(it, known));
    variants.map(|it| merged(it, &own)).collect()
}

fn merged(mut variant: Value, shared: &Value) -> Value {
    for (key, value) in shared.as_object().into_iter().flatten() {
        match (key.as_str(), &mut variant[key], value.clone()) {
            ("properties", Value::Object(own), Value::Object(more)) => own.extend(more),
            ("required", Value::Array(own), Value::Array(more)) => {
                own.retain(|it| !more.contains(it));
                own.splice(..0, more);
            }
            (_, own, value) => *own = value,
        }
    }
    variant
}

/// Returns the property that has another constant in each variant.
fn tag_of(variants: &[Value]) -> Option<String> {
    let mut candidates = list(&variants.first()?["required"])
        .iter()
        .filter_map(Value::as_str);
    let tag = candidates.find(|tag| {
        let values = variants
            .iter()
            .filter_map(|it| it["properties"][tag]["const"].as_str());
        values.collect::<BTreeSet<_>>().len() == variants.len()
    });
    tag.map(str::to_owned)
}

/// Returns the name of a variant on the wire: the value of its tag, or else its only property.
fn label_of(variant: &Value, tag: Option<&str>) -> Option<String> {
    let label = match (tag, list(&variant["required"])) {
        (Some(tag), _) => &variant["properties"][tag]["const"],
        (None, [only]) if variant["additionalProperties"] == false => only,
        (None, _) => return None,
    };
    label.as_str().map(str::to_owned)
}

fn is_annotation(key: &str) -> bool {
    matches!(
        key,
        "title" | "description" | "deprecated" | "default" | "examples"
    ) || key.starts_with("x-")
}

fn only(schema: &Value, keep: impl Fn(&str) -> bool) -> Value {
    let fields = schema.as_object().into_iter().flatten();
    let kept = fields.filter(|(key, _)| keep(key));
    kept.map(|(key, it)| (key.clone(), it.clone())).collect()
}
