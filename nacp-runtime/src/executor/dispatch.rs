//! Gives each caller's handlers their first poll, in the order of its requests.
//!
//! A *dispatch task* polls the short handlers at the front of a [`Queue`], once each. A connection's reader waits briefly for it, and
//! sends the answers itself; on a single thread, the reader also polls. Any other handler gets a *start task*, which lets I/O run first.
//! Before a slow handler, that task spawns the next one, so that such handlers run in parallel.
//! The order comes from the queue alone, whichever task tokio runs first.

use std::mem::take;
use std::ops::BitOr;
use std::sync::{Arc, MutexGuard};

use futures_util::FutureExt as _;
use tokio::sync::oneshot;

use super::pace::Pace;
use super::queue::{Queue, Queues, State};
use super::shared_task::MAX_MEMBERS;
use super::{Answers, Host, Running, run_to_end, spawn_alone, spawn_shared};

/// Dispatches and empties `queues` for a connection's reader, so that it can write all responses together. Returns them, and
/// whether a handler may be about to block. With several worker threads, it returns within 10 ms even if one does.
pub(crate) async fn run<H: Host>(host: &Arc<H>, queues: &mut Queues<H>) -> (Answers, bool) {
    let Some(watchdog) = host.scheduler().watchdog() else {
        let may_block = poll_all(host, queues);
        return (collect(host, queues), may_block);
    };
    let ((sender, mut receiver), owner, lent) =
        (oneshot::channel(), Arc::clone(host), take(queues));
    // If a handler blocks, it blocks this task and not the reader.
    host.scheduler().spawn(async move {
        if let Err((_, queues)) = sender.send((poll_all(&owner, &lent), lent)) {
            respond(&owner, queues);
        }
    });
    let mut polled = None;
    watchdog
        .briefly((&mut receiver).map(|sent| polled = sent.ok()))
        .await;
    receiver.close();
    let Some((may_block, lent)) = polled.or_else(|| receiver.try_recv().ok()) else {
        return (Vec::new(), true);
    };
    *queues = lent;
    (collect(host, queues), may_block)
}

/// Dispatches `queues` in a new task, which also responds.
pub(crate) fn spawn<H: Host>(host: &Arc<H>, queues: Queues<H>) {
    let owner = Arc::clone(host);
    host.scheduler().spawn(async move {
        poll_all(&owner, &queues);
        respond(&owner, queues);
    });
}

#[inline]
fn poll_all<H: Host>(host: &Arc<H>, queues: &Queues<H>) -> bool {
    let poll = |queue: &Arc<Queue<H>>| poll_short(host, queue, queue.lock());
    // The next caller's handlers follow on this thread.
    let poll_earlier = |queue| host.scheduler().hand_off(|| poll(queue));
    queues.split_last().is_some_and(|(last, earlier)| {
        earlier.iter().map(poll_earlier).fold(false, BitOr::bitor) | poll(last)
    })
}

/// Polls the short handlers at the front. Returns whether a start task will continue.
#[inline]
fn poll_short<'a, H: Host>(
    host: &Arc<H>,
    queue: &'a Arc<Queue<H>>,
    mut state: MutexGuard<'a, State<H>>,
) -> bool {
    for _ in 0..MAX_MEMBERS {
        if state.front() != Some(Pace::Short) {
            break;
        }
        state = queue.poll_front(host, state);
    }
    let has_more = state.front().is_some();
    if has_more && state.start_tasks == 0 {
        spawn_start_task(host, queue, state);
    }
    has_more
}

/// Gives tasks to the handlers that are pending after their first poll, and returns the results of the others.
#[inline]
fn collect<H: Host>(host: &Arc<H>, queues: &mut Queues<H>) -> Answers {
    let mut answers = Vec::new();
    for queue in queues.drain(..) {
        let mut started = queue.take_started();
        if started.light.len() > 1 {
            spawn_shared(host, take(&mut started.light));
        }
        for running in started.light.into_iter().chain(started.others) {
            spawn_alone(host, running);
        }
        if answers.is_empty() {
            answers = started.finished;
        } else {
            answers.extend(started.finished);
        }
    }
    answers
}

fn respond<H: Host>(host: &Arc<H>, mut queues: Queues<H>) {
    let answers = collect(host, &mut queues);
    if !answers.is_empty() {
        host.respond(answers, false);
    }
}

fn spawn_start_task<H: Host>(
    host: &Arc<H>,
    queue: &Arc<Queue<H>>,
    mut state: MutexGuard<'_, State<H>>,
) {
    state.start_tasks += 1;
    drop(state);
    let (owner, queue) = (Arc::clone(host), Arc::clone(queue));
    host.scheduler().spawn(async move {
        owner.scheduler().yield_to_io().await;
        if let Some((run, future)) = start_front(&owner, &queue) {
            drop(queue);
            run_to_end(owner, run, future).await;
        }
    });
}

/// Polls the front, unless it is slow. The start task must then poll the returned handler at once.
fn start_front<H: Host>(host: &Arc<H>, queue: &Arc<Queue<H>>) -> Option<Running> {
    let mut state = queue.lock();
    // Waking a thread can cost this one its core, so it precedes the choice of the request.
    while state.front() == Some(Pace::Slow) && state.start_tasks == 1 && !state.is_front_last() {
        host.scheduler()
            .hand_off(|| spawn_start_task(host, queue, state));
        state = queue.lock();
    }
    state.start_tasks -= 1;
    if state.front()? == Pace::Slow && (state.start_tasks > 0 || state.is_front_last()) {
        return Some(state.pop(host)?.0);
    }
    poll_short(host, queue, queue.poll_front(host, state));
    respond(host, vec![Arc::clone(queue)]);
    None
}
