//! The cost of one job behind a queue of constant depth, over 10,000 concurrency keys and 10 priorities.

use crate::Outcome;
use crate::comparison::{Queue, compare};

pub(crate) async fn run(depth: usize) -> Outcome {
    let mut queues = [Queue::fill(1000).await?, Queue::fill(depth).await?];
    let count = (depth / 200).max(500);
    let title = format!("1000 and {depth} queued");
    compare(&mut queues, count, &format!("{title}, at first")).await?;
    // A hub defers some work for as many jobs as a quarter of its queue. Both run them, so that both retain as many outcomes.
    for queue in &mut queues {
        queue.cycle(depth / 4).await?;
    }
    compare(&mut queues, count, &format!("{title}, a quarter later")).await
}
