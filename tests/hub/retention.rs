//! Outcomes expire however often the hub restarts.

use crate::cluster::{Cluster, Outcome, join, pass, result, secs};

in_each_topology! {
    an_outcome_expires_although_the_hub_restarts_more_often,
}

async fn an_outcome_expires_although_the_hub_restarts_more_often(cluster: &mut Cluster) -> Outcome {
    cluster.config.keep_results = secs(600);
    let (caller, job, attempt) = cluster.running().await;
    attempt.succeed("done");
    result(job).await?;
    for _ in 0..5 {
        cluster.restart_hub().await;
        pass(119).await;
        assert_eq!(join(&caller, "k").await?, "done");
    }
    // A crash loses up to a fifth of the time since the start.
    for _ in 0..2 {
        cluster.restart_hub().await;
        pass(119).await;
    }
    assert_fails!(join(&caller, "k").await, NotFound);
    Ok(())
}
