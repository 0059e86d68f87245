//! The stored batch `june` continues across the upgrade, and new jobs wait for its stored ones.

use anyhow::{Context as _, Result};
use nacp::NApp;
use nacp::hub::{JobOptions, JobQuery};

use super::fixture::Job;
use super::site::{Server, Site, join, submit};
use super::{Host, Mode};

/// An app that is its own user, one of a team and one with a principal, each with the number of the submitter that it succeeds.
const CALLERS: [(&str, u8); 3] = [("meter", 4), ("backend/new", 5), ("ann/laptop", 1)];

fn reached(mode: Mode, submitter: u8) -> Vec<Job> {
    let reach = mode.reach()[usize::from(submitter) - 1];
    let mut jobs = mode.jobs();
    jobs.retain(|job| reach.contains(&job.submitter));
    jobs
}

/// Returns how many jobs an app counts in the batch: unfinished, succeeded and aborted.
async fn counts(caller: &NApp) -> Result<[usize; 3]> {
    let mut counts = [0; 3];
    for part in caller.batches("server", Some("june")).await? {
        counts[0] += usize::try_from(part.unfinished())?;
        counts[1] += usize::try_from(part.succeeded)?;
        counts[2] += usize::try_from(part.aborted)?;
    }
    Ok(counts)
}

async fn wait_for_june(caller: &NApp, key: &str) -> Result<()> {
    let options = Some(JobOptions::default().after_any("june"));
    let mut job = submit(caller, ("scan", key), Host::argument(50), options).await?;
    if job.accepted().await.is_err() {
        job.response::<()>().await?;
    }
    Ok(())
}

/// Submits the batch again with one more job, and aborts that, so that only stored jobs are unfinished.
async fn continue_june(site: &Site, caller: &NApp, submitter: u8) -> Result<()> {
    let (before, stored) = (counts(caller).await?, reached(site.mode, submitter));
    let finished = stored.iter().filter(|job| job.stage == "finished").count();
    assert_eq!(before[..2], [stored.len() - finished, finished]);

    let mut jobs = caller.submitter("server", "scan", JobOptions::default().batch("june"));
    for job in stored.iter().filter(|job| job.name() == "scan") {
        jobs.push(Some(&job.key), &job.argument).await?;
    }
    let added = format!("added-{submitter}");
    jobs.push(Some(&added), &Host::argument(51)).await?;
    let report = jobs.flush().await?;
    let existing = usize::try_from(report.existing)?;
    assert_eq!((report.created, existing), (1, 2 * finished));

    caller.join("server", "scan", &added).await?.abort().await?;
    assert_eq!(counts(caller).await?, [before[0], before[1], before[2] + 1]);
    Ok(())
}

async fn every_new_job_waits(site: &Site) -> Result<()> {
    let history = site.app.job_history("server", &JobQuery::default()).await?;
    let waiting = history.jobs.iter().filter(|job| job.after.is_some());
    let reasons = Vec::from_iter(waiting.map(|job| job.wait_reason.as_deref()));
    let callers = CALLERS.iter().filter(|(id, _)| can_wait(site.mode, id));
    assert_eq!(reasons, vec![Some("dependency"); 2 * callers.count()]);
    Ok(())
}

/// A job's scope names only its user, so it cannot wait for the jobs that one app of that user has stored privately.
fn can_wait(mode: Mode, id: &str) -> bool {
    (mode, id) != (Mode::Private, "ann/laptop")
}

/// One job of each caller waits for the stored batch alone, and one for the continued batch.
async fn submit_all(site: &mut Site) -> Result<()> {
    for (id, submitter) in CALLERS {
        let caller = site.caller(id).await?;
        let first = wait_for_june(&caller, &format!("first-{submitter}")).await;
        continue_june(site, &caller, submitter).await.context(id)?;
        let second = wait_for_june(&caller, &format!("second-{submitter}")).await;
        for outcome in [first, second] {
            if can_wait(site.mode, id) {
                outcome.context(id)?;
            } else {
                let refusal = outcome.unwrap_err().to_string();
                assert!(refusal.contains("spans the hub's upgrade"), "{refusal}");
            }
        }
        caller.terminate().await;
    }
    every_new_job_waits(site).await
}

async fn each_starts_after_the_stored_jobs_in_its_reach(site: &mut Site) -> Result<()> {
    every_new_job_waits(site).await?;
    site.finish(&[]).await?;
    let mode = site.mode;
    for (id, submitter) in CALLERS.into_iter().filter(|(id, _)| can_wait(mode, id)) {
        let caller = site.caller(id).await?;
        for key in ["first", "second"] {
            join(&caller, ("scan", &format!("{key}-{submitter}"))).await?;
            assert_eq!(counts(&caller).await?[0], 0, "{id}");
        }
        caller.terminate().await;
    }
    Ok(())
}

fn check(server: Server<'_>, mode: Mode) -> Result<()> {
    server.serve(mode, submit_all)?;
    server.serve(mode, each_starts_after_the_stored_jobs_in_its_reach)
}

test_hubs!(check);
