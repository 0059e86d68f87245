//! Timers that leave out the periods in which this process did not run.
//!
//! They are for short built-in limits. On the ordinary clock, a paused or overloaded machine would use up such a limit before the
//! work had its turn. Limits that the user sets stay on the ordinary clock.

use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};

/// The resolution. A stall of any length counts as at most two steps.
pub(crate) const STEP: Duration = Duration::from_millis(25);

/// Returns the number of steps that cover `duration`.
pub(crate) const fn steps(duration: Duration) -> u128 {
    duration.as_nanos().div_ceil(STEP.as_nanos())
}

/// Waits for `duration`, counted from the first poll.
pub(crate) async fn sleep(duration: Duration) {
    let mut ticks = interval(STEP);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    // The first tick is immediate.
    for _ in 0..=steps(duration) {
        ticks.tick().await;
    }
}

/// Returns the output of `work`, or `None` after `limit`.
pub(crate) async fn timeout<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        output = work => Some(output),
        () = sleep(limit) => None,
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, advance};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stall_uses_up_only_one_step_of_a_limit() {
        for (stall, expected) in [(0, 20), (400, 419)] {
            let start = Instant::now();
            let stalling = async {
                tokio::time::sleep(STEP + STEP / 5).await;
                advance(STEP * stall).await;
                std::future::pending::<()>().await;
            };
            assert_eq!(timeout(STEP * 20, stalling).await, None);
            assert_eq!(start.elapsed(), STEP * expected);
        }
    }
}
