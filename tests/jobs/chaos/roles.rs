//! The child processes: a gateway, workers and callers.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nacp::store::JobStore;
use nacp::{Builder, HandlerError, Job, JobContext, NApp, RequestError};
use nacp_test_support::chaos::{FOLDER, NAME, write_event};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::history::{Event, Id, Kind, Run, SLOTS, STEPS, Step, Verdict, WORKERS};
use crate::cluster::{Outcome, secs};

pub(super) const FAILOVER_DELAY: Duration = secs(3);
const STEP: Duration = Duration::from_millis(200);

/// A line on a caller's standard input.
#[derive(Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) id: Id,
    /// Whether an earlier process of this caller saw the job accepted.
    pub(super) is_accepted: bool,
}

/// The map is encoded in a different order each time.
type Argument = (Id, HashMap<u8, u8>);

pub(super) fn builder(name: &str) -> Builder {
    // Short enough to detect a stopped process within one fault.
    NApp::builder(name)
        .ack_timeout(secs(2))
        .heartbeat_interval(Some(secs(1)))
}

fn address(folder: &Path, name: &str) -> String {
    format!("unix:{}", folder.join(name).display())
}

pub(super) fn connect(app: &NApp, folder: &Path, name: &str) {
    let connect = app
        .connect(format!("{name}@{}", address(folder, name)))
        .keep_trying();
    tokio::spawn(connect.into_future());
}

fn log(id: Id, step: Step) {
    write_event(&Event::Job(id, step), std::io::stdout());
}

/// Runs until standard input is closed, and then drains.
#[tokio::test]
#[ignore = "not a test: the entry point of a child process"]
async fn subprocess_main() -> Outcome {
    let (name, folder) = (std::env::var(NAME)?, PathBuf::from(std::env::var(FOLDER)?));
    tracing_subscriber::fmt().with_ansi(false).init();
    // With a handler, exceeding the file size limit fails the write instead of ending the process.
    let _handler = signal(SignalKind::from_raw(Signal::XFSZ.as_raw()))?;
    let builder = builder(&name).listen(address(&folder, &name));
    let builder = if name == "gateway" {
        builder.gateway()
    } else if WORKERS.contains(&&*name) {
        builder
            .jobs(JobStore::open(folder.join(format!("{name}.jobs")))?)
            .keep_results(secs(86_400))
            .job("work", work)
            .at_most(SLOTS)
            .job("probe", async |_: JobContext, (): ()| {
                Ok::<_, HandlerError>(())
            })
    } else {
        builder.failover_delay(FAILOVER_DELAY)
    };
    let app = builder.start().await?;
    match &*name {
        "gateway" => {}
        "direct" => WORKERS
            .iter()
            .for_each(|worker| connect(&app, &folder, worker)),
        _ => connect(&app, &folder, "gateway"),
    }
    let mut orders = BufReader::new(tokio::io::stdin()).lines();
    while let Some(order) = orders.next_line().await? {
        tokio::spawn(call(app.clone(), serde_json::from_str(&order)?));
    }
    app.drain(STEP).await;
    Ok(())
}

struct LogStop(Id, Run);

impl Drop for LogStop {
    fn drop(&mut self) {
        log(self.0, Step::Stopped(self.1.clone()));
    }
}

async fn work(ctx: JobContext, (id, _): Argument) -> Result<Run, HandlerError> {
    ctx.check()?;
    let run = Run {
        worker: ctx.napp().app_id().as_str().to_owned(),
        pid: std::process::id(),
    };
    let checkpoint = ctx.last_checkpoint()?.unwrap_or(0);
    log(
        id,
        Step::Started {
            run: run.clone(),
            checkpoint,
        },
    );
    let _stop = LogStop(id, run.clone());
    for step in checkpoint..STEPS {
        tokio::select! {
            reason = ctx.interrupted() => return Err(reason.into()),
            () = sleep(STEP) => {}
        }
        if id.kind() == Kind::Streaming {
            ctx.part(&step).await?;
        }
        let checkpoint = step + 1;
        if id.kind() != Kind::Once && checkpoint % 3 == 1 {
            ctx.checkpoint(&checkpoint).await?;
            log(
                id,
                Step::Checkpointed {
                    run: run.clone(),
                    checkpoint,
                },
            );
        }
    }
    if id.kind() == Kind::Aborted {
        return Err(ctx.interrupted().await.into());
    }
    log(id, Step::Completed(run.clone()));
    if id.kind() == Kind::Failing {
        return Err(HandlerError::failed(serde_json::to_string(&run)?));
    }
    Ok(run)
}

async fn call(app: NApp, order: Order) {
    loop {
        log(order.id, Step::Submitted);
        let response = async { follow(order.id, submit(&app, &order).await?).await }.await;
        if order.id.worker().is_none() || !response.as_ref().is_err_and(is_unavailable) {
            return log(order.id, Step::Reported(verdict(response)));
        }
        log(order.id, Step::Refused);
        sleep(STEP).await;
    }
}

/// Returns whether the worker could not take the request, so that the application may send it again.
pub(super) fn is_unavailable(error: &RequestError) -> bool {
    let payload = error
        .rejection()
        .and_then(|rejection| rejection.payload.decode::<serde_json::Value>().ok());
    matches!(error, RequestError::UnknownApp(_))
        || payload.is_some_and(|payload| payload["isUnavailable"] == true)
}

async fn submit(app: &NApp, &Order { id, is_accepted }: &Order) -> Result<Job, RequestError> {
    let argument: Argument = (id, (0..16).zip(0..16).collect());
    match id.worker() {
        // An explicit run would rightly restart a job whose failure or abort the previous process had acknowledged.
        Some(worker) if is_accepted && id.kind() != Kind::Streaming => {
            app.join(worker, "work", id.key()).await
        }
        Some(worker) => app.run(worker, "work", &argument).key(id.key()).await,
        None if id.kind() == Kind::Once => app.run_any::<Run>("work", &argument).start(),
        None => app.run_any::<Run>("work", &argument).key(id.key()).start(),
    }
}

async fn follow(id: Id, mut job: Job) -> Result<Run, RequestError> {
    if id.kind() != Kind::Once && job.accepted().await.is_ok() {
        log(id, Step::Accepted);
        if id.kind() == Kind::Aborted {
            sleep(3 * STEP).await;
            job.abort().await.unwrap();
            log(id, Step::AbortConfirmed);
        }
    }
    while let Some(item) = job.next().await {
        log(
            id,
            Step::Part {
                value: item.decode()?,
                number: item.part_number,
                missed: item.missed,
                is_repeat: item.is_repeat,
            },
        );
    }
    job.response().await
}

pub(super) fn verdict(response: Result<Run, RequestError>) -> Verdict {
    match response {
        Ok(run) => Verdict::Succeeded(run),
        Err(RequestError::Aborted(_)) => Verdict::Aborted,
        Err(RequestError::Gone(_)) => Verdict::Lost,
        Err(error) => error
            .remote_error()
            .and_then(|text| serde_json::from_str(&text).ok())
            .map_or_else(|| Verdict::Unexpected(error.to_string()), Verdict::Failed),
    }
}
