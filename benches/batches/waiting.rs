//! What jobs that wait for a batch or for a rate cost the jobs that run.

use std::time::Duration;

use nacp::hub::JobOptions;
use nacp::{HandlerError, JobContext, NApp};

use crate::Outcome;
use crate::comparison::{Queue, compare};
use crate::hub::{JOB, PACED, argument, fan_out};

/// The waiting jobs come in groups of this size, each with its own batch or concurrency key.
const GROUP: usize = 100;

pub(crate) async fn run(waiting: usize) -> Outcome {
    let count = (waiting / 20).max(100);
    let mut queues = [Queue::fill(1000).await?, Queue::fill(1000).await?];
    let caller = &queues[1].caller;
    let wait_for_batch = async |group| {
        let batch = format!("batch-{group}");
        let member = JobOptions::default().batch(&batch);
        submit(
            caller,
            JOB,
            member.delay(Duration::from_secs(3600)),
            group,
            1,
        )
        .await?;
        submit(
            caller,
            JOB,
            JobOptions::default().after(batch),
            group,
            GROUP,
        )
        .await
    };
    fan_out(0..waiting / GROUP, 16, wait_for_batch).await?;
    let title = format!("0 and {waiting} waiting for a batch");
    compare(&mut queues, count, &title).await?;

    let mut queues = [Queue::fill(1000).await?, Queue::fill(1000).await?];
    let caller = &queues[1].caller;
    let idle = async |_: JobContext, _: String| Ok::<_, HandlerError>(());
    let worker = NApp::builder("paced-worker").job(PACED, idle);
    let _worker = queues[1].hub.connect(worker).await?;
    let wait_for_rate = async |group| {
        let options = JobOptions::default().concurrency_key(format!("site-{group}"));
        submit(caller, PACED, options, group, GROUP + 1).await
    };
    fan_out(0..waiting / GROUP, 16, wait_for_rate).await?;
    let title = format!("0 and {waiting} waiting for a rate");
    compare(&mut queues, count, &title).await
}

async fn submit(
    caller: &NApp,
    name: &str,
    options: JobOptions,
    group: usize,
    count: usize,
) -> Outcome {
    let mut jobs = caller.submitter("hub", name, options);
    for number in 0..count {
        let key = format!("{group}-{number}-of-{count}");
        jobs.push(Some(&key), &argument(number)).await?;
    }
    assert_eq!(jobs.flush().await?.created, count as u64);
    Ok(())
}
