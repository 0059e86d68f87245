//! Benchmarks a running app.

mod compare;
mod load;
mod measure;
mod result;

use std::sync::Arc;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use nacp::proto::AppId;
use tokio::time::timeout_at;

use crate::args::BenchArgs;
use crate::dial::{Plan, Session};
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::{Notes, Output};

use load::Load;
use measure::Measure;
use result::Measured;

pub(crate) async fn run(
    args: BenchArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let before = args.compare.as_deref().map(compare::read).transpose()?;
    let plan = Plan::new(&args.dial, args.target.as_ref())?;
    let session = Session::start(&plan, |b| b.heartbeat_interval(None)).await?;
    let ended = measure(&args, &plan, &session, interrupt, output.notes()).await;
    session.close(interrupt).await;
    let (measured, is_whole) = ended?;
    for line in measured.lines() {
        output.human(line)?;
    }
    measured.rows(output)?;
    let failure = if is_whole {
        if let Some(path) = &args.save {
            compare::write(path, &measured)?;
        }
        before.and_then(|before| compare::compare(&before, &measured, args.max_regress))
    } else {
        Some(Failure::interrupted("bench"))
    };
    output.document("bench", &measured, failure.as_ref())?;
    match failure {
        Some(failure) => Err(Stop::Told(failure)),
        None => Ok(()),
    }
}

/// What was measured, and whether for as long as was asked for.
async fn measure(
    args: &BenchArgs,
    plan: &Plan,
    session: &Session,
    interrupt: &Interrupt,
    notes: Notes,
) -> Result<(Measured, bool), Failure> {
    let (peer, load) = interrupt
        .guard("bench", prepare(args, plan, session))
        .await?;
    let load = Arc::new(load);
    let bar = progress(args, notes);
    let measure = Measure {
        duration: args.duration,
        concurrency: args.concurrency.unwrap_or_else(|| load.concurrency()),
        rate: args.rate,
        limit: plan.timeout,
        bar: &bar,
    };
    let taken = measure.run(&load, interrupt).await?;
    bar.finish_and_clear();
    if taken.latency.summary().is_none() {
        return Err(Failure::interrupted("bench"));
    }
    let measured = Measured::new(args, &measure, &load, &peer, &taken);
    Ok((measured, taken.is_whole))
}

async fn prepare(
    args: &BenchArgs,
    plan: &Plan,
    session: &Session,
) -> Result<(AppId, Load), Failure> {
    let peer = session.connect(plan.deadline()).await?;
    let load = timeout_at(plan.deadline(), Load::new(args, &session.node, &peer)).await;
    let late = |_| Failure::timed_out("bench", "timed out starting the benchmark");
    Ok((peer, load.map_err(late)??))
}

/// A bar on a terminal; nothing in a pipe.
fn progress(args: &BenchArgs, notes: Notes) -> ProgressBar {
    let length = u64::try_from(args.duration.as_millis()).unwrap_or(u64::MAX);
    let bar = ProgressBar::new(length);
    if !notes.has_progress() {
        bar.set_draw_target(ProgressDrawTarget::hidden());
    }
    if let Ok(style) = ProgressStyle::with_template("{bar:40} {msg}") {
        bar.set_style(style);
    }
    bar
}
