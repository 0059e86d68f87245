//! Serves an app on a route of an axum server (feature `axum`).

#[cfg(feature = "http")]
mod http;
mod server;
mod streamable;

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Once};

use axum::body::Body;
use axum::extract::{ConnectInfo, OriginalUri, Request};
use axum::http::header::{ALLOW, CONNECTION, ORIGIN, SEC_WEBSOCKET_VERSION, UPGRADE};
use axum::http::{HeaderMap, Method, StatusCode, Version};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodFilter, MethodRouter, on};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto::upgrade::downcast;
use nacp_net::{Channel, Sessions, SharedPort, TransportError, Upgrade};
use tokio::net::TcpStream;

#[cfg(feature = "http")]
pub use self::http::http;
pub use self::server::serve;
use crate::NApp;

/// Returns a route on which clients connect to the app by WebSocket, over HTTP/1.1 or, with axum's feature `http2`, over HTTP/2.
/// It also serves Streamable HTTP, for clients that dial `http://` or `https://`.
///
/// ```
/// use nacp::NApp;
/// use nacp::auth::Admission;
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// # fn user_of(_cookies: &str) -> Option<String> { None }
/// let app = NApp::builder("chat").policy_with(async |applicant| {
///     match applicant.headers.get("cookie").and_then(user_of) {
///         Some(user) => Admission::admit().principal(&user),
///         None => Admission::logged_out(),
///     }
/// });
/// let app = app.start().await?;
/// let router = axum::Router::new().route("/nacp", nacp::axum::route(&app)?);
/// axum::serve(tokio::net::TcpListener::bind("127.0.0.1:8000").await?, router).await?;
/// # Ok(())
/// # }
/// ```
///
/// The policy sees the request's headers, path and origin, and the client's address. That comes from `ConnectInfo<SocketAddr>`, or else
/// from the socket of `axum::serve` under HTTP/1.1, or from `X-Forwarded-For` behind [`trusted_proxies`](crate::Builder::trusted_proxies). Without any
/// address, guesses of a credential are not throttled, and the route logs one warning. Streamable HTTP has no socket of its own, so without
/// `ConnectInfo` its clients share the address `0.0.0.0`, and one throttle.
///
/// | Status | Request |
/// | --- | --- |
/// | 400 | is an invalid upgrade |
/// | 403 | comes from a page of another site than its `Host` or `:authority`, and [`origins`](crate::Builder::origins) does not list that. A host on loopback also allows other ports there |
/// | 403 | is not from this machine, and the app has no policy and does not [admit everybody](crate::Builder::admit_everybody) |
/// | 404, 409, 413, 415 | is a POST of Streamable HTTP to an unknown session, beside another, above 4 MiB, or of another media type |
/// | 426 | asks for neither an upgrade nor a session, or for another version of WebSocket than 13 |
/// | 503 | arrives after the app has terminated |
///
/// A request is from this machine if its `ConnectInfo<SocketAddr>` and its `Host` are on loopback, and it has no header of a reverse
/// proxy. That also stops DNS rebinding, which the check of the origin cannot. An app that admits everybody is open to every site
/// that its users visit, even on loopback.
///
/// The route keeps the app alive. [`serve`] stops the app and the server together. With another server, run [`NApp::drain`] beside its
/// graceful shutdown, not after it: that waits for every other response first, and over HTTP/2 also for the WebSockets.
///
/// # Errors
///
/// Never fails: every app can be served.
pub fn route<S: Clone + Send + Sync + 'static>(app: &NApp) -> Result<MethodRouter<S>, Infallible> {
    let route = Route::new(app);
    let methods = MethodFilter::GET.or(MethodFilter::CONNECT);
    let methods = methods.or(MethodFilter::POST).or(MethodFilter::OPTIONS);
    Ok(on(methods, async move |mut request: Request| {
        restore_uri(&mut request);
        match streamable::is_meant(&request) {
            true => streamable::respond(&route, request).await,
            false => route.upgrade(request),
        }
    }))
}

/// Returns an OpenAPI 3.1 document of what [`http`] serves under the path or the URL `base` (features `http` and `typescript`).
///
/// ```
/// #[nacp::service(schema)]
/// trait Greeter {
///     /// Says hello.
///     async fn greet(&self, name: String) -> Result<String, nacp::HandlerError>;
/// }
///
/// let mut document = nacp::axum::openapi::<GreeterClient>("/api");
/// assert_eq!(document["paths"]["/Greeter.greet"]["post"]["description"], "Says hello.");
/// document["info"]["version"] = env!("CARGO_PKG_VERSION").into();
/// ```
///
/// It takes the same services as [`typescript::module`](crate::typescript::module), and leaves out the streams that HTTP does not serve. It
/// cannot know how the policy authenticates, so add `security` and `components.securitySchemes` yourself.
#[cfg(all(feature = "http", feature = "typescript"))]
pub fn openapi<S: crate::typescript::Services>(base: &str) -> serde_json::Value {
    nacp_typescript::openapi(&S::services(), base)
}

struct Route {
    app: NApp,
    port: SharedPort,
    sessions: Sessions,
    /// Warns that the clients' addresses are unknown.
    warning: Once,
}

impl Route {
    fn new(app: &NApp) -> Arc<Self> {
        let port = app.driver().options().exposure.sockets.shared_port();
        Arc::new(Self {
            sessions: Sessions::new(&port),
            port,
            app: app.clone(),
            warning: Once::new(),
        })
    }

    /// Checks where a request comes from, and logs a refusal.
    fn check(
        &self,
        request: &Request,
        remote: Option<SocketAddr>,
    ) -> Result<Upgrade, TransportError> {
        let checked = self.port.check(request).and_then(|upgrade| {
            let upgrade = upgrade.remote(remote);
            if self.app.driver().options().is_local_only() {
                upgrade.check_local()?;
            }
            Ok(upgrade)
        });
        checked.inspect_err(|why| self.app.driver().report_refusal(remote, why))
    }

    /// As [`check`](Self::check), for a request that a browser may send without its origin.
    fn check_without_upgrade(
        &self,
        request: &Request,
        remote: Option<SocketAddr>,
    ) -> Result<Upgrade, TransportError> {
        check_site(request.headers())
            .inspect_err(|why| self.app.driver().report_refusal(remote, why))?;
        self.check(request, remote)
    }

    /// Gives all clients of unknown address one, so that their guesses are still throttled.
    fn remote_or_shared(&self, remote: Option<SocketAddr>) -> SocketAddr {
        remote.unwrap_or_else(|| {
            self.warning.call_once(|| {
                tracing::warn!("the HTTP clients' addresses are unknown, so they share one throttle: provide `ConnectInfo<SocketAddr>`");
            });
            SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0))
        })
    }

    fn upgrade(self: &Arc<Self>, mut request: Request) -> Response {
        let (remote, driver) = (remote_of(&request), self.app.driver());
        let response = match nacp_transport_ws::respond(&request) {
            Ok(response) => response,
            Err(why) => return refuse_upgrade(&request, why.to_string()),
        };
        let upgrade = match self.check(&request, remote) {
            Ok(upgrade) => upgrade,
            Err(why) => return (StatusCode::FORBIDDEN, why.to_string()).into_response(),
        };
        if driver.has_ended() {
            return terminated();
        }
        let (route, stream) = (Arc::clone(self), hyper::upgrade::on(&mut request));
        driver.accept_upgraded(async move { route.finish(upgrade, stream).await });
        response.map(|()| Body::empty())
    }

    async fn finish(&self, upgrade: Upgrade, stream: OnUpgrade) -> io::Result<Channel> {
        // With the socket itself, small messages need not wait for Nagle's algorithm, which axum leaves on.
        let channel = match downcast::<TokioIo<TcpStream>>(stream.await.map_err(io::Error::other)?)
        {
            Ok(parts) if parts.read_buf.is_empty() => {
                upgrade.over_tcp(parts.io.into_inner()).await?
            }
            Ok(_) => {
                return Err(io::Error::other(
                    "the client has sent data before the upgrade",
                ));
            }
            Err(other) => upgrade.over(TokioIo::new(other)),
        };
        if channel.peer_address().is_none() {
            self.warning.call_once(|| {
                tracing::warn!("the clients' addresses are unknown, so guesses are not throttled: provide `ConnectInfo<SocketAddr>`");
            });
        }
        Ok(channel)
    }
}

/// Puts back the prefix that a nested router has removed.
fn restore_uri(request: &mut Request) {
    if let Some(OriginalUri(uri)) = request.extensions_mut().remove() {
        *request.uri_mut() = uri;
    }
}

fn remote_of(request: &Request) -> Option<SocketAddr> {
    let ConnectInfo(remote) = request.extensions().get()?;
    Some(*remote)
}

/// A browser sends no `Origin` for an embedded object, whose page could learn from its `load` event that a job exists.
fn check_site(headers: &HeaderMap) -> Result<(), TransportError> {
    let site = headers.get("sec-fetch-site");
    let is_foreign = site.is_some_and(|it| it == "cross-site" || it == "same-site");
    match is_foreign && !headers.contains_key(ORIGIN) {
        true => Err(TransportError::Io(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "another site has embedded or linked this address",
        ))),
        false => Ok(()),
    }
}

fn terminated() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, "the app has terminated").into_response()
}

/// Responds to an invalid upgrade as a listener does, so that one health check suits both (RFC 6455, section 4.4).
fn refuse_upgrade(request: &Request, why: String) -> Response {
    let is_connect = request.method() == Method::CONNECT;
    if is_connect && request.version() < Version::HTTP_2 {
        return (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "GET,HEAD,POST")]).into_response();
    }
    let version = request.headers().get(SEC_WEBSOCKET_VERSION);
    let wants_upgrade = is_connect || request.headers().contains_key(UPGRADE);
    let status = match wants_upgrade && version.is_none_or(|version| version == "13") {
        true => StatusCode::BAD_REQUEST,
        false => StatusCode::UPGRADE_REQUIRED,
    };
    let headers = [(UPGRADE, "websocket"), (SEC_WEBSOCKET_VERSION, "13")];
    // HTTP/2 has no such header.
    let connection = (request.version() < Version::HTTP_2).then_some([(CONNECTION, "upgrade")]);
    (status, headers, connection, why).into_response()
}
