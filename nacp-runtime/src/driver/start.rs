//! Starts each caller's handlers in the order of its requests.
//!
//! Requests join their caller's [`Queue`] under the driver's lock, and whoever adds one then visits the queue. A visitor
//! polls the short handlers at its front once each, and holds the queue meanwhile. It leaves any other handler to a
//! *starter* task, which lets I/O run first. Before a slow handler, the starter spawns its own successor and does not hold
//! the queue, so such handlers run in parallel.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp_link::Answer;
use nacp_proto::Payload;

use super::Driver;
use super::deferred::Deferred;
use super::handler::SharedHandler;
use super::invocation::Invocation;
use crate::cohort::{MAX_MEMBERS, Member};
use crate::pace::Pace;
use crate::run::Run;
use crate::watchdog::SECOND_REPORT_TICKS;

/// A handler to start.
pub(super) struct Launch {
    pub(super) run: Arc<Run>,
    pub(super) argument: Payload,
    pub(super) handler: SharedHandler,
}

/// Handlers that have had their first poll.
#[derive(Default)]
pub(super) struct Started {
    pub(super) finished: Vec<(Arc<Run>, Answer)>,
    /// Abilities that may share a task.
    pub(super) light: Vec<Member<Arc<Run>, Answer>>,
    pub(super) others: Vec<Member<Arc<Run>, Answer>>,
}

/// One caller's requests that have not started. The node's limits on requests and jobs bound it.
#[derive(Default)]
pub(super) struct Queue(Mutex<State>);

#[derive(Default)]
struct State {
    /// `None` is a reserved place.
    waiting: VecDeque<Option<Launch>>,
    /// The number of the first poll that the front waits for, and the watchdog's tick when it began.
    hold: Option<(u64, u64)>,
    polls: u64,
    /// The starter tasks that have yet to look at the front.
    starters: usize,
    /// Kept here so that it can be taken from a visitor that blocks.
    started: Started,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends a request, or with `None` reserves a place.
    pub(super) fn push(&self, launch: Option<Launch>) {
        self.lock().waiting.push_back(launch);
    }

    /// Fills the first reserved place, or with `None` removes it.
    pub(super) fn fill(&self, launch: Option<Launch>) {
        let waiting = &mut self.lock().waiting;
        match waiting.iter().position(Option::is_none) {
            Some(place) if launch.is_some() => waiting[place] = launch,
            Some(place) => drop(waiting.remove(place)),
            None => waiting.extend(launch.map(Some)),
        }
    }

    /// Releases a hold that has lasted too long. Returns whether the queue needs a visitor.
    pub(super) fn overtake(&self, tick: u64) -> bool {
        let mut state = self.lock();
        state
            .hold
            .take_if(|(_, since)| tick >= *since + SECOND_REPORT_TICKS);
        let Started {
            finished,
            light,
            others,
        } = &state.started;
        state.front().is_some() || finished.len() + light.len() + others.len() > 0
    }
}

impl State {
    /// Returns the pace of the request that may start now.
    fn front(&self) -> Option<Pace> {
        let launch = self.waiting.front()?.as_ref()?;
        self.hold.is_none().then(|| launch.handler.pace())
    }

    /// Takes the front. Its future is made under the queue's lock, where a sequential handler takes its turn.
    fn pop(&mut self, driver: &Arc<Driver>) -> Option<(Member<Arc<Run>, Answer>, bool)> {
        let Launch {
            run,
            argument,
            handler,
        } = self.waiting.pop_front()??;
        if self.waiting.is_empty() {
            self.waiting.shrink_to(MAX_MEMBERS);
        }
        let is_light = run.job().is_none() && handler.is_light();
        let handling = handler.start(Invocation::new(driver, &run), argument);
        Some(((run, handling), is_light))
    }
}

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
        state.polls += 1;
        let tick = self.scheduler.watchdog().map_or(0, |dog| dog.ticks());
        let hold = Some((state.polls, tick));
        state.hold = hold;
        drop(state);
        let polled = self
            .scheduler
            .watch(|| match (&mut handling).now_or_never() {
                Some(answer) => Ok(answer),
                None => Err(handling),
            });
        let mut state = queue.lock();
        if state.hold == hold {
            state.hold = None;
        }
        let State {
            started, waiting, ..
        } = &mut *state;
        match polled {
            Ok(answer) => {
                started.finished.reserve(waiting.len().min(MAX_MEMBERS) + 1);
                started.finished.push((run, answer));
            }
            Err(handling) if is_light && started.light.len() < MAX_MEMBERS => {
                started.light.push((run, handling));
            }
            Err(handling) => started.others.push((run, handling)),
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
    fn start_front(
        self: &Arc<Self>,
        queue: &Arc<Queue>,
    ) -> Option<(Arc<Run>, BoxFuture<'static, Answer>)> {
        let mut state = queue.lock();
        // Waking a thread can cost this one its core, so it precedes the choice of the request.
        while state.front() == Some(Pace::Slow) && state.starters == 1 && state.waiting.len() > 1 {
            self.scheduler.hand_off(|| self.spawn_starter(queue, state));
            state = queue.lock();
        }
        state.starters -= 1;
        if state.front()? == Pace::Slow && (state.starters > 0 || state.waiting.len() == 1) {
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
