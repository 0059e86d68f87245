//! The responses of the operations.

use serde_json::{Value, json};

use super::components::Components;
use super::{BYTES, JSON};

const PROBLEM: &str = "application/problem+json";

fn response(description: &str, media_type: &str, schema: Value) -> Value {
    json!({ "description": description, "content": { media_type: { "schema": schema } } })
}

pub(super) fn result(schema: Value) -> Value {
    response("The result.", JSON, schema)
}

pub(super) fn bytes() -> Value {
    let schema = json!({ "type": "string", "format": "binary" });
    response(
        "The content. A failure after its start cuts the response off.",
        BYTES,
        schema,
    )
}

/// OpenAPI 3.1 describes only a whole body, so an extension has the schema of an item.
pub(super) fn events(item: Value) -> Value {
    let description = "Server-sent events. Each item is an event without a name, whose data is JSON of the schema `x-item-schema`. \
        The last event is named `result` or `problem`.";
    let content = json!({ "schema": { "type": "string" }, "x-item-schema": item });
    json!({ "description": description, "content": { "text/event-stream": content } })
}

pub(super) fn accepted(pending: Value) -> Value {
    let mut response = response(
        "The request is accepted, and has no outcome yet.",
        JSON,
        pending,
    );
    response["headers"] = json!({ "Location": { "required": true, "schema": location() } });
    response
}

/// Returns the schema of the body of 202.
pub(super) fn pending(progress: Option<Value>) -> Value {
    let mut schema = json!({
        "type": "object",
        "required": ["location"],
        "properties": { "location": location(), "state": state(), "place": place(), "omitted": omitted("progress") },
        // So that a result with other fields cannot be taken for it.
        "additionalProperties": false,
    });
    if let Some(progress) = progress {
        schema["properties"]["progress"] = progress;
    }
    schema
}

pub(super) fn job_list(components: &mut Components) -> Value {
    let text = json!({ "type": "string" });
    let job = json!({
        "type": "object",
        "required": ["name", "key", "location", "state"],
        "properties": { "name": text, "key": text, "location": location(), "state": state(), "place": place() },
    });
    let jobs = json!({ "type": "array", "items": components.define("UnfinishedJob", job) });
    let list = json!({ "type": "object", "required": ["jobs"], "properties": { "jobs": jobs } });
    response("The jobs.", JSON, components.define("UnfinishedJobs", list))
}

fn location() -> Value {
    let description =
        "Where to get the job's state or outcome, relative to the URL of the request.";
    json!({ "type": "string", "format": "uri-reference", "description": description })
}

fn state() -> Value {
    json!({ "type": "string", "description": "`runs`, `waits` or `paused`." })
}

fn place() -> Value {
    json!({ "type": "integer", "format": "int64", "description": "The position in the queue, from 1." })
}

fn omitted(field: &str) -> Value {
    json!({ "type": "string", "description": format!("Why `{field}` is left out, if JSON cannot carry it.") })
}

/// Returns the responses that every operation has.
pub(super) fn failures(components: &mut Components) -> Value {
    let description = "A failure. Without a key, retry only after 429 and 503.";
    json!({ "default": response(description, PROBLEM, components.define("Problem", problem(None))) })
}

pub(super) fn own_error(problem: Value) -> Value {
    let description =
        "The method's own error if it has `value`, or else another failure with this status.";
    response(description, PROBLEM, problem)
}

/// Returns the schema of a problem document (RFC 9457).
pub(super) fn problem(value: Option<Value>) -> Value {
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
        schema["properties"]["omitted"] = omitted("value");
    }
    schema
}

/// Adds the header of a repeated request to each response that can be a stored outcome.
pub(super) fn replayable(mut responses: Value) -> Value {
    let description = "`true` if an earlier request with this key has had this outcome.";
    let header = json!({ "description": description, "schema": { "type": "boolean" } });
    for (status, response) in responses.as_object_mut().into_iter().flatten() {
        if status != "202" {
            response["headers"] = json!({ "Idempotent-Replayed": header });
        }
    }
    responses
}
