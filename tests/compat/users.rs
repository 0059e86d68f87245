//! Job stores written by each release keep the user of each job. `programs/write_users.rs` defines the contents.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use nacp::auth::{Admission, Applicant};
use nacp::store::JobStore;
use nacp::{HandlerError, JobContext, NApp, RequestError};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::store::StoreFile;

async fn admit(applicant: Applicant) -> Admission {
    match applicant.app.as_str().split_once('/') {
        Some((principal, _)) => Admission::admit().principal(principal),
        None => Admission::admit(),
    }
}

/// Returns what was restored for the job.
async fn render(ctx: JobContext, frames: u32) -> Result<String, HandlerError> {
    let done: u32 = ctx.last_checkpoint()?.unwrap_or(0);
    let user = ctx.user().ok_or("no user")?;
    Ok(format!("{done}..{frames} of {user}"))
}

/// Joins the job with the key `may` as this app.
async fn join(worker: &NApp, caller: &str) -> Result<Result<String, RequestError>> {
    let caller = NApp::builder(caller).start().await?;
    caller.connect(worker.listen_addrs()[0]).await?;
    let mut job = caller.join("worker", "render", "may").await?;
    let outcome = job.response().await;
    caller.terminate().await;
    Ok(outcome)
}

async fn each_user_finds_only_its_own_job(store: &Path) -> Result<()> {
    let builder = NApp::builder("worker").policy_with(admit);
    let builder = builder.jobs(JobStore::open(store)?).job("render", render);
    let worker = builder.listen("127.0.0.1:0").start().await?;
    assert_eq!(join(&worker, "ann/phone").await??, "10 frames of user:ann");
    assert_eq!(join(&worker, "bob/phone").await??, "10..20 of user:bob");
    assert_eq!(join(&worker, "meter").await??, "15..30 of meter");
    // An app id and a principal of the same name are different users.
    for other in ["carol/phone", "ann", "meter/phone"] {
        let outcome = join(&worker, other).await?;
        let is_hidden = matches!(outcome, Err(RequestError::NotFound(_)));
        assert!(is_hidden, "{other}: {outcome:?}");
    }
    worker.drain(Duration::from_secs(10)).await;
    Ok(())
}

fn check(release: &str, ending: &str) -> Result<()> {
    let file = StoreFile::unpack(release, &format!("users-{ending}"))?;
    let check = each_user_finds_only_its_own_job(file.path());
    Runtime::new()?.block_on(async { timeout(Duration::from_secs(60), check).await? })
}

test_endings!(v0_2_6, |ending| check("0.2.6", ending));
test_endings!(v0_2_7, |ending| check("0.2.7", ending));
