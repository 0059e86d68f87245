//! Writes a result, a job's state or a problem document.

use axum::body::Body;
use axum::http::header::{
    ACCEPT_ENCODING, ALLOW, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, LOCATION, RETRY_AFTER,
    WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderName, StatusCode};
use axum::response::{AppendHeaders, IntoResponse as _, Response};
use nacp_jobs::JobState;
use nacp_jobs::http::{Problem, Reply};
use nacp_runtime::Visit;
use serde_json::{Value, json};

const JSON: &str = "application/json";

/// The seconds until a client should poll or retry.
const DELAY: &str = "1";

/// The headers of every response. Two users' jobs can have one address, and a download may be anything.
pub(super) const COMMON: [(HeaderName, &str); 2] = [
    (CACHE_CONTROL, "no-store"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

/// The JSON of a progress update or of an error's value, or why there is none.
type Attachment = Result<Vec<u8>, Problem>;

pub(super) async fn of_outcome(
    outcome: Result<Reply, Problem>,
    location: impl FnOnce() -> String,
    visit: Visit,
) -> Response {
    let payload = match &outcome {
        Ok(Reply::Result(result)) => Some(result.clone()),
        Ok(Reply::Unfinished { progress, .. }) => progress.clone(),
        Ok(Reply::Accepted) => None,
        Err(problem) => problem.value.clone(),
    };
    let is_result = matches!(outcome, Ok(Reply::Result(_)));
    let json = match payload {
        None => None,
        Some(payload) => match visit.json_of(payload).await {
            Ok(json) if is_result => {
                return finish(StatusCode::OK, JSON, Vec::new(), json, Some(visit));
            }
            Err(problem) if is_result || problem.is_temporary() => {
                return of_problem(&problem, None, None);
            }
            // A state or a failure is still true without a value that has no JSON form.
            json => Some(json),
        },
    };
    let mut fields = match outcome {
        Err(problem) => return of_problem(&problem, json, Some(visit)),
        Ok(Reply::Unfinished { state, .. }) => state_of(state),
        Ok(Reply::Accepted | Reply::Result(_)) => json!({}),
    };
    let location = location();
    fields["location"] = location.as_str().into();
    let body = with_field(&fields, "progress", json);
    let headers = vec![(LOCATION, location.as_str()), (RETRY_AFTER, DELAY)];
    finish(StatusCode::ACCEPTED, JSON, headers, body, Some(visit))
}

fn state_of(state: JobState) -> Value {
    serde_json::to_value(state).unwrap_or_else(|_| json!({}))
}

pub(super) fn of_problem(
    problem: &Problem,
    value: Option<Attachment>,
    visit: Option<Visit>,
) -> Response {
    let status = status_of(problem);
    let headers = [
        problem.is_temporary().then_some((RETRY_AFTER, DELAY)),
        (problem.accepted).map(|accepted| match status == StatusCode::METHOD_NOT_ALLOWED {
            true => (ALLOW, accepted),
            false => (ACCEPT_ENCODING, accepted),
        }),
        // A 401 must name a scheme. This one opens no dialog in a browser.
        (status == StatusCode::UNAUTHORIZED).then_some((WWW_AUTHENTICATE, "Bearer")),
    ];
    let (headers, body) = (
        headers.into_iter().flatten().collect(),
        document_of(problem, value),
    );
    finish(status, "application/problem+json", headers, body, visit)
}

pub(super) fn document_of(problem: &Problem, value: Option<Attachment>) -> Vec<u8> {
    let fields = json!({
        "status": problem.status,
        "title": status_of(problem).canonical_reason().unwrap_or("Error"),
        "reason": problem.reason,
        "detail": problem.detail,
    });
    with_field(&fields, "value", value)
}

fn status_of(problem: &Problem) -> StatusCode {
    StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// Leaves a span for a request that has reached no middleware. A line in the log is only for debugging, since anybody can cause one.
pub(super) fn trace(path: &str, problem: &Problem) {
    if problem.is_outcome {
        return;
    }
    // The name may be anything, and an unknown one must not become a span's method.
    let (status, reason) = (problem.status, problem.reason.as_str());
    let is_error = status >= 500;
    let span = tracing::info_span!(
        target: "nacp::request",
        "refusal",
        rpc.system.name = "nacp",
        rpc.status_code = reason,
        http.response.status_code = status,
        url.path = &path[..path.floor_char_boundary(256)],
        otel.kind = "server",
        "error.type" = is_error.then_some(reason),
        otel.status_code = is_error.then_some("error"),
    );
    tracing::debug!(target: "nacp::request", parent: &span, "refused an HTTP request");
}

/// Returns an object's text, with the field `name` or `omitted` if there is an attachment.
fn with_field(object: &Value, name: &str, json: Option<Attachment>) -> Vec<u8> {
    let mut head = object.to_string();
    let (name, mut text) = match json {
        None => return head.into_bytes(),
        Some(Ok(text)) => (name, text),
        Some(Err(why)) => ("omitted", json!(why.detail).to_string().into_bytes()),
    };
    head.pop();
    // The value may be large, so it stays in its buffer.
    text.splice(..0, format!("{head},\"{name}\":").bytes());
    text.push(b'}');
    text
}

fn finish(
    status: StatusCode,
    content_type: &str,
    headers: Vec<(HeaderName, &str)>,
    body: Vec<u8>,
    visit: Option<Visit>,
) -> Response {
    let length = body.len().to_string();
    let own = [(CONTENT_TYPE, content_type), (CONTENT_LENGTH, &length)];
    let body = match visit.filter(|_| !Visit::is_small(&body)) {
        Some(visit) => Body::from_stream(visit.deliver(body)),
        None => Body::from(body),
    };
    (status, COMMON, own, AppendHeaders(headers), body).into_response()
}
