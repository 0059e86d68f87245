//! Each caller finds the stored jobs that it could reach, lists only its own, and runs none of them again.

use std::iter;

use anyhow::{Context as _, Result};
use nacp::hub::JobQuery;
use nacp::jobs::{JobState, Signal};
use nacp::{NApp, RequestError};

use super::fixture::{Job, NEWCOMERS, SUBMITTERS};
use super::site::{LATER, Server, Site, join, run};
use super::{Host, Mode, connected};

/// Returns the id of each submitter and newcomer, with the submitters whose keys it reaches.
fn callers(mode: Mode, submitters: &[String]) -> impl Iterator<Item = (&str, &'static [u8])> {
    let ids = submitters.iter().map(String::as_str).chain(NEWCOMERS);
    ids.zip(mode.reach())
}

async fn each_caller_lists_and_controls_only_its_own(site: &Site, ids: &[String]) -> Result<()> {
    for (number, (id, reach)) in (1..).zip(callers(site.mode, ids)) {
        let own = match site.mode {
            Mode::Everybody | Mode::Policy => &[number],
            Mode::Open | Mode::Private | Mode::Isolated => reach,
        };
        check_lists(site, id, own).await.context(id.to_owned())?;
    }
    // A worker in the other modes has no rights.
    if site.is_hub || site.mode == Mode::Private {
        check_lists(site, "operator", &[1, 2, 3, 4, 5, 6]).await?;
    }
    Ok(())
}

/// Expects an app to list exactly the jobs of these submitters, and to reach no other by its id.
async fn check_lists(site: &Site, id: &str, own: &[u8]) -> Result<()> {
    let caller = site.caller(id).await?;
    let mut jobs = site.mode.jobs();
    jobs.retain(|job| own.contains(&job.submitter));
    if site.is_hub {
        let mut june = JobQuery::default();
        june.batch = Some("june".to_owned());
        let results = caller.job_results("server", &june).await?.jobs;
        let keys = Vec::from_iter(results.into_iter().map(|job| job.record.key.unwrap()));
        assert_eq!(keys, Vec::from_iter(jobs.iter().map(|it| &*it.key)), "{id}");
    }
    jobs.retain(|job| job.stage != "finished");
    let listed = caller.jobs("server").await?;
    let keys = Vec::from_iter(listed.iter().map(|job| job.key.as_deref().unwrap()));
    assert_eq!(keys, Vec::from_iter(jobs.iter().map(|it| &*it.key)), "{id}");

    let mut others = site.app.jobs("server").await?;
    others.retain(|job| listed.iter().all(|it| it.id != job.id));
    for job in others {
        let outcome = caller.steer("server", &job.id, Signal::Abort).await;
        assert!(outcome.is_err(), "{id} has aborted {job:?}");
    }
    caller.terminate().await;
    Ok(())
}

async fn each_caller_gets_the_results_in_its_reach(site: &Site, ids: &[String]) -> Result<()> {
    let jobs = site.mode.jobs();
    for (id, reach) in callers(site.mode, ids) {
        let caller = site.caller(id).await?;
        let checked = check_reach(&caller, &jobs, reach).await;
        checked.with_context(|| format!("as {id}"))?;
        caller.terminate().await;
    }
    Ok(())
}

async fn check_reach(caller: &NApp, jobs: &[Job], reach: &[u8]) -> Result<()> {
    let reached = Vec::from_iter(jobs.iter().filter(|job| reach.contains(&job.submitter)));
    for job in jobs
        .iter()
        .filter(|job| reached.iter().all(|it| it.key != job.key))
    {
        let outcome = join(caller, (job.name(), &job.key)).await;
        let is_hidden = matches!(outcome, Err(RequestError::NotFound(_)));
        let (id, key) = (caller.app_id(), &job.key);
        assert!(is_hidden, "{id} got {key}: {outcome:?}");
    }
    for job in reached {
        let key = (job.name(), &*job.key);
        assert_eq!(run(caller, key, job.argument).await?, job.report());
        let refusal = run(caller, key, Host::argument(0)).await.unwrap_err();
        assert_eq!(refusal.why(), Some("key-in-use"));
    }
    Ok(())
}

fn only_the_unfinished_jobs_have_run_once(site: &Site) {
    let mut unfinished = site.mode.jobs();
    unfinished.retain(|job| job.stage != "finished");
    let mut expected = Vec::from_iter(unfinished.into_iter().map(|job| (job.key, job.submitter)));
    let mut started = site.take_started();
    expected.sort();
    started.sort();
    assert_eq!(started, expected);
}

/// The next process of `cron/*` has another id. It could reach a shared key, but a private one would run again.
async fn a_generated_id_runs_no_key_again(site: &Site) -> Result<()> {
    let jobs = site.mode.jobs();
    let job = jobs.iter().find(|job| job.key == "finished-6").unwrap();
    let names = tempfile::tempdir()?;
    let builder = NApp::builder("cron/*").names_in(names.path());
    let caller = connected(builder, &site.app).await?;
    let outcome = run(&caller, ("scan", &job.key), job.argument).await;
    match site.mode {
        Mode::Open | Mode::Everybody | Mode::Policy => assert_eq!(outcome?, job.report()),
        Mode::Private | Mode::Isolated => assert_eq!(outcome.unwrap_err().why(), Some("forbidden")),
    }
    Ok(())
}

/// Returns how many jobs one new key is for Ann's two apps and for Bob.
async fn a_new_key_belongs_to_its_user(site: &Site) -> Result<usize> {
    let is_shared = matches!(site.mode, Mode::Open | Mode::Everybody);
    let bobs = if is_shared { 41 } else { 42 };
    for (id, number) in [("ann/laptop", 41), ("ann/phone", 41), ("bob/laptop", bobs)] {
        let (caller, argument) = (site.caller(id).await?, Host::argument(number));
        let report = run(&caller, ("scan", "new"), argument).await?;
        assert_eq!(report.argument, argument);
        caller.terminate().await;
    }
    Ok(if is_shared { 1 } else { 2 })
}

/// Returns the ids of the `SUBMITTERS`, given the key and the caller of each job.
fn submitters<'a>(jobs: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
    let mut own = Vec::from_iter(jobs.filter(|(key, _)| key.starts_with("running-")));
    own.sort_unstable();
    let ids = Vec::from_iter(own.into_iter().map(|(_, from)| from.to_owned()));
    let without_suffix = |id: &String| match id.split_once('/') {
        Some((prefix @ ("backend" | "cron"), _)) => format!("{prefix}/*"),
        _ => id.clone(),
    };
    assert_eq!(Vec::from_iter(ids.iter().map(without_suffix)), SUBMITTERS);
    ids
}

/// Checks the worker's list, which has the unfinished jobs, and returns the ids of their submitters.
async fn list_at_worker(mode: Mode, worker: &NApp) -> Result<Vec<String>> {
    let listed = worker.jobs("server").await?;
    let ids = submitters(
        listed
            .iter()
            .map(|job| (job.key.as_deref().unwrap(), job.from.as_str())),
    );
    let users = [
        "user:ann", "user:ann", "user:bob", "meter", &ids[4], &ids[5],
    ];
    let mut jobs = mode.jobs();
    jobs.retain(|job| job.stage != "finished");
    // The first queued job has taken the only slot.
    let running = jobs.iter().filter(|job| job.stage == "running").count() + 1;
    let states =
        iter::repeat_n(JobState::Runs, running).chain((1..).map(|place| JobState::Waits { place }));
    let expected = jobs.into_iter().zip(states).map(|(job, state)| {
        let nth = usize::from(job.submitter) - 1;
        let user = (mode == Mode::Isolated).then_some(users[nth]);
        (job.name(), Some(job.key), &*ids[nth], user, state)
    });
    let listed = listed.iter().map(|job| {
        (
            &*job.name,
            job.key.clone(),
            job.from.as_str(),
            job.user.as_deref(),
            job.state,
        )
    });
    assert_eq!(Vec::from_iter(listed), Vec::from_iter(expected));
    Ok(ids)
}

/// Checks the hub's list and its arguments, and returns the ids of the submitters.
async fn list_at_hub(mode: Mode, hub: &NApp) -> Result<Vec<String>> {
    let listed = hub.job_results("server", &JobQuery::default()).await?.jobs;
    let listed = Vec::from_iter(listed.iter().map(|job| {
        let argument: Host = job.argument.as_ref().unwrap().decode().unwrap();
        let job = &job.record;
        assert_eq!(job.batches, ["june"]);
        let (key, from) = (job.key.as_deref().unwrap(), job.from.as_ref().unwrap());
        (&*job.name, key, from.as_str(), job.stage.as_str(), argument)
    }));
    let ids = submitters(listed.iter().map(|(_, key, from, ..)| (*key, *from)));
    let jobs = mode.jobs();
    let expected = jobs.iter().map(|job| {
        let from = &*ids[usize::from(job.submitter) - 1];
        let stage = if job.stage == "finished" {
            "succeeded"
        } else {
            job.stage
        };
        (job.name(), &*job.key, from, stage, job.argument)
    });
    assert_eq!(listed, Vec::from_iter(expected));
    Ok(ids)
}

/// Checks the server's own list, and returns the ids of the submitters.
async fn every_job_is_listed(site: &Site) -> Result<Vec<String>> {
    let ids = match site.is_hub {
        true => list_at_hub(site.mode, &site.app).await?,
        false => list_at_worker(site.mode, &site.app).await?,
    };
    each_caller_lists_and_controls_only_its_own(site, &ids).await?;
    Ok(ids)
}

/// The first start may migrate the store, the second finishes the jobs, and the third must run none.
fn check(server: Server<'_>, mode: Mode) -> Result<()> {
    let ids = server.serve(mode, async |site| every_job_is_listed(site).await)?;
    server.serve(mode, async |site| {
        every_job_is_listed(site).await?;
        site.finish(&[]).await?;
        each_caller_gets_the_results_in_its_reach(site, &ids).await?;
        a_generated_id_runs_no_key_again(site).await?;
        only_the_unfinished_jobs_have_run_once(site);
        let jobs = a_new_key_belongs_to_its_user(site).await?;
        assert_eq!(site.take_started(), vec![("new".to_owned(), LATER); jobs]);
        Ok(())
    })?;
    server.serve(mode, async |site| {
        site.finish(&[]).await?;
        each_caller_gets_the_results_in_its_reach(site, &ids).await?;
        a_generated_id_runs_no_key_again(site).await?;
        a_new_key_belongs_to_its_user(site).await?;
        assert_eq!(site.take_started(), []);
        Ok(())
    })
}

test_workers!(check);
test_hubs!(check);
