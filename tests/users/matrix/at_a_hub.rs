//! Every request that a hub serves, by a second user against the first one's jobs in each stage.

use std::fmt::Debug;

use nacp::hub::{
    BulkAction, HubSchedule, JobOptions, JobQuery, JobRecord, JobSelection, JobStage, Recurrence,
};

use crate::*;

in_each_setup!(a_second_user_neither_sees_nor_disturbs_any_job);
in_each_setup!(a_user_has_its_own_keys_and_batches: principals Principals, secrets Secrets, policy_behind_gateway PolicyBehindGateway,
    gateway_with_principals GatewayWithPrincipals, gateway_with_secrets GatewayWithSecrets);

const HOUR: Duration = Duration::from_secs(3600);

/// Logs and returns its argument. `failed` fails, and `running` first waits for a signal.
async fn work(ctx: JobContext, argument: String) -> Out<String> {
    ctx.log(&argument);
    match argument.as_str() {
        "failed" => return Err(HandlerError::permanent("failed")),
        "running" => drop(ctx.next_signal().await),
        _ => {}
    }
    ctx.check()?;
    Ok(argument)
}

/// Returns the hub `server`, and its worker with one slot.
async fn start(setup: Setup, site: &Site) -> (Served, NApp) {
    let mut config = HubConfig::new(["work"]);
    let yearly = Recurrence::every(365 * 24 * HOUR).unwrap();
    config.schedules = vec![HubSchedule::new("yearly", "work", yearly)];
    let served = setup.start(site, site.hub("server", config)).await;
    let worker = site.app("worker").listen("worker").job("work", work);
    let worker = worker.at_most(1).rights(accepting_hub("server"));
    let worker = with_secrets(worker).start().await.unwrap();
    served.server.connect("worker@worker").await.unwrap();
    (served, worker)
}

/// Submits a job whose argument is its key.
async fn add(app: &NApp, key: &str, options: JobOptions) -> Result<(), RequestError> {
    let mut jobs = app.submitter("server", "work", options);
    jobs.push(Some(key), key).await?;
    jobs.flush().await?;
    settle().await;
    Ok(())
}

fn june() -> JobOptions {
    JobOptions::default().batch("june")
}

async fn join(app: &NApp, key: &str) -> Result<String, RequestError> {
    app.join("server", "work", key).await?.response().await
}

async fn history(app: &NApp) -> Vec<JobRecord> {
    let page = app.job_history("server", &JobQuery::default()).await;
    page.unwrap().jobs
}

fn query(change: impl FnOnce(&mut JobQuery)) -> JobQuery {
    let mut query = JobQuery::default();
    change(&mut query);
    query
}

#[track_caller]
fn assert_not_found(result: Result<impl Debug, RequestError>) {
    let is_not_found = matches!(result, Err(RequestError::NotFound(_)));
    assert!(is_not_found, "{result:?}");
}

#[track_caller]
fn assert_forbidden(result: Result<impl Debug, RequestError>) {
    assert_eq!(result.unwrap_err().why(), Some("forbidden"));
}

async fn select(bob: &NApp, query: &JobQuery) {
    assert_eq!(bob.job_history("server", query).await.unwrap().jobs, []);
    assert_eq!(bob.job_results("server", query).await.unwrap().jobs, []);
    for action in [
        BulkAction::Retry,
        BulkAction::RetryFromStart,
        BulkAction::Abort,
        BulkAction::Delete,
        BulkAction::Prioritize(7),
        BulkAction::Start,
    ] {
        let mut selection = JobSelection::new(query, action);
        bob.apply_selection("server", &mut selection).await.unwrap();
        let counts = [selection.applied(), selection.skipped(), selection.denied()];
        assert_eq!(counts, [0; 3], "{action:?} of {query:?}");
    }
}

async fn interfere(bob: &NApp, job: &JobRecord) {
    select(bob, &query(|it| it.key = job.key.clone())).await;
    select(bob, &query(|it| it.id = Some(job.id.clone()))).await;
    assert_not_found(bob.job_log("server", job, 0).await);
    assert_not_found(bob.retry_job("server", job, true).await);
    assert_not_found(join(bob, job.key.as_ref().unwrap()).await);
    assert_not_found(join(bob, &format!("NApp.id:{}", job.id)).await);
    let relay = super::relayed(&job.name, &job.id.to_string());
    let relay = bob.run("server", "NApp.relay", &relay);
    let mut relay = relay.key(job.key.clone().unwrap()).await.unwrap();
    assert_forbidden(relay.response::<String>().await);
    let input = Signal::Normal(nacp::Payload::new("bob's").unwrap());
    for signal in [input, Signal::Pause, Signal::Resume, Signal::Abort] {
        assert_not_found(bob.steer("server", &job.id, signal.clone()).await);
        bob.signal("server", job.id.clone(), signal).await.unwrap();
    }
}

async fn a_second_user_neither_sees_nor_disturbs_any_job(setup: Setup) {
    let site = Site::remote();
    let (served, _worker) = start(setup, &site).await;
    let hub = &served.server;
    let ann = setup.client(&site, "ann/1").await;
    let bob = setup.client(&site, "bob/1").await;
    for key in ["succeeded", "failed"] {
        let may = JobOptions::default().batch("may");
        add(&ann, key, may).await.unwrap();
    }
    let running = ann.run("server", "work", "running").key("running");
    let running = running.await.unwrap();
    add(&ann, "queued", june()).await.unwrap();
    let after_june = || JobOptions::default().after("june");
    add(&ann, "delayed", after_june()).await.unwrap();
    let before = history(hub).await;
    assert_eq!(before.len(), 5);
    for job in &before {
        assert_eq!(Some(job.stage.as_str()), job.key.as_deref());
    }

    // Strangers share their keys and the names of their batches, which must therefore be secret.
    let known = |name: &str| match setup.has_strangers() {
        true => format!("not {name}"),
        false => name.to_owned(),
    };
    for mut job in before.clone() {
        job.key = job.key.as_deref().map(known);
        interfere(&bob, &job).await;
    }
    select(&bob, &JobQuery::default()).await;
    select(&bob, &query(|it| it.name = Some("work".into()))).await;
    for batch in ["may", "june"].map(known) {
        select(&bob, &query(|it| it.batch = Some(batch.clone()))).await;
        assert_eq!(bob.batches("server", Some(&batch)).await.unwrap(), []);
        let waiting = add(&bob, "spy", JobOptions::default().after(&*batch)).await;
        assert_eq!(
            waiting.unwrap_err().remote_error().unwrap(),
            format!("the hub has no batch `{batch}` to wait for: submit its jobs first")
        );
    }
    assert_eq!(bob.jobs("server").await.unwrap(), []);
    assert_eq!(bob.batches("server", None).await.unwrap(), []);
    assert_eq!(bob.queues("server").await.unwrap(), []);
    assert_forbidden(bob.set_queue_paused("server", "work", true).await);
    assert_forbidden(bob.set_schedule_paused("server", "yearly", true).await);
    assert_forbidden(bob.start_schedule("server", "yearly").await);
    settle().await;

    assert_eq!(history(hub).await, before);
    let [queue] = hub.queues("server").await.unwrap().try_into().unwrap();
    assert_eq!([queue.is_paused, queue.schedules[0].is_paused], [false; 2]);
    let own = match setup.has_strangers() {
        true => vec![before[2].clone()],
        false => before.clone(),
    };
    assert_eq!(history(&ann).await, own);
    let log = ann.job_log("server", &before[4], 0).await.unwrap();
    assert_eq!(log.text, "succeeded");
    assert_eq!(finish(running).await.unwrap(), "running");
    for key in ["succeeded", "queued", "delayed"] {
        assert_eq!(join(&ann, key).await.unwrap(), key);
    }
}

async fn a_user_has_its_own_keys_and_batches(setup: Setup) {
    let site = Site::remote();
    let _apps = start(setup, &site).await;
    let ann = setup.client(&site, "ann/1").await;
    let bob = setup.client(&site, "bob/1").await;
    for (app, argument) in [(&ann, "ann's"), (&bob, "failed")] {
        let mut jobs = app.submitter("server", "work", june());
        jobs.push(Some("report"), argument).await.unwrap();
        jobs.flush().await.unwrap();
    }
    for app in [&ann, &bob] {
        let after_june = JobOptions::default().after("june");
        add(app, "merge", after_june).await.unwrap();
    }
    for (app, stage, succeeded) in [(&ann, JobStage::Succeeded, 1), (&bob, JobStage::Failed, 0)] {
        let stages = Vec::from_iter(history(app).await.iter().map(|job| job.stage));
        assert_eq!(stages, [stage; 2]);
        let batches = app.batches("server", Some("june")).await.unwrap();
        let [batch] = batches.try_into().unwrap();
        assert_eq!([batch.finished(), batch.succeeded], [1, succeeded]);
    }

    let mut delete = JobSelection::new(&JobQuery::default(), BulkAction::Delete);
    bob.apply_selection("server", &mut delete).await.unwrap();
    assert_eq!(delete.applied(), 2);
    assert_eq!(join(&ann, "report").await.unwrap(), "ann's");
}
