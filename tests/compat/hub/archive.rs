//! Format 5: the jobs `moved`, `failed`, `aborted` and `succeeded` are archived, and `retried` was. `programs/write_archive.rs`
//! defines the contents.

use std::assert_matches;
use std::time::Duration;

use anyhow::Result;
use nacp::auth::{Admission, Applicant};
use nacp::hub::{AttemptEnd, HubConfig, JobOptions, JobQuery};
use nacp::{NApp, RequestError};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::{Apps, CENTURY, Store};

async fn every_job_is_listed(apps: &Apps) -> Result<()> {
    let expected = [
        "moved 10 succeeded 3 june -",
        "failed 20 failed 0 june -",
        "aborted 30 aborted 0 may -",
        "retried 40 queued 0 july -",
        "succeeded 50 succeeded -1 june north",
        "recent 60 succeeded 0 june -",
        "queued 70 queued 0  -",
    ];
    assert_eq!(apps.summaries().await?, expected);
    Ok(())
}

async fn batches_keep_their_counts(apps: &Apps) -> Result<()> {
    let batches = apps.caller.batches("hub", None).await?;
    let listed = batches.iter().map(|batch| {
        let finished = [batch.succeeded, batch.failed, batch.aborted, batch.lost];
        (&*batch.name, batch.unfinished(), finished)
    });
    let expected = [
        ("july", 1, [0, 0, 0, 0]),
        ("may", 0, [0, 0, 1, 0]),
        ("june", 0, [3, 1, 0, 0]),
    ];
    assert_eq!(Vec::from_iter(listed), expected);
    Ok(())
}

async fn outcomes_are_found_by_key(apps: &Apps) -> Result<()> {
    for (key, frames) in [("moved", 10), ("succeeded", 50), ("recent", 60)] {
        assert_eq!(apps.run(key, frames).await?, format!("{frames} frames"));
    }
    let refusal = apps.run("succeeded", 51).await.unwrap_err();
    assert_eq!(refusal.why(), Some("key-in-use"));
    let failure = apps.join("render", "failed").await.unwrap_err();
    assert_eq!(failure.remote_error().unwrap(), "out of film");
    let abort = apps.join("render", "aborted").await;
    assert_matches!(abort, Err(RequestError::Aborted(_)));
    Ok(())
}

async fn jobs_keep_their_attempts_and_logs(apps: &Apps) -> Result<()> {
    for (key, end, log) in [
        ("moved", AttemptEnd::Succeeded, "frame 5\n"),
        ("failed", AttemptEnd::Failed, "frame 10\n"),
        ("retried", AttemptEnd::Failed, "frame 20\n"),
        ("succeeded", AttemptEnd::Succeeded, "frame 25\n"),
        ("recent", AttemptEnd::Succeeded, "frame 30\n"),
    ] {
        let job = apps.record(key).await?;
        let ends = job.attempts.iter().map(|attempt| attempt.end);
        assert_eq!(Vec::from_iter(ends), [Some(end)], "{key}");
        assert_eq!(apps.caller.job_log("hub", &job, 0).await?.text, log);
    }
    Ok(())
}

async fn nothing_has_changed(apps: &Apps) -> Result<()> {
    batches_keep_their_counts(apps).await?;
    outcomes_are_found_by_key(apps).await?;
    every_job_is_listed(apps).await?;
    jobs_keep_their_attempts_and_logs(apps).await
}

async fn every_job_continues(apps: &Apps) -> Result<()> {
    for key in ["failed", "aborted"] {
        let job = apps.record(key).await?;
        apps.caller.retry_job("hub", &job, false).await?;
    }
    let worker = apps.worker().await?;
    for (key, result) in [
        ("failed", "10..20 attempt 2 north"),
        ("aborted", "0..30 attempt 1 north"),
        ("retried", "20..40 attempt 2 north"),
        ("queued", "0..70 attempt 1 north"),
    ] {
        assert_eq!(apps.join("render", key).await?, result);
    }
    worker.terminate().await;
    Ok(())
}

/// At a hub with a policy, each app is another user. The stored keys were shared.
async fn another_user_finds_an_outcome_only_by_its_key(store: &Store) -> Result<()> {
    let mut config = HubConfig::new(["render"]);
    config.keep_results = CENTURY;
    let builder = NApp::builder("hub").listen("127.0.0.1:0");
    let builder = builder.policy_with(async |_: Applicant| Admission::admit());
    let hub = store.attach(builder, config).await?.start().await?;
    let mut june = JobQuery::default();
    june.batch = Some("june".to_owned());
    for (id, expected) in [
        ("other", &[][..]),
        ("caller", &["moved", "failed", "succeeded", "recent"]),
    ] {
        let app = NApp::builder(id).start().await?;
        app.connect(hub.listen_addrs()[0]).await?;
        let mut jobs = app.submitter("hub", "render", JobOptions::default());
        jobs.push(Some("moved"), &10).await?;
        jobs.push(Some("succeeded"), &50).await?;
        let report = jobs.flush().await?;
        assert_eq!((report.created, report.existing), (0, 2), "{id}");
        let mut job = app.run("hub", "render", &50).key("succeeded").await?;
        assert_eq!(job.response::<String>().await?, "50 frames");
        let listed = app.job_results("hub", &june).await?.jobs.into_iter();
        let keys = Vec::from_iter(listed.map(|job| job.record.key.unwrap()));
        assert_eq!(keys, expected);
        app.terminate().await;
    }
    hub.terminate().await;
    Ok(())
}

/// Returns the number of jobs in each segment. Its entry has two bytes of CBOR, and then one bit for each of 1024 stubs.
fn archived(store: &Store) -> Result<Vec<u32>> {
    let count = |entry: Vec<u8>| entry[2..130].iter().map(|bits| bits.count_ones()).sum();
    Ok(store.values(b"HNM")?.into_iter().map(count).collect())
}

/// Starts three hubs in turn. The first may migrate the store.
fn check(store: &Store) -> Result<()> {
    assert_eq!(store.format()?, 5);
    assert_eq!(archived(store)?, [4]);
    assert_eq!(store.values(b"HT")?.len(), 1, "the record of `moved`");
    store.serve(HubConfig::new(["render"]), nothing_has_changed)?;
    let users = another_user_finds_an_outcome_only_by_its_key(store);
    Runtime::new()?.block_on(async { timeout(Duration::from_secs(60), users).await? })?;
    store.serve(HubConfig::new(["render"]), async |apps| {
        nothing_has_changed(apps).await?;
        every_job_continues(apps).await
    })?;
    // A hub drops a segment or a stub that it cannot read, and gives the same answers from the records.
    assert_eq!(archived(store)?, [2]);
    Ok(())
}

test_hub!(v0_2_3, "0.2.3", "archive", check);
test_hub!(v0_2_4, "0.2.4", "archive", check);
test_hub!(v0_2_5, "0.2.5", "archive", check);
test_hub!(v0_2_6, "0.2.6", "archive", check);
test_hub!(v0_2_7, "0.2.7", "archive", check);
