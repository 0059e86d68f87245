//! Starts each caller's handlers in the order of its requests.
//!
//! Requests join their caller's [`Queue`] under the driver's lock, and whoever adds one then visits the queue. A visitor
//! polls the short handlers at its front once each, and holds the queue meanwhile. It leaves any other handler to a
//! *starter* task, which lets I/O run first. Before a slow handler, the starter spawns its own successor and does not hold
//! the queue, so such handlers run in parallel.

use std::sync::{Arc, MutexGuard};

use futures_util::FutureExt as _;
use nacp_link::Answer;

use super::Driver;
use super::deferred::Deferred;
use super::start_queue::{Queue, Started, State};
use crate::cohort::{MAX_MEMBERS, Member};
use crate::pace::Pace;
use crate::run::Run;

impl Driver {
    /// Visits the queues in `deferred` for a connection's reader, which then writes once for all their handlers. With several
    /// workers, this returns soon even if a handler blocks. Returns whether a handler that may block is about to start.
    pub(super) async fn serve(self: &Arc<Self>, deferred: &mut Deferred) -> bool {
        if deferred.queues.is_empty() {
            return false;
        }
        let Some(watchdog) = self.scheduler.watchdog() else {
            return self.visit_all(deferred);
        };
        let mut may_block = true;
        // Tokio runs a newly spawned task next on the same worker, so this wakes no other thread.
        let visitor = self.spawn_visitor(deferred);
        let visited = visitor.map(|visited| may_block = visited.unwrap_or(true));
        watchdog.briefly(visited).await;
        may_block
    }

    pub(super) fn spawn_visitor(
        self: &Arc<Self>,
        deferred: &mut Deferred,
    ) -> tokio::task::JoinHandle<bool> {
        let (driver, queues) = (Arc::clone(self), std::mem::take(&mut deferred.queues));
        self.scheduler.spawn(async move {
            let mut deferred = Deferred::reuse(false);
            deferred.queues = queues;
            let may_block = driver.visit_all(&mut deferred);
            driver.finish(&mut deferred);
            deferred.recycle();
            may_block
        })
    }

    fn visit_all(self: &Arc<Self>, deferred: &mut Deferred) -> bool {
        let (count, mut may_block) = (deferred.queues.len(), false);
        // Responding may add queues, which are left to `finish`.
        for index in 0..count {
            let queue = Arc::clone(&deferred.queues[index]);
            let mut visit = || {
                let (started, has_more) = self.visit(&queue, queue.lock());
                self.continue_started(started, deferred);
                may_block |= has_more;
            };
            if index + 1 < count {
                // The next caller's handlers follow on this thread.
                self.scheduler.hand_off(visit);
            } else {
                visit();
            }
        }
        deferred.queues.drain(..count);
        may_block
    }

    /// Starts the short handlers at the front. Returns what has started, and whether a starter will continue.
    fn visit<'a>(
        self: &Arc<Self>,
        queue: &'a Arc<Queue>,
        mut state: MutexGuard<'a, State>,
    ) -> (Started, bool) {
        for _ in 0..MAX_MEMBERS {
            if state.front() != Some(Pace::Short) {
                break;
            }
            state = self.poll_front(queue, state);
        }
        let (started, has_more) = (std::mem::take(&mut state.started), state.front().is_some());
        if has_more && state.starters == 0 {
            self.spawn_starter(queue, state);
        }
        (started, has_more)
    }

    /// Polls the front once, and holds the queue meanwhile.
    fn poll_front<'a>(
        self: &Arc<Self>,
        queue: &'a Queue,
        mut state: MutexGuard<'a, State>,
    ) -> MutexGuard<'a, State> {
        let Some(((run, mut handling), is_light)) = state.pop(self) else {
            return state;
        };
        let hold = state.hold(self.scheduler.watchdog().map_or(0, |dog| dog.ticks()));
        drop(state);
        // A finished future is dropped before the queue is locked again.
        let poll = || (&mut handling).now_or_never().ok_or(handling);
        let polled = self.scheduler.watch(poll);
        let mut state = queue.lock();
        state.release(hold);
        match polled {
            Ok(answer) => state.push_finished(run, answer),
            Err(handling) => state.push_unfinished((run, handling), is_light),
        }
        state
    }

    fn spawn_starter(self: &Arc<Self>, queue: &Arc<Queue>, mut state: MutexGuard<'_, State>) {
        state.starters += 1;
        drop(state);
        let (driver, queue) = (Arc::clone(self), Arc::clone(queue));
        self.scheduler.spawn(async move {
            driver.scheduler.yield_to_io().await;
            if let Some((run, handling)) = driver.start_front(&queue) {
                drop(queue);
                driver.complete(&run, handling).await;
            }
        });
    }

    /// Does a starter's work. Returns a slow handler, which the caller must poll at once.
    fn start_front(self: &Arc<Self>, queue: &Arc<Queue>) -> Option<Member<Arc<Run>, Answer>> {
        let mut state = queue.lock();
        // Waking a thread can cost this one its core, so it precedes the choice of the request.
        while state.front() == Some(Pace::Slow) && state.starters == 1 && !state.is_front_last() {
            self.scheduler.hand_off(|| self.spawn_starter(queue, state));
            state = queue.lock();
        }
        state.starters -= 1;
        if state.front()? == Pace::Slow && (state.starters > 0 || state.is_front_last()) {
            return Some(state.pop(self)?.0);
        }
        let (started, _) = self.visit(queue, self.poll_front(queue, state));
        let mut deferred = Deferred::reuse(false);
        self.continue_started(started, &mut deferred);
        self.finish(&mut deferred);
        deferred.recycle();
        None
    }
}
