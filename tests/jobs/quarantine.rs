//! Invariants 1 and 10: an accepted job is never lost silently, and a bad record does not block the others.

use nacp::{Builder, HandlerError, JobContext, NApp, Payload};
use nacp_test_support::logs::assert_logged;

use crate::cluster::{Cluster, Outcome, join, pass, submit};
use crate::work::{Work, key, work};

in_each_topology! {
    jobs_survive_a_release_with_another_argument_type,
    jobs_survive_a_release_with_another_checkpoint_type,
    jobs_survive_a_release_without_their_handler,
    a_bad_record_is_kept_and_does_not_block_the_others,
    a_newer_record_format_is_refused_and_left_unchanged,
    a_map_with_an_array_key_survives_a_restart,
}

async fn quarantined(caller: &NApp) -> Vec<String> {
    let jobs = caller.jobs("a").await.unwrap().into_iter();
    jobs.filter(|job| job.quarantined.is_some())
        .filter_map(|job| job.key)
        .collect()
}

/// Runs a release that cannot resume five stored jobs, and rolls it back.
async fn roll_back(cluster: &mut Cluster, release: fn(Builder) -> Builder) -> Outcome {
    let caller = cluster.pair().await;
    for id in 0..5 {
        drop(submit(&caller, work(id, 10)).await);
    }
    pass(3.5).await;
    cluster.drain("a").await;
    cluster
        .custom_worker("a", |builder, _| release(builder))
        .await;
    pass(1.0).await;
    assert_eq!(quarantined(&caller).await, [0, 1, 2, 3, 4].map(key));
    cluster.drain("a").await;
    cluster.worker("a").await;
    for id in 0..5 {
        assert_eq!(join(&caller, id).await, Ok(id));
        assert_logged(&[&key(id)]);
    }
    assert_eq!(cluster.runs.checkpoints(), [0, 0, 0, 0, 0, 3, 3, 3, 3, 3]);
    Ok(())
}

async fn jobs_survive_a_release_with_another_argument_type(cluster: &mut Cluster) -> Outcome {
    roll_back(cluster, |builder| {
        builder.job("work", async |_: JobContext, text: String| {
            Ok::<_, HandlerError>(text)
        })
    })
    .await
}

async fn jobs_survive_a_release_with_another_checkpoint_type(cluster: &mut Cluster) -> Outcome {
    roll_back(cluster, |builder| {
        builder.job("work", async |ctx: JobContext, _: Work| {
            Ok::<_, HandlerError>(ctx.last_checkpoint::<String>()?)
        })
    })
    .await
}

async fn jobs_survive_a_release_without_their_handler(cluster: &mut Cluster) -> Outcome {
    roll_back(cluster, |builder| builder).await
}

async fn a_bad_record_is_kept_and_does_not_block_the_others(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    for id in 0..3 {
        drop(submit(&caller, work(id, 5)).await);
    }
    pass(2.5).await;
    let disk = cluster.disk("a");
    let intact = disk.state().entries.clone();
    let fields: Vec<_> = intact
        .keys()
        .filter(|entry| entry.windows(5).any(|it| it == b"key-1"))
        .collect();
    assert_eq!(fields.len(), 3, "header, argument and checkpoint");
    for field in fields {
        cluster.crash("a").await;
        disk.state().entries = intact.clone();
        disk.state().entries.insert(field.clone(), vec![0xff]);
        cluster.worker("a").await;
        assert_eq!(join(&caller, 0).await, Ok(0));
        assert_eq!(join(&caller, 2).await, Ok(2));
        assert_fails!(join(&caller, 1).await, Failed);
        assert_eq!(quarantined(&caller).await, ["key-1"]);
        assert_eq!(disk.state().entries[field], [0xff]);
    }
    assert_logged(&["key-1", "quarantine"]);
    Ok(())
}

async fn a_newer_record_format_is_refused_and_left_unchanged(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    drop(submit(&caller, work(1, 5)).await);
    pass(2.5).await;
    cluster.crash("a").await;
    let disk = cluster.disk("a");
    assert_eq!(disk.edit_field("format", |_| 99), 1);
    let before = disk.state().entries.clone();
    cluster.worker("a").await;
    let error = assert_fails!(join(&caller, 1).await, Failed);
    assert!(error.to_string().contains("format 99"), "{error}");
    pass(700.0).await;
    cluster.drain("a").await;
    assert_eq!(disk.state().entries, before);
    Ok(())
}

async fn a_map_with_an_array_key_survives_a_restart(cluster: &mut Cluster) -> Outcome {
    let echo = |builder: Builder| {
        builder.job_raw("echo", async |_: JobContext, grid: Payload| {
            pass(5.0).await;
            Ok(grid)
        })
    };
    cluster.worker_with("a", echo).await;
    let caller = cluster.caller("caller").await;
    // {[1, 2]: 3}, which is legal to receive although `Payload::new` does not produce it.
    let grid = Payload::from_received(&b"\xa1\x82\x01\x02\x03"[..])?;
    caller
        .run_raw("a", "echo", grid.clone())
        .key("grid")
        .await?
        .accepted()
        .await?;
    for restored in ["argument", "result"] {
        cluster.crash("a").await;
        cluster.worker_with("a", echo).await;
        let (_, mut job) = caller.join("a", "echo", "grid").await?.split();
        assert_eq!(job.response_raw().await?, grid, "{restored}");
    }
    Ok(())
}
