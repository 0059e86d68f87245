//! A stand-in for `serve` that advances only when the test lets it.

use std::sync::Arc;

use nacp::{HandlerError, JobContext, Payload};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::native::NativePeer;

pub(crate) struct Stepped {
    pub(crate) peer: NativePeer,
    steps: Arc<Semaphore>,
}

impl Stepped {
    pub(crate) fn start() -> Self {
        let steps = Arc::new(Semaphore::new(0));
        let shared = Arc::clone(&steps);
        let job = move |ctx, argument| countdown(ctx, argument, Arc::clone(&shared));
        let peer = NativePeer::start("nacp-cli-serve", |app| app.job_raw("countdown", job));
        Self { peer, steps }
    }

    /// Lets `countdown` report this many more numbers. The first needs no step.
    pub(crate) fn advance(&self, steps: usize) {
        self.steps.add_permits(steps);
    }

    pub(crate) fn tick(&self, number: u64) {
        assert_eq!(self.peer.node.emit("clock:tick", &number).unwrap(), 1);
    }
}

async fn countdown(
    ctx: JobContext,
    argument: Payload,
    steps: Arc<Semaphore>,
) -> Result<Payload, HandlerError> {
    let from = argument.decode::<Value>()?["from"].as_u64().unwrap_or(5);
    ctx.progress_and_wait(&json!({"left": from})).await?;
    for left in (0..from).rev() {
        loop {
            ctx.pause_point().await?;
            tokio::select! {
                _ = ctx.next_signal() => {}
                step = steps.acquire() => break step?.forget(),
            }
        }
        ctx.progress_and_wait(&json!({"left": left})).await?;
    }
    Ok(Payload::new(&json!({"counted": from}))?)
}
