//! Writes a job's progress, a download or a watch as a body that grows (specification, 21.5).

use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream;
use nacp_jobs::http::{Form, Problem, Reply, Update};
use nacp_runtime::Visit;

use super::response::{COMMON, document_of};

/// The id of the last event. An `EventSource` reconnects after it, and is then told to stop.
pub(super) const LAST_ID: &str = "end";

/// The longest silence, after which a comment keeps proxies from closing the response.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Waits for the first update, so that a request that fails at once gets its status.
///
/// # Errors
///
/// Fails with the problem, and returns the visit for its value.
pub(super) async fn respond(
    form: Form,
    mut visit: Visit,
) -> Result<Response, Box<(Problem, Visit)>> {
    let first = match next_update(form, &mut visit).await {
        // An `EventSource` cannot read the body of a failure, and a job's outcome is what it asks for.
        Some(Update::End(Err(problem), _)) if form != Form::Progress || !problem.is_outcome => {
            return Err(Box::new((problem, visit)));
        }
        first => first,
    };
    let body = visit.stream(move |visit| {
        let writer = Writer {
            form,
            visit,
            first: Some(first),
            has_ended: false,
        };
        stream::unfold(writer, async |mut it| Some((it.next().await?, it)))
    });
    let content_type = match form {
        Form::Raw => "application/octet-stream",
        Form::Document | Form::Progress | Form::Items | Form::Values => "text/event-stream",
    };
    // nginx would otherwise hold back small pieces, and store a large download on its disk.
    let headers = [
        (CONTENT_TYPE.as_str(), content_type),
        ("x-accel-buffering", "no"),
    ];
    Ok((COMMON, headers, Body::from_stream(body)).into_response())
}

/// Returns `None` if a comment is due.
async fn next_update(form: Form, visit: &mut Visit) -> Option<Update> {
    match form == Form::Raw {
        true => Some(visit.next().await),
        false => visit.next_within(KEEP_ALIVE).await,
    }
}

struct Writer {
    form: Form,
    visit: Visit,
    first: Option<Option<Update>>,
    has_ended: bool,
}

impl Writer {
    /// Returns the next piece, `Some(None)` to cut the body off, or `None` at its end.
    async fn next(&mut self) -> Option<Option<Vec<u8>>> {
        let update = match self.first.take() {
            _ if self.has_ended => return None,
            Some(first) => first,
            None => next_update(self.form, &mut self.visit).await,
        };
        match (self.form, update) {
            (Form::Raw, Some(Update::Item(item))) => Some(item.as_byte_string().map(Vec::from)),
            (Form::Raw, Some(Update::End(Ok(_), _))) => None,
            (Form::Raw, _) => Some(None),
            (_, Some(update)) => Some(Some(self.event_of(update).await)),
            (_, None) => Some(Some(b":\n\n".into())),
        }
    }

    async fn event_of(&mut self, update: Update) -> Vec<u8> {
        let (fields, payload) = match update {
            Update::State(state) => {
                return event(
                    "event: state\n",
                    &serde_json::to_vec(&state).unwrap_or_default(),
                );
            }
            // The job goes on without an update that has no JSON form.
            Update::Progress(update) => {
                let json = self.visit.json_of(update).await;
                return json.map_or_else(|_| b":\n\n".into(), |it| event("event: progress\n", &it));
            }
            // Any id tells a reconnect from a new request.
            Update::Item(item) => ("id: item\n".to_owned(), item),
            Update::End(Ok(Reply::Result(result)), _) => {
                self.has_ended = true;
                (format!("event: result\nid: {LAST_ID}\n"), result)
            }
            Update::End(Err(problem), _) => return self.fail(&problem).await,
            Update::End(Ok(_), _) | Update::Writable => return b":\n\n".into(),
        };
        match self.visit.json_of(payload).await {
            Ok(json) => event(&fields, &json),
            Err(problem) => self.fail(&problem).await,
        }
    }

    async fn fail(&mut self, problem: &Problem) -> Vec<u8> {
        self.has_ended = true;
        let value = match problem.value.clone() {
            Some(value) => Some(self.visit.json_of(value).await),
            None => None,
        };
        // After a temporary one, the reconnect continues a watch or a job's progress.
        let id = if problem.is_temporary() {
            "item"
        } else {
            LAST_ID
        };
        event(
            &format!("event: problem\nid: {id}\n"),
            &document_of(problem, value),
        )
    }
}

/// `json` is one line, since a string escapes its line breaks.
fn event(fields: &str, json: &[u8]) -> Vec<u8> {
    [fields.as_bytes(), b"data: ", json, b"\n\n"].concat()
}
