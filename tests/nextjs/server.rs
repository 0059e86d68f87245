//! The service that the Next.js page calls. `next_server typescript` prints its client, and `next_server ORIGIN` serves that site.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::Context as _;
use axum::{Router, routing::get};
use nacp::auth::{Admission, Applicant, UserId};
use nacp::schemars::JsonSchema;
use nacp::{AbilityContext, HandlerError, JobContext, NApp};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, watch};

const MAX_BYTES: u32 = 20;

#[derive(Debug, Serialize, Deserialize, JsonSchema, thiserror::Error)]
#[schemars(crate = "nacp::schemars")]
#[serde(tag = "type")]
enum NotesError {
    #[error("a note may have at most {limit} bytes")]
    TooLong { limit: u32 },
}

#[nacp::service(schema, cancel)]
trait Notes {
    /// Returns the user's notes, oldest first.
    async fn list(&self, ctx: AbilityContext) -> Result<Vec<String>, HandlerError>;
    async fn add(&self, ctx: AbilityContext, text: String) -> Result<(), NotesError>;
    /// Follows the number of the user's notes.
    async fn count(&self, ctx: JobContext) -> Result<watch::Receiver<u32>, HandlerError>;
}

#[derive(Default)]
struct Notebook {
    notes: Vec<String>,
    count: watch::Sender<u32>,
}

#[derive(Default)]
struct Service {
    notebooks: Mutex<BTreeMap<String, Notebook>>,
    /// How often `count` has been opened.
    opens: Arc<AtomicU32>,
}

impl Service {
    async fn with<T>(&self, user: Option<UserId>, act: impl FnOnce(&mut Notebook) -> T) -> T {
        let name = user.map(|user| user.to_string()).unwrap_or_default();
        act(self.notebooks.lock().await.entry(name).or_default())
    }
}

impl Notes for Service {
    async fn list(&self, ctx: AbilityContext) -> Result<Vec<String>, HandlerError> {
        Ok(self.with(ctx.user(), |book| book.notes.clone()).await)
    }

    async fn add(&self, ctx: AbilityContext, text: String) -> Result<(), NotesError> {
        if text.len() > MAX_BYTES as usize {
            return Err(NotesError::TooLong { limit: MAX_BYTES });
        }
        let add = |book: &mut Notebook| {
            book.notes.push(text);
            book.count.send_modify(|count| *count += 1);
        };
        self.with(ctx.user(), add).await;
        Ok(())
    }

    async fn count(&self, ctx: JobContext) -> Result<watch::Receiver<u32>, HandlerError> {
        self.opens.fetch_add(1, Ordering::Relaxed);
        Ok(self.with(ctx.user(), |book| book.count.subscribe()).await)
    }
}

/// The test logs in by setting the cookie `session` to a name.
async fn admit(applicant: Applicant) -> Admission {
    let cookie = applicant.headers.get("cookie");
    match cookie.and_then(|cookie| cookie.strip_prefix("session=")) {
        Some(user) => Admission::admit().principal(user),
        None => Admission::logged_out(),
    }
}

async fn serve(origin: String) -> anyhow::Result<()> {
    let service = Service::default();
    let opens = service.opens.clone();
    let opens = async move || opens.load(Ordering::Relaxed).to_string();
    let app = NApp::builder("notes").handlers(service.into_handlers());
    let app = app.policy_with(admit).origins([origin]);
    let app = app.start().await?;
    let router = Router::new()
        .route("/nacp", nacp::axum::route(&app)?)
        .route("/opens", get(opens));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    writeln!(io::stdout(), "http://{}", listener.local_addr()?)?;
    Ok(axum::serve(listener, router).await?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let argument = std::env::args().nth(1);
    let argument = argument.context("usage: next_server typescript | ORIGIN")?;
    if argument != "typescript" {
        return serve(argument).await;
    }
    let module = nacp::typescript::module::<NotesClient>();
    Ok(io::stdout().write_all(module.as_bytes())?)
}
