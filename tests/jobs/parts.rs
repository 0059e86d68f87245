//! Invariant 7: parts arrive in order, and the reader learns of every gap or repeat.

use nacp::Job;
use tokio::time::timeout;

use crate::cluster::{Cluster, Outcome, dispatch, pass, secs, submit};
use crate::work::{Work, key, work};

in_each_topology! {
    a_restart_reports_repeats_to_one_reader_and_a_gap_to_another,
    repeats_can_be_suppressed,
    a_failover_reports_repeats_from_the_first_part,
    an_absent_reader_does_not_stall_the_job_and_catches_up,
    a_dropped_handle_does_not_stall_the_job,
    a_job_whose_caller_has_left_finishes,
    a_reader_of_a_retained_result_learns_that_it_missed_all_parts,
}

const STREAM: Work = Work {
    checkpoint_every: 10,
    has_parts: true,
    ..work(1, 30)
};

#[derive(Debug, Default, PartialEq)]
struct Received {
    values: Vec<u64>,
    repeats: Vec<u64>,
    /// The value after each gap, and the size of the gap.
    gaps: Vec<(u64, u64)>,
    missed: u64,
}

fn received(values: impl Iterator<Item = u64>) -> Received {
    Received {
        values: values.collect(),
        ..Received::default()
    }
}

async fn read(mut job: Job) -> Received {
    let mut received = Received::default();
    while let Some(item) = job.next().await {
        let (value, missed): (u64, _) = (item.decode().unwrap(), item.missed.unwrap());
        assert_eq!(item.part_number, Some(value - 1));
        received.values.push(value);
        received.repeats.extend(item.is_repeat.then_some(value));
        received
            .gaps
            .extend((missed > 0).then_some((value, missed)));
    }
    assert_eq!(job.response().await, Ok(1));
    received.missed = job.missed_parts().unwrap();
    received
}

async fn a_restart_reports_repeats_to_one_reader_and_a_gap_to_another(
    cluster: &mut Cluster,
) -> Outcome {
    let first = tokio::spawn(read(submit(&cluster.pair().await, STREAM).await));
    let second = tokio::spawn(read(submit(&cluster.caller("other").await, STREAM).await));
    pass(5.5).await;
    cluster.network.isolate("other");
    pass(12.0).await;
    cluster.restart("a").await;
    pass(2.5).await;
    cluster.network.heal("other");
    assert_eq!(
        first.await?,
        Received {
            repeats: (11..=17).collect(),
            ..received((1..=17).chain(11..=30))
        }
    );
    assert_eq!(
        second.await?,
        Received {
            gaps: vec![(13, 7)],
            missed: 7,
            ..received((1..=5).chain(13..=30))
        }
    );
    Ok(())
}

async fn repeats_can_be_suppressed(cluster: &mut Cluster) -> Outcome {
    let job = cluster
        .pair()
        .await
        .run("a", "work", &STREAM)
        .key(key(1))
        .skip_repeated_parts()
        .await?;
    let reader = tokio::spawn(read(job));
    pass(17.5).await;
    cluster.restart("a").await;
    assert_eq!(reader.await?, received(1..=30));
    assert_eq!(cluster.runs.checkpoints(), [0, 10]);
    Ok(())
}

async fn a_failover_reports_repeats_from_the_first_part(cluster: &mut Cluster) -> Outcome {
    let job = dispatch(&cluster.pair().await, STREAM);
    job.accepted().await?;
    let reader = tokio::spawn(read(job));
    cluster.worker("b").await;
    pass(12.5).await;
    cluster.crash("a").await;
    assert_eq!(
        reader.await?,
        Received {
            repeats: (1..=12).collect(),
            ..received((1..=12).chain(1..=30))
        }
    );
    Ok(())
}

async fn an_absent_reader_does_not_stall_the_job_and_catches_up(cluster: &mut Cluster) -> Outcome {
    let present = tokio::spawn(read(submit(&cluster.pair().await, STREAM).await));
    let absent = tokio::spawn(read(submit(&cluster.caller("other").await, STREAM).await));
    pass(5.5).await;
    cluster.network.isolate("other");
    assert_eq!(timeout(secs(25), present).await??, received(1..=30));
    cluster.network.heal("other");
    assert_eq!(absent.await?, received(1..=30));
    Ok(())
}

async fn a_dropped_handle_does_not_stall_the_job(cluster: &mut Cluster) -> Outcome {
    let present = tokio::spawn(read(submit(&cluster.pair().await, STREAM).await));
    let unread = submit(&cluster.caller("other").await, STREAM).await;
    pass(1.5).await;
    drop(unread);
    assert_eq!(timeout(secs(30), present).await??, received(1..=30));
    Ok(())
}

async fn a_job_whose_caller_has_left_finishes(cluster: &mut Cluster) -> Outcome {
    let caller = cluster.pair().await;
    let job = submit(&caller, STREAM).await;
    job.accepted().await?;
    caller.terminate().await;
    pass(45.0).await;
    let later = read(submit(&cluster.caller("other").await, STREAM).await).await;
    assert_eq!((later.values, later.missed), (vec![], 30));
    Ok(())
}

async fn a_reader_of_a_retained_result_learns_that_it_missed_all_parts(
    cluster: &mut Cluster,
) -> Outcome {
    let caller = cluster.pair().await;
    read(submit(&caller, STREAM).await).await;
    cluster.restart("a").await;
    assert_eq!(
        read(submit(&caller, STREAM).await).await,
        Received {
            missed: 30,
            ..Received::default()
        }
    );
    Ok(())
}
