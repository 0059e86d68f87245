use std::time::Duration;

use nacp::jobs::Signal;
use nacp::schemars::{self, JsonSchema};
use nacp::{HandlerError, JobContext};
use serde::{Deserialize, Serialize};
use tokio::task::coop::consume_budget;
use tokio::time::sleep;

/// What to count down from, and how fast.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Countdown {
    from: u64,
    ms: u64,
}

impl Default for Countdown {
    fn default() -> Self {
        Self { from: 5, ms: 500 }
    }
}

#[derive(Debug, Serialize)]
struct Left {
    left: u64,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Counted {
    counted: u64,
}

/// Reports each number, with a delay between them. It can be paused and aborted, and a numeric
/// signal sets the counter. With a key and `--store` it resumes after a restart.
pub(super) async fn countdown(
    ctx: JobContext,
    Countdown { from, ms }: Countdown,
) -> Result<Counted, HandlerError> {
    let (mut left, mut counted) = ctx.last_checkpoint()?.unwrap_or((from, 0));
    loop {
        ctx.pause_point().await?;
        ctx.progress_and_wait(&Left { left }).await?;
        if left == 0 {
            return Ok(Counted { counted });
        }
        left -= 1;
        counted += 1;
        ctx.checkpoint(&(left, counted)).await?;
        if ms == 0 {
            // What can always be sent at once must not keep the others from running.
            consume_budget().await;
            continue;
        }
        let pause = sleep(Duration::from_millis(ms));
        let mut pause = std::pin::pin!(pause);
        loop {
            // A pause is a signal, too, and does not wait for the next number.
            ctx.pause_point().await?;
            tokio::select! {
                biased;
                why = ctx.interrupted() => return Err(why.into()),
                signal = ctx.next_signal() => if let Some(Signal::Normal(payload)) = signal {
                    left = payload.decode().unwrap_or(left);
                },
                () = &mut pause => break,
            }
        }
    }
}
