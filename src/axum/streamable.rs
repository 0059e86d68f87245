//! The route's requests for Streamable HTTP (specification, 14.1). The sessions are in `nacp_net::Sessions`.

use std::future::ready;
use std::net::SocketAddr;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{
    ACCEPT, ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS,
    ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS,
    ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, ALLOW,
    CACHE_CONTROL, ORIGIN, SEC_WEBSOCKET_KEY, UPGRADE, USER_AGENT, VARY,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use nacp_net::{Sessions, Upgrade};

use super::{Route, remote_of, terminated};

const METHODS: &str = "GET, POST";

/// Returns whether a request is for this transport, and is neither an upgrade nor a visit of a person or a monitor.
pub(super) fn is_meant(request: &Request) -> bool {
    match *request.method() {
        Method::GET => asks_for_session(request.headers()),
        Method::POST | Method::OPTIONS => true,
        _ => false,
    }
}

/// NASDK's client sends no header of its own. It calls `fetch` with `cache: "no-store"`, which shows in `Cache-Control`, except in
/// Bun and Deno.
fn asks_for_session(headers: &HeaderMap) -> bool {
    let text = |name: HeaderName| {
        let value = headers.get(name).and_then(|it| it.to_str().ok());
        value.unwrap_or_default()
    };
    let (accept, agent) = (text(ACCEPT), text(USER_AGENT));
    let is_fetch = text(CACHE_CONTROL).contains("no-cache")
        || agent.starts_with("Bun/")
        || agent.starts_with("Deno/");
    // A browser that loads a page or an image names the types that it wants.
    let is_asked = accept.contains(Sessions::MEDIA_TYPE) || (accept == "*/*" && is_fetch);
    let is_embedded = headers
        .get("sec-fetch-dest")
        .is_some_and(|it| it != "empty");
    // A proxy may have removed `Upgrade`, which the status 426 then reports.
    let is_upgrade = headers.contains_key(UPGRADE) || headers.contains_key(SEC_WEBSOCKET_KEY);
    is_asked && !is_embedded && !is_upgrade
}

pub(super) async fn respond(route: &Route, request: Request) -> Response {
    let remote = remote_of(&request);
    let checked = match route.check_without_upgrade(&request, remote) {
        Ok(checked) => checked,
        Err(why) => return (StatusCode::FORBIDDEN, why.to_string()).into_response(),
    };
    let (head, body) = request.into_parts();
    let mut response = match head.method {
        Method::OPTIONS => preflight(&head.headers),
        _ if route.app.driver().has_ended() => terminated(),
        Method::POST => {
            let posting = route.sessions.post(&head.headers, body.into_data_stream());
            posting.await.into_response()
        }
        _ => open(route, checked, remote),
    };
    if let Some(origin) = head.headers.get(ORIGIN) {
        share_with(origin, response.headers_mut());
    }
    response
}

fn open(route: &Route, checked: Upgrade, remote: Option<SocketAddr>) -> Response {
    let checked = checked.remote(Some(route.remote_or_shared(remote)));
    match route.sessions.open(checked.with_own_origin()) {
        Ok((channel, response)) => {
            route.app.driver().accept_upgraded(ready(Ok(channel)));
            response.map(Body::from_stream)
        }
        Err(why) => (StatusCode::INTERNAL_SERVER_ERROR, why.to_string()).into_response(),
    }
}

/// An allowed page may send any header, such as a credential for the policy.
fn preflight(request: &HeaderMap) -> Response {
    if !request.contains_key(ACCESS_CONTROL_REQUEST_METHOD) {
        return (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, METHODS)]).into_response();
    }
    let allowed = [
        (ACCESS_CONTROL_ALLOW_METHODS, METHODS),
        (ACCESS_CONTROL_MAX_AGE, "7200"),
    ];
    let headers = request.get(ACCESS_CONTROL_REQUEST_HEADERS);
    let headers = headers.map(|names| [(ACCESS_CONTROL_ALLOW_HEADERS, names.clone())]);
    (StatusCode::NO_CONTENT, allowed, headers, ()).into_response()
}

/// Lets a page that has passed the check of its origin read the response, with its cookies, as on a WebSocket.
fn share_with(origin: &HeaderValue, response: &mut HeaderMap) {
    response.extend([
        (ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone()),
        (
            ACCESS_CONTROL_ALLOW_CREDENTIALS,
            HeaderValue::from_static("true"),
        ),
        (ACCESS_CONTROL_EXPOSE_HEADERS, Sessions::HEADER.into()),
        (VARY, ORIGIN.into()),
    ]);
}
