//! A timeout that does not blame the server for a suspension of this process.

use std::pin::pin;
use std::time::Duration;

use tokio::time::Instant;
use tokio::time::error::Elapsed;

/// A timer this late means that the process has not run. It then gets as long again to read a response that is waiting.
const LATE: Duration = Duration::from_millis(50);

pub(super) async fn timeout<F: Future>(limit: Duration, work: F) -> Result<F::Output, Elapsed> {
    let (start, mut work) = (Instant::now(), pin!(work));
    let result = tokio::time::timeout(limit, &mut work).await;
    if result.is_ok() || start.elapsed().saturating_sub(limit) < LATE {
        return result;
    }
    tokio::time::timeout(LATE, work).await
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_suspended_process_waits_beyond_the_limit() {
        for (seconds, is_answered) in [(1, false), (60, true)] {
            let work = async {
                advance(Duration::from_secs(seconds)).await;
                sleep(LATE / 2).await;
            };
            assert_eq!(
                timeout(Duration::from_secs(1), work).await.is_ok(),
                is_answered
            );
        }
    }
}
