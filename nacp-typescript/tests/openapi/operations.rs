//! The paths, parameters and responses of each kind of method.

use std::collections::BTreeMap;

use nacp_typescript::{Kind, Method, Service, Shape, openapi};
use schemars::JsonSchema;
use serde_json::{Value, json};

use crate::{document, keys, method, reference};

#[derive(JsonSchema)]
struct Report {
    pages: bool,
}

#[derive(JsonSchema)]
enum Paper {
    A4,
}

#[derive(JsonSchema)]
struct Arguments {
    /// The file's name.
    name: String,
    paper: Option<Paper>,
    report: Option<Report>,
    tags: Vec<String>,
    whole: Option<bool>,
}

fn call() -> Method {
    let result = Shape::of::<bool>();
    method(Kind::Call { result })
}

fn job<T: JsonSchema + 'static>() -> Method {
    let (progress, result) = (Shape::of::<bool>(), Shape::of::<T>());
    method(Kind::Job { progress, result })
}

fn upload() -> Method {
    let (input, result) = (Shape::of::<Vec<u8>>(), Shape::of::<Report>());
    method(Kind::Upload { input, result })
}

fn download() -> Method {
    let output = Shape::of::<Report>();
    method(Kind::Download { output })
}

fn path(method: Method) -> Value {
    document(method)["paths"]["/Docs.run"].take()
}

fn parameters(operation: &Value) -> Vec<&str> {
    let parameters = operation["parameters"].as_array().into_iter().flatten();
    parameters.filter_map(|it| it["name"].as_str()).collect()
}

#[test]
fn the_base_does_not_end_with_a_slash() {
    let url = |base| openapi(&[], base)["servers"][0]["url"].take();
    assert_eq!(
        ["/api/", "https://example.org/", "/", ""].map(url),
        ["/api", "https://example.org", "/", "/"]
    );
}

#[test]
fn an_own_error_has_its_statuses() {
    let responses = |method| path(method)["post"]["responses"].take();
    let failing = || call().error(Shape::of::<Report>());
    assert_eq!(keys(&responses(call())), ["200", "default"]);
    assert_eq!(keys(&responses(failing())), ["200", "409", "default"]);

    let document = document(failing().statuses(&[404, 422]));
    let responses = &document["paths"]["/Docs.run"]["post"]["responses"];
    assert_eq!(keys(responses), ["200", "404", "422", "default"]);
    for status in ["404", "422"] {
        assert_eq!(
            responses[status]["content"],
            json!({ "application/problem+json": { "schema": reference("DocsRunProblem") } })
        );
    }
    assert_eq!(
        document["components"]["schemas"]["DocsRunProblem"]["properties"]["value"],
        reference("Report")
    );
}

#[test]
fn a_body_has_no_unknown_parameter() {
    let body = &path(call().arguments(Shape::inline::<Report>()))["post"]["requestBody"];
    let schema = &body["content"]["application/json"]["schema"];
    assert_eq!(schema["additionalProperties"], false);
}

#[test]
fn a_call_accepts_a_key_only_if_it_is_idempotent() {
    assert_eq!(path(call())["post"].get("parameters"), None);
    assert_eq!(
        parameters(&path(call().idempotent())["post"]),
        ["Idempotency-Key"]
    );
}

#[test]
fn a_job_has_its_headers_and_only_json() {
    let path = path(job::<Report>());
    assert_eq!(parameters(&path["post"]), ["Idempotency-Key", "Prefer"]);
    assert_eq!(parameters(&path["get"]), ["key", "Prefer"]);
    assert_eq!(parameters(&path["delete"]), ["key"]);
    for responses in [&path["post"]["responses"], &path["get"]["responses"]] {
        assert_eq!(keys(&responses["200"]["headers"]), ["Idempotent-Replayed"]);
        assert_eq!(
            keys(&responses["default"]["headers"]),
            ["Idempotent-Replayed"]
        );
        assert_eq!(
            responses["202"]["headers"]["Location"]["schema"]["format"],
            "uri-reference"
        );
        assert_eq!(
            responses["200"]["content"],
            json!({ "application/json": { "schema": reference("DocsRunOutcome") } })
        );
        assert_eq!(
            responses["202"]["content"],
            json!({ "application/json": { "schema": reference("DocsRunPending") } })
        );
    }
}

#[test]
fn a_jobs_outcome_is_its_result_or_its_pending_state() {
    #[derive(JsonSchema)]
    struct Stored {
        location: String,
        size: u8,
    }
    let outcome = |job| document(job)["components"]["schemas"]["DocsRunOutcome"].take();
    let (report, pending) = (reference("Report"), reference("DocsRunPending"));
    assert_eq!(outcome(job::<Report>())["oneOf"], json!([report, pending]));
    assert_eq!(
        outcome(job::<Option<Report>>())["oneOf"],
        json!([report, pending, { "type": "null" }])
    );
    assert_eq!(
        outcome(job::<Stored>())["anyOf"],
        json!([reference("Stored"), pending])
    );
}

#[test]
fn a_result_that_a_union_would_lose_stands_alone() {
    let result =
        |job| path(job)["get"]["responses"]["200"]["content"]["application/json"]["schema"].take();
    assert_eq!(result(job::<Value>()), json!({}));
    assert_eq!(
        result(job::<BTreeMap<String, bool>>()),
        json!({ "type": "object", "additionalProperties": { "type": "boolean" } })
    );
}

#[test]
fn jobs_are_listed_only_if_there_are_any() {
    assert_eq!(keys(&document(call())["paths"]), ["/Docs.run"]);
    let document = document(job::<Report>());
    let list = &document["paths"]["/NApp.jobs"]["get"]["responses"]["200"]["content"];
    assert_eq!(
        list["application/json"]["schema"],
        reference("UnfinishedJobs")
    );
    let schemas = &document["components"]["schemas"];
    assert_eq!(
        schemas["UnfinishedJobs"]["properties"],
        json!({ "jobs": { "type": "array", "items": reference("UnfinishedJob") } })
    );
    assert_eq!(
        keys(&schemas["UnfinishedJob"]["properties"]),
        ["key", "location", "name", "place", "state"]
    );
    assert_eq!(
        schemas["UnfinishedJob"]["required"],
        json!(["name", "key", "location", "state"])
    );
}

#[test]
fn bytes_are_a_raw_body() {
    let raw = json!({ "application/octet-stream": { "schema": { "type": "string", "format": "binary" } } });
    let upload = path(
        upload()
            .raw_bytes(true)
            .arguments(Shape::inline::<Report>()),
    );
    assert_eq!(keys(&upload), ["post"]);
    assert_eq!(parameters(&upload["post"]), ["pages"]);
    assert_eq!(upload["post"]["requestBody"]["content"], raw);
    assert_eq!(
        upload["post"]["responses"]["200"]["content"]["application/json"]["schema"],
        reference("Report")
    );
    assert_eq!(
        path(download().raw_bytes(true))["get"]["responses"]["200"]["content"],
        raw
    );
}

#[test]
fn other_downloads_and_watches_are_events() {
    let value = Shape::of::<Report>();
    for method in [download(), method(Kind::Watch { value })] {
        let events =
            json!({ "schema": { "type": "string" }, "x-item-schema": reference("Report") });
        assert_eq!(
            path(method)["get"]["responses"]["200"]["content"],
            json!({ "text/event-stream": events })
        );
    }
}

#[test]
fn other_uploads_and_duplex_methods_are_left_out() {
    let (input, output) = (Shape::of::<Vec<u8>>(), Shape::of::<Vec<u8>>());
    let duplex = method(Kind::Duplex { input, output }).raw_bytes(true);
    let service = Service::new("Docs").method(upload()).method(duplex);
    assert_eq!(openapi(&[service], "/")["paths"], json!({}));
}

#[test]
fn a_query_has_scalars_as_text_and_other_values_as_json() {
    let text = "The file's name.";
    let content = |schema| json!({ "application/json": { "schema": schema } });
    let expected = json!([
        { "name": "name", "in": "query", "required": true, "description": text, "schema": { "type": "string", "description": text } },
        { "name": "paper", "in": "query", "required": false, "schema": reference("Paper") },
        { "name": "report", "in": "query", "required": false, "content": content(reference("Report")) },
        { "name": "tags", "in": "query", "required": true, "content": content(json!({ "type": "array", "items": { "type": "string" } })) },
        { "name": "whole", "in": "query", "required": false, "schema": { "type": "boolean" } },
    ]);
    for arguments in [Shape::inline::<Arguments>(), Shape::of::<Arguments>()] {
        assert_eq!(
            path(download().arguments(arguments))["get"]["parameters"],
            expected
        );
    }
}
