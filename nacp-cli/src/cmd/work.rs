//! `work`: a worker that runs a command for each job.

mod attempt;
mod connection;
mod error;
mod handler;
mod non_finite;
mod pipe;
mod program;
mod scratch;
mod standalone;
mod streams;
#[cfg(unix)]
pub(crate) mod supervisor;
mod sys;
mod template;
mod update;

use std::future::pending;
use std::time::Duration;

use nacp::{AppId, Builder, LinkState, NApp};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use uuid::Uuid;

use crate::args::WorkArgs;
use crate::dial::{Plan, Session, part, wait_until};
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::Output;
use handler::{Event, Handler};
use program::Program;
use scratch::Scratch;

/// How long a drain waits for the last checkpoints after the programs have been killed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

const MAX_PENDING_EVENTS: usize = 1024;

pub(crate) async fn run(
    args: WorkArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::with_default_id(&args.dial, None, default_id(&args))?;
    let program = Program::new(&args, plan.auth.as_ref())?;
    Scratch::create().map_err(|error| {
        Failure::local(
            "work",
            format!("cannot create a temporary directory: {error}"),
        )
        .hint("set TMPDIR to a writable directory")
    })?;
    let (events, mut printable) = mpsc::channel(MAX_PENDING_EVENTS);
    let (running, mut load) = watch::channel(0);
    let handler = Handler {
        program,
        running,
        events: events.clone(),
    };
    let configure = |builder: Builder| {
        builder
            .job_with(&args.name, handler)
            .at_most(args.at_most.get())
    };
    let notes = output.notes();
    let mut serve = async |node: &NApp, session: Option<&Session>| {
        interrupt.allow_slow_shutdown();
        let connected = async {
            let Some(session) = session else {
                return pending().await;
            };
            tokio::select! {
                never = session.tell_cuts(notes) => match never {},
                Err(failure) = connection::maintain(session, &plan, &args, &events, notes) => failure,
            }
        };
        let served = tokio::select! {
            () = interrupt.times(1) => Ok("draining; a second signal kills running commands"),
            () = idle(node, &mut load, args.idle_exit) => Ok("idle; exiting"),
            failure = connected => Err(Stop::Failed(failure)),
            Err(error) = print(&mut printable, output) => Err(Stop::Output(error)),
        };
        let served = served.map(|reason| notes.note(reason));
        let drained = drain(node, args.kill_after + COMMIT_TIMEOUT, interrupt).await;
        printable.close();
        served.and(drained)?;
        Ok(print(&mut printable, output).await?)
    };
    let (Some(place), Some(store)) = (&args.listen, &args.store) else {
        let session = Session::start(&plan, configure).await?.reconnecting();
        return serve(&session.node, Some(&session)).await;
    };
    let hub = standalone::start_hub(place, store, &args, &plan).await?;
    for address in hub.listen_addresses() {
        let _ = events.try_send(Event::Listening {
            target: format!("{}@{address}", hub.app_id()),
        });
    }
    let served = serve(&standalone::start_worker(&hub, configure).await?, None).await;
    part(&hub, interrupt).await;
    served
}

/// Callers must find a restarted listener under the same id. A hub's workers must differ, even if they share a machine image.
fn default_id(args: &WorkArgs) -> AppId {
    let id = match args.listen {
        Some(_) => "worker".to_owned(),
        None => format!("worker/{:08x}", Uuid::new_v4().as_fields().0),
    };
    AppId::new(id).expect("the id is short and not empty")
}

async fn print(events: &mut mpsc::Receiver<Event>, output: &mut Output) -> std::io::Result<()> {
    while let Some(event) = events.recv().await {
        event.print(output)?;
    }
    Ok(())
}

/// Completes when no job has run for `--idle-exit`. A disconnected worker is not idle: it may hold an undelivered result.
async fn idle(node: &NApp, running: &mut watch::Receiver<usize>, limit: Option<Duration>) {
    let Some(limit) = limit else {
        return pending().await;
    };
    let mut links = node.watch_links();
    loop {
        let is_reachable = !node.links().is_empty()
            && node
                .links()
                .iter()
                .all(|link| link.state == LinkState::Online);
        let is_idle = *running.borrow_and_update() == 0 && is_reachable;
        tokio::select! {
            biased;
            Ok(()) = running.changed() => {}
            Some(_) = links.next() => {}
            () = wait_until(is_idle.then(|| Instant::now() + limit)) => return,
        }
    }
}

async fn drain(node: &NApp, limit: Duration, interrupt: &Interrupt) -> Result<(), Stop> {
    tokio::select! {
        biased;
        () = node.drain(limit) => Ok(()),
        () = interrupt.times(2) => Err(Failure::interrupted("work").into()),
    }
}
