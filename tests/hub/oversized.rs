//! An abort frees a hub whose store cannot take one job's argument, checkpoint or result.

use nacp::NApp;
use nacp::hub::JobStage;
use nacp::jobs::Signal;

use crate::cluster::{Cluster, Outcome, join, pass, result, send, submit, waits, within};
use crate::database::Mode;

in_each_topology! {
    an_abort_discards_a_result_that_the_store_cannot_take,
    an_abort_that_precedes_the_failed_write_frees_the_hub_too,
    a_brief_outage_during_an_abort_does_not_cost_the_result,
    an_abort_discards_a_checkpoint_without_confirming_it,
    an_operator_can_abort_a_job_whose_argument_the_store_cannot_take,
}

fn large() -> String {
    "x".repeat(5000)
}

async fn assert_blocked(caller: &NApp) {
    pass(30).await;
    assert_fails!(result(send(caller, "refused").await).await, Refused);
}

async fn assert_freed(cluster: &mut Cluster, caller: &NApp) -> Outcome {
    assert_eq!(caller.health("hub").await?.store_error, None);
    drop(submit(caller, "next").await);
    cluster.restart_hub().await;
    assert_fails!(join(caller, "k").await, Aborted);
    Ok(())
}

async fn an_abort_discards_a_result_that_the_store_cannot_take(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = cluster.running().await;
    cluster.database.set(Mode::NearlyFull);
    attempt.succeed(&large());
    assert_blocked(&caller).await;
    within(6, job.abort()).await?;
    assert_fails!(result(job).await, Aborted);
    assert_freed(cluster, &caller).await?;
    // The success has deleted the argument.
    let record = cluster.record("k").await;
    assert_fails!(caller.retry_job("hub", &record, true).await, Refused);
    drop(submit(&caller, "k").await);
    assert_eq!(cluster.record("k").await.stage, JobStage::Queued);
    Ok(())
}

async fn an_abort_that_precedes_the_failed_write_frees_the_hub_too(
    cluster: &mut Cluster,
) -> Outcome {
    let (caller, job, attempt) = cluster.running().await;
    cluster.database.set(Mode::Stalled);
    attempt.succeed(&large());
    pass(1).await;
    {
        let mut abort = Box::pin(job.abort());
        waits(1, &mut abort).await;
        cluster.database.set(Mode::NearlyFull);
        within(1, abort).await?;
    }
    assert_fails!(result(job).await, Aborted);
    assert_freed(cluster, &caller).await
}

async fn a_brief_outage_during_an_abort_does_not_cost_the_result(cluster: &mut Cluster) -> Outcome {
    let (_caller, job, attempt) = cluster.running().await;
    cluster.database.set(Mode::Stalled);
    attempt.succeed(&large());
    pass(1).await;
    waits(1, &mut Box::pin(job.abort())).await;
    cluster.database.set(Mode::Down);
    tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    cluster.database.set(Mode::Healthy);
    assert_eq!(result(job).await?, large());
    Ok(())
}

async fn an_abort_discards_a_checkpoint_without_confirming_it(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = cluster.running().await;
    cluster.database.set(Mode::NearlyFull);
    let value = large();
    {
        let mut checkpoint = Box::pin(attempt.checkpoint(&value));
        waits(1, &mut checkpoint).await;
        assert_blocked(&caller).await;
        within(6, job.abort()).await?;
        assert!(within(1, checkpoint).await.is_err());
    }
    assert!(within(1, attempt.checkpoint(&value)).await.is_err());
    attempt.stop().await;
    assert_fails!(result(job).await, Aborted);
    assert_freed(cluster, &caller).await?;
    // The earlier checkpoint is gone too.
    cluster.attempt(1).await.succeed("next");
    let record = cluster.record("k").await;
    caller.retry_job("hub", &record, false).await?;
    assert_eq!(cluster.attempt(1).await.origin(), (2, None));
    Ok(())
}

async fn an_operator_can_abort_a_job_whose_argument_the_store_cannot_take(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.start().await;
    let bystander = submit(&caller, "bystander").await;
    cluster.database.set(Mode::NearlyFull);
    let job = caller.run("hub", "work", &large()).key("k").await?;
    assert_blocked(&caller).await;
    assert_fails!(
        caller.steer("hub", &bystander.id(), Signal::Abort).await,
        Refused
    );
    within(6, caller.steer("hub", &job.id(), Signal::Abort)).await?;
    assert_fails!(result(job).await, Aborted);
    assert_freed(cluster, &caller).await
}
