//! The tasks that drive the endpoint when no connection or caller does.

use std::sync::Arc;

use nacp_transport_tcp::deadline::sleep_until;
use tokio::time::Instant;

use super::Driver;
use super::deferred::Deferred;
use crate::clock::now;
use crate::executor::watchdog::Watchdog;

/// The node's own task: calls it when its next deadline is due.
pub(super) async fn run(driver: Arc<Driver>) {
    loop {
        let due = {
            let mut state = driver.lock();
            state.armed = state.next_deadline();
            state.armed.map(Instant::from_std)
        };
        let sleeping = async {
            match due {
                Some(due) => sleep_until(due).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = driver.timer.notified() => {}
            () = sleeping => {
                let mut deferred = Deferred::reuse(false);
                handle_timeout(&driver, &mut deferred);
                deferred.recycle();
            }
        }
    }
}

/// Sends the events and progress updates that were left to it.
pub(super) async fn flush(driver: Arc<Driver>) {
    loop {
        driver.flush.notified().await;
        driver.drive_with(false, |_, _| {});
    }
}

/// Does what may be stuck on the thread of a handler that blocks: its caller's queue, timers and writes.
pub(super) async fn cover_blocked_worker(driver: Arc<Driver>, watchdog: Arc<Watchdog>) {
    loop {
        watchdog.blocked().await;
        let mut deferred = Deferred::default();
        let state = driver.lock();
        for (id, peer) in &state.peers {
            deferred.flush(id, &peer.io);
            // One that has spent its budget would be resumed only by the blocked thread.
            peer.io.wake_reader();
        }
        state
            .start_order
            .handle_blocked(watchdog.ticks(), &mut deferred.queues);
        drop(state);
        handle_timeout(&driver, &mut deferred);
    }
}

fn handle_timeout(driver: &Arc<Driver>, deferred: &mut Deferred) {
    let (mut state, now) = (driver.lock_for_input(), now());
    state.flush_due.take_if(|due| *due <= now);
    state.start_order.handle_timeout(now, &mut deferred.queues);
    state.endpoint.handle_timeout(now);
    state.drain(now, driver, deferred);
    drop(state);
    driver.finish(deferred);
}
