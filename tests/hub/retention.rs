//! Outcomes expire however often the hub restarts, and however full its store is.

use crate::cluster::{Cluster, Outcome, join, pass, result, secs, submit};
use crate::database::Mode;

in_each_topology! {
    an_outcome_expires_although_the_hub_restarts_more_often,
    a_store_that_is_full_of_results_recovers_when_enough_have_expired,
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

async fn a_store_that_is_full_of_results_recovers_when_enough_have_expired(
    cluster: &mut Cluster,
) -> Outcome {
    cluster.config.keep_results = secs(100);
    cluster.database.set(Mode::Holds(35_000));
    let (caller, job, attempt) = cluster.running().await;
    attempt.succeed(&"x".repeat(10_000));
    result(job).await?;
    pass(50).await;
    for key in ["a", "b"] {
        let job = submit(&caller, key).await;
        cluster.attempt(1).await.succeed(&"x".repeat(10_000));
        result(job).await?;
    }
    let (job, large) = (submit(&caller, "large").await, "x".repeat(30_000));
    cluster.attempt(1).await.succeed(&large);
    pass(80).await;
    // The first result is gone, which is not enough.
    assert_eq!(cluster.database.bytes() / 10_000, 2);
    assert!(caller.health("hub").await?.store_error.is_some());
    pass(30).await;
    assert_eq!(result(job).await?, large);
    assert_eq!(caller.health("hub").await?.store_error, None);
    cluster.restart_hub().await;
    assert_eq!(join(&caller, "large").await?, large);
    assert_fails!(join(&caller, "b").await, NotFound);
    Ok(())
}
