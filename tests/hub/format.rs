//! A store with a job in every stage opens whole, as written now and as recorded in each format.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use flate2::read::GzDecoder;
use nacp::{
    Allowed, AttemptEnd, Grants, Headers, HubStorage as _, JobStage, JobStorage, JobStore, Signal,
};
use tempfile::TempDir;

use crate::cluster::{Cluster, Outcome, join, pass, result, secs, send, submit, within};

#[tokio::test(start_paused = true)]
async fn a_store_in_format_1_opens_whole() -> Outcome {
    let folder = TempDir::new()?;
    let path = folder.path().join("jobs.redb");
    let fixture = File::open("tests/compat/store/hub-1.redb.gz")?;
    io::copy(&mut GzDecoder::new(fixture), &mut File::create(&path)?)?;
    Cluster::test(false, async |cluster| check(cluster, &path).await).await
}

/// Also copies the store to `NACP_RECORD`, if that is set.
#[tokio::test(start_paused = true)]
async fn a_store_in_the_current_format_opens_whole() -> Outcome {
    let folder = TempDir::new()?;
    let path = folder.path().join("jobs.redb");
    Cluster::test(false, async |cluster| record(cluster, &path).await).await?;
    if let Some(fixture) = std::env::var_os("NACP_RECORD") {
        fs::copy(&path, fixture)?;
    }
    Cluster::test(false, async |cluster| check(cluster, &path).await).await
}

fn configure(cluster: &mut Cluster) {
    cluster.grants = Grants::new(Allowed::everything().private_keys());
    cluster.config.jobs[0].retries = 1;
    cluster.config.jobs[0].retry_delay = secs(100);
}

async fn fill(storage: impl JobStorage, entries: nacp::Entries) {
    let changes = entries.into_iter().map(|(key, value)| (key, Some(value)));
    storage.write(changes.collect()).await.unwrap();
}

async fn record(cluster: &mut Cluster, path: &Path) -> Outcome {
    configure(cluster);
    let caller = cluster.start().await;
    cluster.worker("a").await;
    let mut running = None;
    for (checkpoint, key) in (1..).zip(["succeeded", "failed", "aborted", "delayed", "running"]) {
        let job = submit(&caller, key).await;
        let attempt = cluster.attempt(1).await;
        attempt.progress(&checkpoint)?;
        attempt.log(key);
        attempt.checkpoint(&checkpoint).await?;
        match key {
            "succeeded" => attempt.succeed("done"),
            "failed" => {
                attempt.fail("first");
                cluster.attempt(126).await.fail("second");
            }
            "aborted" => tokio::join!(job.abort(), attempt.stop()).0?,
            "delayed" => attempt.fail("first"),
            _ => running = Some(attempt),
        }
    }
    submit(&caller, "paused").await.pause().await?;
    let headers = Headers::from([("tenant".to_owned(), "7".to_owned())]);
    let _queued = caller
        .run("hub", "work", "queued")
        .key("queued")
        .headers(headers)
        .await?;
    pass(10).await;
    assert_eq!(cluster.record("delayed").await.stage, JobStage::Delayed);
    cluster.crash("hub").await;
    drop(running);
    let entries = cluster
        .database
        .open()
        .scan(Vec::new()..vec![255], usize::MAX)
        .await;
    fill(JobStore::open(path)?, entries.unwrap()).await;
    Ok(())
}

async fn check(cluster: &mut Cluster, path: &Path) -> Outcome {
    configure(cluster);
    fill(
        cluster.database.open(),
        JobStore::open(path)?.load().await.unwrap(),
    )
    .await;
    let caller = cluster.start().await;
    // The stage of the delayed job depends on the age of the recording.
    for key in [
        "succeeded",
        "failed",
        "aborted",
        "running",
        "paused",
        "queued",
    ] {
        assert_eq!(cluster.record(key).await.stage.as_str(), key);
    }
    assert_eq!(result(send(&caller, "succeeded").await).await?, "done");
    assert_eq!(
        join(&caller, "failed")
            .await
            .unwrap_err()
            .remote_error()
            .unwrap(),
        "second"
    );
    assert_eq!(cluster.ends("failed").await, [AttemptEnd::Failed; 2]);
    assert_fails!(join(&caller, "aborted").await, Aborted);
    assert_fails!(
        join(&cluster.caller("second").await, "succeeded").await,
        NotFound
    );
    let running = cluster.record("running").await;
    assert_eq!(caller.job_log("hub", &running, 0).await?.text, "running");
    assert_eq!(running.progress.unwrap().decode::<u32>()?, 5);

    caller
        .retry_job("hub", &cluster.record("failed").await, false)
        .await?;
    within(
        1,
        caller.steer("hub", &cluster.record("paused").await.id, Signal::Resume),
    )
    .await?;
    caller.enqueue("hub", "work", "new", "new").await?;
    cluster.worker_with("b", |builder| builder.at_most(6)).await;
    let mut attempts = BTreeMap::new();
    for _ in 0..6 {
        let attempt = cluster.attempt(300).await;
        attempts.insert(attempt.argument.clone(), attempt);
    }
    let origins: Vec<_> = attempts
        .iter()
        .map(|(key, attempt)| (key.as_str(), attempt.origin()))
        .collect();
    assert_eq!(
        origins,
        [
            ("delayed", (2, Some(4))),
            ("failed", (3, Some(2))),
            ("new", (1, None)),
            ("paused", (1, None)),
            ("queued", (1, None)),
            ("running", (2, Some(5)))
        ]
    );
    assert_eq!(attempts["queued"].headers()["tenant"], "7");
    // Its one retry was used before the recording.
    attempts.remove("delayed").unwrap().fail("second");
    assert_fails!(join(&caller, "delayed").await, Failed);
    Ok(())
}
