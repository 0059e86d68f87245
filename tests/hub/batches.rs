//! Batches and selections (specification, 16.8).

use std::collections::BTreeSet;

use nacp::auth::Allowed;
use nacp::hub::{
    BulkAction, JobOptions, JobQuery, JobResult, JobSelection, JobStage, SubmitReport,
};
use nacp::{AppId, NApp, Payload, RequestError};
use serde_json::json;

use crate::cluster::{Cluster, Outcome, join, kind, pass, result, with_tenant, within};
use crate::database::Mode;

in_each_topology! {
    repeating_a_submission_duplicates_no_job_and_replaces_no_failure,
    a_job_that_exists_joins_the_batch_with_its_argument,
    a_derived_key_is_that_of_the_binary_form,
    a_full_queue_names_the_first_job_that_it_refuses,
    selections_and_results_cover_every_job_in_steps,
    each_job_needs_its_own_permission,
    a_misspelt_query_selects_nothing,
    a_caller_learns_of_an_unknown_name_or_batch,
    values_keep_their_bytes_and_pages_their_size,
    deleting_makes_room_in_a_full_store,
    joining_a_batch_evicts_no_result,
    a_job_that_replaces_a_failure_is_in_its_newest_batches,
    deep_progress_spoils_no_page,
    each_job_can_have_its_own_concurrency_key,
}

fn in_batch(batch: &str) -> JobQuery {
    let mut query = JobQuery::default();
    query.batch = Some(batch.to_owned());
    query
}

/// Submits each line as a job of the batch, without keys.
async fn submit(app: &NApp, batch: &str, lines: &[&str]) -> Result<SubmitReport, RequestError> {
    let mut jobs = app.submitter("hub", "work", JobOptions::default().batch(batch));
    for line in lines {
        jobs.push(None, line).await?;
    }
    jobs.flush().await.cloned()
}

async fn a_derived_key_is_that_of_the_binary_form(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let submitter = || caller.submitter("hub", "work", JobOptions::default());
    let stored = submitter().push(None, &[1, 2, 3, 4]).await?;
    let address = std::net::Ipv4Addr::new(1, 2, 3, 4);
    assert_eq!(submitter().push(None, &address).await?, stored);
    Ok(())
}

/// Returns how many jobs were applied, skipped and denied.
async fn apply(app: &NApp, mut selection: JobSelection) -> [u64; 3] {
    within(60, app.apply_selection("hub", &mut selection))
        .await
        .unwrap();
    [selection.applied(), selection.skipped(), selection.denied()]
}

/// Returns the jobs of each page, and the number of denied ones.
async fn pages(app: &NApp, batch: &str) -> (Vec<Vec<JobResult>>, u64) {
    let (mut query, mut pages, mut denied) = (in_batch(batch), Vec::new(), 0);
    loop {
        let page = app.job_results("hub", &query).await.unwrap();
        (query.cursor, denied) = (page.next, denied + page.denied);
        pages.push(page.jobs);
        if query.cursor.is_none() {
            return (pages, denied);
        }
    }
}

/// Returns each job's argument and stage, and its result or error.
async fn results(app: &NApp, batch: &str) -> Vec<String> {
    let text = |value: &Option<Payload>| value.as_ref().map(|it| it.decode::<String>().unwrap());
    let describe = |job: &JobResult| {
        let argument = text(&job.argument).unwrap_or_default();
        let outcome = job
            .error()
            .or_else(|| text(&job.result))
            .unwrap_or_default();
        format!("{argument}: {} {outcome}", job.record.stage)
    };
    pages(app, batch)
        .await
        .0
        .iter()
        .flatten()
        .map(describe)
        .collect()
}

async fn repeating_a_submission_duplicates_no_job_and_replaces_no_failure(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.start().await;
    let report = submit(&caller, "june", &["bad", "twice", "twice"]).await?;
    assert_eq!((report.created, report.existing), (3, 0));
    cluster.worker("a").await;
    let attempt = cluster.attempt(10).await;
    let failed = attempt.key().unwrap().to_owned();
    attempt.fail("no such file");
    cluster.attempt(1).await.succeed("done");
    // A failure that a caller has read is replaced by any single request.
    assert_fails!(join(&caller, &failed).await, Failed);
    let _running = cluster.attempt(1).await;
    cluster.restart_hub().await;
    let second = cluster.caller("second").await;
    let report = submit(&second, "june", &["new", "twice", "bad", "twice"]).await?;
    assert_eq!((report.created, report.existing), (1, 3));
    assert_eq!(
        results(&second, "june").await,
        [
            "bad: failed no such file",
            "twice: succeeded done",
            "twice: running ",
            "new: queued "
        ]
    );
    assert_eq!(submit(&second, "july", &["twice"]).await?.created, 1);
    let batches = second.batches("hub", None).await?;
    let counts = batches
        .iter()
        .map(|it| (&*it.name, it.unfinished(), it.succeeded, it.failed));
    assert_eq!(
        Vec::from_iter(counts),
        [("july", 1, 0, 0), ("june", 2, 1, 1)]
    );
    Ok(())
}

async fn a_job_that_exists_joins_the_batch_with_its_argument(cluster: &mut Cluster) -> Outcome {
    let (caller, large) = (cluster.start().await, "x".repeat(2000));
    cluster.worker("a").await;
    caller.enqueue("hub", "work", "large", &large).await?;
    cluster.attempt(10).await.succeed("done");
    caller.enqueue("hub", "work", "taken", "first").await?;
    cluster.attempt(10).await.succeed("done");
    pass(1).await;
    let kept = caller.job_results("hub", &JobQuery::default()).await?.jobs;
    assert_eq!(
        Vec::from_iter(kept.iter().map(|it| it.argument.is_some())),
        [false, true]
    );

    let mut jobs = caller.submitter("hub", "work", JobOptions::default().batch("june"));
    jobs.push(Some("large"), &large).await?;
    jobs.push(Some("taken"), "second").await?;
    assert_fails!(jobs.push(Some(""), "").await, Refused);
    let report = jobs.flush().await?;
    assert_eq!(
        (report.created, report.existing, report.conflicts),
        (0, 1, 1)
    );
    assert_eq!(report.first_conflicts, [(1, "taken".to_owned())]);
    assert_eq!(
        results(&caller, "june").await,
        [format!("{large}: succeeded done")]
    );
    Ok(())
}

async fn a_full_queue_names_the_first_job_that_it_refuses(cluster: &mut Cluster) -> Outcome {
    cluster.config.max_jobs = 2;
    let caller = cluster.start().await;
    let mut jobs = caller.submitter("hub", "work", JobOptions::default().batch("june"));
    for line in ["a", "b", "c"] {
        jobs.push(None, line).await?;
    }
    assert_eq!(jobs.flush().await.unwrap_err().why(), Some("limit-reached"));
    assert_eq!(jobs.report().total(), 2);
    let abort = JobSelection::new(&in_batch("june"), BulkAction::Abort);
    assert_eq!(apply(&caller, abort).await, [2, 0, 0]);
    assert_eq!(jobs.flush().await?.created, 3);
    let mut retry = JobSelection::new(&in_batch("june"), BulkAction::Retry);
    let error = caller.apply_selection("hub", &mut retry).await.unwrap_err();
    assert_eq!((error.why(), retry.applied()), (Some("limit-reached"), 1));
    Ok(())
}

async fn selections_and_results_cover_every_job_in_steps(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    submit(&caller, "may", &["other"]).await?;
    assert_eq!(submit(&caller, "june", &["x"; 1100]).await?.created, 1100);
    let select = |action| JobSelection::new(&in_batch("june"), action);
    let counts = async || {
        let june = caller.batches("hub", Some("june")).await.unwrap();
        Vec::from_iter(june.iter().map(|it| (it.queued, it.aborted)))
    };
    assert_eq!(apply(&caller, select(BulkAction::Delete)).await, [0; 3]);
    assert_eq!(
        apply(&caller, select(BulkAction::Abort).dry_run()).await,
        [1100, 0, 0]
    );
    assert_eq!(counts().await, [(1100, 0)]);
    for (action, expected) in [
        (BulkAction::Abort, (0, 1100)),
        (BulkAction::Retry, (1100, 0)),
        (BulkAction::Abort, (0, 1100)),
    ] {
        assert_eq!(apply(&caller, select(action)).await, [1100, 0, 0]);
        assert_eq!(counts().await, [expected]);
    }
    let (pages, _) = pages(&caller, "june").await;
    assert_eq!(
        Vec::from_iter(pages.iter().map(Vec::len)),
        [256, 256, 256, 256, 76]
    );
    let keys: BTreeSet<_> = pages.iter().flatten().map(|it| &it.record.key).collect();
    assert_eq!(keys.len(), 1100);
    assert_eq!(
        apply(&caller, select(BulkAction::Delete)).await,
        [1100, 0, 0]
    );
    cluster.restart_hub().await;
    let second = cluster.caller("second").await;
    assert_eq!(second.batches("hub", Some("june")).await?, []);
    assert_eq!(results(&second, "may").await, ["other: queued "]);
    assert_eq!(submit(&second, "june", &["x"]).await?.created, 1);
    Ok(())
}

async fn each_job_needs_its_own_permission(cluster: &mut Cluster) -> Outcome {
    let allowed = Allowed::default;
    for (app, allowed) in [
        ("caller", allowed().run("work")),
        ("colleague", allowed().run("work")),
        ("tenant", allowed().run("work")),
        ("watcher", allowed().watch("work")),
        ("outsider", allowed()),
    ] {
        cluster.grants.set(AppId::new(app)?, allowed);
    }
    cluster.hub_with(with_tenant).await;
    let caller = cluster.caller("caller").await;
    submit(&caller, "june", &["secret"]).await?;
    let abort = || JobSelection::new(&in_batch("june"), BulkAction::Abort);
    // The listed and the named batches, the results, and the denied jobs.
    for (name, batches, visible, denied) in [
        ("colleague", [0, 1], &[][..], [1, 1]),
        ("tenant", [0, 0], &[], [0, 0]),
        ("watcher", [1, 1], &[": queued "], [0, 1]),
        ("outsider", [0, 0], &[], [0, 0]),
    ] {
        let app = cluster.caller(name).await;
        let (listed, named) = (
            app.batches("hub", None).await?,
            app.batches("hub", Some("june")).await?,
        );
        assert_eq!([listed.len(), named.len()], batches, "{name}");
        assert_eq!(results(&app, "june").await, visible, "{name}");
        assert_eq!(pages(&app, "june").await.1, denied[0], "{name}");
        assert_eq!(apply(&app, abort()).await, [0, 0, denied[1]], "{name}");
    }
    let refusal = submit(&cluster.app("watcher"), "june", &["x"])
        .await
        .unwrap_err();
    assert_eq!(refusal.why(), Some("forbidden"));
    assert_eq!(results(&caller, "june").await, ["secret: queued "]);
    assert_eq!(apply(&caller, abort()).await, [1, 0, 0]);
    let mut by_key = JobQuery::default();
    by_key.key = pages(&caller, "june").await.0[0][0].record.key.clone();
    let delete = || JobSelection::new(&by_key, BulkAction::Delete);
    assert_eq!(apply(&cluster.app("colleague"), delete()).await, [0, 0, 1]);
    assert_eq!(apply(&caller, delete()).await, [1, 0, 0]);
    Ok(())
}

async fn a_caller_learns_of_an_unknown_name_or_batch(cluster: &mut Cluster) -> Outcome {
    let stranger = AppId::new("stranger")?;
    cluster
        .grants
        .set(stranger, Allowed::default().run("other"));
    let (caller, stranger) = (cluster.start().await, cluster.caller("stranger").await);
    submit(&caller, "june", &["a"]).await?;
    for (app, name, batch, expected) in [
        (&caller, "work", "june", (false, false)),
        (&caller, "other", "june", (false, false)),
        (&caller, "wrok", "june", (true, false)),
        (&caller, "work", "juen", (false, true)),
        (&stranger, "work", "june", (false, true)),
    ] {
        let mut query = in_batch(batch);
        (query.name, query.stages) = (Some(name.to_owned()), vec![JobStage::Failed]);
        let history = app.job_history("hub", &query).await?;
        let results = app.job_results("hub", &query).await?;
        let mut abort = JobSelection::new(&query, BulkAction::Abort);
        app.apply_selection("hub", &mut abort).await?;
        let found = [
            (history.is_unknown_name, history.is_unknown_batch),
            (results.is_unknown_name, results.is_unknown_batch),
            (abort.is_unknown_name(), abort.is_unknown_batch()),
        ];
        assert_eq!(found, [expected; 3], "{name} {batch}");
    }
    Ok(())
}

async fn a_misspelt_query_selects_nothing(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    submit(&caller, "june", &["a"]).await?;
    for request in [
        json!({"query": {"bacth": "july"}, "action": "abort"}),
        json!({"query": {}, "action": "abort", "dryRun": true}),
        json!({"action": "abort"}),
        json!({"query": {"limit": 1}, "action": "abort"}),
        json!({"query": {"batch": null}, "action": "abort"}),
        json!({"query": {}, "action": "prioritize"}),
    ] {
        let refusal = caller
            .request::<Payload>("hub", "NApp.select", &request)
            .await;
        assert_eq!(kind(&refusal.unwrap_err()), "bad-argument", "{request}");
    }
    let reversed = json!({"query": {}, "action": "abort", "range": [9, 1]});
    let step: serde_json::Value = caller.request("hub", "NApp.select", &reversed).await?;
    assert_eq!(step, json!({"applied": 0, "skipped": 0, "denied": 0}));
    assert_eq!(results(&caller, "june").await, ["a: queued "]);
    Ok(())
}

async fn values_keep_their_bytes_and_pages_their_size(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let deep = Payload::from_received([vec![0x81; 126], vec![0x18, 1]].concat())?;
    let large = |byte| Payload::byte_string(vec![byte; 3 << 20]);
    let arguments = [deep, large(1), large(2)];
    let mut jobs = caller.submitter("hub", "work", JobOptions::default().batch("june"));
    for argument in &arguments {
        jobs.push_raw(None, argument.clone()).await?;
    }
    jobs.flush().await?;
    let (pages, _) = pages(&caller, "june").await;
    assert_eq!(Vec::from_iter(pages.iter().map(Vec::len)), [2, 1]);
    let read = pages.into_iter().flatten().map(|job| job.argument.unwrap());
    assert!(read.eq(arguments));
    Ok(())
}

async fn deleting_makes_room_in_a_full_store(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    submit(&caller, "old", &["a"]).await?;
    cluster.attempt(10).await.succeed(&"x".repeat(8000));
    submit(&caller, "new", &["b"]).await?;
    let attempt = cluster.attempt(1).await;
    pass(1).await;
    cluster.database.set(Mode::Holds(12_000));
    attempt.succeed(&"y".repeat(8000));
    pass(10).await;
    assert!(caller.health("hub").await?.store_error.is_some());
    let delete = JobSelection::new(&in_batch("old"), BulkAction::Delete);
    assert_eq!(apply(&caller, delete.clone().dry_run()).await, [1, 0, 0]);
    assert_eq!(apply(&caller, delete).await, [1, 0, 0]);
    let page = caller.job_history("hub", &in_batch("new")).await?;
    assert_eq!(
        Vec::from_iter(page.jobs.iter().map(|it| it.stage)),
        [JobStage::Succeeded]
    );
    Ok(())
}

async fn joining_a_batch_evicts_no_result(cluster: &mut Cluster) -> Outcome {
    cluster.config.max_result_bytes = 3000;
    let (caller, large) = (cluster.start().await, "x".repeat(2000));
    cluster.worker("a").await;
    let mut jobs = caller.submitter("hub", "work", JobOptions::default().batch("june"));
    for key in ["a", "b"] {
        caller.enqueue("hub", "work", key, &large).await?;
        cluster.attempt(10).await.succeed("done");
        jobs.push(Some(key), &large).await?;
    }
    pass(1).await;
    assert_eq!(jobs.flush().await?.existing, 2);
    let expected = [
        format!("{large}: succeeded done"),
        ": succeeded done".to_owned(),
    ];
    assert_eq!(results(&caller, "june").await, expected);
    Ok(())
}

async fn a_job_that_replaces_a_failure_is_in_its_newest_batches(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    for batch in 0..=16 {
        let options = JobOptions::default().batch(batch.to_string());
        let job = caller
            .run("hub", "work", "")
            .key("k")
            .options(options)
            .await?;
        cluster.attempt(10).await.fail("again");
        assert_fails!(result(job).await, Failed);
    }
    let expected: Vec<_> = (1..=16).map(|batch| batch.to_string()).collect();
    assert_eq!(cluster.record("k").await.batches, expected);
    Ok(())
}

async fn deep_progress_spoils_no_page(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    submit(&caller, "june", &["a"]).await?;
    let attempt = cluster.attempt(10).await;
    attempt.progress(&Payload::from_cbor([vec![0x81; 123], vec![0]].concat())?)?;
    pass(1).await;
    assert_eq!(results(&caller, "june").await, ["a: running "]);
    Ok(())
}

async fn each_job_can_have_its_own_concurrency_key(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let mut jobs = caller.submitter("hub", "work", JobOptions::default().concurrency_key("all"));
    jobs.push(Some("a"), "").await?;
    for (key, concurrency_key) in [("b", "own"), ("c", "")] {
        jobs.set_concurrency_key(concurrency_key);
        jobs.push(Some(key), "").await?;
    }
    assert_eq!(kind(&jobs.flush().await.unwrap_err()), "bad-argument");
    assert_eq!(jobs.report().created, 2);
    for (key, expected) in [("a", "all"), ("b", "own")] {
        assert_eq!(cluster.record(key).await.concurrency_key.unwrap(), expected);
    }
    Ok(())
}
