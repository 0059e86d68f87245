//! Job stores written by each release open with all their jobs. `programs/write_store.rs` defines the contents.

use std::assert_matches;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result};
use flate2::read::GzDecoder;
use nacp::jobs::JobState;
use nacp::store::JobStore;
use nacp::{HandlerError, JobContext, NApp, Payload, RequestError};
use tempfile::{NamedTempFile, TempPath};
use tokio::sync::watch;

use crate::FIXTURES;

/// A private, unpacked copy of a fixture.
pub(super) struct StoreFile(TempPath);

impl StoreFile {
    pub(super) fn unpack(release: &str, name: &str) -> Result<Self> {
        let fixture = File::open(format!("{FIXTURES}/{release}/{name}.redb.gz"))?;
        let mut file = NamedTempFile::new_in(env!("CARGO_TARGET_TMPDIR"))?;
        io::copy(&mut GzDecoder::new(fixture), &mut file)?;
        Ok(Self(file.into_temp_path()))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// Starts a worker on the file and runs `check`. Dropping the runtime closes the file, as a process exit would.
    fn serve(&self, check: impl AsyncFnOnce(&Apps) -> Result<()>) -> Result<()> {
        let run = async {
            let apps = Apps::start(&self.0).await?;
            check(&apps).await?;
            apps.caller.terminate().await;
            apps.worker.drain(Duration::from_secs(10)).await;
            Ok(())
        };
        let runtime = tokio::runtime::Runtime::new()?;
        runtime.block_on(async { tokio::time::timeout(Duration::from_secs(60), run).await? })
    }
}

#[derive(Clone, Default)]
struct Handler {
    /// The key of each job that started, in order.
    started: Arc<Mutex<Vec<String>>>,
    may_finish: watch::Sender<bool>,
}

impl Handler {
    /// Returns everything that was restored for the job.
    async fn render(self, ctx: JobContext, frames: u32) -> Result<String, HandlerError> {
        let key = ctx.key().unwrap().to_owned();
        self.started.lock().unwrap().push(key);
        ctx.pause_point().await?;
        let mut may_finish = self.may_finish.subscribe();
        tokio::select! {
            _ = may_finish.wait_for(|may| *may) => {}
            why = ctx.interrupted() => return Err(why.into()),
        }
        let done: u32 = ctx.last_checkpoint()?.unwrap_or(0);
        let tenant = ctx.headers().get("tenant").map_or("-", |tenant| tenant);
        Ok(format!("{done}..{frames} {} {tenant}", ctx.caller()))
    }
}

struct Apps {
    worker: NApp,
    caller: NApp,
    handler: Handler,
}

impl Apps {
    async fn start(store: &Path) -> Result<Self> {
        let handler = Handler::default();
        let worker = NApp::builder("worker")
            .listen("127.0.0.1:0")
            .jobs(JobStore::open(store)?)
            .job("render", (handler.clone(), Handler::render))
            .job("serial", (handler.clone(), Handler::render))
            .at_most(1)
            .start()
            .await?;
        let caller = NApp::builder("later").start().await?;
        caller.connect(worker.listen_addrs()[0]).await?;
        Ok(Self {
            worker,
            caller,
            handler,
        })
    }

    async fn join(&self, name: &str, key: &str) -> Result<String, RequestError> {
        self.handler.may_finish.send_replace(true);
        self.caller
            .join("worker", name, key)
            .await?
            .response()
            .await
    }

    async fn run(&self, key: &str, frames: u32) -> Result<String, RequestError> {
        self.handler.may_finish.send_replace(true);
        let request = self.caller.run("worker", "render", &frames).key(key);
        request.await?.response().await
    }

    fn started(&self, keys: &[&str]) -> Vec<String> {
        let mut started = self.handler.started.lock().unwrap().clone();
        started.retain(|key| keys.contains(&key.as_str()));
        started
    }
}

async fn unfinished_jobs_are_listed_in_order_with_their_progress(apps: &Apps) -> Result<()> {
    let jobs = apps.worker.jobs("worker").await?;
    let frame = |progress: &Payload| progress.decode::<u32>().unwrap();
    let listed: Vec<_> = jobs
        .iter()
        .map(|job| {
            (
                job.key.as_deref().unwrap(),
                job.progress.as_ref().map(frame),
            )
        })
        .collect();
    let expected = [
        ("running", Some(5)),
        ("paused", Some(10)),
        ("head", Some(30)),
        ("queued-c", None),
        ("queued-a", None),
        ("queued-b", None),
    ];
    assert_eq!(listed, expected);
    Ok(())
}

async fn a_running_job_resumes_with_its_checkpoint_caller_and_headers(apps: &Apps) -> Result<()> {
    assert_eq!(apps.run("running", 10).await?, "5..10 caller north");
    assert_eq!(apps.started(&["running"]), ["running"]);
    Ok(())
}

async fn a_paused_job_stays_paused_until_resumed(apps: &Apps) -> Result<()> {
    apps.handler.may_finish.send_replace(true);
    let mut job = apps.caller.join("worker", "render", "paused").await?;
    let mut states = job.watch();
    while states.next().await.context("the job was not paused")? != JobState::Paused {}
    job.resume().await?;
    assert_eq!(job.response::<String>().await?, "10..20 caller north");
    Ok(())
}

async fn queued_jobs_start_in_order_of_submission(apps: &Apps) -> Result<()> {
    assert_eq!(apps.join("serial", "head").await?, "30..60 caller north");
    assert_eq!(apps.join("serial", "queued-a").await?, "0..62 caller north");
    assert_eq!(apps.join("serial", "queued-b").await?, "0..63 caller north");
    assert_eq!(apps.join("serial", "queued-c").await?, "0..61 caller north");
    let order = ["head", "queued-c", "queued-a", "queued-b"];
    assert_eq!(apps.started(&order), order);
    Ok(())
}

async fn an_abort_in_progress_is_final(apps: &Apps) -> Result<()> {
    let outcome = apps.join("render", "aborting").await;
    assert_matches!(outcome, Err(RequestError::Aborted(_)));
    assert!(apps.started(&["aborting"]).is_empty());
    Ok(())
}

/// 0.2.0 deletes the record of a job that ended without a result.
async fn failed_and_aborted_jobs_run_again_only_on_request(apps: &Apps) -> Result<()> {
    for key in ["aborted", "failed"] {
        let outcome = apps.join("render", key).await;
        assert_matches!(outcome, Err(RequestError::NotFound(_)));
        assert_eq!(apps.run(key, 8).await?, "0..8 later -");
        assert_eq!(apps.started(&[key]), [key]);
    }
    Ok(())
}

async fn failures_and_aborts_are_retained(apps: &Apps) -> Result<()> {
    let failure = apps.join("render", "failed").await.unwrap_err();
    assert_eq!(failure.remote_error().unwrap(), "out of film");
    let abort = apps.join("render", "aborted").await;
    assert_matches!(abort, Err(RequestError::Aborted(_)));
    assert!(apps.started(&["aborted", "failed"]).is_empty());
    Ok(())
}

async fn a_finished_job_returns_its_result_for_the_same_argument(apps: &Apps) -> Result<()> {
    assert_eq!(apps.join("render", "finished").await?, "70 frames");
    assert_eq!(apps.run("finished", 70).await?, "70 frames");
    let refusal = apps.run("finished", 71).await.unwrap_err();
    assert_eq!(refusal.why(), Some("key-in-use"));
    assert!(apps.started(&["finished"]).is_empty());
    Ok(())
}

/// Runs the checks at the first start on a fixture, which may migrate the file, and at the second.
fn check(release: &str, name: &str) -> Result<()> {
    // Opening a store dominates the run time, so the checks share one. Only the first needs all jobs unfinished.
    let all = async |apps: &Apps| {
        unfinished_jobs_are_listed_in_order_with_their_progress(apps).await?;
        a_running_job_resumes_with_its_checkpoint_caller_and_headers(apps).await?;
        a_paused_job_stays_paused_until_resumed(apps).await?;
        queued_jobs_start_in_order_of_submission(apps).await?;
        an_abort_in_progress_is_final(apps).await?;
        a_finished_job_returns_its_result_for_the_same_argument(apps).await?;
        match release {
            "0.2.0" => failed_and_aborted_jobs_run_again_only_on_request(apps).await,
            _ => failures_and_aborts_are_retained(apps).await,
        }
    };
    StoreFile::unpack(release, name)?.serve(all)?;

    let reopened = StoreFile::unpack(release, name)?;
    reopened.serve(async |_| Ok(()))?;
    reopened.serve(all)
}

test_endings!(v0_2_0, |ending| check("0.2.0", ending));
test_endings!(v0_2_1, |ending| check("0.2.1", ending));
test_endings!(v0_2_2, |ending| check("0.2.2", ending));
test_endings!(v0_2_3, |ending| check("0.2.3", ending));
test_endings!(v0_2_4, |ending| check("0.2.4", ending));
test_endings!(v0_2_5, |ending| check("0.2.5", ending));
test_endings!(v0_2_6, |ending| check("0.2.6", ending));
test_endings!(v0_2_7, |ending| check("0.2.7", ending));
