use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, PoisonError};

use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{CONTENT_SECURITY_POLICY, HeaderValue, REFERRER_POLICY};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use nacp::connection::{Channel, Sockets, Transport as _, TransportError};
use nacp::transport::Options;
use nacp::websocket::{WebSocket, is_same_origin, respond};
use serde::Serialize;
use subtle::ConstantTimeEq as _;
use tokio::sync::watch;
use uuid::Uuid;

use super::bridge::{Attempt, bridge};
use super::files;
use crate::client::dial::Plan;
use crate::error::reasons;
use crate::service::http::{Answer, refused, told};

/// The page, and the way from it to the app.
#[derive(Debug)]
pub(crate) struct Page {
    plan: Plan,
    target: nacp::connection::Target,
    sockets: Sockets,
    /// The number of failed attempts, which selects the next address.
    failures: Arc<AtomicUsize>,
    /// The secret URL prefix that grants access.
    token: String,
    /// Why the app could not be reached, the last time.
    failure: Mutex<Option<String>>,
    /// The one tab that may be connected, of those that share an app id.
    turn: watch::Sender<String>,
}

/// What the page must know to begin.
#[derive(Serialize)]
struct About<'a> {
    target: String,
    /// The app that is expected there.
    app: Option<&'a str>,
    /// The page's app id, or a prefix that each tab completes. Without one, each tab generates an id.
    own: Option<&'a str>,
    auth: Option<&'a str>,
    failure: Option<String>,
    turn: String,
    /// What each reason means.
    reasons: BTreeMap<&'static str, &'static str>,
}

const EXPOSED: &str =
    "refusing to send the credential in plain text: use tls://, wss:// or --expose-auth";

/// Forbids external resources and framing.
const POLICY: &str = "default-src 'self'; img-src data:; frame-ancestors 'none'; base-uri 'none'";

impl Page {
    pub(crate) fn new(plan: Plan) -> Self {
        let options = Options::default().connect_timeout(plan.connect_timeout);
        let mut target = plan.target.expecting(plan.target.app.as_ref());
        if plan.exposes_auth {
            target = target.expose_http_headers();
        }
        Self {
            target: target.http_headers(plan.http_headers.clone()),
            sockets: plan
                .proxy
                .iter()
                .cloned()
                .fold(Sockets::new(options).tls(plan.tls.clone()), Sockets::proxy),
            failures: Arc::default(),
            token: Uuid::new_v4().simple().to_string(),
            failure: Mutex::default(),
            turn: watch::Sender::default(),
            plan,
        }
    }

    pub(crate) fn url(&self, addr: SocketAddr) -> String {
        format!("http://{addr}/{}/", self.token)
    }

    pub(crate) async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Answer {
        let mut answer = self.find(request).await;
        for (name, value) in [
            (CONTENT_SECURITY_POLICY, POLICY),
            (REFERRER_POLICY, "no-referrer"),
        ] {
            let value = HeaderValue::from_static(value);
            answer.headers_mut().insert(name, value);
        }
        answer
    }

    async fn find(&self, request: Request<Incoming>) -> Answer {
        let path = request.uri().path().strip_prefix('/').unwrap_or_default();
        let (token, name) = path.split_once('/').unwrap_or_default();
        let is_known: bool = token.as_bytes().ct_eq(self.token.as_bytes()).into();
        if !is_known || !is_same_origin(&request) {
            return refused(StatusCode::FORBIDDEN, "open the URL that nacp-cli printed");
        }
        match (name, name.split_once('/')) {
            ("", _) => file("index.html"),
            ("about.json", _) => self.about(),
            ("nacp", _) => self.join(request, None).await,
            (_, Some(("nacp", tab))) => {
                let tab = tab.to_owned();
                self.join(request, Some(tab)).await
            }
            (_, Some(("turn", tab))) if request.method() == Method::POST => {
                self.turn.send_replace(tab.to_owned());
                told("text/plain", "")
            }
            _ => file(name),
        }
    }

    fn about(&self) -> Answer {
        let about = About {
            target: self.target.redacted().to_string(),
            app: self.target.app().map(|app| app.as_str()),
            own: self.plan.is_named.then_some(self.plan.own.as_str()),
            auth: self.plan.auth.as_ref().map(|secret| secret.reveal()),
            failure: self.lock().clone(),
            turn: self.turn.borrow().clone(),
            reasons: reasons::failures()
                .map(|known| (known.word, known.meaning))
                .collect(),
        };
        match serde_json::to_string(&about) {
            Ok(about) => told("application/json", about),
            Err(error) => refused(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
        }
    }

    /// Joins the page with the app, as long as both want it. A page that names its `tab` is joined only during its turn.
    async fn join(&self, mut request: Request<Incoming>, tab: Option<String>) -> Answer {
        let response = match respond(&request) {
            Ok(response) => response,
            Err(error) => return refused(StatusCode::BAD_REQUEST, &error.to_string()),
        };
        let mut turn = self.turn.subscribe();
        let is_over = move |turn: &String| tab.as_ref().is_some_and(|tab| tab != turn);
        // Without an app, the socket is opened and closed. After failed handshakes, Firefox delays the next by up to a minute.
        let accepted = response.map(|()| Full::default());
        if is_over(&turn.borrow()) {
            return accepted;
        }
        let dialled = self.dial().await;
        *self.lock() = dialled.as_ref().err().cloned();
        let Ok((channel, attempt)) = dialled else {
            return accepted;
        };
        let upgraded = hyper::upgrade::on(&mut request);
        tokio::spawn(async move {
            if let Ok(stream) = upgraded.await {
                let page = WebSocket::server(TokioIo::new(stream));
                tokio::select! {
                    biased;
                    _ = turn.wait_for(is_over) => {}
                    () = bridge(page, channel.into_stream(), attempt) => {}
                }
            }
        });
        accepted
    }

    async fn dial(&self) -> Result<(Channel, Attempt), String> {
        let dial = async || {
            let (attempt, mut target) = (Attempt::new(&self.failures), self.target.clone());
            target.rotate(attempt.number);
            Ok((self.sockets.dial(&target, &attempt.stages).await?, attempt))
        };
        let mut dialled = dial().await;
        for _ in &self.plan.target.fallbacks {
            if dialled.is_err() {
                dialled = dial().await;
            }
        }
        let needs_privacy = self.plan.auth.is_some() && !self.plan.exposes_auth;
        match dialled {
            Ok(dialled) if dialled.0.is_private() || !needs_privacy => Ok(dialled),
            Ok(_) | Err(TransportError::Exposed) => Err(EXPOSED.to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Option<String>> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn file(name: &str) -> Answer {
    match files::find(name) {
        Some((kind, text)) => told(kind, text),
        None => refused(StatusCode::NOT_FOUND, "there is no such page"),
    }
}
