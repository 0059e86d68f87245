//! Serves calls and jobs as HTTP and JSON (specification, section 21). The rules are in `nacp_jobs::http`.

mod request;
mod response;

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::{BodyDataStream, HttpBody};
use axum::extract::Request;
use axum::http::{StatusCode, header::EXPECT};
use axum::response::Response;
use axum::routing::any;
use futures_util::TryStreamExt as _;
use nacp_jobs::http::{Plan, Problem};
use nacp_runtime::Visit;

use super::{Route, remote_of, restore_uri};
use crate::NApp;
use request::Head;

/// Returns a router that serves the app's calls and jobs as HTTP and JSON (feature `http`).
///
/// ```
/// # async fn example(app: nacp::NApp) -> Result<(), Box<dyn std::error::Error>> {
/// let router = axum::Router::new().nest("/api", nacp::axum::http(&app)?);
/// let service = router.into_make_service_with_connect_info::<std::net::SocketAddr>();
/// axum::serve(tokio::net::TcpListener::bind("127.0.0.1:8000").await?, service).await?;
/// # Ok(())
/// # }
/// ```
///
/// | Request | Response |
/// | --- | --- |
/// | `POST /NAME` with the argument as `application/json` | 200 with the result. A client that leaves abandons the request |
/// | the same with `Idempotency-Key`, for a job | the job continues without its client, and a repeat gets its outcome |
/// | the same with `Prefer: respond-async` as well | 202 with a `Location`, once the job is accepted |
/// | `GET /NAME?key=KEY` | 202 with the job's state and progress, or its outcome |
/// | `DELETE /NAME?key=KEY` | 202, once the abort signal is delivered |
///
/// A failure is an `application/problem+json`. Only 429 and 503 ask for a retry. The guide's page on HTTP lists all statuses.
///
/// Each request is admitted like a page on the [`route`](super::route), under a new id that begins with `http/`. Its handler gets
/// only the headers that [`forward_headers`](crate::Builder::forward_headers) lists. The body is limited by
/// [`max_message_bytes`](crate::Builder::max_message_bytes), and a client may stall for [`ack_timeout`](crate::Builder::ack_timeout).
///
/// Without `ConnectInfo<SocketAddr>`, the router logs one warning, and all clients share the address `0.0.0.0`. One that guesses
/// credentials then delays the others. An app that serves only this machine then refuses every request.
///
/// # Errors
///
/// Never fails: every app can be served.
pub fn http<S: Clone + Send + Sync + 'static>(app: &NApp) -> Result<Router<S>, Infallible> {
    let route = Route::new(app);
    let handler = async move |mut request: Request| {
        let mut body = std::mem::take(request.body_mut()).into_data_stream();
        // Such a client waits for a permission to send the body, which reading it would give.
        let is_sent = !request.headers().contains_key(EXPECT);
        let served = serve(&route, request, &mut body).await;
        let response = served.unwrap_or_else(|problem| response::of_problem(&problem, None, None));
        if is_sent && !body.is_end_stream() && response.status() != StatusCode::REQUEST_TIMEOUT {
            Visit::discard(body);
        }
        response
    };
    Ok(Router::new().route("/{*name}", any(handler)))
}

async fn serve(
    route: &Arc<Route>,
    mut request: Request,
    body: &mut BodyDataStream,
) -> Result<Response, Problem> {
    let name = request::name(request.uri());
    restore_uri(&mut request);
    let remote = remote_of(&request);
    let checked = route.check_without_upgrade(&request, remote);
    let checked = checked.map_err(|why| Problem::new(403, "forbidden", why.to_string()))?;
    let forwarded = &route.app.driver().options().exposure.forwarded_headers;
    let head = Head::read(name?, &request, forwarded)?;
    let remote = route.remote_or_shared(remote);
    let describe = |link| checked.remote(Some(remote)).without_upgrade(link);
    let mut visit = route.app.driver().visit(describe).await?;

    let reply = match visit.plan(head.name, head.verb) {
        Ok(Plan::Send(errand)) => {
            let announced = HttpBody::size_hint(body).lower();
            let broken = |why| Problem::malformed(format!("cannot read the body: {why}"));
            let body = body.map_err(broken);
            visit.send(errand, head.headers, announced, body).await
        }
        Ok(Plan::Reply(reply)) => Ok(reply),
        Ok(Plan::Failure(failure)) => failure.into_reply(),
        Err(problem) => Err(problem),
    };
    Ok(response::of_outcome(reply, head.location, visit).await)
}
