//! Jobs whose handles are dropped are queued, or their loss is logged. Further handles of a job leave nothing behind.

use nacp::NApp;
use nacp_test_support::logs::{assert_logged, capture, count_logged};

use crate::cluster::{Cluster, Outcome, join, pass, secs, send, submit, waits, within};
use crate::database::Mode;

in_each_topology! {
    each_job_that_a_full_queue_refuses_is_logged,
    terminate_waits_for_the_commit_and_logs_what_stays_unconfirmed,
    further_handles_of_a_job_hold_no_request,
    one_dropped_submission_keeps_consuming_parts,
    a_dropped_join_consumes_no_part,
}

async fn queued(hub: &NApp) -> u64 {
    let queues = hub.queues("hub").await.unwrap();
    queues.iter().map(|queue| queue.queued).sum()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn more_jobs_than_max_requests_are_all_queued() -> Outcome {
    Cluster::test(false, async |cluster| {
        capture();
        let caller = cluster.start().await;
        for key in 0..20_000 {
            drop(send(&caller, &key.to_string()).await);
        }
        caller.terminate().await;
        assert_eq!(queued(&cluster.app("hub")).await, 20_000);
        assert_eq!(count_logged("handle was dropped"), 0);
        Ok(())
    })
    .await
}

async fn each_job_that_a_full_queue_refuses_is_logged(cluster: &mut Cluster) -> Outcome {
    capture();
    cluster.config.max_jobs = 2;
    let caller = cluster.start().await;
    for key in ["first", "second", "third", "fourth"] {
        drop(send(&caller, key).await);
    }
    caller.terminate().await;
    assert_eq!(queued(&cluster.app("hub")).await, 2);
    assert_eq!(count_logged("handle was dropped"), 2);
    assert_logged(&["handle was dropped", "third", "max_jobs"]);
    assert_logged(&["handle was dropped", "fourth", "max_jobs"]);
    Ok(())
}

async fn terminate_waits_for_the_commit_and_logs_what_stays_unconfirmed(
    cluster: &mut Cluster,
) -> Outcome {
    capture();
    let caller = cluster.start().await;
    cluster.database.set(Mode::Stalled);
    drop(send(&caller, "slow").await);
    let mut terminating = Box::pin(caller.terminate());
    waits(1, &mut terminating).await;
    cluster.database.set(Mode::Healthy);
    assert_eq!(within(1, terminating).await.jobs, 0);
    assert_eq!(count_logged("handle was dropped"), 0);

    let second = cluster.caller("second").await;
    cluster.database.set(Mode::Stalled);
    drop(send(&second, "stalled").await);
    pass(1).await;
    assert_eq!(within(3, second.terminate()).await.jobs, 1);
    assert_eq!(count_logged("handle was dropped"), 1);
    assert_logged(&["handle was dropped", "stalled", "terminated"]);
    Ok(())
}

/// Returns how many requests are sent one progress update.
async fn followers(caller: &NApp, attempt: &nacp::JobContext) -> usize {
    pass(1).await;
    let (received, updates) = std::sync::mpsc::channel();
    let listener = caller.listen("nacp:inbound:notify", move |_| received.send(()).unwrap());
    attempt.progress(&1).unwrap();
    pass(1).await;
    caller.off(listener.unwrap());
    updates.try_iter().count()
}

async fn further_handles_of_a_job_hold_no_request(cluster: &mut Cluster) -> Outcome {
    capture();
    let (caller, job, attempt) = cluster.running().await;
    drop(job);
    for _ in 0..3 {
        drop(caller.join("hub", "work", "k").await?);
        caller.join("hub", "work", "k").await?.accepted().await?;
        drop(send(&caller, "k").await);
        drop(submit(&caller, "k").await);
        let mut impatient = caller
            .run("hub", "work", "k")
            .key("k")
            .timeout(secs(1))
            .await?;
        assert_fails!(impatient.response::<String>().await, TimedOut);
    }
    assert_eq!(followers(&caller, &attempt).await, 1);
    attempt.succeed("done");
    assert_eq!(join(&caller, "k").await?, "done");
    assert_eq!(count_logged("handle was dropped"), 0);
    Ok(())
}

async fn one_dropped_submission_keeps_consuming_parts(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = cluster.running().await;
    drop(job);
    caller.terminate().await;
    let second = cluster.caller("second").await;
    for _ in 0..3 {
        drop(send(&second, "k").await);
    }
    assert_eq!(followers(&second, &attempt).await, 1);
    within(1, attempt.part(&1)).await?;
    Ok(())
}

async fn a_dropped_join_consumes_no_part(cluster: &mut Cluster) -> Outcome {
    let (caller, _, attempt) = cluster.running().await;
    caller.terminate().await;
    let second = cluster.caller("second").await;
    second.join("hub", "work", "k").await?.accepted().await?;
    let mut sending = Box::pin(attempt.part(&7));
    waits(5, &mut sending).await;
    let part = second.join("hub", "work", "k").await?.next().await.unwrap();
    assert_eq!((part.decode::<u32>()?, part.missed), (7, Some(0)));
    Ok(within(1, sending).await?)
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_hub_can_join_its_own_job_without_end() -> Outcome {
    Cluster::test(false, async |cluster| {
        cluster.config.max_jobs = 1;
        let hub = cluster.hub().await;
        drop(submit(&hub, "k").await);
        // More than the messages that may be open between the hub and its own app.
        for _ in 0..17_000 {
            hub.join("hub", "work", "k").await?.accepted().await?;
        }
        assert_eq!(queued(&hub).await, 1);
        Ok(())
    })
    .await
}
