//! Serves calls and jobs as HTTP and JSON (specification, section 21). The rules are in `nacp_jobs::http`.

mod events;
mod request;
mod response;

use std::convert::Infallible;
use std::mem::take;
use std::sync::Arc;

use axum::Router;
use axum::body::{BodyDataStream, HttpBody};
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header::EXPECT};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use futures_util::TryStreamExt as _;
use nacp_jobs::http::{Form, Head, Plan, Problem, Reply, Update, query};
use nacp_proto::Headers;
use nacp_runtime::Visit;

use super::{Route, remote_of, restore_uri};
use crate::NApp;

/// Returns a router that serves the app's methods as HTTP and JSON (feature `http`).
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
/// | the same with `Prefer: respond-async` or `wait=SECONDS` as well | 202 with a relative `Location`, once the job is accepted and the time has passed |
/// | `GET /NAME?key=KEY` | 202 with the job's state and progress, or its outcome. With `Accept: text/event-stream`, all of them as events |
/// | `DELETE /NAME?key=KEY` | 202, once the abort signal is delivered |
/// | `GET /NApp.jobs` | the user's unfinished jobs that have a key |
/// | `POST /NAME?PARAMETERS` with `application/octet-stream`, for an upload of `Bytes` | 200 with the result |
/// | `GET /NAME?PARAMETERS`, for a download or a watch | the bytes if the items are `Bytes`, and otherwise server-sent events |
///
/// A failure is an `application/problem+json`. Only 429 and 503 ask for a retry. The guide's page on HTTP lists all statuses.
///
/// Each request is admitted like a page on the [`route`](super::route). Those of one user share an app id that begins with `http/`, and its
/// limits. A handler gets only the headers that [`forward_headers`](crate::Builder::forward_headers) lists. The body is limited by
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
        let body = take(request.body_mut()).into_data_stream();
        // Such a client waits for a permission to send the body, which reading it would give.
        let is_sent = !request.headers().contains_key(EXPECT);
        let mut body = RequestBody { body, is_sent };
        // A nested router has removed its prefix.
        let path = request.uri().path().trim_prefix('/').to_owned();
        let served = serve(&route, &path, request, &mut body).await;
        let response = served.unwrap_or_else(|problem| {
            response::trace(&path, &problem);
            response::of_problem(&problem, None, None)
        });
        let RequestBody { body, is_sent } = body;
        if is_sent && !body.is_end_stream() && response.status() != StatusCode::REQUEST_TIMEOUT {
            Visit::discard(body);
        }
        response
    };
    Ok(Router::new().route("/{*name}", any(handler)))
}

struct RequestBody {
    body: BodyDataStream,
    /// Whether its client has begun to send it, or will without being asked.
    is_sent: bool,
}

async fn serve(
    route: &Arc<Route>,
    path: &str,
    mut request: Request,
    body: &mut RequestBody,
) -> Result<Response, Problem> {
    restore_uri(&mut request);
    let (remote, driver) = (remote_of(&request), route.app.driver());
    let checked = route.check_without_upgrade(&request, remote);
    let checked = checked.map_err(|why| Problem::new(403, "forbidden", why.to_string()))?;
    let head = request::head(path, &request)?;
    let headers = request.headers();
    // This status stops an `EventSource` (HTML, section 9.2.3).
    if (headers.get(request::LAST_EVENT_ID)).is_some_and(|id| id == events::LAST_ID) {
        return Ok((StatusCode::NO_CONTENT, response::COMMON).into_response());
    }
    let headers = request::for_handler(headers, &driver.options().exposure.forwarded_headers)?;
    let checked = checked.remote(Some(route.remote_or_shared(remote)));
    let mut visit = (driver.visit(checked.without_upgrade(tokio::io::empty()))).await?;

    let (outcome, is_replayed) = match run(&mut visit, &head, headers, body).await {
        Ok(Served::Whole(outcome, is_replayed)) => (outcome, is_replayed),
        Ok(Served::Growing(form)) => match events::respond(form, visit).await {
            Ok(response) => return Ok(response),
            Err(failed) => {
                let problem;
                (problem, visit) = *failed;
                (Err(problem), false)
            }
        },
        Err(problem) => (Err(problem), false),
    };
    if let Err(problem) = &outcome {
        response::trace(path, problem);
    }
    let location = || {
        let key = (head.key.clone()).or_else(|| query::key(&head.query).ok()?);
        let location = query::location(&head.name, &key.unwrap_or_default());
        // Being relative, it also holds behind a proxy that changes the prefix.
        "../".repeat(path.matches('/').count()) + &location
    };
    let mut response = response::of_outcome(outcome, location, visit).await;
    if is_replayed {
        (response.headers_mut()).insert("idempotent-replayed", HeaderValue::from_static("true"));
    }
    Ok(response)
}

enum Served {
    /// With whether an earlier request has started its job.
    Whole(Result<Reply, Problem>, bool),
    Growing(Form),
}

async fn run(
    visit: &mut Visit,
    head: &Head,
    headers: Headers,
    RequestBody { body, is_sent }: &mut RequestBody,
) -> Result<Served, Problem> {
    let errand = match visit.plan(head)? {
        Plan::Send(errand) => errand,
        Plan::Reply(reply) => return Ok(Served::Whole(Ok(reply), false)),
        Plan::Failure(failure) => return Ok(Served::Whole(failure.into_reply(), false)),
    };
    let (form, announced) = (errand.form, HttpBody::size_hint(body).lower());
    let broken = |why| Problem::malformed(format!("cannot read the body: {why}"));
    let body = body.inspect_ok(|_| *is_sent = true).map_err(broken);
    let mut update = visit
        .send(errand, (&head.query, headers), announced, body)
        .await?;
    loop {
        match update {
            Some(Update::End(outcome, is_replayed)) => {
                return Ok(Served::Whole(outcome, is_replayed));
            }
            _ if form == Form::Document => update = Some(visit.next().await),
            _ => return Ok(Served::Growing(form)),
        }
    }
}
