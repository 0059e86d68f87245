//! Invariant 5: an abort is final, and signals address the job.

use std::pin::pin;

use nacp::jobs::JobState;
use nacp::{Job, NApp, SendError, Undelivered};
use tokio::time::{Instant, timeout};

use crate::cluster::{Cluster, Outcome, dispatch, join, pass, result, secs, submit};
use crate::work::{key, work};

in_each_topology! {
    an_abort_during_the_retry_pause_is_final,
    an_abort_10_ms_after_a_restart_is_final,
    an_abort_waits_for_an_unreachable_worker,
    an_abort_that_has_not_reached_the_holder_is_pending,
    a_repeated_abort_waits_for_the_holder_and_is_durable,
    a_repeated_abort_waits_120_s_at_most,
    an_abort_after_a_failover_is_confirmed_by_the_new_holder,
    a_completed_abort_survives_an_immediate_crash,
    a_pause_waits_for_the_restarted_worker,
    another_callers_resubmission_does_not_revive_an_aborted_job,
    an_explicit_run_after_an_abort_starts_again,
    timeout_and_max_away_withdraw_an_unsent_request,
}

const PENDING: Result<(), SendError> = Err(SendError::Undelivered(Undelivered::AbortPending));

async fn assert_stays_aborted(cluster: &Cluster, job: Job) {
    let started = cluster.runs.started();
    assert_fails!(result(job).await, Aborted);
    pass(400.0).await;
    assert_eq!(cluster.runs.started(), started);
    assert_eq!(cluster.runs.completed(), [0_u32; 0]);
}

async fn an_abort_during_the_retry_pause_is_final(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    for id in 0..2 {
        let request = caller
            .run("a", "work", &work(id, 5).failing_after(1))
            .retry(3, secs(3));
        let job = if id == 0 {
            request
        } else {
            request.key(key(id))
        }
        .await?;
        pass(2.0).await;
        job.abort().await?;
        assert_stays_aborted(cluster, job).await;
    }
    assert_eq!(cluster.runs.started(), [0, 1]);
    Ok(())
}

async fn an_abort_10_ms_after_a_restart_is_final(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    for (id, has_stores) in [(0, true), (1, false)] {
        cluster.has_stores = has_stores;
        cluster.restart("a").await;
        let job = submit(&caller, work(id, 30)).await;
        job.accepted().await?;
        cluster.restart("a").await;
        job.abort().await?;
        assert_stays_aborted(cluster, job).await;
    }
    Ok(())
}

async fn an_abort_waits_for_an_unreachable_worker(cluster: &mut Cluster) -> Outcome {
    let job = submit(&cluster.pair().await, work(1, 30)).await;
    job.accepted().await?;
    cluster.crash("a").await;
    {
        let mut abort = pin!(job.abort());
        assert!(timeout(secs(200), &mut abort).await.is_err());
        cluster.worker("a").await;
        abort.await?;
    }
    assert_stays_aborted(cluster, job).await;
    Ok(())
}

/// A dispatcher that has lost its only peer assumes that it is cut off itself, and does not fail over.
async fn dispatcher(cluster: &mut Cluster) -> NApp {
    cluster.custom_worker("idle", |builder, _| builder).await;
    cluster.pair().await
}

async fn an_abort_that_has_not_reached_the_holder_is_pending(cluster: &mut Cluster) -> Outcome {
    let caller = dispatcher(cluster).await;
    let keyed = dispatch(&caller, work(1, 60));
    let idempotent = caller.run_any::<u32>("work", &work(2, 60)).idempotent();
    let idempotent = idempotent.start()?;
    let aborted_later = dispatch(&caller, work(3, 60));
    pass(5.0).await;
    cluster.network.isolate("a");
    pass(0.1).await;
    let joining = dispatch(&caller, work(3, 60));
    let (first, second, third) = tokio::join!(keyed.abort(), idempotent.abort(), joining.abort());
    assert_eq!(
        [first, second, third, aborted_later.abort().await],
        [PENDING; 4]
    );
    assert_fails!(result(keyed).await, Aborted);
    cluster.network.heal("a");
    pass(100.0).await;
    assert_eq!(cluster.runs.completed(), [0_u32; 0]);
    Ok(())
}

async fn a_repeated_abort_waits_for_the_holder_and_is_durable(cluster: &mut Cluster) -> Outcome {
    let job = dispatch(&dispatcher(cluster).await, work(1, 60));
    job.accepted().await?;
    cluster.crash("a").await;
    assert_eq!(job.abort().await, PENDING);
    let mut abort = pin!(job.abort());
    assert!(timeout(secs(60), &mut abort).await.is_err());
    cluster.worker("a").await;
    abort.await?;
    cluster.crash("caller").await;
    cluster.restart("a").await;
    assert_fails!(join(&cluster.caller("caller").await, 1).await, Aborted);
    Ok(())
}

async fn a_repeated_abort_waits_120_s_at_most(cluster: &mut Cluster) -> Outcome {
    let job = dispatch(&dispatcher(cluster).await, work(1, 60));
    job.accepted().await?;
    cluster.crash("a").await;
    assert_eq!(job.abort().await, PENDING);
    let began = Instant::now();
    let timed_out = Err(SendError::Undelivered(Undelivered::Timeout));
    assert_eq!((job.abort().await, began.elapsed()), (timed_out, secs(120)));
    cluster.worker("a").await;
    pass(100.0).await;
    assert_eq!(cluster.runs.completed(), [0_u32; 0]);
    Ok(())
}

async fn an_abort_after_a_failover_is_confirmed_by_the_new_holder(
    cluster: &mut Cluster,
) -> Outcome {
    let job = dispatch(&cluster.pair().await, work(1, 600));
    job.accepted().await?;
    cluster.worker("b").await;
    cluster.crash("a").await;
    pass(125.0).await;
    assert_eq!(cluster.runs.workers(), ["a", "b"]);
    job.abort().await?;
    assert_stays_aborted(cluster, job).await;
    Ok(())
}

async fn a_completed_abort_survives_an_immediate_crash(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    cluster.disk("a").state().latency = secs(1);
    let job = submit(&caller, work(1, 30)).await;
    pass(5.5).await;
    job.abort().await?;
    cluster.crash("caller").await;
    cluster.restart("a").await;
    assert_fails!(join(&cluster.caller("caller").await, 1).await, Aborted);
    assert_eq!(cluster.runs.started(), [1]);
    Ok(())
}

async fn a_pause_waits_for_the_restarted_worker(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    let job = submit(&caller, work(1, 30)).await;
    job.accepted().await?;
    cluster.crash("a").await;
    tokio::join!(job.pause(), async {
        pass(5.0).await;
        cluster.worker("a").await
    })
    .0?;
    pass(60.0).await;
    assert_eq!(caller.jobs("a").await?[0].state, JobState::Paused);
    job.resume().await?;
    assert_eq!(result(job).await, Ok(1));
    Ok(())
}

async fn another_callers_resubmission_does_not_revive_an_aborted_job(
    cluster: &mut Cluster,
) -> Outcome {
    let job = submit(&cluster.pair().await, work(1, 30)).await;
    let other = cluster.caller("other").await;
    let joined = other
        .run("a", "work", &work(1, 30))
        .key(key(1))
        .retry(3, secs(1))
        .await?;
    joined.accepted().await?;
    cluster.network.isolate("other");
    job.abort().await?;
    cluster.restart("a").await;
    cluster.network.heal("other");
    assert_stays_aborted(cluster, joined).await;
    Ok(())
}

async fn an_explicit_run_after_an_abort_starts_again(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    let job = submit(&caller, work(1, 5)).await;
    pass(2.5).await;
    job.abort().await?;
    assert_fails!(result(job).await, Aborted);
    assert_eq!(result(submit(&caller, work(1, 5)).await).await, Ok(1));
    assert_eq!(cluster.runs.checkpoints(), [0, 0]);
    Ok(())
}

async fn timeout_and_max_away_withdraw_an_unsent_request(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    caller.heartbeat("a").await?;
    cluster.network.isolate("caller");
    pass(0.1).await;
    let run = |id| caller.run("a", "work", &work(id, 1));
    assert_fails!(result(run(1).timeout(secs(1)).await?).await, TimedOut);
    assert_fails!(
        result(run(2).key(key(2)).timeout(secs(1)).await?).await,
        TimedOut
    );
    assert_fails!(result(run(3).max_away(secs(1)).await?).await, Gone);
    assert_fails!(
        result(run(4).key(key(4)).max_away(secs(1)).await?).await,
        Gone
    );
    assert_fails!(
        caller
            .run_any::<u32>("work", &work(5, 1))
            .timeout(secs(1))
            .await,
        TimedOut
    );
    cluster.network.heal("caller");
    assert_eq!(result(run(6).await?).await, Ok(6));
    pass(30.0).await;
    assert_eq!(cluster.runs.started(), [6]);
    Ok(())
}
