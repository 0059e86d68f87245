use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::coop::poll_proceed;
use tokio::time::{Instant, timeout_at};

use super::mutex::Mutex;

/// A bounded queue for one reader. When it is full, the oldest item makes room, and the next one that is read says so.
///
/// `E` is why it ended.
#[derive(Debug)]
pub(crate) struct ItemQueue<T, E = ()> {
    capacity: usize,
    state: Mutex<State<T, E>>,
    pressure: Arc<Backpressure>,
}

/// Time-limited backpressure for a producer that outpaces the reader.
#[derive(Debug, Default)]
pub(crate) struct Backpressure {
    /// Whether the queue is more than half full.
    is_tight: AtomicBool,
    read: Notify,
}

/// How long readers may keep others waiting that share their connection, until they have caught up again. One that keeps up
/// on the whole is faster, also when its thread was taken off its core.
pub(crate) const PATIENCE: Duration = Duration::from_millis(20);

/// A queue with room for more gives half of it back whenever three quarters are unused, so that a burst leaves nothing behind.
const KEPT_ITEMS: usize = 1024;

#[derive(Debug)]
struct State<T, E> {
    items: VecDeque<Counted<T>>,
    reader: Option<Waker>,
    end: Option<E>,
    /// Whether the reader has been dropped.
    is_abandoned: bool,
    dropped: u64,
}

/// An item, and the number missed before it if known.
pub(crate) type Counted<T> = (T, Option<u64>);

/// What a push did.
#[derive(Debug, Default)]
pub(crate) struct Pushed {
    /// To be woken when no lock is held.
    pub(crate) reader: Option<Waker>,
    /// The total number of dropped items, reported when it reaches a power of two.
    pub(crate) overflowed: Option<u64>,
    /// Set when the queue has become more than half full.
    pub(crate) tight: Option<Arc<Backpressure>>,
    /// Whether the queue still has a reader.
    pub(crate) is_kept: bool,
}

impl Backpressure {
    /// Waits until half of the queue is free again, and no longer than until then; `false` if it is not. A reader that takes
    /// too long is not waited for a second time before it has got there.
    pub(crate) async fn caught_up(&self, until: Instant) -> bool {
        let read = self.read.notified();
        !self.is_tight.load(Ordering::SeqCst) || timeout_at(until, read).await.is_ok()
    }

    fn set_tight(&self, is_tight: bool) {
        self.is_tight.store(is_tight, Ordering::SeqCst);
        if !is_tight {
            self.read.notify_waiters();
        }
    }
}

impl<T, E: Clone> ItemQueue<T, E> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            capacity: capacity.max(1),
            pressure: Arc::default(),
            state: Mutex::new(State {
                items: VecDeque::new(),
                reader: None,
                end: None,
                is_abandoned: false,
                dropped: 0,
            }),
        }
    }

    /// Adds an item before which `missed` others did not arrive.
    pub(crate) fn push(&self, item: T, missed: Option<u64>) -> Pushed {
        let mut state = self.state.lock();
        if state.is_abandoned || state.end.is_some() {
            return Pushed::default();
        }
        state.items.push_back((item, missed));
        let is_over = state.items.len() > self.capacity;
        let is_tight = state.items.len() == self.capacity / 2 + 1;
        if is_tight {
            self.pressure.set_tight(true);
        }
        Pushed {
            tight: is_tight.then(|| Arc::clone(&self.pressure)),
            overflowed: is_over.then(|| state.drop_oldest()).flatten(),
            reader: state.reader.take(),
            is_kept: true,
        }
    }

    /// Nothing more comes. The items that are there can still be read.
    pub(crate) fn end(&self, why: E) -> Option<Waker> {
        let mut state = self.state.lock();
        state.end.get_or_insert(why);
        state.reader.take()
    }

    /// Why it ended, if it has.
    pub(crate) fn ended(&self) -> Option<E> {
        self.state.lock().end.clone()
    }

    /// Takes all that is there.
    pub(crate) fn take_all(&self) -> VecDeque<Counted<T>> {
        self.pressure.set_tight(false);
        std::mem::take(&mut self.state.lock().items)
    }

    /// Discards future items, and returns the buffered ones.
    pub(crate) fn abandon(&self) -> VecDeque<Counted<T>> {
        self.state.lock().is_abandoned = true;
        self.take_all()
    }

    /// Returns whether a poll would not wait. If it would, the task is woken when that changes.
    pub(crate) fn is_ready(&self, cx: &Context<'_>) -> bool {
        let mut state = self.state.lock();
        let is_ready = !state.items.is_empty() || state.end.is_some();
        let replaced = (!is_ready).then(|| state.reader.replace(cx.waker().clone()));
        drop((state, replaced));
        is_ready
    }

    /// Looks at what a poll would return, without taking it or registering a waker.
    pub(crate) fn peek<K>(&self, key: impl FnOnce(&T) -> K) -> Poll<Option<K>> {
        let state = self.state.lock();
        match state.items.front() {
            None if state.end.is_none() => Poll::Pending,
            front => Poll::Ready(front.map(|(item, _)| key(item))),
        }
    }

    pub(crate) fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<Counted<T>>> {
        let budget = ready!(poll_proceed(cx));
        let mut state = self.state.lock();
        if let Some(item) = state.items.pop_front() {
            budget.made_progress();
            if state.items.len() == self.capacity / 2 {
                self.pressure.set_tight(false);
            }
            let room = state.items.capacity();
            if room > KEPT_ITEMS && state.items.len() <= room / 4 {
                state.items.shrink_to(KEPT_ITEMS.max(room / 2));
            }
            return Poll::Ready(Some(item));
        }
        if state.end.is_some() {
            budget.made_progress();
            return Poll::Ready(None);
        }
        let replaced = state.reader.replace(cx.waker().clone());
        drop(state);
        drop(replaced);
        Poll::Pending
    }
}

impl<T, E> State<T, E> {
    /// Drops the oldest item. Returns the total dropped if a report is due.
    fn drop_oldest(&mut self) -> Option<u64> {
        let (_, missed) = self.items.pop_front()?;
        if let Some((_, next)) = self.items.front_mut() {
            let all = |(missed, next): (u64, u64)| next.saturating_add(missed).saturating_add(1);
            *next = missed.zip(*next).map(all);
        }
        self.dropped += 1;
        Some(self.dropped).filter(|dropped| dropped.is_power_of_two())
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_drained_queue_releases_the_memory_of_a_burst() {
        let queue = ItemQueue::<u32>::new(usize::MAX);
        (0..100_000).for_each(|n| drop(queue.push(n, None)));
        for n in 0..100_000 {
            let item = poll_fn(|cx| queue.poll(cx)).now_or_never();
            assert_eq!(item, Some(Some((n, None))));
        }
        assert_eq!(queue.state.lock().items.capacity(), KEPT_ITEMS);
    }

    #[test]
    fn the_oldest_makes_room_and_the_next_says_how_many_are_missing() {
        let queue = ItemQueue::<u32>::new(2);
        let overflowed = (1..=9).map(|n| queue.push(n, Some(u64::from(n == 2))).overflowed);
        let told: Vec<_> = overflowed.flatten().collect();
        assert_eq!(told, [1, 2, 4], "7 dropped in all");
        queue.end(());
        let read = || poll_fn(|cx| queue.poll(cx)).now_or_never();
        assert_eq!(
            read(),
            Some(Some((8, Some(8)))),
            "7, and one before the 2nd"
        );
        assert_eq!(read(), Some(Some((9, Some(0)))));
        assert_eq!(read(), Some(None));
    }

    #[test]
    fn what_is_missing_is_never_more_than_a_number_can_say() {
        let queue = ItemQueue::<u32>::new(1);
        (1..=3).for_each(|n| drop(queue.push(n, Some(u64::MAX))));
        assert_eq!(
            poll_fn(|cx| queue.poll(cx)).now_or_never(),
            Some(Some((3, Some(u64::MAX))))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_queue_that_fills_has_its_reader_waited_for_once() {
        let queue = ItemQueue::<u32>::new(4);
        let push = || queue.push(0, None).tight;
        assert!(push().is_none() && push().is_none());
        let pressure = push().unwrap();
        let start = Instant::now();
        assert!(!pressure.caught_up(start + PATIENCE).await);
        assert_eq!(start.elapsed(), PATIENCE);
        assert!(push().is_none(), "it has not caught up since");
        for _ in 0..2 {
            poll_fn(|cx| queue.poll(cx)).await;
        }
        assert!(pressure.caught_up(start).await);
        assert!(push().is_some());
    }
}
