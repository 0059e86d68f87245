//! A worker that runs a command for each job.

mod attempt;
mod checkpoint;
mod connection;
mod error;
mod event;
mod handler;
mod limits;
mod lines;
mod non_finite;
mod options;
mod pipe;
mod program;
mod result;
mod scratch;
mod standalone;
mod streams;
#[cfg(unix)]
pub(crate) mod supervisor;
mod sys;
#[cfg(unix)]
mod tree;
mod update;

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use nacp::auth::Wish;
use nacp::monitor::LinkState;
use nacp::{AppId, Builder, NApp};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::client::dial::{DefaultId, Plan, Session, part, wait_until};
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::{Notes, Output};
use event::{Event, Events};
use handler::{Handler, Load};
pub(crate) use options::{Options, StdoutMode};
use program::Program;
use scratch::Scratch;

/// How long a drain waits for the last checkpoints after the programs have been killed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn run(
    options: &Options,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let notes = output.notes();
    let work = async |events: &Events| work(options, events, notes, interrupt).await;
    Ok(Events::print_during(output, work).await??)
}

async fn work(
    options: &Options,
    events: &Events,
    notes: Notes,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let plan = Plan::with_default_id(&options.dial, None, default_id(options))?;
    if options.listen.is_none() {
        plan.check_options(&options.dial, &[])?;
    }
    let program = Program::new(options, plan.auth.as_ref())?;
    Scratch::create().map_err(|error| {
        Failure::local(
            "work",
            format!("cannot create a temporary directory: {error}"),
        )
        .hint("set TMPDIR to a writable directory")
    })?;
    interrupt
        .include_hangup()
        .and_then(|()| sys::reap_children())
        .map_err(|error| Failure::local("signals", error.to_string()))?;
    let (sender, mut load) = watch::channel(Load::default());
    let handler = Arc::new(Handler {
        program,
        load: sender,
        events: events.clone(),
    });
    let configure = |builder: Builder| {
        trust_hubs(builder, options.hubs.clone())
            .job_raw(&options.name, move |ctx, argument| {
                Arc::clone(&handler).run(ctx, argument)
            })
            .at_most(options.at_most.get())
    };
    let mut serve = async |node: &NApp, session: Option<&Session>| {
        interrupt.allow_slow_shutdown();
        let connected = async {
            let Some(session) = session else {
                return pending().await;
            };
            let maintaining = connection::maintain(session, &plan, options, events, notes);
            let Err(failure) = session.tell_cuts_during(notes, maintaining).await;
            failure
        };
        let served = tokio::select! {
            () = signalled(node, options.finish_within, notes, interrupt) => Ok(()),
            () = idle(node, &mut load, options.idle_exit) => {
                notes.note("idle; exiting");
                Ok(())
            }
            failure = connected => Err(failure),
        };
        served.and(drain(node, options.kill_after + COMMIT_TIMEOUT, interrupt).await)
    };
    let (Some(place), Some(store)) = (&options.listen, &options.store) else {
        let session = Session::start(&plan, configure).await?.reconnecting();
        return serve(&session.node, Some(&session)).await;
    };
    let hub = standalone::start_hub(place, store, options, &plan).await?;
    for address in hub.listen_addresses() {
        events.send(Event::Listening {
            target: format!("{}@{address}", hub.app_id()),
        });
    }
    let served = serve(&standalone::start_worker(&hub, configure).await?, None).await;
    part(&hub, interrupt).await;
    served
}

/// Callers must find a restarted listener under the same id. A hub's workers must differ, even if they share a machine image.
const fn default_id(options: &Options) -> DefaultId {
    match options.listen {
        Some(_) => DefaultId::Fixed("worker"),
        None => DefaultId::Random("worker/"),
    }
}

/// Lets these hubs start attempts. Every user keeps its own jobs, and nobody may control another's.
fn trust_hubs(builder: Builder, hubs: Vec<AppId>) -> Builder {
    if hubs.is_empty() {
        return builder;
    }
    builder.rights(move |app: &AppId, wish: Wish<'_>| {
        if let Wish::BuiltIn("NApp.attempt") = wish {
            return app
                .lookup(|name| hubs.contains(name).then_some(()))
                .is_some();
        }
        matches!(wish, Wish::Call(_) | Wish::Run(_) | Wish::Hear(_))
    })
}

/// Completes when no job has run for `--idle-exit`. A disconnected worker is not idle: it may hold an undelivered result.
///
/// Jobs whose command could not be started do not count, since the hub keeps offering them.
async fn idle(node: &NApp, load: &mut watch::Receiver<Load>, limit: Option<Duration>) {
    let Some(limit) = limit else {
        return pending().await;
    };
    let mut links = node.watch_links();
    let (mut since, mut served) = (Instant::now(), 0);
    loop {
        let is_reachable = !node.links().is_empty()
            && node
                .links()
                .iter()
                .all(|link| link.state == LinkState::Online);
        let current = *load.borrow_and_update();
        if std::mem::replace(&mut served, current.served) != current.served {
            since = Instant::now();
        }
        let is_idle = current.running == 0 && is_reachable;
        tokio::select! {
            biased;
            Ok(()) = load.changed() => {}
            Some(_) = links.next() => since = Instant::now(),
            () = wait_until(is_idle.then(|| since + limit)) => return,
        }
    }
}

/// Completes when a signal requires the running commands to stop.
async fn signalled(
    node: &NApp,
    finish_within: Option<Duration>,
    notes: Notes,
    interrupt: &Interrupt,
) {
    let Some(limit) = finish_within else {
        interrupt.times(1).await;
        return notes.note(sys::DRAINING_NOTE);
    };
    interrupt.notice().await;
    // The first poll stops new jobs, which must not start after the note.
    node.finish_jobs(limit).now_or_never();
    let limit_text = humantime::format_duration(limit);
    notes.note(format_args!(
        "draining; running commands have {limit_text} to finish, and a second signal stops them"
    ));
    tokio::select! {
        () = node.finish_jobs(limit) => {}
        () = interrupt.times(1) => notes.note(sys::STOPPING_NOTE),
    }
}

/// Stops the running commands and hands their jobs back. Fails if that loses a result.
async fn drain(node: &NApp, limit: Duration, interrupt: &Interrupt) -> Result<(), Failure> {
    // A drain can begin without an interrupt, and a command that does not observe the first one is cancelled.
    let interrupted_twice = async {
        interrupt.times(1).await;
        interrupt.times(2).await;
    };
    tokio::select! {
        biased;
        _ = node.drain(limit) => {}
        () = interrupted_twice => return Err(Failure::interrupted("work")),
    }
    let health = node.health(node.app_id()).await;
    let message = match health.map_or(0, |health| health.discarded_results) {
        0 => return Ok(()),
        1 => "discarded 1 result that the hub has not confirmed; its job may run again".to_owned(),
        count => format!(
            "discarded {count} results that the hub has not confirmed; their jobs may run again"
        ),
    };
    let failure = Failure::new(Exit::LinkLost, "work", "peer-gone", message);
    Err(failure.hint("with --finish-within, a draining worker waits longer for its hub"))
}
