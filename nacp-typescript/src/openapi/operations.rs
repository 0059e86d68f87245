//! The operations that serve each kind of method.

use serde_json::{Value, json};

use super::components::Components;
use super::{BYTES, JSON, forms, parameters, pascal_case, responses, unions};
use crate::schema::Direction;
use crate::service::{Kind, Method, Service, Shape};

const EVENTS: &str = "With `Accept: text/event-stream`, the response has the job's progress and its outcome as server-sent events.";

/// Returns a method's path item, or `None` if HTTP does not serve it.
pub(super) fn of_method(
    components: &mut Components,
    service: &Service,
    method: &Method,
) -> Option<Value> {
    let mut path = Path {
        components,
        service,
        method,
    };
    Some(match &method.kind {
        Kind::Call { result } => path.call(result),
        Kind::Job { progress, result } => path.job(progress, result),
        Kind::Upload { result, .. } if method.has_raw_bytes => path.upload(result),
        Kind::Download { .. } if method.has_raw_bytes => path.download(responses::bytes()),
        Kind::Download { output: item } | Kind::Watch { value: item } => {
            let events = responses::events(path.output(item));
            path.download(events)
        }
        Kind::Upload { .. } | Kind::Duplex { .. } => return None,
    })
}

pub(super) fn job_list(components: &mut Components) -> Value {
    let mut responses = responses::failures(components);
    responses["200"] = responses::job_list(components);
    let description = "Lists the user's unfinished jobs that have a key.";
    json!({ "get": { "operationId": "NApp_jobs", "tags": ["NApp"], "description": description, "responses": responses } })
}

struct Path<'a> {
    components: &'a mut Components,
    service: &'a Service,
    method: &'a Method,
}

impl Path<'_> {
    fn call(&mut self, result: &Shape) -> Value {
        let result = responses::result(self.output(result));
        let responses = self.responses(result);
        let mut post = self.operation("", &self.method.docs, responses);
        post["requestBody"] = self.json_body();
        if self.method.is_idempotent {
            let key = parameters::idempotency_key(
                "Accepted for clients that always send one. A repeat of this call is safe without it.",
            );
            post["parameters"] = json!([key]);
        }
        json!({ "post": post })
    }

    fn job(&mut self, progress: &Shape, result: &Shape) -> Value {
        let progress = self.components.add(Direction::ToClient, progress);
        let pending = self.define("Pending", responses::pending(progress));
        let outcome = self.outcome(result, &pending);
        let mut responses = self.responses(responses::result(outcome));
        responses["202"] = responses::accepted(pending);
        let responses = responses::replayable(responses);
        json!({ "post": self.submit(responses.clone()), "get": self.poll(responses), "delete": self.abort() })
    }

    /// Returns the schema of a job's 200. Many clients have one type for all of 2xx, which they take from it, so it includes that of 202.
    ///
    /// Where those clients would lose a result in a union, as they do a map, it has only the result.
    fn outcome(&mut self, result: &Shape, pending: &Value) -> Value {
        let result = self.output(result);
        let (some, is_optional) = forms::without_null(&result);
        if !unions::can_join(&some, &|it| self.components.resolve(it)) {
            return result;
        }
        let mut members = vec![some, pending.clone()];
        members.extend(is_optional.then(|| json!({ "type": "null" })));
        let description = "The job's result with the status 200, and its pending state with 202.";
        self.define(
            "Outcome",
            json!({ "description": description, "anyOf": members }),
        )
    }

    fn submit(&mut self, responses: Value) -> Value {
        let description = format!("{}\n\n{EVENTS}", self.method.docs.trim());
        let mut post = self.operation("", &description, responses);
        post["requestBody"] = self.json_body();
        post["parameters"] = json!([
            parameters::idempotency_key(
                "The job's key. The job continues without its client, and a repeat gets its outcome. With another argument, a repeat gets 422."
            ),
            parameters::prefer(
                "`respond-async` asks for 202 as soon as the job is accepted, and `wait=SECONDS` if it is unfinished after that time. \
                Both need a key: `respond-async` without one gets 400.",
            ),
        ]);
        post
    }

    fn poll(&self, responses: Value) -> Value {
        let description = format!("Returns a job's state or outcome.\n\n{EVENTS}");
        let mut get = self.operation("_status", &description, responses);
        let prefer = parameters::prefer("`wait=SECONDS` waits up to that time for the outcome.");
        get["parameters"] = json!([parameters::key(), prefer]);
        get
    }

    fn abort(&mut self) -> Value {
        let mut responses = responses::failures(self.components);
        responses["202"] = responses::accepted(
            self.components
                .define("AbortAccepted", responses::pending(None)),
        );
        let mut delete = self.operation(
            "_abort",
            "Aborts a job, or fails with 409 if it has finished.",
            responses,
        );
        delete["parameters"] = json!([parameters::key()]);
        delete
    }

    fn upload(&mut self, result: &Shape) -> Value {
        let result = responses::result(self.output(result));
        let mut post = self.with_query(result);
        post["requestBody"] = body(BYTES, json!({ "type": "string", "format": "binary" }));
        json!({ "post": post })
    }

    fn download(&mut self, content: Value) -> Value {
        json!({ "get": self.with_query(content) })
    }

    /// Returns an operation that has its arguments in the query.
    fn with_query(&mut self, success: Value) -> Value {
        let (responses, arguments) = (self.responses(success), self.arguments());
        let mut operation = self.operation("", &self.method.docs, responses);
        operation["parameters"] = parameters::query(self.components, &arguments).into();
        operation
    }

    fn operation(&self, suffix: &str, description: &str, responses: Value) -> Value {
        json!({
            "operationId": format!("{}_{}{suffix}", self.service.name, self.method.name),
            "tags": [self.service.name],
            "description": description.trim(),
            "deprecated": self.method.is_deprecated,
            "responses": responses,
        })
    }

    fn responses(&mut self, success: Value) -> Value {
        let mut responses = responses::failures(self.components);
        responses["200"] = success;
        if let Some(error) = self.components.add(Direction::ToClient, &self.method.error) {
            let problem = self.define("Problem", responses::problem(Some(error)));
            for status in self.method.statuses {
                responses[status.to_string()] = responses::own_error(problem.clone());
            }
        }
        responses
    }

    /// Generated clients send no `Content-Type` without a body, so a method without arguments has one too.
    fn json_body(&mut self) -> Value {
        let mut schema = self.arguments();
        // The server refuses an unknown parameter. These keywords come from one that is flattened, whose fields are not listed here.
        let flattened = ["additionalProperties", "allOf", "anyOf", "oneOf"];
        if schema["properties"].is_object() && flattened.iter().all(|it| schema.get(it).is_none()) {
            schema["additionalProperties"] = false.into();
        }
        body(JSON, schema)
    }

    fn arguments(&mut self) -> Value {
        let shape = self.method.arguments.as_ref();
        let schema = shape.and_then(|it| self.components.add(Direction::ToServer, it));
        schema.unwrap_or_else(|| json!({ "type": "object" }))
    }

    fn output(&mut self, shape: &Shape) -> Value {
        let schema = self.components.add(Direction::ToClient, shape);
        schema.unwrap_or_else(|| json!({ "not": {} }))
    }

    /// Names a schema after the method.
    fn define(&mut self, suffix: &str, schema: Value) -> Value {
        let name = format!("{}_{}_{suffix}", self.service.name, self.method.name);
        self.components.define(&pascal_case(&name), schema)
    }
}

fn body(media_type: &str, schema: Value) -> Value {
    json!({ "required": true, "content": { media_type: { "schema": schema } } })
}
