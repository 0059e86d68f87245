//! What `--check` and the log say about a hub's store.

use std::fs;
use std::process::Command;

use nacp::hub::JobOptions;
use nacp::store::JobStore;
use rustix::process::Signal;
use serde_json::Value;

use crate::hub::worker;
use crate::support::{Folder, OPEN, Service, app};

const HUB: &str = "hub service.toml --store jobs.redb --job train";
const FORMAT: &str = "format 7, which release 0.3.0 and later ones can open";

async fn hub_with_a_batch(folder: &Folder) -> Service {
    folder.write("service.toml", OPEN);
    let hub = folder.spawn(&mut folder.command(HUB));
    let caller = hub.admit(app("caller")).await.unwrap();
    let mut jobs = caller.submitter("hub", "train", JobOptions::default().batch("june"));
    jobs.push(None, "done").await.unwrap();
    jobs.flush().await.unwrap();
    hub
}

#[tokio::test]
async fn a_hub_logs_that_it_raises_the_format() {
    let folder = Folder::new();
    let store = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../tests/compat/store/hub-3.redb.gz"
    );
    let unpacked = Command::new("gzip").args(["-dc", store]).output().unwrap();
    assert!(unpacked.status.success(), "{unpacked:?}");
    fs::write(folder.path("jobs.redb"), unpacked.stdout).unwrap();
    let hub = hub_with_a_batch(&folder).await;
    hub.wait_for_log(&format!("raising the store to {FORMAT}"))
        .await;
}

#[tokio::test]
async fn a_check_prints_the_format_and_changes_no_byte_even_after_a_kill() {
    for signal in [Signal::TERM, Signal::KILL] {
        let folder = Folder::new();
        let mut hub = hub_with_a_batch(&folder).await;
        hub.signal(signal);
        hub.process.0.wait().unwrap();
        let before = fs::read(folder.path("jobs.redb")).unwrap();
        let printed = |options: &str| {
            let output = folder.command(&format!("{HUB} {options}")).output();
            String::from_utf8(output.unwrap().stdout).unwrap()
        };
        assert_eq!(
            printed("--check"),
            format!("the store has {FORMAT}\nthe configuration is valid\n")
        );
        let json: Value = serde_json::from_str(&printed("--check --json")).unwrap();
        assert_eq!(json["store_format"], 7);
        assert!(fs::read(folder.path("jobs.redb")).unwrap() == before);
    }
}

#[tokio::test]
async fn a_check_refuses_the_store_of_a_worker_as_a_start_does() {
    let folder = Folder::new();
    folder.write("service.toml", OPEN);
    let store = JobStore::open(folder.path("worker.redb")).unwrap();
    let worker = worker("worker").jobs(store.clone()).listen("127.0.0.1:0");
    let worker = worker.start().await.unwrap();
    let caller = app("caller").start().await.unwrap();
    caller.connect(worker.listen_addrs()[0]).await.unwrap();
    let mut job = caller
        .run("worker", "train", "done")
        .key("k")
        .await
        .unwrap();
    job.response::<String>().await.unwrap();
    store.backup(folder.path("jobs.redb")).await.unwrap();
    for check in [" --check", ""] {
        folder.assert_run(
            &format!("{HUB}{check}"),
            8,
            "the store holds a worker's jobs",
        );
    }
}
