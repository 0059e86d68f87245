//! A `tracing` span for each request.

use nacp_jobs::Failure;
use nacp_proto::Payload;
use nacp_runtime::{HandlerError, HandlerKind, Incoming};
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

/// Runs each handler in a span named `request`, at the level `INFO`, so that its log lines say which request they belong to.
///
/// ```
/// let builder = nacp::NApp::builder("shop").wrap(nacp::middleware::trace);
/// ```
///
/// The fields follow OpenTelemetry's conventions for RPC. None holds a payload, a header, a key or an error's message.
///
/// | Field | Value |
/// | --- | --- |
/// | `rpc.system.name` | `nacp` |
/// | `rpc.method`, `otel.name` | the handler's name |
/// | `otel.kind` | `server` |
/// | `nacp.kind` | `call`, `job`, `stream` or `watch` |
/// | `nacp.caller` | the caller's app id |
/// | `enduser.id` | the user, if it is verified |
/// | `rpc.status_code` | at the end: `ok`, the kind or else the reason of the error, or `cancelled` if the future is dropped, or fails once the request has been aborted, abandoned or handed back |
/// | `error.type`, `otel.status_code` | for a fault of the server, whose status over HTTP would be 500 or above: the same code, and `error` |
///
/// Wrap with it first, so that the span covers the other middleware. To continue a caller's trace, see `examples/telemetry.rs`.
///
/// # Errors
///
/// Returns the handler's error unchanged.
pub async fn trace(request: Incoming) -> Result<Payload, HandlerError> {
    let span = tracing::info_span!(
        target: "nacp::request",
        "request",
        rpc.system.name = "nacp",
        rpc.method = request.name(),
        nacp.kind = kind_of(&request),
        nacp.caller = request.caller().as_str(),
        enduser.id = request.user().as_ref().map(|user| user.as_str()),
        otel.name = request.name(),
        otel.kind = "server",
        rpc.status_code = Empty,
        "error.type" = Empty,
        otel.status_code = Empty,
    );
    let mut outcome = Outcome(Some(span.clone()));
    let is_cancelled = request.cancellation();
    let result = request.proceed().instrument(span).await;
    outcome.record(result.as_ref().err(), is_cancelled);
    result
}

fn kind_of(request: &Incoming) -> &'static str {
    match request.kind() {
        HandlerKind::Call => "call",
        HandlerKind::Stream => "stream",
        HandlerKind::Watch => "watch",
        HandlerKind::Job | _ => "job",
    }
}

/// Holds a span until its outcome is recorded.
struct Outcome(Option<Span>);

impl Outcome {
    fn record(&mut self, error: Option<&HandlerError>, is_cancelled: impl Fn() -> bool) {
        let Some(span) = self.0.take().filter(|span| !span.is_disabled()) else {
            return;
        };
        let Some(answer) = error.map(|error| error.clone().into_answer()) else {
            span.record("rpc.status_code", "ok");
            return;
        };
        let failure: Failure = answer.payload().decode().unwrap_or_default();
        let code = failure.kind.as_deref().or_else(|| answer.why());
        let is_fault = failure.status(&answer, false) >= 500;
        // An internal error has an id, and a panic a kind.
        if is_fault && failure.kind.is_none() && failure.error_id.is_none() && is_cancelled() {
            span.record("rpc.status_code", "cancelled");
            return;
        }
        span.record("rpc.status_code", code)
            .record("error.type", code.filter(|_| is_fault))
            .record("otel.status_code", is_fault.then_some("error"));
    }
}

impl Drop for Outcome {
    fn drop(&mut self) {
        if let Some(span) = &self.0 {
            span.record("rpc.status_code", "cancelled");
        }
    }
}
