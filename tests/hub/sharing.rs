//! Slots that a worker's names share, and jobs that the apps of one prefix share.

use nacp::auth::{Allowed, Grants};
use nacp::hub::{BulkAction, JobQuery, JobSelection, JobStage};
use nacp::{AppId, Builder, HandlerError, Job, JobContext, NApp};

use crate::cluster::{Cluster, Outcome, pass, result, submit, within};

in_each_topology! {
    a_job_waits_at_the_hub_for_a_shared_slot,
    the_apps_of_a_prefix_can_own_their_jobs_together,
}

/// Adds the job `other`, which returns its worker's name, to the one slot of `work`.
fn share_one_slot(builder: Builder) -> Builder {
    let other = async |ctx: JobContext, (): ()| {
        Ok::<_, HandlerError>(ctx.napp().app_id().as_str().to_owned())
    };
    builder.job("other", other).share_slots(1)
}

async fn other(caller: &NApp, to: &str, key: &str) -> Job {
    let job = caller.run(to, "other", &()).key(key).await.unwrap();
    within(1, job.accepted()).await.unwrap();
    job
}

async fn a_job_waits_at_the_hub_for_a_shared_slot(cluster: &mut Cluster) -> Outcome {
    cluster.grants = Grants::new(Allowed::everything());
    let caller = cluster.start().await;
    cluster.worker_with("busy", share_one_slot).await;
    let _long = submit(&caller, "long").await;
    let _attempt = cluster.attempt(1).await;
    let short = other(&caller, "hub", "short").await;
    pass(5).await;
    assert_eq!(cluster.record("short").await.stage, JobStage::Queued);
    cluster.worker_with("idle", share_one_slot).await;
    assert_eq!(result(short).await?, "idle");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn names_take_turns_at_a_shared_slot() -> Outcome {
    Cluster::test(false, async |cluster| {
        cluster.grants = Grants::new(Allowed::everything());
        let caller = cluster.start().await;
        // `other` sorts before `work`, and its jobs are older.
        for key in ["a", "b", "c"] {
            drop(other(&caller, "hub", key).await);
        }
        for key in ["x", "y"] {
            drop(submit(&caller, key).await);
        }
        cluster.worker_with("worker", share_one_slot).await;
        for succeeded in [1, 2] {
            let attempt = cluster.attempt(1).await;
            assert_eq!(caller.queues("hub").await?[0].succeeded, succeeded);
            attempt.succeed("done");
        }
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_worker_keeps_to_its_shared_slots_for_direct_callers() -> Outcome {
    Cluster::test(true, async |cluster| {
        let caller = cluster.caller("caller").await;
        let worker = cluster.worker_with("worker", share_one_slot).await;
        let declared = caller.introduce("worker").await?.events;
        assert!(declared.iter().map(|it| it.at_most).eq([Some(1); 2]));
        let _first = caller.run("worker", "work", "first").await?;
        let first = cluster.attempt(1).await;
        let _second = caller.run("worker", "work", "second").await?;
        let third = other(&caller, "worker", "third").await;
        first.succeed("done");
        let second = cluster.attempt(1).await;
        pass(5).await;
        assert_eq!(caller.jobs("worker").await?.len(), 2);
        // The slot outlives the handler that had it.
        assert!(worker.remove_job("work"));
        second.succeed("done");
        assert_eq!(result(third).await?, "worker");
        Ok(())
    })
    .await
}

async fn the_apps_of_a_prefix_can_own_their_jobs_together(cluster: &mut Cluster) -> Outcome {
    let runs = Allowed::default().run("work");
    cluster.has_users = true;
    cluster.grants = Grants::new(runs.clone());
    for prefix in ["shop/*", "blog/*"] {
        let shared = runs.clone().shared_jobs();
        cluster.grants.set(AppId::new(prefix)?, shared);
    }
    cluster.grants.set(AppId::new("shop/guest")?, runs);
    cluster.hub().await;
    drop(submit(&cluster.caller("shop/1").await, "shared").await);
    drop(submit(&cluster.caller("solo/1").await, "own").await);
    for (app, expected) in [
        ("blog/1", 0),
        ("shop/guest", 0),
        ("solo/2", 0),
        ("shop/2", 1),
    ] {
        let (app, all) = (cluster.caller(app).await, JobQuery::default());
        assert_eq!(app.job_history("hub", &all).await?.jobs.len(), expected);
        let mut abort = JobSelection::new(&all, BulkAction::Abort);
        app.apply_selection("hub", &mut abort).await?;
        assert_eq!(abort.applied(), expected as u64);
    }
    let joined = cluster.app("shop/2").join("hub", "work", "shared").await?;
    assert_fails!(result(joined).await, Aborted);
    Ok(())
}
