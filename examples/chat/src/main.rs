//! A chat whose answers survive a reload, a second tab, a crash and a deploy. The README says how it works.

mod chat;
mod database;
mod login;
mod model;
mod producer;

use std::time::Duration;
use std::{env, process};

use axum::{Router, extract::State, http::StatusCode, routing::get};
use nacp::NApp;
use tokio::{net::TcpListener, runtime::Handle, signal};
use tower_http::services::ServeDir;

use crate::chat::{Chat as _, Service};
use crate::database::Database;

/// Longer than the longest answer.
const DRAIN: Duration = Duration::from_secs(60);
/// How long the handlers of a disconnected page are kept. It can be short, because a page resumes from the database anyway.
const GRACE: Duration = Duration::from_secs(5);

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().init();
    let address = env::args().nth(1).unwrap_or("127.0.0.1:8000".into());
    let database = Database::open(&env::var("CHAT_DATABASE").unwrap_or("chat.db".into()))?;

    let sessions = database.clone();
    let app = NApp::builder("chat")
        .handlers(Service(database.clone()).into_handlers())
        .policy_with(move |applicant| login::admit(sessions.clone(), applicant))
        .trusted_proxies(["127.0.0.1".parse()?])
        .reconnect_grace(GRACE)
        .max_message_bytes(64 << 10)
        .config(|config| config.max_requests(256))
        .start()
        .await?;
    tokio::spawn(login::close_ended_sessions(app.clone()));
    let router = Router::new()
        .route("/nacp", nacp::axum::route(&app)?)
        .route("/metrics", get(metrics).with_state(app.clone()))
        .merge(login::routes(database))
        .fallback_service(ServeDir::new("dist"));

    let listener = TcpListener::bind(address).await?;
    tracing::info!("open http://{}", listener.local_addr()?);
    let stop = async {
        if let Err(error) = shutdown_signal().await {
            tracing::error!(%error, "cannot wait for a signal");
        }
        tracing::info!("finishing the answers; press Ctrl-C to exit at once");
        tokio::spawn(async { signal::ctrl_c().await.map(|()| process::exit(0)) });
    };
    nacp::axum::serve(&app, listener, router, stop, DRAIN).await;
    Ok(())
}

/// Counts the open jobs, downloads and watches, and tokio's tasks. A producer that has responded is only among the tasks.
async fn metrics(State(app): State<NApp>) -> Result<String, StatusCode> {
    let jobs = app.jobs(app.app_id()).await;
    let jobs = jobs.or(Err(StatusCode::SERVICE_UNAVAILABLE))?.len();
    let tasks = Handle::current().metrics().num_alive_tasks();
    Ok(format!("jobs {jobs}\ntasks {tasks}\n"))
}

async fn shutdown_signal() -> std::io::Result<()> {
    #[cfg(unix)]
    let mut terminate = signal::unix::signal(signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminate = signal::windows::ctrl_close()?;
    tokio::select! {
        result = signal::ctrl_c() => result,
        _ = terminate.recv() => Ok(()),
    }
}
