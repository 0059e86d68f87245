//! Hub stores written by each release open with all their jobs. `programs/write_hub.rs` defines the contents.

use std::assert_matches;
use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Error, Result};
use nacp::hub::{AttemptEnd, HubConfig, JobQuery, JobRecord};
use nacp::jobs::Signal;
use nacp::store::{JobStorage as _, JobStore};
use nacp::{Builder, HandlerError, JobContext, NApp, RequestError};
#[cfg(target_os = "linux")]
use nacp_test_support::postgres::Server;
use tokio::runtime::Runtime;
use tokio::time::timeout;

#[cfg(target_os = "linux")]
use super::FIXTURES;
use super::store::StoreFile;

mod archive;
mod controls;
mod empty;
mod plans;
mod reserved;

pub(crate) const CENTURY: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
/// Ten centuries after 1970, in milliseconds.
const FAR: u64 = 10_000 * CENTURY.as_secs();

/// Returns everything that was restored for the job.
async fn render(ctx: JobContext, frames: u32) -> Result<String, HandlerError> {
    let done: u32 = ctx.last_checkpoint()?.unwrap_or(0);
    let (attempt, tenant) = (ctx.attempt(), &ctx.headers()["tenant"]);
    Ok(format!("{done}..{frames} attempt {attempt} {tenant}"))
}

struct Apps {
    hub: NApp,
    caller: NApp,
}

impl Apps {
    async fn start(store: &Store, mut config: HubConfig) -> Result<Self> {
        (config.keep_results, config.lease) = (CENTURY, Duration::from_secs(3600));
        let builder = NApp::builder("hub").listen("127.0.0.1:0");
        let hub = store.attach(builder, config).await?.start().await?;
        let caller = NApp::builder("caller").start().await?;
        caller.connect(hub.listen_addrs()[0]).await?;
        Ok(Self { hub, caller })
    }

    /// Starts a worker with the recorded worker's name, so that the hub learns at once that its attempts are lost.
    async fn worker(&self) -> Result<NApp> {
        let builder = NApp::builder("worker").job("render", render);
        let worker = builder.job("retried", render).start().await?;
        worker.connect(self.hub.listen_addrs()[0]).await?;
        Ok(worker)
    }

    async fn history(&self) -> Result<Vec<JobRecord>> {
        let query = JobQuery::default();
        Ok(self.caller.job_history("hub", &query).await?.jobs)
    }

    /// Returns each job's key without a tick's date, and its argument, stage, priority, batches and concurrency key.
    async fn summaries(&self) -> Result<Vec<String>> {
        let page = self.caller.job_results("hub", &JobQuery::default()).await?;
        let mut listed = Vec::new();
        for job in page.jobs {
            let argument: u32 = job.argument.context("no argument")?.decode()?;
            let job = job.record;
            let key = job
                .key
                .as_ref()
                .and_then(|key| key.split('@').next())
                .context("no key")?;
            let (stage, priority, batches) = (job.stage, job.priority, job.batches.join("+"));
            let tenant = job.concurrency_key.as_deref().unwrap_or("-");
            listed.push(format!(
                "{key} {argument} {stage} {priority} {batches} {tenant}"
            ));
        }
        Ok(listed)
    }

    async fn record(&self, key: &str) -> Result<JobRecord> {
        let mut history = self.history().await?.into_iter();
        let record = history.find(|job| job.key.as_deref() == Some(key));
        record.with_context(|| format!("the job {key} is missing"))
    }

    async fn join(&self, name: &str, key: &str) -> Result<String, RequestError> {
        self.caller.join("hub", name, key).await?.response().await
    }

    async fn run(&self, key: &str, frames: u32) -> Result<String, RequestError> {
        let request = self.caller.run("hub", "render", &frames).key(key);
        request.await?.response().await
    }
}

async fn every_job_is_listed(apps: &Apps, abort_error: &str) -> Result<()> {
    let history = apps.history().await?;
    let listed: Vec<_> = history
        .iter()
        .map(|job| {
            let ends: Vec<_> = job.attempts.iter().map(|attempt| attempt.end).collect();
            let (key, error) = (job.key.as_deref().unwrap(), job.error.as_deref());
            (key, job.stage.as_str(), job.place, ends, error)
        })
        .collect();
    let [succeeded, failed, aborted] = [
        AttemptEnd::Succeeded,
        AttemptEnd::Failed,
        AttemptEnd::Aborted,
    ]
    .map(|end| vec![Some(end)]);
    let expected = [
        ("queued-b", "queued", Some(3), vec![], None),
        ("queued-a", "queued", Some(2), vec![], None),
        ("queued-c", "queued", Some(1), vec![], None),
        ("paused", "paused", None, vec![None], None),
        ("running", "running", None, vec![None], None),
        ("delayed", "delayed", None, failed.clone(), None),
        ("aborted", "aborted", None, aborted, Some(abort_error)),
        ("failed", "failed", None, failed, Some("out of film")),
        ("succeeded", "succeeded", None, succeeded, None),
    ];
    assert_eq!(listed, expected);

    for job in &history {
        assert_eq!(job.from.as_ref(), Some(apps.caller.app_id()));
    }
    for job in history.iter().filter(|job| !job.attempts.is_empty()) {
        let log = apps.caller.job_log("hub", job, 0).await?;
        assert_eq!(log.text, format!("log of {}\n", job.key.as_ref().unwrap()));
    }
    let progress = apps.record("running").await?.progress;
    assert_eq!(progress.context("no progress")?.decode::<u32>()?, 25);
    Ok(())
}

async fn outcomes_are_retained(apps: &Apps) -> Result<()> {
    assert_eq!(apps.run("succeeded", 10).await?, "10 frames");
    let refusal = apps.run("succeeded", 11).await.unwrap_err();
    assert_eq!(refusal.why(), Some("key-in-use"));
    let failure = apps.join("render", "failed").await.unwrap_err();
    assert_eq!(failure.remote_error().unwrap(), "out of film");
    let abort = apps.join("render", "aborted").await;
    assert_matches!(abort, Err(RequestError::Aborted(_)));
    Ok(())
}

async fn every_job_continues(apps: &Apps) -> Result<()> {
    let caller = &apps.caller;
    for key in ["failed", "aborted"] {
        let job = apps.record(key).await?;
        caller.retry_job("hub", &job, false).await?;
    }
    let worker = apps.worker().await?;
    for (name, key, result) in [
        ("render", "failed", "10..20 attempt 2 north"),
        ("render", "aborted", "15..30 attempt 2 north"),
        ("retried", "delayed", "20..40 attempt 2 north"),
        ("render", "running", "25..50 attempt 2 north"),
        ("render", "queued-c", "0..71 attempt 1 north"),
        ("render", "queued-a", "0..72 attempt 1 north"),
        ("render", "queued-b", "0..73 attempt 1 north"),
    ] {
        assert_eq!(apps.join(name, key).await?, result);
    }
    let paused = apps.record("paused").await?;
    assert_eq!(paused.stage.as_str(), "paused");
    caller.steer("hub", &paused.id, Signal::Resume).await?;
    let result = apps.join("render", "paused").await?;
    assert_eq!(result, "30..60 attempt 2 north");
    worker.terminate().await;
    Ok(())
}

/// A stored delay is cut to `retry_delay`.
fn config(retry_delay: Duration) -> HubConfig {
    let mut config = HubConfig::new(["render", "retried"]);
    (config.jobs[1].retries, config.jobs[1].retry_delay) = (1, retry_delay);
    config
}

/// A private copy of a fixture.
pub(crate) enum Store {
    File(StoreFile),
    #[cfg(target_os = "linux")]
    Database(Server),
}

impl Store {
    pub(crate) fn file(release: &str, name: &str) -> Result<Self> {
        StoreFile::unpack(release, name).map(Self::File)
    }

    #[cfg(target_os = "linux")]
    pub(crate) fn database(release: &str, name: &str) -> Result<Self> {
        let path = format!("{FIXTURES}/{release}/{name}.sql");
        let dump = match fs::File::open(format!("{path}.gz")) {
            Ok(file) => std::io::read_to_string(flate2::read::GzDecoder::new(file))?,
            Err(_) => fs::read_to_string(path)?,
        };
        let server = Runtime::new()?.block_on(Server::new());
        // A dump can be too long for a command line.
        let script = format!("\\set ON_ERROR_STOP on\nSET ROLE nacp;\n{dump}");
        server.write("dump.sql", &script);
        server.sql("\\i dump.sql");
        Ok(Self::Database(server))
    }

    /// Returns the values whose keys have this prefix, and leaves the store as it is.
    fn values(&self, prefix: &[u8]) -> Result<Vec<Vec<u8>>> {
        match self {
            Self::File(file) => {
                // Opening the file itself would repair it before a hub does.
                let folder = tempfile::tempdir()?;
                let copy = folder.path().join("copy.redb");
                fs::copy(file.path(), &copy)?;
                let entries =
                    Runtime::new()?.block_on(async { JobStore::open(copy)?.load().await });
                let mut entries = entries.map_err(Error::from_boxed)?;
                entries.retain(|(key, _)| key.starts_with(prefix));
                Ok(entries.into_iter().map(|(_, value)| value).collect())
            }
            #[cfg(target_os = "linux")]
            Self::Database(server) => {
                let rows = server.sql(&format!(
                    "SELECT encode(value, 'hex') FROM nacp_entries WHERE encode(key, 'hex') LIKE '{}%'",
                    hex::encode(prefix)
                ));
                rows.lines().map(|row| Ok(hex::decode(row)?)).collect()
            }
        }
    }

    fn format(&self) -> Result<u64> {
        let meta = self.values(b"HM")?.pop().context("not a hub's store")?;
        let meta: serde_json::Value = ciborium::from_reader(meta.as_slice())?;
        meta["format"].as_u64().context("no format")
    }

    /// Makes the app a hub on this store.
    #[cfg_attr(
        not(target_os = "linux"),
        expect(clippy::unused_async, reason = "only PostgreSQL awaits")
    )]
    pub(crate) async fn attach(&self, builder: Builder, config: HubConfig) -> Result<Builder> {
        Ok(match self {
            Self::File(file) => builder.hub(JobStore::open(file.path())?, config),
            #[cfg(target_os = "linux")]
            Self::Database(server) => {
                let store = nacp::store::PostgresStore::connect(&server.url()).await?;
                builder.hub(store, config)
            }
        })
    }

    /// Runs `check` at a new hub. Dropping the runtime closes the store, as a process exit would.
    fn serve(&self, config: HubConfig, check: impl AsyncFnOnce(&Apps) -> Result<()>) -> Result<()> {
        Runtime::new()?.block_on(async {
            let apps = Apps::start(self, config).await?;
            timeout(Duration::from_secs(60), check(&apps)).await??;
            apps.caller.terminate().await;
            apps.hub.terminate().await;
            Ok(())
        })
    }
}

/// Checks a fixture in which the abort reached the handler while it was sending its part. The writer leaves that to chance.
fn check(store: &Store) -> Result<()> {
    check_with(store, "undelivered: discarded")
}

/// Checks a fixture in which the abort reached the handler after that.
fn check_waiting(store: &Store) -> Result<()> {
    check_with(store, "told to end")
}

/// Starts three hubs in turn. The first may migrate the store.
fn check_with(store: &Store, abort_error: &str) -> Result<()> {
    let nothing_has_changed = async |apps: &Apps| {
        every_job_is_listed(apps, abort_error).await?;
        outcomes_are_retained(apps).await
    };
    store.serve(config(CENTURY), nothing_has_changed)?;
    store.serve(config(CENTURY), nothing_has_changed)?;
    store.serve(config(Duration::from_millis(1)), every_job_continues)
}

test_hub!(v0_2_1, "0.2.1", "hub", check);
test_hub!(v0_2_2, "0.2.2", "hub", check);
test_hub!(v0_2_3, "0.2.3", "hub", check);
test_hub!(v0_2_4, "0.2.4", "hub", check);
test_hub!(v0_2_5, "0.2.5", "hub", killed: check_waiting, drained: check_waiting, database: check);
test_hub!(v0_2_6, "0.2.6", "hub", killed: check_waiting, drained: check, database: check);
test_hub!(v0_2_7, "0.2.7", "hub", check);
