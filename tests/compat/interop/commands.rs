//! `nacp-cli hub`, `work` and `call` of the last release and of the current code, in every mixture.

use std::fs::{self, File};
use std::io;

use anyhow::{Context as _, Result, ensure};
use flate2::read::GzDecoder;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::timeout;

use crate::background::{Background, cli};
use crate::process::Version::{Current, Released};
use crate::process::{REPLY_TIMEOUT, Version};

/// The first attempt commits a checkpoint and reports that as progress. It then fails, or waits for the file `finish`.
const SCRIPT: &str = r#"
echo "attempt $NACP_ATTEMPT" >&2
[ "$NACP_ATTEMPT" = 1 ] || exec cat "$NACP_CHECKPOINT"
echo "{\"checkpoint\":\"$NACP_JOB_KEY\"}" >>"$NACP_FIFO"
until grep -q "$NACP_JOB_KEY" "$NACP_CHECKPOINT"; do sleep 0.02; done
echo '{"progress":"committed"}' >>"$NACP_FIFO"
[ "$1" = wait ] || exit 1
until [ -e finish ]; do sleep 0.05; done
echo finished
"#;

struct Cluster {
    folder: TempDir,
    /// The address of the hub, once one has started.
    address: Option<String>,
    caller: Version,
}

impl Cluster {
    fn new(caller: Version) -> Result<Self> {
        Ok(Self {
            folder: TempDir::new()?,
            address: None,
            caller,
        })
    }

    fn cli(&self, version: Version, args: &str) -> Result<Command> {
        let mut command = cli(version, self.folder.path())?;
        command
            .envs(self.address.iter().map(|address| ("NACP_TARGET", address)))
            .env("NACP_OUTPUT", "ndjson")
            .args(args.split(' '));
        Ok(command)
    }

    /// A later hub takes over the file and the address.
    async fn hub(&mut self, version: Version) -> Result<Background> {
        let mut command = self.cli(version, "hub --store jobs.redb --job work --listen")?;
        let address = self.address.as_deref().unwrap_or("127.0.0.1:0");
        let mut hub = Background::start(command.arg(address))?;
        let listening = hub.until("event", "listening").await?;
        let address = listening["addresses"][0].as_str().context("no address")?;
        self.address = Some(address.to_owned());
        Ok(hub)
    }

    fn worker(&self, version: Version) -> Result<Background> {
        let mut command = self.cli(version, "work work -- sh -c")?;
        Background::start(command.args([SCRIPT, "sh", "{then}"]))
    }

    /// Runs a command as the caller, checks its exit code and returns its last document.
    async fn run(&self, args: &str, exit: i32) -> Result<Value> {
        let output = timeout(REPLY_TIMEOUT, self.cli(self.caller, args)?.output()).await;
        let output = output.with_context(|| args.to_owned())??;
        ensure!(output.status.code() == Some(exit), "{args}: {output:?}");
        let text = String::from_utf8(output.stdout)?;
        Ok(serde_json::from_str(text.lines().last().unwrap_or(""))?)
    }

    /// Starts or joins a job that waits, and follows it until its checkpoint is committed.
    async fn checkpointed(&self, key: &str) -> Result<Background> {
        let mut command = self.cli(self.caller, r#"call work {"then":"wait"} --job-key"#)?;
        let mut call = Background::start(command.arg(key))?;
        call.until("item", "committed").await?;
        Ok(call)
    }

    /// Checks that the second attempt returned the checkpoint of the first, which ended with `end`.
    async fn check_resumed(&self, key: &str, end: &str) -> Result<()> {
        assert_eq!(self.run(&format!("result {key}"), 0).await?["result"], key);
        let log = self.run(&format!("logs {key}"), 0).await?;
        assert_eq!(log["text"], "attempt 1\nattempt 2\n");
        let history = self.run("jobs --all", 0).await?;
        let mut jobs = history["jobs"].as_array().context("no jobs")?.iter();
        let attempts = &jobs.find(|job| job["key"] == key).context("not listed")?["attempts"];
        let ends = json!([attempts[0]["end"], attempts[1]["end"], attempts[2]]);
        assert_eq!(ends, json!([end, "succeeded", null]));
        Ok(())
    }
}

async fn a_job_moves_fails_and_is_aborted(
    caller: Version,
    hub: Version,
    workers: [Version; 2],
) -> Result<()> {
    let mut cluster = Cluster::new(caller)?;
    let _hub = cluster.hub(hub).await?;
    cluster
        .run(r#"call work {"then":"wait"} --job-key moved --detach"#, 0)
        .await?;
    let first = cluster.worker(workers[0])?;
    let mut call = cluster.checkpointed("moved").await?;
    first.drain().await?;
    let second = cluster.worker(workers[1])?;
    assert_eq!(call.until("exit", 0).await?["result"], "moved");
    cluster.check_resumed("moved", "handed-over").await?;

    let failure = cluster
        .run(r#"call work {"then":"fail"} --job-key failed"#, 1)
        .await?;
    assert_eq!(failure["error"]["reason"], "processor-failed");
    cluster.run("retry failed", 0).await?;
    cluster.check_resumed("failed", "failed").await?;

    let mut call = cluster.checkpointed("aborted").await?;
    for action in ["pause", "resume", "abort"] {
        cluster.run(&format!("{action} aborted"), 0).await?;
    }
    let abort = call.until("exit", 1).await?;
    assert_eq!(abort["error"]["payload"]["kind"], "aborted");
    cluster.run("retry aborted", 0).await?;
    cluster.check_resumed("aborted", "aborted").await?;
    second.drain().await
}

#[tokio::test]
async fn a_hub_is_upgraded_under_a_running_and_a_queued_job() -> Result<()> {
    let mut cluster = Cluster::new(Released)?;
    let mut old_hub = cluster.hub(Released).await?;
    let worker = cluster.worker(Released)?;
    let mut call = cluster.checkpointed("running").await?;
    cluster
        .run(r#"call work {"then":"wait"} --job-key queued --detach"#, 0)
        .await?;
    old_hub.child.kill().await?;
    let _hub = cluster.hub(Current).await?;
    fs::write(cluster.folder.path().join("finish"), "")?;
    // Only a first attempt returns this.
    assert_eq!(call.until("exit", 0).await?["result"], "finished");
    assert_eq!(cluster.run("result queued", 0).await?["result"], "finished");
    worker.drain().await
}

/// It would not find a user's keys there, and so would run them again.
#[tokio::test]
async fn an_old_hub_refuses_a_store_in_format_7() -> Result<()> {
    let cluster = Cluster::new(Released)?;
    let fixture = File::open(concat!(env!("CARGO_MANIFEST_DIR"), "/store/hub-7.redb.gz"))?;
    let mut store = File::create(cluster.folder.path().join("jobs.redb"))?;
    io::copy(&mut GzDecoder::new(fixture), &mut store)?;
    let hub = "hub --store jobs.redb --job work --listen 127.0.0.1:0";
    for args in [hub, &format!("{hub} --check")] {
        let refusal = cluster.run(args, 8).await?.to_string();
        let reason = "has hub format 7 and this release reads up to format 6: upgrade the hub";
        assert!(refusal.contains(reason), "{refusal}");
    }
    Ok(())
}

#[tokio::test]
async fn a_running_hub_of_either_release_keeps_the_other_out_of_its_file() -> Result<()> {
    for (first, second) in [(Released, Current), (Current, Released)] {
        let mut cluster = Cluster::new(second)?;
        let _hub = cluster.hub(first).await?;
        cluster
            .run("call work {} --job-key kept --detach", 0)
            .await?;
        let hub = "hub --store jobs.redb --job work --listen 127.0.0.1:0";
        let refusal = cluster.run(hub, 8).await?.to_string();
        assert!(refusal.contains("the file is already open"), "{refusal}");
        assert_eq!(cluster.run("jobs", 0).await?["jobs"][0]["key"], "kept");
    }
    Ok(())
}

#[tokio::test]
async fn an_old_hub_refuses_a_current_file_without_harm_and_returns_to_its_copy() -> Result<()> {
    for (is_migrated, is_killed) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut cluster = Cluster::new(Released)?;
        let path = cluster.folder.path().join("jobs.redb");
        let old = cluster.hub(Released).await?;
        cluster
            .run("call work {} --job-key kept --detach", 0)
            .await?;
        old.drain().await?;
        let copy = fs::read(&path)?;
        if !is_migrated {
            fs::remove_file(&path)?;
        }
        let mut hub = cluster.hub(Current).await?;
        cluster
            .run("call work {} --job-key later --detach", 0)
            .await?;
        match is_killed {
            true => hub.child.kill().await?,
            false => hub.drain().await?,
        }
        let written = fs::read(&path)?;
        let hub = "hub --store jobs.redb --job work --listen 127.0.0.1:0";
        let refusal = cluster.run(hub, 8).await?.to_string();
        if is_migrated && is_killed {
            // Nothing in this file shows the release of redb, so the old one recovers it.
            assert!(refusal.contains("has hub format 7"), "{refusal}");
            let hub = cluster.hub(Current).await?;
            assert_eq!(
                cluster.run("jobs", 0).await?["jobs"]
                    .as_array()
                    .map(Vec::len),
                Some(2)
            );
            hub.drain().await?;
        } else {
            assert!(refusal.contains("written by redb 3 or later"), "{refusal}");
            assert!(fs::read(&path)? == written);
        }
        fs::write(&path, copy)?;
        let _hub = cluster.hub(Released).await?;
        assert_eq!(cluster.run("jobs", 0).await?["jobs"][0]["key"], "kept");
    }
    Ok(())
}

#[tokio::test]
async fn old_apps_at_a_current_hub() -> Result<()> {
    a_job_moves_fails_and_is_aborted(Released, Current, [Released; 2]).await
}

#[tokio::test]
async fn current_apps_at_an_old_hub() -> Result<()> {
    a_job_moves_fails_and_is_aborted(Current, Released, [Current; 2]).await
}

#[tokio::test]
async fn mixed_apps_at_a_current_hub() -> Result<()> {
    a_job_moves_fails_and_is_aborted(Current, Current, [Current, Released]).await
}

#[tokio::test]
async fn mixed_apps_at_an_old_hub() -> Result<()> {
    a_job_moves_fails_and_is_aborted(Released, Released, [Released, Current]).await
}

async fn a_batch_is_submitted_changed_and_deleted(caller: Version, hub: Version) -> Result<()> {
    let mut cluster = Cluster::new(caller)?;
    let _hub = cluster.hub(hub).await?;
    fs::write(cluster.folder.path().join("jobs.jsonl"), "1\n2\n")?;
    let submit = "submit work jobs.jsonl --batch june --delay 1h --concurrency-key north";
    assert_eq!(cluster.run(submit, 0).await?["created"], 2);
    assert_eq!(cluster.run(submit, 0).await?["existing"], 2);
    cluster.run("priority 7 --batch june --yes", 0).await?;
    let job = &cluster.run("jobs --batch june", 0).await?["jobs"][0];
    let options = json!([job["stage"], job["priority"], job["concurrency_key"]]);
    assert_eq!(options, json!(["delayed", 7, "north"]));

    cluster.run("abort --batch june --yes", 0).await?;
    let last = cluster.run("results --batch june", 0).await?;
    assert_eq!(
        json!([last["argument"], last["stage"]]),
        json!([2, "aborted"])
    );
    cluster.run("delete --batch june --yes", 0).await?;
    assert_eq!(cluster.run("jobs --all", 0).await?["jobs"], json!([]));
    Ok(())
}

#[tokio::test]
async fn an_old_caller_manages_a_batch_at_a_current_hub() -> Result<()> {
    a_batch_is_submitted_changed_and_deleted(Released, Current).await
}

#[tokio::test]
async fn a_current_caller_manages_a_batch_at_an_old_hub() -> Result<()> {
    a_batch_is_submitted_changed_and_deleted(Current, Released).await
}

async fn a_job_waits_for_a_batch_across_an_upgrade(caller: Version) -> Result<()> {
    let mut cluster = Cluster::new(caller)?;
    let mut old_hub = cluster.hub(Released).await?;
    for options in ["part --batch june --delay 1h", "merge --after june"] {
        let call = format!(r#"call work {{"then":"wait"}} --detach --job-key {options}"#);
        cluster.run(&call, 0).await?;
    }
    old_hub.child.kill().await?;

    let _hub = cluster.hub(Current).await?;
    let job = &cluster.run("jobs --all", 0).await?["jobs"][0];
    let wait = json!([job["key"], job["after"], job["wait_reason"]]);
    assert_eq!(wait, json!(["merge", "june", "dependency"]));
    fs::write(cluster.folder.path().join("finish"), "")?;
    let worker = cluster.worker(Released)?;
    assert_eq!(cluster.run("start part", 0).await?["applied"], 1);
    assert_eq!(cluster.run("result merge", 0).await?["result"], "finished");
    worker.drain().await
}

#[tokio::test]
async fn a_dependency_outlasts_the_upgrade_of_an_old_hub() -> Result<()> {
    a_job_waits_for_a_batch_across_an_upgrade(Released).await?;
    a_job_waits_for_a_batch_across_an_upgrade(Current).await
}
