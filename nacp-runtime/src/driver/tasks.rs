//! The tasks that drive the endpoint when no connection or caller does.

use std::sync::{Arc, MutexGuard};
use std::time::Instant;

use nacp_transport_tcp::deadline::sleep_until;

use super::deferred::Deferred;
use super::flush::Unsent;
use super::{Driver, Flush, State};
use crate::executor::watchdog::Watchdog;

/// Fires the deadlines of the endpoint and the parts.
pub(crate) async fn fire_timers(driver: Arc<Driver>) {
    loop {
        let due = {
            let state = &mut *driver.lock();
            let due = state.poll_timeout();
            state.flusher.arm(due);
            due
        };
        let sleeping = async {
            match due {
                Some(due) => sleep_until(due.into()).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = driver.timer.notified() => {}
            () = sleeping => handle_timeout(&driver, Deferred::new(false)),
        }
    }
}

/// Leaves the effects of an input to the flush task, which batches them with later ones.
pub(crate) fn postpone(driver: &Arc<Driver>, mut state: MutexGuard<'_, State>, now: Instant) {
    let unsent = state.flusher.postpone(now);
    drop(state);
    match unsent {
        // It runs when the caller yields. On another thread it would send smaller batches and contend for the lock.
        Unsent::First => {
            driver.expect_flush();
            driver.flush.notify_one();
        }
        Unsent::More => {}
        Unsent::TooMany => driver
            .scheduler
            .hand_off(|| driver.feed(Flush::Now, |_, _| {})),
    }
}

/// Sends the events, progress updates and stream items that were left to it.
pub(crate) async fn flush(driver: Arc<Driver>) {
    loop {
        driver.flush.notified().await;
        driver.feed(Flush::Now, |_, _| {});
    }
}

/// Does what may be stuck on the thread of a handler that blocks: its caller's queue, timers and writes.
pub(super) async fn cover_blocked_worker(driver: Arc<Driver>, watchdog: Arc<Watchdog>) {
    loop {
        watchdog.blocked().await;
        let (mut deferred, state) = (Deferred::new(false), driver.lock());
        deferred.writes.flushes = state.connections.all();
        for (_, io) in &deferred.writes.flushes {
            // One that has spent its budget would be resumed only by the blocked thread.
            io.wake_reader();
        }
        state
            .start_order
            .handle_blocked(watchdog.ticks(), &mut deferred.queues);
        drop(state);
        handle_timeout(&driver, deferred);
    }
}

fn handle_timeout(driver: &Arc<Driver>, mut deferred: Box<Deferred>) {
    let mut expired = Vec::new();
    driver.feed(Flush::Into(&mut deferred), |state, now| {
        state.start_order.handle_timeout(now, &mut expired);
        state.endpoint.handle_timeout(now);
    });
    deferred.queues.extend(expired);
    deferred.finish(driver);
}
