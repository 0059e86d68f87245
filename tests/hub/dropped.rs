//! Jobs whose handles are dropped are queued, or their loss is logged.

use nacp::NApp;
use nacp_test_support::logs::{assert_logged, capture, count_logged};

use crate::cluster::{Cluster, Outcome, pass, send, waits, within};
use crate::database::Mode;

in_each_topology! {
    each_job_that_a_full_queue_refuses_is_logged,
    terminate_waits_for_the_commit_and_logs_what_stays_unconfirmed,
}

async fn queued(hub: &NApp) -> u64 {
    let queues = hub.queues("hub").await.unwrap();
    queues.iter().map(|queue| queue.queued).sum()
}

#[tokio::test(start_paused = true)]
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
    within(1, terminating).await;
    assert_eq!(count_logged("handle was dropped"), 0);

    let second = cluster.caller("second").await;
    cluster.database.set(Mode::Stalled);
    drop(send(&second, "stalled").await);
    pass(1).await;
    within(3, second.terminate()).await;
    assert_eq!(count_logged("handle was dropped"), 1);
    assert_logged(&["handle was dropped", "stalled", "terminated"]);
    Ok(())
}
