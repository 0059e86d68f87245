//! The one timer task of a driver.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::deferred::Deferred;
use super::{Driver, State};

/// The last part of a long sleep is slept apart: a process that was stopped meanwhile wakes past its deadlines, which
/// may judge the other side, and reads what lies in its sockets first.
const READING: Duration = Duration::from_millis(20);

/// The node's own task: calls it when its next deadline is due, and sends what was left to it.
pub(super) async fn run(driver: Arc<Driver>) {
    loop {
        let due = {
            let mut state = driver.lock();
            state.armed = state.next_deadline();
            state.armed.map(Instant::from_std)
        };
        let sleeping = async {
            let Some(due) = due else {
                return std::future::pending().await;
            };
            if let Some(before) = due.checked_sub(READING).filter(|at| *at > Instant::now()) {
                sleep_until(before).await;
                sleep_until(due.max(Instant::now() + READING)).await;
            } else {
                sleep_until(due).await;
            }
        };
        tokio::select! {
            biased;
            () = driver.timer.notified() => driver.drive_with(false, |_, _| {}),
            () = sleeping => driver.drive_with(false, State::handle_timeout),
        }
    }
}

/// Fires timers and flushes connections while a handler blocks, in case their tasks are stuck on its thread.
pub(super) async fn cover_blocked_worker(driver: Arc<Driver>) {
    loop {
        driver.sequencer.blocked().await;
        let mut deferred = Deferred::default();
        for (id, peer) in &driver.lock().peers {
            deferred.flush(id, &peer.io);
        }
        driver.feed(&mut deferred, State::handle_timeout);
        driver.finish(&mut deferred);
    }
}

impl State {
    fn handle_timeout(&mut self, now: std::time::Instant) {
        self.reservations.expire(now);
        self.endpoint.handle_timeout(now);
    }
}
