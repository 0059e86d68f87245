//! Shares a port with an axum server. Pages connect to `/nacp`, and other clients use HTTP under `/api`. A session cookie authenticates
//! the user.
//!
//! `cargo run --features http,typescript --example web -- 127.0.0.1:8000` serves until it is stopped; without an address it calls itself once.
//!
//! ```sh
//! alias api='curl --cookie jar --cookie-jar jar'
//! api -X POST 127.0.0.1:8000/login
//! api --json '{"greeting":"Hello"}' 127.0.0.1:8000/api/Greeter.greet
//! api --json '{"to":10}' -H 'Idempotency-Key: first' -H 'Prefer: respond-async' 127.0.0.1:8000/api/Greeter.count
//! api '127.0.0.1:8000/api/Greeter.count?key=first'
//! api 127.0.0.1:8000/openapi.json
//! ```

use std::collections::HashMap;
use std::future::ready;
use std::io::Write as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use bytes::Bytes;
use nacp::auth::{Admission, Applicant, UserId};
use nacp::connection::RequestHeaders;
use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, Builder, HandlerError, JobContext, MethodError, NApp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::signal;
use tokio::time::{Instant, sleep};

const LIFETIME: Duration = Duration::from_secs(15 * 60);

#[derive(Debug, Serialize, Deserialize, JsonSchema, thiserror::Error)]
#[serde(tag = "type")]
pub(crate) enum GreetError {
    #[error("a greeting has at most {limit} bytes")]
    TooLong { limit: usize },
}

/// Greets the users who have logged in.
#[nacp::service(schema)]
pub(crate) trait Greeter {
    /// Greets the caller by name.
    async fn greet(&self, ctx: AbilityContext, greeting: String) -> Result<String, GreetError>;

    /// Counts to a number, in steps of 10 ms, and reports each as progress.
    async fn count(&self, ctx: JobContext, to: u8) -> Result<u8, HandlerError>;
}

struct Host;

impl Greeter for Host {
    async fn greet(&self, ctx: AbilityContext, greeting: String) -> Result<String, GreetError> {
        if greeting.len() > 40 {
            return Err(GreetError::TooLong { limit: 40 });
        }
        let name = ctx.extension::<User>().map(|user| user.name);
        Ok(format!("{greeting}, {}", name.unwrap_or_default()))
    }

    async fn count(&self, ctx: JobContext, to: u8) -> Result<u8, HandlerError> {
        for number in 0..to {
            ctx.progress(&number)?;
            ctx.pause_point().await?;
            sleep(Duration::from_millis(10)).await;
        }
        Ok(to)
    }
}

#[derive(Debug, Serialize, Deserialize, thiserror::Error, nacp::HttpStatus)]
enum NoteError {
    #[error("there is no such note")]
    #[status(404)]
    Missing,
    #[error("a note has at most 1 MiB")]
    #[status(413)]
    TooLarge,
}

type NoteResult<T> = Result<T, MethodError<NoteError>>;

/// Keeps each user's files.
#[nacp::service]
trait Notes {
    /// Stores a note, and returns its size.
    async fn write(
        &self,
        ctx: JobContext,
        name: String,
        chunks: Receiver<Bytes>,
    ) -> NoteResult<usize>;
    /// Turns a note into capitals, and reports each line as progress.
    async fn shout(&self, ctx: JobContext, name: String) -> NoteResult<()>;
    /// Returns a note.
    async fn read(&self, ctx: JobContext, name: String, chunks: Sender<Bytes>) -> NoteResult<()>;
}

type NoteId = (Option<UserId>, String);

/// Stands in for an object store.
#[derive(Default)]
struct Shelf(tokio::sync::Mutex<HashMap<NoteId, Bytes>>);

impl Shelf {
    async fn get(&self, id: &NoteId) -> Result<Bytes, NoteError> {
        self.0
            .lock()
            .await
            .get(id)
            .cloned()
            .ok_or(NoteError::Missing)
    }
}

impl Notes for Shelf {
    async fn write(
        &self,
        ctx: JobContext,
        name: String,
        mut chunks: Receiver<Bytes>,
    ) -> NoteResult<usize> {
        let mut note = Vec::new();
        while let Some(chunk) = chunks.recv().await? {
            note.extend(chunk);
            if note.len() > 1 << 20 {
                return Err(NoteError::TooLarge.into());
            }
        }
        let size = note.len();
        self.0.lock().await.insert((ctx.user(), name), note.into());
        Ok(size)
    }

    async fn shout(&self, ctx: JobContext, name: String) -> NoteResult<()> {
        let (id, mut loud) = ((ctx.user(), name), Vec::new());
        for (number, line) in (1_u32..).zip(self.get(&id).await?.split_inclusive(|it| *it == b'\n'))
        {
            ctx.pause_point().await?;
            loud.extend(line.to_ascii_uppercase());
            ctx.progress(&number)?;
            sleep(Duration::from_millis(100)).await;
        }
        self.0.lock().await.insert(id, loud.into());
        Ok(())
    }

    async fn read(
        &self,
        ctx: JobContext,
        name: String,
        mut chunks: Sender<Bytes>,
    ) -> NoteResult<()> {
        Ok(chunks.send(self.get(&(ctx.user(), name)).await?).await?)
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let sessions = Sessions::default();
    let app = greeter(sessions.clone()).start().await?;
    let router = router(&app, sessions.clone())?;

    let address = std::env::args().nth(1);
    let listener = TcpListener::bind(address.as_deref().unwrap_or("127.0.0.1:0")).await?;
    let url = format!("ws://{}/nacp", listener.local_addr()?);
    writeln!(std::io::stdout(), "{url}")?;
    if address.is_some() {
        return Ok(serve(listener, router, &app).await?);
    }
    tokio::spawn(axum::serve(listener, router).into_future());

    let caller = NApp::builder("caller").start().await?;
    // A browser sends its cookies by itself. A page calls `reauthenticate()` after each login and logout.
    let cookie = sessions.log_in("ann", LIFETIME).ok_or("no random source")?;
    let headers = RequestHeaders::new().with("Cookie", cookie)?;
    let greeter = caller.connect(url).http_headers(headers).await?;
    let greeting = GreeterClient::new(&caller, greeter)
        .greet("Hello".into())
        .await?;
    writeln!(std::io::stdout(), "{greeting}")?;
    caller.terminate().await;
    Ok(())
}

pub(crate) fn router(app: &NApp, sessions: Sessions) -> Result<Router, std::convert::Infallible> {
    let document = nacp::axum::openapi::<GreeterClient>("/api").to_string();
    let document = ([("content-type", "application/json")], document);
    Ok(Router::new()
        .route("/", get("POST /login, then connect to /nacp or use /api"))
        .route("/login", post(log_in))
        .route("/nacp", nacp::axum::route(app)?)
        .nest("/api", nacp::axum::http(app)?)
        .route("/openapi.json", get(document))
        .with_state(sessions))
}

/// Serves until SIGTERM or Ctrl-C, and then lets the open requests finish for up to 30 s.
pub(crate) async fn serve(
    listener: TcpListener,
    router: Router,
    app: &NApp,
) -> std::io::Result<()> {
    #[cfg(unix)]
    let mut terminate = signal::unix::signal(signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminate = signal::windows::ctrl_close()?;
    let stop = async {
        tokio::select! {
            _ = signal::ctrl_c() => {}
            _ = terminate.recv() => {}
        }
    };
    nacp::axum::serve(app, listener, router, stop, Duration::from_secs(30)).await;
    Ok(())
}

#[derive(Clone)]
struct User {
    name: String,
}

/// Stands in for the web application's session store.
#[derive(Clone, Default)]
pub(crate) struct Sessions(Arc<Mutex<HashMap<String, (User, Instant)>>>);

impl Sessions {
    /// Replaces a user's session, and returns its cookie.
    pub(crate) fn log_in(&self, name: &str, lifetime: Duration) -> Option<String> {
        let mut token = [0; 16];
        getrandom::fill(&mut token).ok()?;
        let cookie = format!("session={:032x}", u128::from_be_bytes(token));
        let mut sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.retain(|_, (user, _)| user.name != name);
        let user = User { name: name.into() };
        sessions.insert(cookie.clone(), (user, Instant::now() + lifetime));
        Some(cookie)
    }

    fn admit(&self, applicant: &Applicant) -> Admission {
        let mut cookies = applicant
            .headers
            .get("cookie")
            .unwrap_or_default()
            .split("; ");
        let cookie = cookies.find(|cookie| cookie.starts_with("session="));
        let sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match cookie.and_then(|cookie| sessions.get(cookie)) {
            Some((user, expiry)) if *expiry > Instant::now() => Admission::admit()
                // Jobs and keys belong to this name, whichever app id a page chooses.
                .principal(&user.name)
                // The page then reconnects, with the cookie that it has by then.
                .expires_in(*expiry - Instant::now())
                .value(user.clone()),
            // A session is random, so an unknown one is no guess.
            _ => Admission::logged_out(),
        }
    }
}

pub(crate) fn greeter(sessions: Sessions) -> Builder {
    NApp::builder("greeter")
        .policy_with(move |applicant| ready(sessions.admit(&applicant)))
        .handlers(Host.into_handlers())
        .handlers(Shelf::default().into_handlers())
}

/// A real application checks a password here, and marks the cookie `Secure`.
async fn log_in(State(sessions): State<Sessions>) -> Response {
    match sessions.log_in("guest", LIFETIME) {
        Some(cookie) => [("set-cookie", cookie + "; HttpOnly; SameSite=Strict")].into_response(),
        None => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
