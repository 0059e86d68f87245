//! Exposes apps as tools for AI assistants over the Model Context Protocol.

mod changes;
mod followed;
mod parts;
mod progress;
mod schema;
mod server;
mod task_id;
mod tasks;
mod tools;
mod transport;

use std::time::Duration;

use nacp::AppId;
use rmcp::ServiceExt as _;
use rmcp::service::ServerInitializeError;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::client::dial::{Plan, Session};
use crate::client::target::Target;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Notes;
use server::Server;
use tools::Apps;

/// Serves one assistant on standard input and output, until it leaves.
pub(crate) async fn serve(
    targets: Vec<Target>,
    plan: &Plan,
    notes: Notes,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let session = Session::start(plan, |builder| builder);
    let session = session.await?.reconnecting();
    let apps = watch::Sender::new(Apps::new(targets.len()));
    let server = Server::new(session.node.clone(), apps.subscribe(), plan.timeout);
    let connecting = targets.into_iter().map(async |target| {
        let shown = target.to_string();
        let app = connect(&session, target, plan, notes).await;
        if let Err(failure) = &app {
            notes.note(format_args!("{shown}: {}", failure.message));
        }
        apps.send_modify(|apps| apps.came(app.ok()));
    });
    let serving = async {
        let failure = |error: String| Failure::local("mcp", error);
        let service = match server
            .serve((transport::reader(), transport::writer()))
            .await
        {
            Ok(service) => service,
            // Nobody wanted anything.
            Err(ServerInitializeError::ConnectionClosed(_)) => return Ok(()),
            Err(error) => return Err(failure(error.to_string())),
        };
        let ended = service.waiting().await;
        ended.map_or_else(|error| Err(failure(error.to_string())), |_| Ok(()))
    };
    let ended = tokio::select! {
        biased;
        () = interrupt.times(1) => Err(Failure::interrupted("mcp").into()),
        ended = serving => ended.map_err(Stop::from),
        // They go on as long as the assistant does.
        () = async {
            futures_util::future::join_all(connecting).await;
            std::future::pending().await
        } => Ok(()),
    };
    session.close(interrupt).await;
    ended
}

/// Brings an app online, retrying until a failure needs a change of configuration.
async fn connect(
    session: &Session,
    target: Target,
    plan: &Plan,
    notes: Notes,
) -> Result<AppId, Failure> {
    let session = session.with_target(target)?;
    let mut delay = FIRST_RETRY;
    loop {
        match session.register(plan.deadline()).await {
            Err(failure) if !failure.is_permanent() && failure.reason != "dual-gateway" => {
                if delay == FIRST_RETRY {
                    notes.note(format_args!(
                        "{}: {}; retrying",
                        session.target, failure.message
                    ));
                }
                sleep(delay).await;
                delay = (delay * 2).min(LONGEST_RETRY);
            }
            result => return result.inspect(|_| session.warn_when_refused(notes)),
        }
    }
}

const FIRST_RETRY: Duration = Duration::from_millis(100);
const LONGEST_RETRY: Duration = Duration::from_secs(2);
