//! Which changes share a commit (specification, 16.1.2).

use std::time::Duration;

use futures_util::future::{join, join_all};
use nacp::NApp;
use tokio::time::Instant;

use crate::cluster::{Cluster, Outcome, pass, result, send, submit};
use crate::database::Mode;

in_each_topology! {
    short_jobs_behind_one_slot_share_commits,
    short_jobs_behind_a_limit_of_one_take_one_commit_each,
    a_queued_job_is_accepted_without_waiting_for_the_running_one,
}

async fn one_slot_on_a_slow_disk(cluster: &mut Cluster) -> NApp {
    let caller = cluster.start().await;
    cluster.worker("a").await;
    pass(1).await;
    cluster.database.set(Mode::Slow);
    caller
}

async fn commits_for_100_short_jobs(cluster: &mut Cluster) -> usize {
    let caller = &one_slot_on_a_slow_disk(cluster).await;
    let before = cluster.database.commits();
    let callers = join_all((0..10).map(|first| async move {
        for key in (first..100).step_by(10) {
            let job = send(caller, &key.to_string()).await;
            assert_eq!(result(job).await.unwrap(), "done");
        }
    }));
    let worker = async {
        for _ in 0..100 {
            let attempt = cluster.attempt(1).await;
            // The next submission reaches the hub before this result.
            for _ in 0..50 {
                tokio::task::yield_now().await;
            }
            attempt.succeed("done");
        }
    };
    join(callers, worker).await;
    cluster.database.commits() - before
}

async fn short_jobs_behind_one_slot_share_commits(cluster: &mut Cluster) -> Outcome {
    assert_eq!(commits_for_100_short_jobs(cluster).await, 40);
    Ok(())
}

async fn short_jobs_behind_a_limit_of_one_take_one_commit_each(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs[0].concurrency = Some(1);
    // The first job's start has no outcome to share a commit with.
    assert_eq!(commits_for_100_short_jobs(cluster).await, 101);
    Ok(())
}

async fn a_queued_job_is_accepted_without_waiting_for_the_running_one(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = one_slot_on_a_slow_disk(cluster).await;
    let _running = submit(&caller, "running").await;
    let start = Instant::now();
    let _queued = submit(&caller, "queued").await;
    assert_eq!(start.elapsed(), Duration::from_millis(11));
    Ok(())
}
