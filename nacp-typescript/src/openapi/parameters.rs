//! The headers and the query parameters of the operations.

use serde_json::{Value, json};

use super::JSON;
use super::components::Components;
use super::forms::without_null;
use crate::schema::list;

pub(super) fn idempotency_key(description: &str) -> Value {
    // Clients encode other characters differently, and HTTP removes the space around a header. A quote would begin a structured string.
    let pattern = r"^[\t ]*[!#-~]([\t -~]{0,254}[!-~])?[\t ]*$";
    let schema = json!({ "type": "string", "pattern": pattern });
    json!({ "name": "Idempotency-Key", "in": "header", "description": description, "schema": schema })
}

pub(super) fn prefer(description: &str) -> Value {
    let schema = json!({ "type": "string" });
    json!({ "name": "Prefer", "in": "header", "description": description, "schema": schema })
}

/// Returns the parameter of a job's location.
pub(super) fn key() -> Value {
    // A schema counts characters and the limit is in bytes, so this has only the keys of ASCII.
    let schema =
        json!({ "type": "string", "minLength": 1, "maxLength": 256, "pattern": r"^[\t -~]*$" });
    json!({ "name": "key", "in": "query", "required": true, "schema": schema })
}

/// Returns a query parameter for each property of a method's argument.
pub(super) fn query(components: &Components, arguments: &Value) -> Vec<Value> {
    let arguments = components.resolve(arguments);
    let properties = arguments["properties"].as_object().into_iter().flatten();
    let parameter = |(name, schema): (&String, &Value)| {
        let is_required = list(&arguments["required"]).iter().any(|it| it == name);
        let mut parameter = json!({ "name": name, "in": "query", "required": is_required });
        if let Some(description) = schema.get("description") {
            parameter["description"] = description.clone();
        }
        // `None` is a parameter that is left out.
        let (present, _) = without_null(schema);
        match components.resolve(&present)["type"].as_str() {
            Some("string" | "integer" | "number" | "boolean") => parameter["schema"] = present,
            _ => parameter["content"] = json!({ JSON: { "schema": present } }),
        }
        parameter
    };
    properties.map(parameter).collect()
}
