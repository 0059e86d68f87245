//! A store with a job in every stage opens whole, as written now and as recorded in each format.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use flate2::read::GzDecoder;
use nacp::hub::{
    AttemptEnd, BulkAction, HubConfig, HubJob, HubSchedule, JobOptions, JobQuery, JobSelection,
    JobStage, Recurrence,
};
use nacp::jobs::Signal;
use nacp::store::{HubStorage as _, JobStorage, JobStore};
use nacp::{Headers, NApp};
use tempfile::TempDir;

use crate::archive::archive;
use crate::cluster::{
    Cluster, Outcome, add, apply_to_all, join, kind, pass, result, secs, send, submit, within,
};
use crate::database::Mode;
use crate::relocation::{check_scattered, scatter};

#[tokio::test(start_paused = true)]
async fn a_store_in_format_1_opens_whole() -> Outcome {
    let (_folder, path) = unpack("1")?;
    Cluster::test(false, async |cluster| check(cluster, &path).await).await
}

#[tokio::test(start_paused = true)]
async fn a_full_store_gives_its_results_and_is_raised_once_deleting_has_made_room() -> Outcome {
    let (_folder, path) = unpack("1")?;
    Cluster::test(false, async |cluster| {
        configure(cluster);
        let entries = JobStore::open(&path)?.load().await.unwrap();
        fill(cluster.database.open(), entries).await;
        cluster.database.set(Mode::Holds(cluster.database.bytes()));
        let caller = cluster.start().await;
        assert_eq!(result(send(&caller, "succeeded").await).await?, "done");
        assert_eq!(cluster.format(), 1);
        assert_eq!(apply_to_all(&caller, BulkAction::Delete).await, [3, 0]);
        pass(60).await;
        assert_eq!(cluster.format(), 7);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn a_file_opens_again_if_its_first_entry_is_no_job() -> Outcome {
    for has_schedule in [true, false] {
        let folder = TempDir::new()?;
        let mut config = HubConfig::new(["other"]);
        config.schedules.extend(has_schedule.then(schedule));
        let start = async || -> Result<NApp, Box<dyn std::error::Error>> {
            let store = JobStore::open(folder.path().join("jobs.redb"))?;
            Ok(NApp::builder("hub")
                .hub(store, config.clone())
                .start()
                .await?)
        };
        let hub = start().await?;
        if has_schedule {
            hub.set_schedule_paused("hub", "s", true).await?;
        } else {
            let jobs = hub.submitter("hub", "other", JobOptions::default().batch("june"));
            jobs.allow_empty().flush().await?;
        }
        hub.terminate().await;
        drop(hub);
        let hub = start().await?;
        let queues = hub.queues("hub").await?;
        let paused = queues[0].schedules.iter().filter(|it| it.is_paused);
        let found = (paused.count(), hub.batches("hub", None).await?.len());
        assert_eq!(found, if has_schedule { (1, 0) } else { (0, 1) });
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_store_in_format_3_opens_whole() -> Outcome {
    let (_folder, path) = unpack("3")?;
    Cluster::test(false, async |cluster| check_plans(cluster, &path).await).await?;
    Cluster::test(false, async |cluster| check(cluster, &path).await).await
}

#[tokio::test(start_paused = true)]
async fn a_store_with_moved_jobs_opens_whole() -> Outcome {
    let (_folder, path) = unpack("3-moved")?;
    check_moved(&path).await
}

/// Also copies the store to `NACP_RECORD_MOVED`, if that is set.
#[tokio::test(start_paused = true)]
async fn a_store_with_jobs_that_move_now_opens_whole() -> Outcome {
    let folder = TempDir::new()?;
    let path = folder.path().join("jobs.redb");
    let record = async |cluster: &mut Cluster| {
        let _running = scatter(cluster).await;
        save(cluster, &path).await
    };
    Cluster::test(false, record).await?;
    if let Some(fixture) = std::env::var_os("NACP_RECORD_MOVED") {
        fs::copy(&path, fixture)?;
    }
    check_moved(&path).await
}

#[tokio::test(start_paused = true)]
async fn a_store_in_format_4_opens_whole() -> Outcome {
    let (_folder, path) = unpack("4")?;
    Cluster::test(false, async |cluster| check_controls(cluster, &path).await).await
}

/// Also copies the store to `NACP_RECORD_CONTROLS`, if that is set.
#[tokio::test(start_paused = true)]
async fn a_store_with_new_dependencies_and_rates_opens_whole() -> Outcome {
    let folder = TempDir::new()?;
    let path = folder.path().join("jobs.redb");
    Cluster::test(false, async |cluster| record_controls(cluster, &path).await).await?;
    if let Some(fixture) = std::env::var_os("NACP_RECORD_CONTROLS") {
        fs::copy(&path, fixture)?;
    }
    Cluster::test(false, async |cluster| check_controls(cluster, &path).await).await
}

#[tokio::test(start_paused = true)]
async fn a_store_in_format_5_opens_whole() -> Outcome {
    let (_folder, path) = unpack("5")?;
    check_archived(&path).await
}

/// Also copies the store to `NACP_RECORD_ARCHIVED`, if that is set.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_store_in_format_1_opens_whole_once_its_outcomes_are_archived() -> Outcome {
    let (folder, old) = unpack("1")?;
    let path = folder.path().join("archived.redb");
    let record = async |cluster: &mut Cluster| {
        configure(cluster);
        open(cluster, &old).await?;
        archive(cluster, 3).await?;
        save(cluster, &path).await
    };
    Cluster::test(false, record).await?;
    if let Some(fixture) = std::env::var_os("NACP_RECORD_ARCHIVED") {
        fs::copy(&path, fixture)?;
    }
    check_archived(&path).await
}

#[tokio::test(start_paused = true)]
async fn a_store_in_format_6_opens_whole() -> Outcome {
    let (_folder, path) = unpack("6")?;
    Cluster::test(false, async |cluster| {
        cluster.config.jobs.push(HubJob::new("extract"));
        let caller = open(cluster, &path).await?;
        assert_eq!(caller.batches("hub", Some("june")).await?[0].delayed, 1);
        let mut may = JobQuery::default();
        may.batch = Some("may".to_owned());
        caller
            .apply_selection("hub", &mut JobSelection::new(&may, BulkAction::Abort))
            .await?;
        pass(1).await;
        // An ordinary job would now be queued.
        let [june] = caller
            .batches("hub", Some("june"))
            .await?
            .try_into()
            .unwrap();
        assert_eq!(
            [june.unfinished(), june.succeeded, june.failed, june.lost],
            [0; 4]
        );
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_store_in_format_7_opens_whole() -> Outcome {
    let (_folder, path) = unpack("7")?;
    Cluster::test(false, async |cluster| check_plans(cluster, &path).await).await?;
    Cluster::test(false, async |cluster| check(cluster, &path).await).await
}

async fn check_archived(path: &Path) -> Outcome {
    Cluster::test(false, async |cluster| {
        check(cluster, path).await?;
        // A segment that the hub could not read would have been deleted.
        assert_eq!(cluster.database.keys(b"HNS").len(), 1);
        Ok(())
    })
    .await
}

fn configure_controls(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].rate = Some("1/min".parse()?);
    cluster.config.schedules = vec![schedule()];
    Ok(())
}

/// Stores what needs format 4: a paused schedule, a rate, a batch that has lost a failure, and a job that waits for it.
async fn record_controls(cluster: &mut Cluster, path: &Path) -> Outcome {
    configure_controls(cluster)?;
    cluster.config.max_results = 1;
    let caller = cluster.start().await;
    caller.set_schedule_paused("hub", "s", true).await?;
    let june = JobOptions::default().batch("june");
    add(&caller, "lost", june.clone()).await?;
    add(&caller, "kept", june.clone()).await?;
    add(&caller, "late", june.start_at(UNIX_EPOCH + secs(FAR))).await?;
    add(&caller, "merge", JobOptions::default().after("june")).await?;
    cluster.worker("a").await;
    cluster.attempt(1).await.fail("broken");
    cluster.attempt(61).await.succeed("done");
    pass(1).await;
    assert_eq!(cluster.database.keys(b"HP").len(), 1);
    save(cluster, path).await
}

async fn check_controls(cluster: &mut Cluster, path: &Path) -> Outcome {
    configure_controls(cluster)?;
    let caller = open(cluster, path).await?;
    let [june] = caller.batches("hub", None).await?.try_into().unwrap();
    let counts = [
        june.delayed,
        june.succeeded,
        june.lost,
        june.lost_unsuccessful,
    ];
    assert_eq!(counts, [1; 4]);
    let queues = caller.queues("hub").await?;
    let schedules = queues.iter().flat_map(|queue| &queue.schedules);
    assert!(schedules.map(|it| it.is_paused).eq([true]));
    assert_eq!(cluster.wait_reason("merge").await, "dependency");
    assert_eq!(apply_to_all(&caller, BulkAction::Start).await, [1, 1]);
    cluster.worker("a").await;
    cluster.attempt(61).await.succeed("done");
    let error = assert_fails!(join(&caller, "merge").await, Failed);
    assert_eq!(kind(&error), "dependency-failed");
    Ok(())
}

async fn check_moved(path: &Path) -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = open(cluster, path).await?;
        check_scattered(cluster, &caller).await
    })
    .await
}

fn unpack(format: &str) -> io::Result<(TempDir, PathBuf)> {
    let folder = TempDir::new()?;
    let path = folder.path().join("jobs.redb");
    let fixture = File::open(format!("tests/compat/store/hub-{format}.redb.gz"))?;
    io::copy(&mut GzDecoder::new(fixture), &mut File::create(&path)?)?;
    Ok((folder, path))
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
    Cluster::test(false, async |cluster| check_plans(cluster, &path).await).await?;
    Cluster::test(false, async |cluster| check(cluster, &path).await).await
}

fn configure(cluster: &mut Cluster) {
    cluster.has_users = true;
    cluster.config.jobs[0].retries = 1;
    cluster.config.jobs[0].retry_delay = secs(100);
}

async fn fill(storage: impl JobStorage, entries: nacp::store::Entries) {
    let changes = entries.into_iter().map(|(key, value)| (key, Some(value)));
    storage.write(changes.collect()).await.unwrap();
}

/// The first second of the year 9000.
const FAR: u64 = 221_845_392_000;

fn schedule() -> HubSchedule {
    HubSchedule::new("s", "other", Recurrence::every(secs(10)).unwrap())
}

/// Adds what needs format 3, under the name `other`.
async fn record_plans(cluster: &mut Cluster, caller: &NApp) -> Outcome {
    let options = JobOptions::default()
        .priority(-3)
        .concurrency_key("tenant")
        .batch("june");
    let mut jobs = caller.submitter("hub", "other", options.start_at(UNIX_EPOCH + secs(FAR)));
    jobs.push(Some("planned"), "argument").await?;
    jobs.flush().await?;
    caller.set_queue_paused("hub", "other", true).await?;
    Ok(cluster.app("hub").set_schedules(vec![schedule()])?)
}

async fn check_plans(cluster: &mut Cluster, path: &Path) -> Outcome {
    configure(cluster);
    cluster.config.schedules = vec![schedule()];
    let caller = open(cluster, path).await?;
    let mut query = JobQuery::default();
    query.batch = Some("june".to_owned());
    let [job] = caller
        .job_results("hub", &query)
        .await?
        .jobs
        .try_into()
        .unwrap();
    assert_eq!(job.argument.unwrap().decode::<String>()?, "argument");
    let record = job.record;
    assert_eq!(
        (record.stage, record.start_at, record.priority),
        (JobStage::Delayed, Some(FAR * 1000), -3)
    );
    assert_eq!(record.concurrency_key.unwrap(), "tenant");
    // The first tick's job is still queued, so no later tick has made one.
    let queue = caller.queues("hub").await?.remove(0);
    let schedule = &queue.schedules[0];
    assert_eq!((queue.is_paused, queue.queued), (true, 1));
    assert!(
        schedule.last_at.is_some() && schedule.skipped >= 10,
        "{schedule:?}"
    );
    Ok(())
}

async fn open(cluster: &mut Cluster, path: &Path) -> Result<NApp, nacp::store::OpenError> {
    let entries = JobStore::open(path)?.load().await.unwrap();
    fill(cluster.database.open(), entries).await;
    let caller = cluster.start().await;
    assert_eq!(cluster.format(), 7);
    Ok(caller)
}

async fn record(cluster: &mut Cluster, path: &Path) -> Outcome {
    configure(cluster);
    let caller = cluster.start().await;
    record_plans(cluster, &caller).await?;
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
    save(cluster, path).await?;
    drop(running);
    Ok(())
}

/// Kills the hub, and writes its store to a file.
async fn save(cluster: &mut Cluster, path: &Path) -> Outcome {
    cluster.crash("hub").await;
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
    let caller = open(cluster, path).await?;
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
