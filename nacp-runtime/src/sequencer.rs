//! Starts futures in a fixed order on a runtime that schedules tasks in any order.
//!
//! The driver takes a [`Ticket`] for each request as it arrives. Futures whose tickets have the same key are
//! first polled in ticket order: each starts when its predecessor's first poll has returned, or has blocked
//! for [`MAX_START_DELAY`]. From then on they run concurrently.
//!
//! [`Ticket::start`] orders a future that has its own task. [`Sequencer::start_all`] is the fast path: it
//! polls a whole batch from one task, so that the driver can send the results with one write.
//!
//! Tokio timers cannot detect a blocked poll, because the blocked worker may be the only one that was driving
//! timers and I/O. One watchdog thread per process does that instead, and sleeps while no requests arrive. A
//! runtime with a single worker has no thread to continue on, so it is not watched.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::hash::{BuildHasher as _, Hash};
use std::pin::pin;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak, mpsc};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hashbrown::HashMap;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinError;
use tokio::time::{Instant, timeout};

/// How long a first poll may block before the next future starts anyway. This is several scheduler time
/// slices, so that a thread that was merely preempted is not overtaken.
pub(crate) const MAX_START_DELAY: Duration = Duration::from_millis(50);

/// The watchdog's period. Counting ticks keeps clock reads off the fast path, and ignores time for which
/// the whole process was suspended.
const TICK: Duration = Duration::from_millis(5);

/// The age at which a poll or a batch counts as stalled: at least one full period.
const STALL_TICKS: u64 = 2;

const OVERTAKE_TICKS: u64 = (MAX_START_DELAY.as_millis() / TICK.as_millis()) as u64;

/// How long the watchdog keeps ticking after the last ticket, so that steady traffic never has to wake it.
const LINGER_TICKS: u64 = 20;

/// How long a batch waits for predecessors that are starting in their own tasks.
const CATCH_UP: Duration = Duration::from_millis(2);

/// After such a wait, no batch waits again for this many times as long.
const CATCH_UP_BACKOFF: u32 = 10;

/// Issues tickets. Clones share the same queues.
#[derive(Clone)]
pub(crate) struct Sequencer(Arc<Shared>);

/// A position in the start order of one key. Dropping it gives up the position.
pub(crate) struct Ticket {
    shared: Arc<Shared>,
    key: u64,
    number: u64,
}

/// What became of a future that was passed to [`Sequencer::start_all`].
pub(crate) enum Started<T> {
    Finished(T),
    /// Must be spawned or dropped promptly, because it may still hold its ticket.
    Unfinished(BoxFuture<'static, T>),
}

struct Shared {
    runtime: Handle,
    is_parallel: bool,
    blocked: Notify,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Non-empty queues by the randomly seeded 64-bit hash of their key.
    queues: HashMap<u64, Queue>,
    /// The last queue that became empty, kept for its allocation.
    spare: Option<Queue>,
    /// Tasks that wait for a batch, by its first ticket number, with the tick at which they stop waiting.
    batches: HashMap<u64, (u64, Waker)>,
    /// First polls that were overtaken and have not returned yet.
    overtaken: usize,
    issued: u64,
    tick: u64,
    /// `None` while the watchdog is not watching this sequencer.
    last_issued_tick: Option<u64>,
    next_catch_up: Option<Instant>,
}

#[derive(Default)]
struct Queue {
    /// In ascending order of ticket number.
    tickets: VecDeque<(u64, Option<Waker>)>,
    /// The tick at which the first poll of the front ticket's future began.
    polling_since: Option<u64>,
}

/// Shared by the task that polls a batch and the task that waits for it, which can take it back at any time.
struct Batch<T> {
    started: Vec<Started<T>>,
    waiting: std::vec::IntoIter<(Ticket, BoxFuture<'static, T>)>,
}

impl Sequencer {
    pub(crate) fn new(runtime: Handle) -> Self {
        Self(Arc::new(Shared {
            is_parallel: runtime.metrics().num_workers() > 1,
            runtime,
            blocked: Notify::new(),
            state: Mutex::default(),
        }))
    }

    /// Takes the next position for `key`. Runs no user code, so it may be called under a lock.
    pub(crate) fn ticket(&self, key: impl Hash) -> Ticket {
        let mut state = lock(&self.0.state);
        state.issued += 1;
        let (number, tick) = (state.issued, state.tick);
        let key = state.queues.hasher().hash_one(key);
        let State { queues, spare, .. } = &mut *state;
        let queue = queues
            .entry(key)
            .or_insert_with(|| spare.take().unwrap_or_default());
        queue.tickets.push_back((number, None));
        let was_idle = state.last_issued_tick.replace(tick).is_none();
        drop(state);
        if was_idle && self.0.is_parallel {
            // This fails only if the thread could not be spawned, which has been logged.
            let _ = WATCHDOG.send(Arc::downgrade(&self.0));
        }
        let shared = Arc::clone(&self.0);
        Ticket {
            shared,
            key,
            number,
        }
    }

    /// Completes when a first poll has stalled, and again every [`MAX_START_DELAY`] until it returns.
    ///
    /// One task must await this in a loop. Waking it unparks an idle worker, which takes over timers and I/O.
    /// That worker cannot steal a task that has just yielded or been woken on the blocked one, so the waiting task
    /// should also do whatever urgent work such tasks may hold.
    pub(crate) async fn blocked(&self) {
        self.0.blocked.notified().await;
    }

    /// Completes [`blocked`](Self::blocked) for a poll that has no ticket.
    pub(crate) fn report_blocked(&self) {
        self.0.blocked.notify_one();
    }

    /// Polls each future once if its ticket is due, and returns one entry per future, in the same order.
    ///
    /// With several workers, this returns after [`CATCH_UP`] plus [`STALL_TICKS`] even if a future blocks.
    /// The futures must catch their own panics. Not cancel safe: cancelling drops the futures.
    pub(crate) async fn start_all<T: Send + 'static>(
        &self,
        futures: Vec<(Ticket, BoxFuture<'static, T>)>,
    ) -> Vec<Started<T>> {
        let Some((first, _)) = futures.first() else {
            return Vec::new();
        };
        let (id, count) = (first.number, futures.len());
        if !first.is_due() {
            Box::pin(self.catch_up(first)).await;
        }
        let waiting = futures.into_iter();
        if !self.0.is_parallel {
            return waiting
                .map(|(ticket, future)| ticket.try_start(future))
                .collect();
        }

        // Tokio runs a newly spawned task next on the same worker, so this wakes no other thread.
        let started = Vec::with_capacity(count);
        let batch = Arc::new(Mutex::new(Some(Batch { started, waiting })));
        let polled = Arc::clone(&batch);
        let mut task = self.0.runtime.spawn(async move { poll_batch(&polled) });
        self.wait_unless_stalled(id, &mut task).await;

        let Some(Batch {
            mut started,
            waiting,
        }) = lock(&batch).take()
        else {
            unreachable!("only this function takes the batch");
        };
        if started.len() + waiting.len() < count {
            started.push(Started::Unfinished(task.then(finish_stalled).boxed()));
        }
        started.extend(waiting.map(|(ticket, future)| ticket.defer(future)));
        started
    }

    /// Returns whether the runtime has several workers, and is therefore watched.
    pub(crate) fn is_parallel(&self) -> bool {
        self.0.is_parallel
    }

    /// Spawns `task` and waits for it. With several workers, this returns after [`STALL_TICKS`] even if the task blocks.
    pub(crate) async fn run_briefly(&self, task: impl Future<Output = ()> + Send + 'static) {
        // A ticket provides a unique id, and keeps the watchdog awake.
        let ticket = self.ticket(());
        self.wait_unless_stalled(ticket.number, &mut self.0.runtime.spawn(task))
            .await;
    }

    /// Waits briefly for `ticket` to become due. Otherwise, under sustained load, every batch would find its
    /// predecessor still queued and be deferred in turn, and the fast path would never resume.
    async fn catch_up(&self, ticket: &Ticket) {
        let began = Instant::now();
        if lock(&self.0.state).next_catch_up > Some(began) {
            return;
        }
        let _ = timeout(CATCH_UP, poll_fn(|cx| ticket.poll_due(cx))).await;
        let pause = began.elapsed().min(CATCH_UP) * CATCH_UP_BACKOFF;
        lock(&self.0.state).next_catch_up = Some(Instant::now() + pause);
    }

    /// Waits for the task that polls batch `id`, for at most [`STALL_TICKS`].
    async fn wait_unless_stalled(&self, id: u64, task: &mut (impl Future + Unpin)) {
        let mut deadline = None;
        poll_fn(|cx| {
            let is_finished = task.poll_unpin(cx).is_ready();
            let mut state = lock(&self.0.state);
            let deadline = *deadline.get_or_insert_with(|| state.tick + STALL_TICKS);
            if is_finished || state.tick >= deadline {
                state.batches.remove(&id);
                return Poll::Ready(());
            }
            state.batches.insert(id, (deadline, cx.waker().clone()));
            Poll::Pending
        })
        .await;
    }
}

/// Starts the futures of a batch. If the batch is taken back during a poll, returns the result of that poll.
fn poll_batch<T: 'static>(batch: &Mutex<Option<Batch<T>>>) -> Option<Started<T>> {
    let mut previous = None;
    loop {
        let (ticket, future) = match &mut *lock(batch) {
            Some(batch) => {
                batch.started.extend(previous);
                batch.waiting.next()?
            }
            None => return previous,
        };
        previous = Some(ticket.try_start(future));
    }
}

/// Completes the future that was being polled when its batch was taken back.
async fn finish_stalled<T>(polled: Result<Option<Started<T>>, JoinError>) -> T {
    match polled {
        Ok(Some(Started::Finished(output))) => output,
        Ok(Some(Started::Unfinished(future))) => future.await,
        // The runtime is shutting down and will drop this task too.
        Ok(None) | Err(_) => std::future::pending().await,
    }
}

impl Ticket {
    /// Runs `future` to completion, starting it when this ticket is due.
    pub(crate) async fn start<F: Future>(self, future: F) -> F::Output {
        poll_fn(|cx| self.poll_due(cx)).await;
        let mut future = pin!(future);
        self.begin_poll();
        let mut ticket = Some(self);
        poll_fn(|cx| {
            let _held_for_first_poll = ticket.take();
            future.as_mut().poll(cx)
        })
        .await
    }

    fn try_start<T: 'static>(self, mut future: BoxFuture<'static, T>) -> Started<T> {
        if !self.begin_poll() {
            return self.defer(future);
        }
        match (&mut future).now_or_never() {
            Some(output) => Started::Finished(output),
            None => Started::Unfinished(future),
        }
    }

    fn defer<T: 'static>(self, future: BoxFuture<'static, T>) -> Started<T> {
        Started::Unfinished(self.start(future).boxed())
    }

    fn is_due(&self) -> bool {
        matches!(lock(&self.shared.state).find(self), Some((_, 0)))
    }

    fn poll_due(&self, cx: &Context<'_>) -> Poll<()> {
        match lock(&self.shared.state).find(self) {
            Some((_, 0)) | None => Poll::Ready(()),
            Some((queue, index)) => {
                queue.tickets[index].1 = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Records that the first poll begins now. Returns `false` if the ticket is not due.
    fn begin_poll(&self) -> bool {
        let mut state = lock(&self.shared.state);
        let tick = state.tick;
        let Some((queue, 0)) = state.find(self) else {
            return false;
        };
        queue.polling_since = Some(tick);
        true
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut state = lock(&self.shared.state);
        let Some((queue, index)) = state.find(self) else {
            state.overtaken -= 1;
            return;
        };
        let next = queue.remove(index);
        if queue.tickets.is_empty() {
            state.spare = state.queues.remove(&self.key);
        }
        drop(state);
        if let Some(next) = next {
            next.wake();
        }
    }
}

impl State {
    /// Returns a ticket's queue and its index there, or `None` if it has been overtaken.
    fn find(&mut self, ticket: &Ticket) -> Option<(&mut Queue, usize)> {
        let queue = self.queues.get_mut(&ticket.key)?;
        if queue.tickets.front()?.0 == ticket.number {
            return Some((queue, 0));
        }
        let index = queue
            .tickets
            .binary_search_by_key(&ticket.number, |entry| entry.0);
        Some((queue, index.ok()?))
    }
}

impl Queue {
    /// Removes a ticket, and returns the waker of the ticket that becomes due.
    fn remove(&mut self, index: usize) -> Option<Waker> {
        if index > 0 {
            self.tickets.remove(index);
            return None;
        }
        self.tickets.pop_front();
        self.polling_since = None;
        self.tickets.front_mut()?.1.take()
    }
}

impl Shared {
    /// Advances time by one tick and releases what has waited too long. Returns `false` once idle.
    fn tick(&self) -> bool {
        let mut state = lock(&self.state);
        state.tick += 1;
        let now = state.tick;
        let stalled = state
            .batches
            .extract_if(|_, (deadline, _)| *deadline <= now);
        let mut wakers: Vec<_> = stalled.map(|(_, (_, waker))| waker).collect();
        let mut overtaken = state.overtaken;
        let mut is_blocked = overtaken > 0 && now.is_multiple_of(OVERTAKE_TICKS);
        state.queues.retain(|_, queue| {
            let age = queue.polling_since.map_or(0, |since| now - since);
            is_blocked |= age == STALL_TICKS;
            if age >= OVERTAKE_TICKS {
                overtaken += 1;
                wakers.extend(queue.remove(0));
            }
            !queue.tickets.is_empty()
        });
        state.overtaken = overtaken;
        if overtaken == 0 && state.queues.is_empty() && state.batches.is_empty() {
            state
                .last_issued_tick
                .take_if(|last| now - *last >= LINGER_TICKS);
        }
        let is_active = state.last_issued_tick.is_some();
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
        if is_blocked {
            self.blocked.notify_one();
        }
        is_active
    }
}

/// Hands the watchdog thread a sequencer that has become active.
static WATCHDOG: LazyLock<mpsc::Sender<Weak<Shared>>> = LazyLock::new(|| {
    let (sender, activated) = mpsc::channel();
    let thread = std::thread::Builder::new().name("nacp-watchdog".into());
    if let Err(error) = thread.spawn(move || watch(&activated)) {
        tracing::error!(%error, "cannot start the watchdog thread; a handler that blocks will stall its connection");
    }
    sender
});

#[expect(
    clippy::disallowed_methods,
    reason = "the runtime's timers may be blocked"
)]
fn watch(activated: &mpsc::Receiver<Weak<Shared>>) {
    for first in activated {
        let mut active = vec![first];
        while !active.is_empty() {
            std::thread::sleep(TICK);
            active.extend(activated.try_iter());
            active.retain(|shared| shared.upgrade().is_some_and(|shared| shared.tick()));
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_ticket_waits_only_for_earlier_tickets_with_its_key() {
        let sequencer = Sequencer::new(Handle::current());
        let [first, second, third, other] = ["a", "a", "a", "b"].map(|key| sequencer.ticket(key));
        assert!(other.is_due());
        drop(second);
        assert!(!third.is_due());
        let mut running = pin!(first.start(std::future::pending::<()>()));
        assert_eq!((&mut running).now_or_never(), None);
        assert!(third.is_due());
        drop((third, other));
        assert_eq!(lock(&sequencer.0.state).queues.len(), 0);
    }

    #[tokio::test]
    async fn only_a_poll_that_has_begun_is_overtaken_and_only_at_the_bound() {
        let sequencer = Sequencer::new(Handle::current());
        let [first, second, third] = ["a"; 3].map(|key| sequencer.ticket(key));
        let ticks_until_due = || (1..100).find(|_| sequencer.0.tick() && second.is_due());
        assert_eq!(ticks_until_due(), None);
        assert!(first.begin_poll());
        assert_eq!(
            ticks_until_due().map(|ticks| TICK * ticks),
            Some(MAX_START_DELAY)
        );
        drop(first);
        assert_eq!((second.is_due(), third.is_due()), (true, false));
    }

    #[tokio::test]
    async fn an_idle_sequencer_is_no_longer_watched() {
        let sequencer = Sequencer::new(Handle::current());
        drop(sequencer.ticket("a"));
        assert_eq!((1..100).find(|_| !sequencer.0.tick()), Some(LINGER_TICKS));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_batch_completes_around_a_future_that_blocks() {
        let sequencer = Sequencer::new(Handle::current());
        let (release, released) = mpsc::channel();
        let futures = [
            async { 1 }.boxed(),
            async move { released.recv_timeout(Duration::from_secs(20)).unwrap() }.boxed(),
            async move { release.send(2).map(|()| 3).unwrap() }.boxed(),
        ];
        let batch = futures.map(|future| (sequencer.ticket("a"), future));
        let started = sequencer.start_all(batch.into()).await.into_iter();
        let tasks = started.map(|started| tokio::spawn(finish_stalled(Ok(Some(started)))));
        let outputs = futures_util::future::try_join_all(tasks).await.unwrap();
        assert_eq!(outputs, [1, 2, 3]);
    }
}
