//! The evicted keys in a worker's and a hub's store do not run again.

use std::assert_matches;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use nacp::hub::HubConfig;
use nacp::store::JobStore;
use nacp::{HandlerError, JobContext, NApp, RequestError};

use crate::store::StoreFile;

const CENTURY: Duration = Duration::from_hours(100 * 365 * 24);

async fn echo(_: JobContext, value: u32) -> Result<u32, HandlerError> {
    Ok(value)
}

/// Runs a key at an owner that retains no outcome. Dropping the runtime closes the file.
fn run(store: &Path, is_hub: bool, key: &str) -> Result<Result<u32, RequestError>> {
    tokio::runtime::Runtime::new()?.block_on(async {
        let (owner, store) = (
            NApp::builder("owner").listen("127.0.0.1:0"),
            JobStore::open(store)?,
        );
        let mut config = HubConfig::new(["echo"]);
        (config.keep_results, config.max_results) = (CENTURY, 0);
        let owner = match is_hub {
            true => owner.hub(store, config),
            false => (owner.jobs(store).job("echo", echo))
                .keep_results(CENTURY)
                .max_results(0),
        };
        let owner = owner.start().await?;
        let worker = NApp::builder("worker").job("echo", echo).start().await?;
        let caller = NApp::builder("caller").start().await?;
        for app in [&worker, &caller] {
            app.connect(owner.listen_addrs()[0]).await?;
        }
        let mut job = caller.run("owner", "echo", &7).key(key).await?;
        let response = job.response().await;
        caller.terminate().await;
        worker.terminate().await;
        owner.drain(Duration::from_secs(10)).await;
        Ok(response)
    })
}

#[test]
fn an_evicted_key_stays_in_a_new_store_and_in_the_first_that_had_one() -> Result<()> {
    for (name, is_hub) in [("worker-evicted", false), ("hub-7-evicted", true)] {
        let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
        let new = folder.path().join("jobs.redb");
        assert_eq!(run(&new, is_hub, "paid")??, 7);
        if let Some(folder) = std::env::var_os("NACP_RECORD_EVICTED") {
            std::fs::copy(&new, Path::new(&folder).join(format!("{name}.redb")))?;
            continue;
        }
        for store in [&new, StoreFile::unpack(".", name)?.path()] {
            let repeated = run(store, is_hub, "paid")?;
            assert_matches!(repeated, Err(RequestError::Expired(_)));
            assert_eq!(run(store, is_hub, "other")??, 7);
        }
    }
    Ok(())
}
