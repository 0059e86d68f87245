//! What the CLI shows of job stores and partial results.

use async_trait::async_trait;
use nacp::store::{Change, Entries, JobStorage, StorageError};
use nacp::{HandlerError, JobContext};

use crate::input::assert_fails;
use crate::support::native::NativePeer;
use crate::support::run;

struct FullDisk;

#[async_trait]
impl JobStorage for FullDisk {
    async fn load(&self) -> Result<Entries, StorageError> {
        Ok(Entries::default())
    }

    async fn write(&self, _: Vec<Change>) -> Result<(), StorageError> {
        Err(std::io::Error::other("disk full").into())
    }
}

async fn two_parts(ctx: JobContext, (): ()) -> Result<(), HandlerError> {
    ctx.part("a").await?;
    Ok(ctx.part("b").await?)
}

#[test]
fn probes_fail_while_the_job_store_cannot_be_written() {
    let peer = NativePeer::start("w", |app| app.jobs(FullDisk).job("work", two_parts));
    let target = peer.target();
    assert_ne!(
        run(&[
            "call",
            &target,
            "work",
            "{}",
            "--job-key",
            "k",
            "--timeout",
            "2s"
        ])
        .code,
        0
    );
    // The failed write may have taken effect.
    let detached = run(&["call", &target, "work", "null", "--detach", "--json"]);
    let key = detached.json()["key"].as_str().unwrap().to_owned();
    assert_fails(&detached, 1, &format!("the job's key is {key};"));
    for command in ["probe", "check"] {
        assert_fails(
            &run(&[command, &target]),
            1,
            "w cannot write its job store: disk full",
        );
    }
    assert_eq!(
        run(&["probe", &target, "--json"]).json()["failed"],
        "health"
    );
    assert_eq!(run(&["probe", &target, "--nagios"]).code, 2);
}

#[test]
fn parts_are_numbered_and_a_late_caller_learns_that_it_missed_them() {
    let peer = NativePeer::start("w", |app| app.job("work", two_parts));
    let call = || {
        run(&[
            "call",
            &peer.target(),
            "work",
            "{}",
            "--job-key",
            "k",
            "-o",
            "ndjson",
        ])
    };
    let lines = call().json_lines();
    assert_eq!(
        [
            &lines[0]["part_number"],
            &lines[1]["part_number"],
            &lines[2]["missed_parts"]
        ],
        [0, 1, 0]
    );
    let late = call();
    assert_eq!(late.json()["missed_parts"], 2);
    assert_eq!(
        late.stderr,
        "warning: the output is incomplete; missing parts: 2\n"
    );
}
