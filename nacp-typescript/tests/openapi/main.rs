//! The OpenAPI document. The repository's `.ci/openapi` checks it against servers and generators.

#![expect(dead_code, reason = "the types are there for their schemas")]

mod operations;
mod schemas;

use nacp_typescript::{Kind, Method, Service, openapi};
use serde_json::{Value, json};

fn method(kind: Kind) -> Method {
    Method::new("run", "Docs.run", kind)
}

fn document(method: Method) -> Value {
    openapi(&[Service::new("Docs").method(method)], "/api")
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn keys(object: &Value) -> Vec<&str> {
    let fields = object.as_object().into_iter().flatten();
    let mut keys = Vec::from_iter(fields.map(|(key, _)| key.as_str()));
    keys.sort_unstable();
    keys
}
