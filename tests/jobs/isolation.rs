//! Invariant 12: one job or caller does not harm another.

use std::assert_matches;

use nacp::auth::{Applicant, Decision};
use nacp::{Builder, HandlerError, JobContext, NApp, Payload};
use nacp_test_support::logs::assert_logged;
use tokio::time::timeout;

use crate::cluster::{Cluster, Outcome, join, pass, result, results, secs, submit};
use crate::work::{key, work};

in_each_topology! {
    only_the_job_that_crashes_the_process_is_quarantined,
    #[ignore = "slow"]
    results_do_not_keep_their_arguments,
    one_caller_cannot_take_all_slots_and_a_refusal_names_the_limit,
    one_caller_cannot_evict_the_results_of_another,
    retained_results_are_limited_by_size,
}

async fn assert_refused(caller: &NApp, id: u32, limit: &str) {
    let error = assert_fails!(result(submit(caller, work(id, 10)).await).await, Refused);
    assert_eq!(error.why(), Some("limit-reached"));
    assert!(error.to_string().contains(limit), "{error}");
}

async fn only_the_job_that_crashes_the_process_is_quarantined(cluster: &mut Cluster) -> Outcome {
    let (crash, mut crashes) = tokio::sync::mpsc::unbounded_channel();
    let poisoned = |builder: Builder| {
        let crash = crash.clone();
        builder.job("poison", move |_: JobContext, (): ()| {
            crash.send(()).unwrap();
            std::future::pending::<Result<(), HandlerError>>()
        })
    };
    cluster.worker_with("a", poisoned).await;
    let caller = cluster.caller("caller").await;
    let mut innocent = vec![submit(&caller, work(0, 5)).await];
    let poison = caller.run("a", "poison", &()).key("poison").await?;
    for id in 1..3 {
        innocent.push(submit(&caller, work(id, 5)).await);
    }
    let mut count = 0;
    while timeout(secs(60), crashes.recv()).await.is_ok() {
        count += 1;
        pass(0.1).await;
        cluster.crash("a").await;
        cluster.worker_with("a", poisoned).await;
    }
    assert_eq!(count, 5);
    assert_eq!(results(innocent).await?, [0, 1, 2]);
    assert_fails!(result(poison).await, Failed);
    let listed = caller.jobs("a").await?;
    assert_eq!(
        listed
            .iter()
            .map(|job| (&*job.name, job.quarantined.is_some()))
            .collect::<Vec<_>>(),
        [("poison", true)]
    );
    Ok(())
}

async fn results_do_not_keep_their_arguments(cluster: &mut Cluster) -> Outcome {
    cluster
        .worker_with("a", |builder| {
            builder
                .memory_max(128 << 20)
                .job_raw("discard", async |_: JobContext, _: Payload| {
                    Ok(Payload::new(&7)?)
                })
        })
        .await;
    let caller = cluster.caller("caller").await;
    let argument = Payload::byte_string(vec![0; 20_000]);
    for id in 0..1500 {
        assert_eq!(
            result(
                caller
                    .run_raw("a", "discard", argument.clone())
                    .key(key(id))
                    .await?
            )
            .await,
            Ok(7)
        );
    }
    assert_eq!(
        result(caller.join("a", "discard", key(0)).await?).await,
        Ok(7)
    );
    let stored: usize = cluster
        .disk("a")
        .state()
        .entries
        .values()
        .map(Vec::len)
        .sum();
    assert!(stored < 1500 * 512, "{stored} bytes");
    Ok(())
}

async fn one_caller_cannot_take_all_slots_and_a_refusal_names_the_limit(
    cluster: &mut Cluster,
) -> Outcome {
    let limited = |builder: Builder| builder.max_jobs(3).max_jobs_per_caller(2);
    cluster.worker_with("a", limited).await;
    let (greedy, modest) = (
        cluster.caller("greedy").await,
        cluster.caller("modest").await,
    );
    for id in 0..2 {
        submit(&greedy, work(id, 10)).await.accepted().await?;
    }
    assert_refused(&greedy, 2, "max_jobs_per_caller").await;
    cluster.crash("a").await;
    cluster.worker_with("a", limited).await;
    assert_refused(&greedy, 2, "max_jobs_per_caller").await;
    submit(&modest, work(3, 10)).await.accepted().await?;
    assert_refused(&modest, 4, "max_jobs").await;
    assert_eq!(join(&greedy, 0).await, Ok(0));
    assert_eq!(result(submit(&greedy, work(2, 1)).await).await, Ok(2));
    Ok(())
}

async fn one_caller_cannot_evict_the_results_of_another(cluster: &mut Cluster) -> Outcome {
    let policy = |_: &Applicant| Decision::Admit;
    cluster
        .worker_with("a", |builder| builder.max_results(4).policy(policy))
        .await;
    let (greedy, modest) = (
        cluster.caller("greedy").await,
        cluster.caller("modest").await,
    );
    let caller = |id| if id == 0 { &modest } else { &greedy };
    for id in 0..10 {
        result(submit(caller(id), work(id, 1)).await).await?;
    }
    let mut retained = Vec::new();
    for id in 0..10 {
        retained.extend(join(caller(id), id).await);
    }
    assert_eq!(retained, [0, 7, 8, 9]);
    assert_logged(&["key-1", "max_results"]);
    Ok(())
}

async fn retained_results_are_limited_by_size(cluster: &mut Cluster) -> Outcome {
    let large = async |_: JobContext, (): ()| Ok::<_, HandlerError>("x".repeat(10_000));
    cluster
        .worker_with("a", |builder| {
            builder.max_result_bytes(25_000).job("large", large)
        })
        .await;
    let caller = cluster.caller("caller").await;
    for id in 0..3 {
        caller
            .run("a", "large", &())
            .key(key(id))
            .await?
            .response::<String>()
            .await?;
    }
    for (id, is_retained) in [(0, false), (1, true), (2, true)] {
        let mut joined = caller.join("a", "large", key(id)).await?;
        assert_eq!(joined.response::<String>().await.is_ok(), is_retained);
    }
    let mut repeated = caller.run("a", "large", &()).key(key(0)).await?;
    let repeated = repeated.response::<String>().await;
    assert_matches!(repeated, Err(nacp::RequestError::Expired(_)));
    assert_logged(&["key-0", "max_result_bytes"]);
    Ok(())
}
