//! The links of a node, live.

mod frame;
mod screen;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::time::Duration;

use clap::Args;
use nacp::{Builder, NApp};
use tokio::time::interval;

use crate::client::audience::AudienceArgs;
use crate::client::dial::{Plan, Session};
use crate::client::options::DialArgs;
use crate::client::target::{Place, Target};
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::latency::millis;
use crate::ui::output::{Notes, Output};
use crate::ui::running_time;
use crate::value::duration::duration;
use frame::Frame;
use screen::Screen;

const EXAMPLES: &str = "\
Examples:
  nacp-cli top                           the app that `nacp-cli serve` runs
  nacp-cli top weather@host:7420 store@host:7421
  nacp-cli top --listen 127.0.0.1:7430   inbound connections
  nacp-cli top --once --json host:7420   one snapshot, for a script

Shows this command's own links to the targets: state, round-trip time, queued
and unacknowledged messages, rates, and drops by reason. It reconnects
automatically. Press q to quit.";

/// Watch links live: state, round trips, queues, rates, drops
#[derive(Debug, Clone, Args)]
#[command(hide = true, after_long_help = EXAMPLES)]
pub(crate) struct TopArgs {
    /// One or more [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(value_name = "TARGET")]
    pub(crate) targets: Vec<Target>,

    /// Also accept inbound connections
    ///
    /// Beyond loopback, this requires tls:// and client certificates (--keys), or --everybody.
    #[arg(long, value_name = "HOST:PORT", value_parser = Place::to_listen_on)]
    pub(crate) listen: Option<Place>,

    #[command(flatten)]
    pub(crate) audience: AudienceArgs,

    /// Refresh and heartbeat interval
    #[arg(short, long, default_value = "1s", value_name = "TIME", value_parser = duration)]
    pub(crate) interval: Duration,

    /// Print one snapshot and exit
    #[arg(long)]
    pub(crate) once: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

pub(crate) async fn run(
    args: TopArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::listening(&args.dial, &args.targets, args.listen.as_ref())?;
    if !args.once && !std::io::stdout().is_terminal() && output.is_human() {
        return Err(Failure::usage("standard output is not a terminal")
            .hint("use --once for one snapshot, or --json for one per line")
            .into());
    }
    let session = start(&args, &plan).await?;
    let ended = interrupt
        .guard("top", show(&args, &plan, &session, output))
        .await;
    session.close(interrupt).await;
    ended
}

async fn start(args: &TopArgs, plan: &Plan) -> Result<Session, Failure> {
    let configure = |builder: Builder| {
        let beats = (args.interval).clamp(Duration::from_millis(100), Duration::from_mins(1));
        let builder = builder.heartbeat_interval(Some(beats));
        match &args.listen {
            Some(place) => {
                (args.audience).apply_to(builder.listen(place), plan.knows_clients_at(place))
            }
            None => builder,
        }
    };
    Ok(Session::start(plan, configure).await?.reconnecting())
}

/// The first connection to each target must succeed; later ones are retried until one is refused.
async fn connect(
    args: &TopArgs,
    plan: &Plan,
    session: &Session,
    notes: Notes,
) -> Result<(), Failure> {
    let mut targets = args.targets.clone();
    if targets.is_empty() && args.listen.is_none() {
        targets.push(plan.target.clone());
    }
    let deadline = plan.deadline();
    for target in targets {
        let session = session.with_target(target)?;
        session.connect(deadline).await?;
        session.warn_when_refused(notes);
    }
    Ok(())
}

async fn show(
    args: &TopArgs,
    plan: &Plan,
    session: &Session,
    output: &mut Output,
) -> Result<(), Stop> {
    connect(args, plan, session, output.notes()).await?;
    let node = &session.node;
    if args.once {
        let frame = measured(node, plan).await;
        for line in frame.lines() {
            output.human(line)?;
        }
        frame::head_row(output)?;
        frame.rows(output)?;
        return Ok(output.document("top", &frame, None)?);
    }
    if !output.is_human() {
        return stream(args, node, output).await;
    }
    live(args, node, &mut Screen::open()?).await
}

/// Takes a frame after measuring each link, for at most a second each.
async fn measured(node: &NApp, plan: &Plan) -> Frame {
    let mut times = BTreeMap::new();
    for link in node.links() {
        let limit = Duration::from_secs(1).min(plan.timeout);
        if let Some(Ok(time)) = running_time::timeout(limit, node.heartbeat(&link.app)).await {
            times.insert(link.app.as_str().to_owned(), millis(time));
        }
    }
    let mut frame = Frame::take(node, None);
    for link in &mut frame.links {
        link.rtt_ms = times.remove(&link.app).or(link.rtt_ms);
    }
    frame
}

async fn stream(args: &TopArgs, node: &NApp, output: &mut Output) -> Result<(), Stop> {
    let mut ticks = interval(args.interval);
    let mut before = None;
    frame::head_row(output)?;
    loop {
        ticks.tick().await;
        let frame = Frame::take(node, before.as_ref());
        frame.rows(output)?;
        output.record("top-frame", &frame)?;
        before = Some(frame);
    }
}

async fn live(args: &TopArgs, node: &NApp, screen: &mut Screen) -> Result<(), Stop> {
    let mut ticks = interval(args.interval);
    let mut before = None;
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                let frame = Frame::take(node, before.as_ref());
                screen.draw(&frame)?;
                before = Some(frame);
            }
            key = screen.key() => match key {
                'q' | '\u{1b}' => return Ok(()),
                _ => {}
            },
        }
    }
}
