//! Replacing the options of a running hub (specification, 16.7.11).

use nacp::hub::{HubConfigError, HubJob, HubSchedule, Recurrence};
use nacp::{HandlerError, JobContext};

use crate::cluster::{Cluster, Outcome, kind, result, secs, submit, waits, within};

in_each_topology! {
    a_new_name_reaches_its_connected_workers_and_callers,
}

fn reload(cluster: &Cluster) -> Result<(), HubConfigError> {
    cluster.app("hub").reconfigure_hub(cluster.config.clone())
}

async fn a_new_name_reaches_its_connected_workers_and_callers(cluster: &mut Cluster) -> Outcome {
    cluster.config.jobs.remove(0);
    let caller = cluster.start().await;
    cluster.worker("a").await;
    assert_fails!(caller.enqueue("hub", "work", "k", "k").await, NotFound);
    cluster.config.jobs = vec![HubJob::new("work")];
    reload(cluster)?;
    let jobs = [
        submit(&caller, "k").await,
        submit(&cluster.app("hub"), "own").await,
    ];
    for job in jobs {
        cluster.attempt(1).await.succeed("done");
        assert_eq!(result(job).await?, "done");
    }
    let declared = caller.introduce("hub").await?.events;
    assert!(declared.iter().map(|it| &*it.name).eq(["work"]));
    assert_eq!(caller.queues("hub").await?.len(), 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn limits_retries_and_timeouts_apply_to_the_jobs_that_exist() -> Outcome {
    Cluster::test(false, async |cluster| {
        cluster.config.jobs[0].concurrency = Some(1);
        cluster.config.jobs[0].attempt_timeout = Some(secs(20));
        let (caller, job, first) = cluster.running().await;
        cluster.worker("b").await;
        let _queued = submit(&caller, "queued").await;
        assert_eq!(cluster.wait_reason("queued").await, "limit");
        cluster.config.jobs[0] = HubJob::new("work");
        reload(cluster)?;
        cluster.attempt(1).await.succeed("done");
        waits(100, first.interrupted()).await;

        cluster.config.jobs[0].attempt_timeout = Some(secs(10));
        cluster.config.jobs[0].retries = 1;
        reload(cluster)?;
        waits(9, first.interrupted()).await;
        within(2, first.interrupted()).await;
        first.stop().await;
        let second = cluster.attempt(5).await;

        // An attempt that is stopping ends although no timeout is left to bound that.
        within(11, second.interrupted()).await;
        cluster.config.jobs[0].attempt_timeout = None;
        reload(cluster)?;
        assert_eq!(kind(&result(job).await.unwrap_err()), "timed-out");
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_refused_configuration_changes_nothing() -> Outcome {
    Cluster::test(false, async |cluster| {
        let own = async |_: JobContext, (): ()| Ok::<_, HandlerError>(());
        let hub = cluster.hub_with(|builder| builder.job("own", own)).await;
        let mut valid = cluster.config.clone();
        valid.jobs.push(HubJob::new("new"));
        let mut configs = [(); 4].map(|()| valid.clone());
        configs[0].lease = secs(1);
        configs[1].jobs.push(HubJob::new("work"));
        configs[2].jobs.push(HubJob::new("own"));
        let every = Recurrence::every(secs(1))?;
        configs[3]
            .schedules
            .push(HubSchedule::new("s", "none", every));
        assert_eq!(
            configs.map(|config| hub.reconfigure_hub(config).unwrap_err().to_string()),
            [
                "`lease` changes only with a restart",
                "the job name `work` is used twice",
                "the job name `own` is used twice",
                "schedule `s`: the hub has no job named `none`",
            ]
        );
        assert_fails!(hub.enqueue("hub", "new", "k", &()).await, NotFound);
        let caller = cluster.caller("caller").await;
        assert_eq!(
            caller.reconfigure_hub(valid),
            Err(HubConfigError::NotRunning)
        );
        Ok(())
    })
    .await
}
