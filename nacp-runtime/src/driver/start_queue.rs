//! One caller's requests, from their arrival to their first poll.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nacp_link::Answer;
use nacp_proto::Payload;

use super::Driver;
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
pub(super) struct State {
    /// `None` is a reserved place.
    waiting: VecDeque<Option<Launch>>,
    hold: Option<Hold>,
    polls: u64,
    /// The starter tasks that have yet to look at the front.
    pub(super) starters: usize,
    /// Kept here so that it can be taken from a visitor that blocks.
    pub(super) started: Started,
}

/// A first poll that the front waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Hold {
    poll: u64,
    /// The watchdog's tick when it began.
    since: u64,
}

impl Queue {
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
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
            .take_if(|hold| tick >= hold.since + SECOND_REPORT_TICKS);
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
    pub(super) fn front(&self) -> Option<Pace> {
        let launch = self.waiting.front()?.as_ref()?;
        self.hold.is_none().then(|| launch.handler.pace())
    }

    /// Takes the front. Its future is made under the queue's lock, where a sequential handler takes its turn.
    pub(super) fn pop(&mut self, driver: &Arc<Driver>) -> Option<(Member<Arc<Run>, Answer>, bool)> {
        let Launch {
            run,
            argument,
            handler,
        } = self.waiting.pop_front()??;
        if self.waiting.is_empty() {
            self.waiting.shrink_to(MAX_MEMBERS);
        }
        // With one thread, a task of its own would not let a heavy handler run in parallel.
        let is_parallel = driver.scheduler.watchdog().is_some();
        let is_light = run.job().is_none() && (!is_parallel || handler.is_light());
        let handling = handler.start(Invocation::new(driver, &run), argument);
        Some(((run, handling), is_light))
    }

    pub(super) fn is_front_last(&self) -> bool {
        self.waiting.len() == 1
    }

    pub(super) fn hold(&mut self, since: u64) -> Hold {
        self.polls += 1;
        let poll = self.polls;
        *self.hold.insert(Hold { poll, since })
    }

    /// Ends a hold, unless it has been overtaken.
    pub(super) fn release(&mut self, hold: Hold) {
        self.hold.take_if(|current| *current == hold);
    }

    pub(super) fn push_finished(&mut self, run: Arc<Run>, answer: Answer) {
        let finished = &mut self.started.finished;
        finished.reserve(self.waiting.len().min(MAX_MEMBERS) + 1);
        finished.push((run, answer));
    }

    pub(super) fn push_unfinished(&mut self, member: Member<Arc<Run>, Answer>, is_light: bool) {
        let Started { light, others, .. } = &mut self.started;
        if is_light && light.len() < MAX_MEMBERS {
            light.reserve(self.waiting.len().min(MAX_MEMBERS) + 1);
            light.push(member);
        } else {
            others.push(member);
        }
    }
}
