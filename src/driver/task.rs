use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::{After, Core};

/// The last part of a long sleep is slept apart: a process that was stopped meanwhile wakes past its deadlines, which
/// may judge the other side, and reads what lies in its sockets first.
const READING: Duration = Duration::from_millis(20);

/// The node's own task: calls it when its next deadline is due, and sends what was left to it.
pub(super) async fn run(core: Arc<Core>) {
    loop {
        let due = core.lock().arm().map(Instant::from_std);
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
            () = core.task.notified() => core.turn_at_once(|_, _| {}),
            () = sleeping => core.turn_at_once(|state, now| state.handle_timeout(now)),
        }
    }
}

/// Fires timers and flushes connections while a handler blocks, in case their tasks are stuck on its thread.
pub(super) async fn cover_blocked_worker(core: Arc<Core>) {
    loop {
        core.sequencer.blocked().await;
        let mut after = After::default();
        for (id, peer) in &core.lock().peers {
            after.flush(id, &peer.io);
        }
        core.turn_with(after, |state, now| state.handle_timeout(now));
    }
}
