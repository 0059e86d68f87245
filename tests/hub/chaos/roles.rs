//! The child processes: hubs and workers.

use std::io::stdout;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nacp::hub::HubConfig;
use nacp::store::{JobStore, PostgresStore};
use nacp::{Builder, HandlerError, JobContext, NApp};
use nacp_test_support::chaos::{FOLDER, NAME, write_event};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::history::{BROKEN, Event, Position, SLOW, STEPS, Trail, fails, is_large};
use super::slow_link;
use crate::cluster::{Outcome, secs, within};

pub(super) const HUBS: [&str; 2] = ["hub-a", "hub-b"];

/// The line on a child's standard input that gives it its role.
#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    Worker,
    BrokenWorker,
    SlowWorker,
    FileHub,
    PostgresHub(String),
}

#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub(super) duration: Duration,
    pub(super) submission: Duration,
    pub(super) step: Duration,
    /// Of the workers. It counts the hub's ticks, so a stall of the machine does not end it, unlike the lease of the store.
    pub(super) lease: Duration,
}

impl Pace {
    pub(super) fn from_environment() -> Self {
        match std::env::var("NACP_CHAOS").map(|seconds| secs(seconds.parse().unwrap())) {
            Ok(duration) => Self {
                duration,
                submission: duration / 1000,
                step: duration / 1200,
                lease: secs(16),
            },
            Err(_) => Self {
                duration: Duration::ZERO,
                submission: Duration::from_millis(100),
                step: Duration::from_millis(80),
                lease: secs(1),
            },
        }
    }
}

pub(super) fn builder(name: &str) -> Builder {
    NApp::builder(name).ack_timeout(secs(2))
}

fn address(folder: &Path, name: &str) -> String {
    format!("unix:{}", folder.join(name).display())
}

pub(super) async fn connect(builder: Builder, folder: &Path) -> NApp {
    let app = builder.start().await.unwrap();
    let addresses = HUBS.map(|hub| address(folder, hub)).join(",");
    within(120, app.connect(format!("hub@{addresses}")).keep_trying())
        .await
        .unwrap();
    app
}

/// Runs until it is fenced, or until standard input is closed and it has drained.
#[tokio::test]
#[ignore = "not a test: the entry point of a child process"]
async fn subprocess_main() -> Outcome {
    let (name, folder) = (std::env::var(NAME)?, PathBuf::from(std::env::var(FOLDER)?));
    tracing_subscriber::fmt().with_ansi(false).init();
    let order = serde_json::from_str(&std::io::stdin().lines().next().unwrap()?)?;
    // A read on tokio's blocking pool would keep a fenced hub from exiting.
    let (close, closed) = oneshot::channel();
    std::thread::spawn(move || close.send(std::io::stdin().lines().count()));

    let pace = Pace::from_environment();
    let mut config = HubConfig::new(["work"]);
    config.lease = pace.lease;
    (config.jobs[0].retries, config.jobs[0].retry_delay) = (1, pace.step);
    let hub = builder("hub").listen(address(&folder, &name));
    let app = match order {
        Order::Worker => connect(builder(&name).job("work", work).at_most(6), &folder).await,
        Order::BrokenWorker => {
            let fail = async |_: JobContext, _: usize| Err::<(), _>(HandlerError::failed(BROKEN));
            connect(builder(&name).job("work", fail).at_most(6), &folder).await
        }
        Order::SlowWorker => {
            let relays = slow_link::start(&folder)?;
            connect(builder(&name).job("work", work).at_most(2), &relays).await
        }
        Order::FileHub => {
            hub.hub(JobStore::open(folder.join("jobs.redb"))?, config)
                .start()
                .await?
        }
        Order::PostgresHub(url) => hub.hub(open(&url).await, config).start().await?,
    };
    if HUBS.contains(&&*name) {
        write_event(&Event::Active(name), stdout());
    }
    tokio::select! {
        () = app.fenced() => {}
        _ = closed => drop(app.drain(secs(30)).await),
    }
    Ok(())
}

/// A standby may start while the server is down.
async fn open(url: &str) -> PostgresStore {
    loop {
        match PostgresStore::connect(url).await {
            Ok(store) => return store,
            Err(error) => assert_eq!(
                error.kind,
                nacp::store::ConnectStoreErrorKind::Unavailable,
                "{error}"
            ),
        }
        sleep(Duration::from_millis(100)).await;
    }
}

async fn work(ctx: JobContext, job: usize) -> Result<Trail, HandlerError> {
    let mut at = Position {
        job,
        attempt: ctx.attempt(),
        worker: ctx.napp().app_id().as_str().to_owned(),
        trail: ctx.last_checkpoint()?.unwrap_or_default(),
    };
    write_event(&Event::Started(at.clone()), stdout());
    while at.trail.len() < STEPS {
        ctx.check()?;
        // An attempt that is superseded during this step still tries to checkpoint.
        sleep(Pace::from_environment().step).await;
        at.trail.push(at.attempt);
        ctx.checkpoint(&at.trail).await?;
        write_event(&Event::Checkpointed(at.clone()), stdout());
    }
    if at.worker == SLOW && is_large(job) {
        // The result waits behind it.
        ctx.progress(&"x".repeat(slow_link::bytes_in(Pace::from_environment().lease * 3 / 2)))?;
    }
    at.trail.push(at.attempt);
    if fails(job) {
        return Err(HandlerError::failed(format!("{:?}", at.trail)));
    }
    Ok(at.trail)
}
