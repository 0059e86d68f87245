//! Timers for deadlines that judge a peer (specification, section 4.3).
//!
//! A process that has been suspended wakes with its timers overdue and its sockets unread, and tokio fires the timers first.
//! These timers leave the process time to read, and are exact if it has not been suspended. Like tokio's timers, they panic
//! outside a runtime with timers enabled.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use tokio::time::Instant;

/// The time that a process gets to read the input that is waiting.
pub(crate) const READING: Duration = Duration::from_millis(20);

/// A timer this late means that the process has not run.
pub(crate) const LATE: Duration = Duration::from_millis(50);

/// Waits for a deadline, and 20 ms more if the process was not running just before. Cancel safe.
///
/// A deadline that has already passed gets no more time, or a loop that starts this again for each input would never reach it.
pub async fn sleep_until(mut due: Instant) {
    let start = Instant::now();
    if let Some(before) = due.checked_sub(READING).filter(|at| *at > start) {
        tokio::time::sleep_until(before).await;
        due = due.max(Instant::now() + READING);
    }
    tokio::time::sleep_until(due).await;
    if due > start && due.elapsed() >= LATE {
        tokio::time::sleep(READING).await;
    }
}

/// The deadline has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Elapsed;

impl From<Elapsed> for std::io::Error {
    fn from(_: Elapsed) -> Self {
        std::io::ErrorKind::TimedOut.into()
    }
}

/// Runs `work` until [`sleep_until`] completes. It is cancel safe if `work` is.
///
/// # Errors
///
/// Fails if the deadline comes first.
pub async fn timeout_at<F: IntoFuture>(due: Instant, work: F) -> Result<F::Output, Elapsed> {
    // Work that spends the task's whole budget must not keep the timer from firing.
    let timer = tokio::task::coop::unconstrained(sleep_until(due));
    match select(pin!(work.into_future()), pin!(timer)).await {
        Either::Left((output, _)) => Ok(output),
        Either::Right(_) => Err(Elapsed),
    }
}

/// As [`timeout_at`], with a deadline that is counted from this call.
pub fn timeout<F: IntoFuture>(
    limit: Duration,
    work: F,
) -> impl Future<Output = Result<F::Output, Elapsed>> {
    const NEVER: Duration = Duration::from_secs(30 * 365 * 86_400);
    timeout_at(Instant::now() + limit.min(NEVER), work)
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_deadline_is_exact_unless_the_process_was_suspended_before_it() {
        let ms = Duration::from_millis;
        for (from, to, expected) in [
            (100, 900, 1000),
            (100, 999, 1019),
            (100, 5000, 5020),
            (990, 5000, 5020),
        ] {
            let start = Instant::now();
            let suspension = async {
                sleep(ms(from)).await;
                advance(ms(to - from)).await;
                std::future::pending::<()>().await;
            };
            assert_eq!(timeout(ms(1000), suspension).await, Err(Elapsed));
            assert_eq!(start.elapsed(), ms(expected));
            sleep_until(start).await;
            assert_eq!(
                start.elapsed(),
                ms(expected),
                "a past deadline gets no time"
            );
        }
    }
}
