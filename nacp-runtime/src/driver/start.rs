//! Starts each caller's handlers in the order of its requests.
//!
//! Requests join their caller's [`Queue`] under the driver's lock, and whoever adds one then visits the queue. A visitor
//! polls the short handlers at its front once each, and holds the queue meanwhile. It leaves any other handler to a
//! *starter* task, which lets I/O run first. Before a slow handler, the starter spawns its own successor and does not hold
//! the queue, so such handlers run in parallel.

use std::ops::BitOr;
use std::sync::{Arc, MutexGuard};

use futures_util::FutureExt as _;
use nacp_link::Answer;
use tokio::sync::oneshot;

use super::Driver;
use super::deferred::Deferred;
use super::start_queue::{Queue, State};
use crate::cohort::{MAX_MEMBERS, Member};
use crate::pace::Pace;
use crate::run::Run;

/// The queues that a visitor has been to.
pub(super) struct Visited {
    queues: Vec<Arc<Queue>>,
    may_block: bool,
}

impl Driver {
    /// Visits the queues in `deferred` for a connection's reader, which then writes once for all their handlers. With several
    /// workers, this returns soon even if a handler blocks. Returns whether a handler that may block is about to start.
    pub(super) async fn serve(self: &Arc<Self>, deferred: &mut Deferred) -> bool {
        if deferred.queues.is_empty() {
            return false;
        }
        let mut queues = std::mem::take(&mut deferred.queues);
        let may_block = if let Some(watchdog) = self.scheduler.watchdog() {
            // Tokio runs a newly spawned task next on the same worker, so this wakes no other thread.
            let (reader, mut visitor) = oneshot::channel();
            self.spawn_visitor(queues, Some(reader));
            let mut visited = None;
            let waiting = (&mut visitor).map(|sent| visited = sent.ok());
            watchdog.briefly(waiting).await;
            visitor.close();
            let Some(visited) = visited.or_else(|| visitor.try_recv().ok()) else {
                return true;
            };
            queues = visited.queues;
            visited.may_block
        } else {
            self.visit_all(&queues)
        };
        self.collect(queues, deferred);
        may_block
    }

    /// The visitor responds itself unless `reader` still waits for it.
    pub(super) fn spawn_visitor(
        self: &Arc<Self>,
        queues: Vec<Arc<Queue>>,
        reader: Option<oneshot::Sender<Visited>>,
    ) {
        let driver = Arc::clone(self);
        self.scheduler.spawn(async move {
            let may_block = driver.visit_all(&queues);
            let visited = Visited { queues, may_block };
            let unclaimed = match reader {
                Some(reader) => reader.send(visited).err(),
                None => Some(visited),
            };
            if let Some(visited) = unclaimed {
                driver.collect_and_finish(visited.queues);
            }
        });
    }

    /// Returns whether a starter will continue in any of the queues.
    fn visit_all(self: &Arc<Self>, queues: &[Arc<Queue>]) -> bool {
        let visit = |queue: &Arc<Queue>| self.visit(queue, queue.lock());
        let Some((last, earlier)) = queues.split_last() else {
            return false;
        };
        // The next caller's handlers follow on this thread.
        let visit_earlier = |queue| self.scheduler.hand_off(|| visit(queue));
        earlier.iter().map(visit_earlier).fold(false, BitOr::bitor) | visit(last)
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

    /// Continues what has started in the queues.
    fn collect(self: &Arc<Self>, mut queues: Vec<Arc<Queue>>, deferred: &mut Deferred) {
        for queue in queues.drain(..) {
            let started = std::mem::take(&mut queue.lock().started);
            self.continue_started(started, deferred);
        }
        if deferred.queues.capacity() == 0 {
            deferred.queues = queues;
        }
    }

    fn collect_and_finish(self: &Arc<Self>, queues: Vec<Arc<Queue>>) {
        let mut deferred = Deferred::reuse(false);
        self.collect(queues, &mut deferred);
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
        self.visit(queue, self.poll_front(queue, state));
        self.collect_and_finish(vec![Arc::clone(queue)]);
        None
    }
}
