//! A hub's own app as a caller.

use nacp::auth::{Allowed, Grants};
use nacp::hub::JobStage;
use nacp::jobs::{JobState, Signal};
use nacp::{Payload, RequestError, Undelivered};

use crate::cluster::{Cluster, Outcome, join, result, send, submit, waits, within};
use crate::database::Mode;

in_each_topology! {
    a_hub_runs_follows_and_joins_its_own_job,
    a_hub_pauses_and_aborts_its_own_jobs_whatever_its_permissions,
    a_hubs_own_job_outlives_its_handle_and_the_hub,
    only_the_jobs_of_a_hub_may_be_self_addressed,
}

async fn a_hub_runs_follows_and_joins_its_own_job(cluster: &mut Cluster) -> Outcome {
    let hub = cluster.hub().await;
    let mut job = submit(&hub, "k").await;
    assert_eq!(job.watch().next().await, Some(JobState::Waits { place: 1 }));
    assert_eq!(hub.jobs("hub").await?[0].id, job.id());
    cluster.worker("a").await;
    let attempt = cluster.attempt(1).await;

    job.signal(&1).await?;
    job.signal_all(futures_util::stream::iter([2])).await?;
    for value in 1..=2 {
        let signal = within(1, attempt.next_signal()).await;
        assert_eq!(signal, Some(Signal::Normal(Payload::new(&value)?)));
        attempt.progress(&value)?;
        let update = within(1, job.next()).await.unwrap();
        assert_eq!((update.decode::<u32>()?, update.missed), (value, Some(0)));
    }
    {
        let mut part = Box::pin(attempt.part("part"));
        waits(60, &mut part).await;
        assert_eq!(within(1, job.next()).await.unwrap().part_number, Some(0));
        within(1, part).await?;
    }

    let mut joined = hub.join("hub", "work", "k").await?;
    assert_eq!(within(1, joined.next()).await.unwrap().decode::<u32>()?, 2);
    attempt.succeed("done");
    assert_eq!(job.response::<String>().await?, "done");
    assert_eq!((job.is_joined(), job.missed()), (Some(false), Some(0)));
    assert_eq!(result(joined).await?, "done");
    assert_eq!(join(&hub, "k").await?, "done");
    assert_fails!(join(&hub, "unknown").await, NotFound);
    job.abort().await?;
    Ok(())
}

async fn a_hub_pauses_and_aborts_its_own_jobs_whatever_its_permissions(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.grants = Grants::new(Allowed::default().offer("work"));
    let hub = cluster.hub().await;
    for job in [send(&hub, "k").await, hub.run("hub", "work", "k").await?] {
        within(1, job.accepted()).await?;
        job.pause().await?;
        let mut watch = job.watch();
        while within(1, watch.next()).await != Some(JobState::Paused) {}
        cluster.database.set(Mode::Stalled);
        {
            let mut abort = Box::pin(job.abort());
            waits(60, &mut abort).await;
            cluster.database.set(Mode::Healthy);
            within(1, abort).await?;
        }
        assert_fails!(result(job).await, Aborted);
    }
    assert_eq!(cluster.record("k").await.stage, JobStage::Aborted);
    Ok(())
}

async fn a_hubs_own_job_outlives_its_handle_and_the_hub(cluster: &mut Cluster) -> Outcome {
    let hub = cluster.hub().await;
    let held = submit(&hub, "held").await;
    hub.enqueue("hub", "work", "enqueued", "enqueued").await?;
    drop(send(&hub, "dropped").await);
    hub.terminate().await;
    let terminated = RequestError::Undelivered(Undelivered::Terminated);
    assert_eq!(result(held).await, Err(terminated.clone()));
    assert_eq!(hub.run("hub", "work", "late").await.err(), Some(terminated));

    let hub = cluster.hub().await;
    cluster.worker("a").await;
    for key in ["held", "enqueued", "dropped"] {
        let attempt = cluster.attempt(1).await;
        assert_eq!(attempt.argument, key);
        attempt.succeed(key);
        assert_eq!(join(&hub, key).await?, key);
    }
    Ok(())
}

async fn only_the_jobs_of_a_hub_may_be_self_addressed(cluster: &mut Cluster) -> Outcome {
    let (hub, worker) = (cluster.hub().await, cluster.worker("a").await);
    let errors = [
        worker.run("a", "work", "k").await.err(),
        worker.join("a", "work", "k").await.err(),
        hub.run("hub", "unknown", "k").await.err(),
        hub.request::<String>("hub", "work", "k").await.err(),
    ];
    let expected = RequestError::Undelivered(Undelivered::SelfAddressed);
    assert_eq!(errors, [(); 4].map(|()| Some(expected.clone())));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_submits_to_the_own_hub_yields() -> Outcome {
    Cluster::test(false, async |cluster| {
        let hub = cluster.hub().await;
        let submitting = async {
            // More than a task's budget.
            for _ in 0..300 {
                drop(hub.run("hub", "work", "k").await.unwrap());
            }
        };
        assert_eq!(futures_util::FutureExt::now_or_never(submitting), None);
        Ok(())
    })
    .await
}
