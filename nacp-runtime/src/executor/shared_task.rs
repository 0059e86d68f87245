//! Polls futures that started together from one task, for their first few milliseconds.
//!
//! With a task each, short handlers are spread over the worker threads, contend for the node's lock, and respond in many
//! small writes. A shared task keeps them on one thread. The watchdog splits it up after 10 ms, even during a poll, so a member
//! that blocks cannot hold up the others for longer. With a single thread it only saves the tasks, and is never split.
//!
//! It relies only on tokio's documented budget. If tokio kept related tasks on one thread, it would merely be redundant.

use std::future::poll_fn;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::task::AtomicWaker;

use super::scheduler::Scheduler;
use crate::clock::now;
use crate::sync::mutex::Mutex;

/// Each member has one bit in [`Woken`].
pub(super) const MAX_MEMBERS: usize = u64::BITS as usize;

/// Tokio counts a round as one poll, and runs dozens between two polls of I/O.
const MAX_ROUND: Duration = Duration::from_millis(1);
const POLLS_PER_CHECK: usize = 8;

/// A future, and the key that identifies its output.
pub(super) type Member<K, T> = (K, BoxFuture<'static, T>);

/// Polls `members` until they finish or the task is split, and passes their outputs to `deliver` in batches.
/// Returns the members that the caller must continue. One that is being polled at that moment keeps the shared task.
///
/// The futures must catch their own panics. Not cancel safe.
pub(super) async fn run<K: Send + 'static, T: Send + 'static>(
    scheduler: &Scheduler,
    members: Vec<Member<K, T>>,
    is_slow: fn(&K) -> bool,
    deliver: impl Fn(Vec<(K, T)>) + Send + Sync + 'static,
) -> Vec<Member<K, T>> {
    assert!(members.len() <= MAX_MEMBERS);
    let shared = Arc::new(SharedTask::new(members, is_slow, deliver));
    if let Some(watchdog) = scheduler.watchdog() {
        let (watching, mut polling) = (
            Arc::clone(watchdog),
            Arc::clone(&shared).poll_members().boxed(),
        );
        let watched = poll_fn(move |cx| watching.watch(|| polling.as_mut().poll(cx)));
        watchdog.briefly(scheduler.spawn(watched)).await;
    } else {
        Arc::clone(&shared).poll_members().await;
    }
    shared.split().collect()
}

struct SharedTask<K, T, F> {
    state: Mutex<State<K, T>>,
    woken: Arc<Woken>,
    wakers: Vec<Waker>,
    /// After polling such a member, the task delivers its outputs and yields.
    is_slow: fn(&K) -> bool,
    deliver: F,
}

struct State<K, T> {
    /// Empty once split. A slot is vacant while its member is polled, and after it has finished.
    slots: Vec<Option<Member<K, T>>>,
    outputs: Vec<(K, T)>,
    /// Where the next round begins.
    first: usize,
}

impl<K, T, F: Fn(Vec<(K, T)>)> SharedTask<K, T, F> {
    fn new(members: Vec<Member<K, T>>, is_slow: fn(&K) -> bool, deliver: F) -> Self {
        let woken = Arc::new(Woken {
            members: AtomicU64::new(u64::MAX),
            task: AtomicWaker::new(),
        });
        let waker = |index| Arc::new(MemberWaker(Arc::clone(&woken), index)).into();
        Self {
            wakers: (0..members.len()).map(waker).collect(),
            woken,
            state: Mutex::new(State {
                outputs: Vec::with_capacity(members.len()),
                slots: members.into_iter().map(Some).collect(),
                first: 0,
            }),
            is_slow,
            deliver,
        }
    }

    async fn poll_members(self: Arc<Self>) {
        if let Some((key, future)) = poll_fn(|cx| self.poll_woken(cx)).await {
            let output = future.await;
            (self.deliver)(vec![(key, output)]);
        }
    }

    /// Completes when no member is left, with the unfinished one that was being polled at the split, if any.
    fn poll_woken(&self, cx: &Context<'_>) -> Poll<Option<Member<K, T>>> {
        self.woken.task.register(cx.waker());
        let mut woken = self.woken.members.swap(0, Ordering::AcqRel);
        let mut state = self.state.lock();
        let first = std::mem::take(&mut state.first);
        let (began, mut polls, mut was_slow) = (now(), 0, false);
        for index in (first..state.slots.len()).chain(0..first) {
            if woken & (1 << index) == 0 {
                continue;
            }
            // Members share tokio's budget, so one that spends it must not always precede the others.
            if was_slow || !tokio::task::coop::has_budget_remaining() {
                state.first = index;
                self.woken.members.fetch_or(woken, Ordering::AcqRel);
                cx.waker().wake_by_ref();
                break;
            }
            woken &= !(1 << index);
            let Some((key, mut future)) = state.slots.get_mut(index).and_then(Option::take) else {
                continue;
            };
            drop(state);
            let poll = future
                .as_mut()
                .poll(&mut Context::from_waker(&self.wakers[index]));
            polls += 1;
            was_slow =
                (self.is_slow)(&key) || (polls % POLLS_PER_CHECK == 0 && now() > began + MAX_ROUND);
            state = self.state.lock();
            match (poll, state.slots.get_mut(index)) {
                (Poll::Ready(output), _) => state.outputs.push((key, output)),
                (Poll::Pending, Some(slot)) => *slot = Some((key, future)),
                (Poll::Pending, None) => return Poll::Ready(Some((key, future))),
            }
        }
        let is_empty = state.slots.iter().all(Option::is_none);
        self.deliver_outputs(state);
        if is_empty {
            Poll::Ready(None)
        } else {
            Poll::Pending
        }
    }

    fn split(&self) -> impl Iterator<Item = Member<K, T>> {
        let mut state = self.state.lock();
        let slots = std::mem::take(&mut state.slots);
        self.deliver_outputs(state);
        self.woken.task.wake();
        slots.into_iter().flatten()
    }

    fn deliver_outputs(&self, mut state: MutexGuard<'_, State<K, T>>) {
        if !state.outputs.is_empty() {
            let outputs = std::mem::take(&mut state.outputs);
            drop(state);
            (self.deliver)(outputs);
        }
    }
}

/// Separate from the members, which may store their wakers and would otherwise form a reference cycle.
struct Woken {
    members: AtomicU64,
    task: AtomicWaker,
}

struct MemberWaker(Arc<Woken>, usize);

impl Wake for MemberWaker {
    fn wake(self: Arc<Self>) {
        self.0.members.fetch_or(1 << self.1, Ordering::AcqRel);
        self.0.task.wake();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::runtime::Handle;
    use tokio::sync::oneshot;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    #[test]
    fn members_that_finish_together_are_delivered_together() {
        let (sent, batches) = mpsc::channel();
        let (mut senders, receivers): (Vec<_>, Vec<_>) =
            (0..3).map(|_| oneshot::channel::<()>()).unzip();
        let members = receivers
            .into_iter()
            .map(|receiver| receiver.map(drop).boxed());
        let shared = SharedTask::new(
            members.enumerate().collect(),
            |_| false,
            |batch| sent.send(batch).unwrap(),
        );
        let is_done = || {
            shared
                .poll_woken(&Context::from_waker(Waker::noop()))
                .is_ready()
        };
        assert!(!is_done());
        senders.truncate(1);
        assert!(!is_done());
        senders.clear();
        assert!(is_done());
        assert_eq!(
            Vec::from_iter(batches.try_iter()),
            [vec![(1, ()), (2, ())], vec![(0, ())]]
        );
    }

    #[tokio::test]
    async fn a_member_that_spends_the_budget_does_not_starve_the_next() {
        let (sent, batches) = mpsc::channel();
        let spend = |units| async move {
            for _ in 0..units {
                tokio::task::coop::consume_budget().await;
            }
        };
        let members = vec![('a', spend(1000).boxed()), ('b', spend(1).boxed())];
        let shared = SharedTask::new(members, |_| false, |batch| sent.send(batch).unwrap());
        Arc::new(shared).poll_members().await;
        assert_eq!(
            Vec::from_iter(batches.try_iter()),
            [[('b', ())], [('a', ())]]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_round_ends_once_its_polls_have_taken_a_millisecond() {
        let (sent, batches) = mpsc::channel();
        let compute = async || tokio::time::advance(Duration::from_micros(150)).now_or_never();
        let members = (0..20).map(|key| (key, compute().boxed())).collect();
        let shared = SharedTask::new(members, |_| false, |batch| sent.send(batch.len()).unwrap());
        Arc::new(shared).poll_members().await;
        assert_eq!(Vec::from_iter(batches.try_iter()), [8, 8, 4]);
    }

    #[tokio::test]
    async fn a_slow_members_output_does_not_wait_for_the_next_member() {
        let (sent, batches) = mpsc::channel();
        let members = Vec::from_iter("aBcd".chars().map(|key| (key, async {}.boxed())));
        let deliver = move |batch| sent.send(batch).unwrap();
        let scheduler = Scheduler::new(Handle::current());
        let rest = run(&scheduler, members, char::is_ascii_uppercase, deliver).await;
        assert_eq!(rest.len(), 0);
        assert_eq!(
            Vec::from_iter(batches.try_iter()),
            [[('a', ()), ('B', ())], [('c', ()), ('d', ())]]
        );
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn waiting_members_are_returned_and_the_task_ends() {
        let (sent, batches) = mpsc::channel();
        let members = (0..MAX_MEMBERS).map(|key| (key, std::future::pending::<()>().boxed()));
        let scheduler = Scheduler::new(Handle::current());
        let rest = run(
            &scheduler,
            members.collect(),
            |_| false,
            move |batch| sent.send(batch).unwrap(),
        )
        .await;
        assert!(rest.iter().map(|member| member.0).eq(0..MAX_MEMBERS));
        assert_eq!(
            batches.recv_timeout(TIMEOUT),
            Err(mpsc::RecvTimeoutError::Disconnected)
        );
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_blocked_member_keeps_the_task_and_releases_the_others() {
        for awaits_again in [false, true] {
            let (sent, batches) = mpsc::channel();
            let ((enter, entered), (release, released)) = (mpsc::channel(), mpsc::channel());
            let blocks = async move {
                enter.send(()).unwrap();
                let output = released.recv_timeout(TIMEOUT).unwrap();
                if awaits_again {
                    tokio::task::yield_now().await;
                }
                output
            };
            let members = vec![
                ('a', async { 1 }.boxed()),
                ('b', blocks.boxed()),
                ('c', async { 3 }.boxed()),
            ];
            let shared = Arc::new(SharedTask::new(
                members,
                |_| false,
                move |batch| sent.send(batch).unwrap(),
            ));
            let task = tokio::spawn(Arc::clone(&shared).poll_members());
            entered.recv_timeout(TIMEOUT).unwrap();
            assert!(shared.split().map(|member| member.0).eq(['c']));
            assert_eq!(batches.try_recv(), Ok(vec![('a', 1)]));
            release.send(2).unwrap();
            task.await.unwrap();
            assert_eq!(Vec::from_iter(batches.try_iter()), [[('b', 2)]]);
        }
    }
}
