//! Faults of the store, a worker or a caller that must not spread to other jobs.

use nacp::auth::{Allowed, JobAccess, Rights, Wish};
use nacp::hub::AttemptEnd;
use nacp::{AppId, Payload};

use crate::cluster::{Cluster, Outcome, join, kind, pass, result, secs, submit, within};
use crate::database::Mode;

in_each_topology! {
    a_store_outage_times_out_no_attempt,
    an_argument_too_deep_to_forward_is_refused,
    a_job_that_a_worker_forbids_does_not_block_the_queue,
    an_operator_reads_a_private_job_by_its_id,
}

async fn a_store_outage_times_out_no_attempt(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].attempt_timeout = Some(secs(20));
    let (caller, _job, mut attempt) = cluster.running().await;
    for (key, mode) in [("second", Mode::Stalled), ("third", Mode::LosesReplies)] {
        let _job = submit(&caller, key).await;
        cluster.database.set(mode);
        attempt.succeed("done");
        cluster.no_attempt(119).await;
        cluster.database.set(Mode::Healthy);
        attempt = cluster.attempt(6).await;
        pass(15).await;
        assert_eq!(
            (attempt.key(), attempt.attempt(), attempt.check()),
            (Some(key), 1, Ok(()))
        );
    }
    cluster.database.set(Mode::LosesReplies);
    let recovery = async {
        pass(100).await;
        cluster.database.set(Mode::Healthy);
    };
    tokio::join!(within(110, attempt.checkpoint(&1)), recovery).0?;
    attempt.succeed("done");
    assert_eq!(join(&caller, "third").await?, "done");
    assert_eq!(cluster.ends("third").await, [AttemptEnd::Succeeded]);
    Ok(())
}

async fn an_argument_too_deep_to_forward_is_refused(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.start().await;
    let argument = Payload::from_received([vec![0x81; 127], vec![0]].concat())?;
    let job = caller.run_raw("hub", "work", argument).key("deep").await?;
    assert_eq!(kind(&result(job).await.unwrap_err()), "bad-argument");
    Ok(())
}

async fn a_job_that_a_worker_forbids_does_not_block_the_queue(cluster: &mut Cluster) -> Outcome {
    struct Selective;
    impl Rights for Selective {
        fn allow(&self, _: &AppId, _: Wish<'_>) -> bool {
            true
        }

        fn allow_job(&self, _: &AppId, access: JobAccess<'_>) -> Option<bool> {
            Some(access.key != Some("denied"))
        }
    }
    let caller = cluster.start().await;
    let _job = submit(&caller, "denied").await;
    let _job = submit(&caller, "allowed").await;
    cluster
        .worker_with("a", |builder| builder.at_most(1).rights(Selective))
        .await;
    let running = cluster.attempt(5).await;
    assert_eq!(running.key(), Some("allowed"));
    cluster.worker("b").await;
    assert_eq!(cluster.attempt(30).await.key(), Some("denied"));
    Ok(())
}

async fn an_operator_reads_a_private_job_by_its_id(cluster: &mut Cluster) -> Outcome {
    cluster.has_users = true;
    for app in ["caller", "other"] {
        let user = Allowed::default().run("work");
        cluster.grants.set(AppId::new(app)?, user);
    }
    let (_caller, _job, attempt) = cluster.running().await;
    attempt.succeed("private");
    let by_id = format!("NApp.id:{}", cluster.record("k").await.id);
    let operator = cluster.caller("operator").await;
    assert_fails!(join(&operator, "k").await, NotFound);
    assert_eq!(join(&operator, &by_id).await?, "private");
    assert_fails!(join(&cluster.caller("other").await, &by_id).await, NotFound);
    Ok(())
}
