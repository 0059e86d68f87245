//! Large values on slow links cost no lease, and `memory_max` bounds those that the hub holds.

use nacp::hub::AttemptEnd;
use nacp::{Job, NApp};
use tokio::time::Instant;

use crate::cluster::{Attempt, Cluster, Outcome, join, pass, result, secs, submit, within};

in_each_topology! {
    an_argument_on_a_workers_slow_link_costs_no_lease,
    an_argument_on_the_hubs_slow_link_costs_no_lease,
    a_result_on_a_workers_slow_link_costs_no_lease,
    a_result_on_the_hubs_slow_link_costs_no_lease,
    a_restart_of_the_hub_during_an_argument_costs_other_jobs_no_lease,
    a_restart_of_the_hub_during_a_result_costs_no_lease,
    a_quarter_of_memory_max_bounds_the_arguments_for_slow_workers,
}

/// In bytes a second.
const SPEED: u64 = 32 << 10;
/// In seconds.
const LEASE: u64 = 8;

/// Takes four leases to transfer, which also outlasts the ACK timeout.
fn large() -> String {
    "x".repeat((4 * LEASE * SPEED) as usize)
}

/// Unrelated jobs that run throughout a transfer: one on the worker `a`, which has another slot, and one on `b`.
struct Bystanders(Vec<(Job, Attempt)>);

impl Bystanders {
    async fn start(cluster: &mut Cluster) -> (NApp, Self) {
        cluster.config.lease = secs(LEASE);
        let (caller, mut jobs) = (cluster.start().await, Vec::new());
        for (worker, slots) in [("b", 1), ("a", 2)] {
            cluster.worker_with(worker, |it| it.at_most(slots)).await;
            jobs.push((submit(&caller, worker).await, cluster.attempt(1).await));
        }
        (caller, Self(jobs))
    }

    /// Finishes them, and asserts that they have succeeded in their first attempts.
    async fn assert_nothing_lost(self, cluster: &Cluster) -> Outcome {
        for (job, attempt) in self.0 {
            assert_eq!(attempt.check(), Ok(()), "{}", attempt.argument);
            attempt.succeed("done");
            assert_eq!(result(job).await?, "done");
        }
        for key in ["a", "b"] {
            assert_eq!(cluster.ends(key).await, [AttemptEnd::Succeeded], "{key}");
        }
        Ok(())
    }
}

async fn send_argument(cluster: &mut Cluster, slow: &str) -> Outcome {
    let (caller, bystanders) = Bystanders::start(cluster).await;
    cluster.network.throttle(slow, SPEED);
    let began = Instant::now();
    // The hub's own request does not cross the slow link.
    let hub = cluster.app("hub");
    hub.enqueue("hub", "work", "large", &large()).await?;
    let attempt = cluster.attempt(5 * LEASE).await;
    assert!(began.elapsed() >= secs(4 * LEASE));
    assert_eq!(attempt.origin(), (1, None));
    assert!(attempt.argument == large());
    attempt.succeed("done");
    assert_eq!(join(&caller, "large").await?, "done");
    assert_eq!(cluster.ends("large").await, [AttemptEnd::Succeeded]);
    bystanders.assert_nothing_lost(cluster).await
}

async fn an_argument_on_a_workers_slow_link_costs_no_lease(cluster: &mut Cluster) -> Outcome {
    send_argument(cluster, "a").await
}

async fn an_argument_on_the_hubs_slow_link_costs_no_lease(cluster: &mut Cluster) -> Outcome {
    send_argument(cluster, "hub").await
}

async fn send_result(cluster: &mut Cluster, slow: &str) -> Outcome {
    let (caller, bystanders) = Bystanders::start(cluster).await;
    let mut job = submit(&caller, "large").await;
    let attempt = cluster.attempt(1).await;
    cluster.network.throttle(slow, SPEED);
    let began = Instant::now();
    attempt.succeed(&large());
    assert!(within(9 * LEASE, job.response::<String>()).await? == large());
    assert!(began.elapsed() >= secs(4 * LEASE));
    assert_eq!(cluster.ends("large").await, [AttemptEnd::Succeeded]);
    bystanders.assert_nothing_lost(cluster).await
}

async fn a_result_on_a_workers_slow_link_costs_no_lease(cluster: &mut Cluster) -> Outcome {
    send_result(cluster, "a").await
}

async fn a_result_on_the_hubs_slow_link_costs_no_lease(cluster: &mut Cluster) -> Outcome {
    send_result(cluster, "hub").await
}

/// A gateway continues the transfer, and the new hub's introduction waits behind it.
async fn a_restart_of_the_hub_during_an_argument_costs_other_jobs_no_lease(
    cluster: &mut Cluster,
) -> Outcome {
    let (caller, bystanders) = Bystanders::start(cluster).await;
    cluster.network.throttle("a", SPEED);
    caller.enqueue("hub", "work", "large", &large()).await?;
    pass(LEASE).await;
    cluster.restart_hub().await;
    let attempt = cluster.attempt(8 * LEASE).await;
    assert!(attempt.argument == large());
    attempt.succeed("done");
    assert_eq!(join(&caller, "large").await?, "done");
    bystanders.assert_nothing_lost(cluster).await
}

async fn a_restart_of_the_hub_during_a_result_costs_no_lease(cluster: &mut Cluster) -> Outcome {
    let (caller, bystanders) = Bystanders::start(cluster).await;
    let mut job = submit(&caller, "large").await;
    let attempt = cluster.attempt(1).await;
    cluster.network.throttle("a", SPEED);
    attempt.succeed(&large());
    pass(LEASE).await;
    cluster.restart_hub().await;
    assert!(within(12 * LEASE, job.response::<String>()).await? == large());
    assert_eq!(cluster.ends("large").await, [AttemptEnd::Succeeded]);
    bystanders.assert_nothing_lost(cluster).await
}

async fn a_quarter_of_memory_max_bounds_the_arguments_for_slow_workers(
    cluster: &mut Cluster,
) -> Outcome {
    const JOBS: usize = 16;
    const SIZE: usize = 250_000;
    // A quarter of it has room for four arguments.
    let hub = cluster.hub_with(|it| it.memory_max(4 << 20)).await;
    let argument = "x".repeat(SIZE);
    for key in 0..JOBS {
        hub.enqueue("hub", "work", &key.to_string(), &argument)
            .await?;
    }
    for worker in ["a", "b"] {
        cluster.network.throttle(worker, SPEED);
        cluster.worker_with(worker, |it| it.at_most(JOBS)).await;
    }
    cluster.no_attempt(5).await;
    assert_eq!(cluster.database.bytes_read() / SIZE, 4);
    for arrived in 1..=JOBS {
        let attempt = cluster.attempt(30).await;
        let read = cluster.database.bytes_read() / SIZE;
        assert!(read <= arrived + 4, "{read} read, {arrived} arrived");
        assert_eq!(attempt.origin(), (1, None));
        attempt.succeed("done");
    }
    for key in 0..JOBS {
        assert_eq!(join(&hub, &key.to_string()).await?, "done");
    }
    Ok(())
}
