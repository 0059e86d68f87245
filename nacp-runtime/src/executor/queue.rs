//! One caller's requests, from their arrival to their first poll.

use std::collections::VecDeque;
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll};

use nacp_proto::Payload;

use super::pace::Pace;
use super::run_state::Run;
use super::scheduler::FIRST_POLL;
use super::shared_task::MAX_MEMBERS;
use super::watchdog::SECOND_REPORT_TICKS;
use super::{Answers, Host, Running, SharedHandler};
use crate::sync::mutex::Mutex;

/// One caller's requests that have not started. The node's limits on requests and jobs bound it.
pub(crate) struct Queue<H>(Mutex<State<H>>);

/// Queues that must be dispatched.
pub(crate) type Queues<H> = Vec<Arc<Queue<H>>>;

pub(crate) struct Request<H> {
    pub(crate) run: Arc<Run>,
    pub(crate) argument: Payload,
    pub(crate) handler: SharedHandler<H>,
}

pub(super) struct State<H> {
    /// `None` is a reserved place.
    waiting: VecDeque<Option<Request<H>>>,
    /// The watchdog's tick at the start of the latest first poll, while the front waits for that poll.
    polling_since: Option<u64>,
    polls: u64,
    /// The start tasks that have yet to look at the front.
    pub(super) start_tasks: usize,
    /// Kept here so that another task can take them if a later poll blocks.
    started: Started,
}

/// Handlers that have had their first poll.
#[derive(Default)]
pub(super) struct Started {
    pub(super) finished: Answers,
    /// Abilities that may share a task.
    pub(super) light: Vec<Running>,
    pub(super) others: Vec<Running>,
}

impl<H> Default for Queue<H> {
    fn default() -> Self {
        Self(Mutex::new(State {
            waiting: VecDeque::new(),
            polling_since: None,
            polls: 0,
            start_tasks: 0,
            started: Started::default(),
        }))
    }
}

impl<H: Host> Queue<H> {
    pub(super) fn lock(&self) -> MutexGuard<'_, State<H>> {
        self.0.lock()
    }

    /// Appends a request, or with `None` reserves a place.
    #[inline]
    pub(super) fn push(&self, request: Option<Request<H>>) {
        self.lock().waiting.push_back(request);
    }

    /// Fills the first reserved place, or with `None` removes it.
    pub(super) fn fill(&self, request: Option<Request<H>>) {
        let waiting = &mut self.lock().waiting;
        match waiting.iter().position(Option::is_none) {
            Some(place) if request.is_some() => waiting[place] = request,
            Some(place) => drop(waiting.remove(place)),
            None => waiting.extend(request.map(Some)),
        }
    }

    /// Polls the front once. The lock is released meanwhile, but the next request may not start.
    #[inline]
    pub(super) fn poll_front<'a>(
        &'a self,
        host: &Arc<H>,
        mut state: MutexGuard<'a, State<H>>,
    ) -> MutexGuard<'a, State<H>> {
        let Some(((run, mut future), is_light)) = state.pop(host) else {
            return state;
        };
        state.polling_since = Some(host.scheduler().watchdog().map_or(0, |dog| dog.ticks()));
        state.polls += 1;
        let number = state.polls;
        drop(state);
        // A finished future is dropped before the queue is locked again.
        let poll = || match future.as_mut().poll(&mut Context::from_waker(FIRST_POLL)) {
            Poll::Ready(answer) => Ok(answer),
            Poll::Pending => Err(future),
        };
        let polled = host.scheduler().watch(poll);
        let mut state = self.lock();
        if state.polls == number {
            state.polling_since = None;
        }
        let (expected, started) = (state.waiting.len().min(MAX_MEMBERS) + 1, &mut state.started);
        match polled {
            Ok(answer) => {
                started.finished.reserve(expected);
                started.finished.push((run, answer));
            }
            Err(future) if is_light && started.light.len() < MAX_MEMBERS => {
                started.light.reserve(expected);
                started.light.push((run, future));
            }
            Err(future) => started.others.push((run, future)),
        }
        state
    }

    pub(super) fn take_started(&self) -> Started {
        std::mem::take(&mut self.lock().started)
    }

    /// Stops waiting for a first poll that has lasted too long. Returns whether the queue must be dispatched.
    pub(super) fn overtake(&self, tick: u64) -> bool {
        let mut state = self.lock();
        let is_overdue = |since: &mut u64| tick >= *since + SECOND_REPORT_TICKS;
        state.polling_since.take_if(is_overdue);
        let started = &state.started;
        state.front().is_some()
            || started.finished.len() + started.light.len() + started.others.len() > 0
    }
}

impl<H: Host> State<H> {
    /// Returns the pace of the request that may start now.
    pub(super) fn front(&self) -> Option<Pace> {
        let request = self.waiting.front()?.as_ref()?;
        self.polling_since.is_none().then(|| request.handler.pace())
    }

    /// Takes the front, and returns whether it may share a task. Its future is made under the queue's lock, where a sequential
    /// handler takes its turn.
    #[inline]
    pub(super) fn pop(&mut self, host: &Arc<H>) -> Option<(Running, bool)> {
        let request = self.waiting.pop_front()??;
        if self.waiting.is_empty() {
            self.waiting.shrink_to(MAX_MEMBERS);
        }
        // With one thread, a task of its own would not let a heavy handler run in parallel.
        let is_parallel = host.scheduler().watchdog().is_some();
        let is_light = request.run.job().is_none() && (!is_parallel || request.handler.is_light());
        let future = request.handler.start(host, &request.run, request.argument);
        Some(((request.run, future), is_light))
    }

    pub(super) fn is_front_last(&self) -> bool {
        self.waiting.len() == 1
    }
}
