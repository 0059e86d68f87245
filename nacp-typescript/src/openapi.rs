//! Prints services as an OpenAPI 3.1 document for `nacp::axum::http`.

mod components;

use std::collections::BTreeSet;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value, json};

use crate::schema::Direction;
use crate::service::{Kind, Method, Service, Shape};
use components::Components;

const JSON: &str = "application/json";

/// What a name may not contain in a path.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// Returns an OpenAPI 3.1 document of the services' calls and jobs, which are served under the URL or the path `base`.
///
/// Streams and watches are left out, because HTTP does not serve them.
pub fn openapi(services: &[Service], base: &str) -> Value {
    let (mut components, mut paths) = (Components::new(), Map::new());
    for service in services {
        for method in &service.methods {
            let name = utf8_percent_encode(&method.wire_name, RESERVED);
            let item = path_item(&mut components, service, method);
            paths.extend(item.map(|item| (format!("/{name}"), item)));
        }
    }
    // A method `export_status` may stand beside the job `export`.
    let mut taken = BTreeSet::new();
    for verb in ["post", "get", "delete"] {
        for operation in paths.values_mut().filter_map(|item| item.get_mut(verb)) {
            let id = &mut operation["operationId"];
            *id = components::claim(&mut taken, id.as_str().unwrap_or_default()).into();
        }
    }
    let names: Vec<_> = services.iter().map(|it| it.name.as_str()).collect();
    let tag = |it: &Service| json!({ "name": it.name, "description": it.docs.trim() });
    let mut document = json!({
        "openapi": "3.1.0",
        "info": { "title": names.join(", "), "version": "1" },
        "servers": [{ "url": base }],
        "tags": Vec::from_iter(services.iter().map(tag)),
        "paths": paths,
    });
    components.finish(&mut document, problem(None));
    document
}

fn path_item(components: &mut Components, service: &Service, method: &Method) -> Option<Value> {
    let (result, progress) = match &method.kind {
        Kind::Call { result } => (result, None),
        Kind::Job { progress, result } => (result, Some(progress)),
        Kind::Upload { .. } | Kind::Download { .. } | Kind::Duplex { .. } | Kind::Watch { .. } => {
            return None;
        }
    };
    let operation = |suffix: &str, summary: &str, responses: Value| {
        json!({
            "operationId": format!("{}_{}{suffix}", service.name, method.name),
            "tags": [service.name],
            "description": summary.trim(),
            "deprecated": method.is_deprecated,
            "responses": responses,
        })
    };
    let mut output = |shape: &Shape| components.add(Direction::ToClient, shape);
    let conflict = match output(&method.error) {
        Some(error) => problem(Some(error)),
        None => components::problem_reference(),
    };
    let mut responses = failures(conflict);
    let result = output(result).unwrap_or_else(|| json!({ "not": {} }));
    responses["200"] = response("The result.", JSON, result);
    if let Some(progress) = progress {
        responses["202"] = accepted(output(progress));
    }

    let mut post = operation("", &method.docs, responses.clone());
    let arguments = method.arguments.as_ref();
    let arguments = arguments.and_then(|it| components.add(Direction::ToServer, it));
    // Generated clients send no `Content-Type` without a body.
    let schema = arguments.unwrap_or_else(|| json!({ "type": "object" }));
    post["requestBody"] = json!({ "required": true, "content": { JSON: { "schema": schema } } });
    if progress.is_none() {
        return Some(json!({ "post": post }));
    }

    // Clients encode other characters differently, and HTTP removes the space around a header.
    let pattern = r"^[\t ]*[!-~]([\t -~]{0,254}[!-~])?[\t ]*$";
    let key = json!({ "type": "string", "pattern": pattern });
    let prefer = json!({ "type": "string", "examples": ["respond-async"] });
    post["parameters"] = json!([
        { "name": "Idempotency-Key", "in": "header", "schema": key,
          "description": "The job's key. The job continues without its client, and a repeat gets its outcome." },
        { "name": "Prefer", "in": "header", "schema": prefer,
          "description": "With a key, `respond-async` asks for 202 as soon as the job is accepted. An invalid argument then fails the job when it starts." },
    ]);
    let mut get = operation("_status", "Returns a job's state or outcome.", responses);
    let mut aborted = failures(components::problem_reference());
    aborted["202"] = accepted(None);
    let mut delete = operation("_abort", "Aborts a job.", aborted);
    // A schema counts characters and the limit is in bytes, so this has only the keys that the header above can create.
    let key =
        json!({ "type": "string", "minLength": 1, "maxLength": 256, "pattern": r"^[\t -~]*$" });
    let parameters = json!([{ "name": "key", "in": "query", "required": true, "schema": key }]);
    (get["parameters"], delete["parameters"]) = (parameters.clone(), parameters);
    Some(json!({ "post": post, "get": get, "delete": delete }))
}

fn response(description: &str, media_type: &str, schema: Value) -> Value {
    json!({ "description": description, "content": { media_type: { "schema": schema } } })
}

fn failures(conflict: Value) -> Value {
    let failure = |description, schema| response(description, "application/problem+json", schema);
    json!({
        "409": failure("The method's own error, a key with another argument, or a job that was aborted or has finished.", conflict),
        "default": failure("Any other failure. Without a key, retry only after 429 and 503.", components::problem_reference()),
    })
}

fn accepted(progress: Option<Value>) -> Value {
    let mut schema = json!({
        "type": "object",
        "required": ["location"],
        "properties": {
            "location": { "type": "string", "description": "Where to get the job's state or outcome." },
            "state": { "type": "string", "description": "`runs`, `waits` or `paused`. Only a GET has it." },
            "place": { "type": "integer", "description": "The position in the queue, from 1." },
        },
    });
    if let Some(progress) = progress {
        schema["properties"]["progress"] = progress;
    }
    let mut response = response(
        "The request is accepted, and has no outcome yet.",
        JSON,
        schema,
    );
    response["headers"] =
        json!({ "Location": { "required": true, "schema": { "type": "string" } } });
    response
}

/// Returns the schema of a problem document (RFC 9457).
fn problem(value: Option<Value>) -> Value {
    let mut schema = json!({
        "type": "object",
        "required": ["status", "title", "reason", "detail"],
        "properties": {
            "status": { "type": "integer" },
            "title": { "type": "string" },
            "reason": { "type": "string", "description": "A code for programs, such as `bad-argument`." },
            "detail": { "type": "string", "description": "A message for people." },
        },
    });
    if let Some(value) = value {
        schema["properties"]["value"] = value;
    }
    schema
}
