//! Starts each caller's handlers in the order of its requests.
//!
//! Requests join their caller's [`Queue`] under the driver's lock, and whoever adds one then visits the queue. A visitor
//! polls the short handlers at its front once each, and holds the queue meanwhile. It leaves any other handler to a
//! *starter* task, which lets I/O run first. Before a slow handler, the starter spawns its own successor and does not hold
//! the queue, so such handlers run in parallel.

use std::ops::BitOr;
use std::sync::{Arc, MutexGuard};

use futures_util::FutureExt as _;
use nacp_link::{Answer, PeerId};
use tokio::sync::oneshot;

use super::Driver;
use super::deferred::Deferred;
use super::start_queue::{Queue, State};
use crate::cohort::{MAX_MEMBERS, Member};
use crate::pace::Pace;
use crate::run::Run;
use crate::watchdog::Watchdog;

/// The queues that a visitor has been to.
struct Visited {
    queues: Vec<Arc<Queue>>,
    /// Whether a handler that may block is about to start.
    may_block: bool,
}

impl Driver {
    /// Visits the queues in `deferred` for a connection's reader, which then writes once for all their handlers. With several
    /// workers, this returns soon even if a handler blocks.
    pub(super) async fn serve(self: &Arc<Self>, peer: PeerId, deferred: &mut Deferred) {
        let queues = std::mem::take(&mut deferred.queues);
        let visited = match self.scheduler.watchdog() {
            None => self.visit_all(queues),
            Some(watchdog) => self.await_visitor(queues, watchdog).await,
        };
        self.collect(visited, Some(peer), deferred);
    }

    /// Spawns a visitor, which responds itself only if it blocks.
    async fn await_visitor(
        self: &Arc<Self>,
        queues: Vec<Arc<Queue>>,
        watchdog: &Arc<Watchdog>,
    ) -> Visited {
        let ((reader, mut visitor), driver) = (oneshot::channel(), Arc::clone(self));
        // Tokio runs a newly spawned task next on the same worker, so this wakes no other thread.
        self.scheduler.spawn(async move {
            if let Err(visited) = reader.send(driver.visit_all(queues)) {
                driver.collect_and_finish(visited);
            }
        });
        let mut visited = None;
        let waiting = (&mut visitor).map(|sent| visited = sent.ok());
        watchdog.briefly(waiting).await;
        visitor.close();
        let blocked = Visited {
            queues: Vec::new(),
            may_block: true,
        };
        visited
            .or_else(|| visitor.try_recv().ok())
            .unwrap_or(blocked)
    }

    /// Spawns a visitor that responds itself.
    pub(super) fn spawn_visitor(self: &Arc<Self>, queues: Vec<Arc<Queue>>) {
        let driver = Arc::clone(self);
        self.scheduler
            .spawn(async move { driver.collect_and_finish(driver.visit_all(queues)) });
    }

    fn visit_all(self: &Arc<Self>, queues: Vec<Arc<Queue>>) -> Visited {
        let visit = |queue: &Arc<Queue>| self.visit(queue, queue.lock());
        // The next caller's handlers follow on this thread.
        let visit_earlier = |queue| self.scheduler.hand_off(|| visit(queue));
        let may_block = queues.split_last().is_some_and(|(last, earlier)| {
            earlier.iter().map(visit_earlier).fold(false, BitOr::bitor) | visit(last)
        });
        Visited { queues, may_block }
    }

    /// Starts the short handlers at the front. Returns whether a starter will continue.
    fn visit<'a>(
        self: &Arc<Self>,
        queue: &'a Arc<Queue>,
        mut state: MutexGuard<'a, State>,
    ) -> bool {
        for _ in 0..MAX_MEMBERS {
            if state.front() != Some(Pace::Short) {
                break;
            }
            state = self.poll_front(queue, state);
        }
        let has_more = state.front().is_some();
        if has_more && state.starters == 0 {
            self.spawn_starter(queue, state);
        }
        has_more
    }

    /// Continues what has started in the queues, and acknowledges `peer`'s requests before a handler can block the timer.
    fn collect(self: &Arc<Self>, visited: Visited, peer: Option<PeerId>, deferred: &mut Deferred) {
        let mut queues = visited.queues;
        for queue in queues.drain(..) {
            let started = std::mem::take(&mut queue.lock().started);
            self.continue_started(started, deferred);
        }
        if deferred.queues.capacity() == 0 {
            deferred.queues = queues;
        }
        if let Some(peer) = peer.filter(|_| visited.may_block) {
            self.feed(deferred, |state, _| state.node().flush_acks(peer));
        }
    }

    fn collect_and_finish(self: &Arc<Self>, visited: Visited) {
        let mut deferred = Deferred::reuse(false);
        self.collect(visited, None, &mut deferred);
        self.finish(&mut deferred);
        deferred.recycle();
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
                driver.complete(run, handling).await;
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
        let may_block = self.visit(queue, self.poll_front(queue, state));
        let queues = vec![Arc::clone(queue)];
        self.collect_and_finish(Visited { queues, may_block });
        None
    }
}
