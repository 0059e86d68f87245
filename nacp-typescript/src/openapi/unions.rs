//! Rewrites `anyOf`, which generators read only if all of its members are structs.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::components::SCHEMAS;
use crate::schema::list;

/// Returns what a schema refers to, or else the schema itself.
pub(super) type Resolve<'a> = &'a dyn Fn(&Value) -> Value;

/// What generators can tell apart in a union.
#[derive(PartialEq, Eq)]
enum Form {
    Null,
    Boolean,
    Number,
    String,
    List,
    Struct,
}

/// Replaces the unions among the members of each `anyOf` with their own members, and makes it a `oneOf` if no value fits two.
pub(super) fn flatten_all(schemas: &mut Map<String, Value>) {
    let known = schemas.clone();
    let resolve = |schema: &Value| {
        let name = schema["$ref"]
            .as_str()
            .and_then(|it| it.strip_prefix(SCHEMAS));
        name.and_then(|it| known.get(it)).unwrap_or(schema).clone()
    };
    for (name, schema) in schemas {
        if schema.get("anyOf").is_some() && schema.get("type").is_none() {
            let own = json!({ "$ref": format!("{SCHEMAS}{name}") });
            let members = members_of(&own, &resolve, &mut BTreeSet::new());
            let keyword = if are_exclusive(&members, &resolve) {
                "oneOf"
            } else {
                "anyOf"
            };
            schema.as_object_mut().map(|it| it.remove("anyOf"));
            schema[keyword] = json!(members);
        }
    }
}

/// Returns whether generators keep the values of a schema when it is a member of a union.
pub(super) fn can_join(schema: &Value, resolve: Resolve<'_>) -> bool {
    let members = members_of(schema, resolve, &mut BTreeSet::new());
    members.iter().all(|it| form_of(it, resolve).is_some())
}

/// `seen` has the unions that have been replaced, since an untagged enum may contain itself.
fn members_of(schema: &Value, resolve: Resolve<'_>, seen: &mut BTreeSet<String>) -> Vec<Value> {
    let resolved = resolve(schema);
    match resolved.get("anyOf").or_else(|| resolved.get("oneOf")) {
        Some(members) if resolved.get("type").is_none() && seen.insert(schema.to_string()) => {
            let members = list(members).iter();
            members
                .flat_map(|it| members_of(it, resolve, seen))
                .collect()
        }
        _ => vec![schema.clone()],
    }
}

fn form_of(schema: &Value, resolve: Resolve<'_>) -> Option<Form> {
    let schema = resolve(schema);
    match schema["type"].as_str()? {
        "null" => Some(Form::Null),
        "boolean" => Some(Form::Boolean),
        "integer" | "number" => Some(Form::Number),
        "string" => Some(Form::String),
        "array" if resolve(&schema["items"])["type"] == "array" => None,
        "array" => form_of(&schema["items"], resolve).map(|_| Form::List),
        _ => schema.get("properties").map(|_| Form::Struct),
    }
}

fn are_exclusive(members: &[Value], resolve: Resolve<'_>) -> bool {
    let differ = |one: &Value, other: &Value| match (form_of(one, resolve), form_of(other, resolve))
    {
        (Some(Form::Struct), Some(Form::Struct)) => structs_differ(&resolve(one), &resolve(other)),
        (Some(one), Some(other)) => one != other,
        _ => false,
    };
    let mut members = members.iter();
    while let Some(one) = members.next() {
        if !members.clone().all(|other| differ(one, other)) {
            return false;
        }
    }
    true
}

/// Returns whether no value fits both structs, for validators and also for generators, which look only at the required properties.
fn structs_differ(one: &Value, other: &Value) -> bool {
    let has_other_tag = required(one).any(|name| {
        let constant = |it: &Value| it["properties"][name].get("const").cloned();
        constant(one)
            .zip(constant(other))
            .is_some_and(|(one, other)| one != other)
    });
    let needs_more =
        |one, other: &Value| required(one).any(|name| other["properties"].get(name).is_none());
    let is_closed = one["additionalProperties"] == false || other["additionalProperties"] == false;
    has_other_tag || (is_closed && needs_more(one, other) && needs_more(other, one))
}

fn required(schema: &Value) -> impl Iterator<Item = &str> {
    list(&schema["required"]).iter().filter_map(Value::as_str)
}
