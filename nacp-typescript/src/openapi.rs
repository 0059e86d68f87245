//! Prints services as an OpenAPI 3.1 document for `nacp::axum::http`.

mod bounds;
mod components;
mod forms;
mod operations;
mod parameters;
mod responses;
mod unions;
mod variants;
mod walk;

use std::collections::BTreeSet;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value, json};

use crate::service::{Kind, Service};
use crate::text::claim_numbered;
use components::Components;

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";

/// What a name may not contain in a path.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// Returns an OpenAPI 3.1 document of the services, which are served under the URL or the path `base`.
///
/// It leaves out duplex methods, and uploads other than those of [bytes](crate::Method::raw_bytes), because HTTP does not serve them.
/// It states the range of each numeric type, but no bound from an attribute such as `#[schemars(range)]`, which serde does not enforce.
pub fn openapi(services: &[Service], base: &str) -> Value {
    let (mut components, mut paths) = (Components::new(), Map::new());
    for service in services {
        for method in &service.methods {
            let name = utf8_percent_encode(&method.wire_name, RESERVED);
            let item = operations::of_method(&mut components, service, method);
            paths.extend(item.map(|item| (format!("/{name}"), item)));
        }
    }
    let mut methods = services.iter().flat_map(|it| &it.methods);
    if methods.any(|it| matches!(it.kind, Kind::Job { .. })) {
        paths.insert("/NApp.jobs".into(), operations::job_list(&mut components));
    }
    number_operations(&mut paths);
    let schemas = components.finish(&mut paths);
    let names: Vec<_> = services.iter().map(|it| it.name.as_str()).collect();
    let tag = |it: &Service| json!({ "name": it.name, "description": it.docs.trim() });
    json!({
        "openapi": "3.1.0",
        "info": { "title": names.join(", "), "version": "1" },
        "servers": [{ "url": server_url(base) }],
        "tags": Vec::from_iter(services.iter().map(tag)),
        "paths": paths,
        "components": { "schemas": schemas },
    })
}

/// Clients append a path, which has its own slash. An empty URL would mean that of the document.
fn server_url(base: &str) -> &str {
    match base.trim_end_matches('/') {
        "" => "/",
        url => url,
    }
}

/// Makes the ids unique, since a method `export_status` may stand beside the job `export`.
fn number_operations(paths: &mut Map<String, Value>) {
    let mut taken = BTreeSet::new();
    for verb in ["post", "get", "delete"] {
        for operation in paths.values_mut().filter_map(|item| item.get_mut(verb)) {
            let id = &mut operation["operationId"];
            *id = claim(&mut taken, id.as_str().unwrap_or_default()).into();
        }
    }
}

/// Returns a free name with only the characters that OpenAPI allows.
fn claim(taken: &mut BTreeSet<String>, wanted: &str) -> String {
    let plain = wanted.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    claim_numbered(taken, &plain)
}

/// Returns `PlainText` for `plain_text`.
fn pascal_case(name: &str) -> String {
    let words = name.split(|it: char| !it.is_ascii_alphanumeric());
    let words = words.filter_map(|word| word.split_at_checked(1));
    words
        .map(|(first, rest)| first.to_ascii_uppercase() + rest)
        .collect()
}
