//! Listeners that buffer events in a bounded queue for asynchronous readers.

use std::collections::VecDeque;
use std::fmt;
use std::future::poll_fn;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use futures_core::Stream;
use futures_core::stream::FusedStream;
use thiserror::Error;

use crate::bus::{EventBus, WeakBus};
use crate::{Event, ListenerId, Pattern};

/// A stream of matching events in emit order, returned by
/// [`EventBus::stream`].
///
/// An event precedes those that its listeners emit. Concurrent emits on different threads have no order.
///
/// The buffer is bounded, and an emit never waits for a slow reader. When the buffer is full, the
/// oldest event is dropped and counted in the next item's [`missed`](StreamItem::missed).
///
/// Dropping the stream removes its listener. The stream yields its buffered events and then ends
/// once the listener is removed by [`off`](crate::EventBus::off),
/// [`off_all`](crate::EventBus::off_all) or [`clear`](crate::EventBus::clear), or the bus is
/// dropped. A stream does not keep the bus alive.
///
/// Read it on any executor as a [`Stream`] or with [`recv`](Self::recv), or synchronously with
/// [`try_recv`](Self::try_recv). It knows no runtime, so on tokio a loop that may never wait should wrap `recv` in
/// `tokio::task::coop::cooperative`.
///
/// # Example
///
/// ```
/// use std::num::NonZeroUsize;
/// use nacp_bus::{EventBus, Pattern};
///
/// let bus = EventBus::new();
/// let mut stream = bus.stream(&Pattern::parse("tick:*")?, NonZeroUsize::MIN);
/// bus.emit("tick:a", &1);
/// bus.emit("tick:b", &2);
///
/// let item = stream.try_recv()?;
/// assert_eq!((&*item.name, item.payload, item.missed), ("tick:b", 2, 1));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[must_use = "dropping the stream ends it"]
pub struct EventStream<P> {
    queue: Arc<Queue<P>>,
    id: ListenerId,
    bus: WeakBus<P>,
}

/// An event received from an [`EventStream`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamItem<P> {
    /// The event's name.
    pub name: Arc<str>,
    /// The event's payload.
    pub payload: P,
    /// The number of events dropped between the previous item and this one.
    pub missed: u64,
}

/// An error from [`EventStream::try_recv`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TryRecvError {
    /// The buffer is empty, but more events may arrive.
    #[error("no event is waiting")]
    Empty,
    /// The buffer is empty and the stream has ended.
    #[error("the stream has ended")]
    Ended,
}

impl<P> EventBus<P> {
    /// Returns a stream of the events that match `pattern`. It buffers up to `capacity` events and
    /// drops the oldest when it is full.
    ///
    /// The stream counts as a listener until it is dropped. An event is buffered before `emit`
    /// calls any callback.
    pub fn stream(&self, pattern: &Pattern, capacity: NonZeroUsize) -> EventStream<P>
    where
        P: Clone + Send + 'static,
    {
        let (sender, receiver) = channel(pattern, capacity);
        let id = self.add_stream(pattern, move |event| sender.send(event));
        EventStream::new(receiver, id, self.downgrade())
    }
}

impl<P> EventStream<P> {
    pub(crate) fn new(queue: Arc<Queue<P>>, id: ListenerId, bus: WeakBus<P>) -> Self {
        Self { queue, id, bus }
    }

    /// Returns the id of the listener that feeds this stream.
    #[must_use]
    pub fn id(&self) -> ListenerId {
        self.id
    }

    /// Waits for the next event. Returns `None` once the stream has ended.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no event.
    pub async fn recv(&mut self) -> Option<StreamItem<P>> {
        poll_fn(|cx| self.queue.poll(cx)).await
    }

    /// Returns the next buffered event without waiting.
    ///
    /// # Errors
    ///
    /// If no event is buffered, returns [`TryRecvError::Ended`] if the stream has ended, and
    /// [`TryRecvError::Empty`] otherwise.
    pub fn try_recv(&mut self) -> Result<StreamItem<P>, TryRecvError> {
        let mut state = self.queue.lock();
        match state.pop() {
            Some(item) => Ok(item),
            None if state.is_closed => Err(TryRecvError::Ended),
            None => Err(TryRecvError::Empty),
        }
    }
}

impl<P> Stream for EventStream<P> {
    type Item = StreamItem<P>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<StreamItem<P>>> {
        self.queue.poll(cx)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let state = self.queue.lock();
        let waiting = state.items.len();
        (waiting, state.is_closed.then_some(waiting))
    }
}

impl<P> FusedStream for EventStream<P> {
    fn is_terminated(&self) -> bool {
        let state = self.queue.lock();
        state.is_closed && state.items.is_empty()
    }
}

impl<P> Drop for EventStream<P> {
    fn drop(&mut self) {
        if let Some(bus) = self.bus.upgrade() {
            bus.off(self.id);
        }
    }
}

impl<P> fmt::Debug for EventStream<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.queue.lock();
        f.debug_struct("EventStream")
            .field("id", &self.id)
            .field("capacity", &self.queue.capacity)
            .field("waiting", &state.items.len())
            .field("ended", &state.is_closed)
            .finish_non_exhaustive()
    }
}

/// A queue with room for more gives half of it back whenever three quarters are unused, so that a burst leaves nothing behind.
const KEPT_ITEMS: usize = 1024;

/// The end of the queue that the listener holds. With it goes the queue's future.
pub(crate) struct Sender<P> {
    queue: Arc<Queue<P>>,
    pattern: Pattern,
}

pub(crate) struct Queue<P> {
    capacity: NonZeroUsize,
    state: Mutex<State<P>>,
}

struct State<P> {
    items: VecDeque<StreamItem<P>>,
    waker: Option<Waker>,
    is_closed: bool,
}

impl<P> State<P> {
    /// Takes the oldest item for the reader.
    fn pop(&mut self) -> Option<StreamItem<P>> {
        let item = self.items.pop_front()?;
        let room = self.items.capacity();
        if room > KEPT_ITEMS && self.items.len() <= room / 4 {
            self.items.shrink_to(KEPT_ITEMS.max(room / 2));
        }
        Some(item)
    }
}

pub(crate) fn channel<P>(pattern: &Pattern, capacity: NonZeroUsize) -> (Sender<P>, Arc<Queue<P>>) {
    let state = State {
        items: VecDeque::new(),
        waker: None,
        is_closed: false,
    };
    let queue = Arc::new(Queue {
        capacity,
        state: Mutex::new(state),
    });
    (
        Sender {
            queue: Arc::clone(&queue),
            pattern: pattern.clone(),
        },
        queue,
    )
}

impl<P: Clone> Sender<P> {
    pub(crate) fn send(&self, event: &Event<'_, P>) {
        let text = self.pattern.text();
        let name = if self.pattern.is_literal() {
            Arc::clone(text)
        } else {
            Arc::from(event.name())
        };
        self.queue.push(StreamItem {
            name,
            payload: event.payload().clone(),
            missed: 0,
        });
    }
}

impl<P> Drop for Sender<P> {
    fn drop(&mut self) {
        self.queue.close();
    }
}

// Items and wakers are foreign code: they are dropped and woken after the lock is released.
impl<P> Queue<P> {
    fn push(&self, item: StreamItem<P>) {
        let mut state = self.lock();
        let oldest = if state.items.len() >= self.capacity.get() {
            state.items.pop_front()
        } else {
            None
        };
        state.items.push_back(item);
        if let (Some(oldest), Some(first)) = (&oldest, state.items.front_mut()) {
            first.missed += oldest.missed + 1;
        }
        wake_unlocked(state);
    }

    fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        wake_unlocked(state);
    }

    fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<StreamItem<P>>> {
        let mut state = self.lock();
        if let Some(item) = state.pop() {
            return Poll::Ready(Some(item));
        }
        if state.is_closed {
            return Poll::Ready(None);
        }
        let is_known = state
            .waker
            .as_ref()
            .is_some_and(|waker| waker.will_wake(cx.waker()));
        if !is_known {
            let replaced = state.waker.replace(cx.waker().clone());
            drop(state);
            drop(replaced);
        }
        Poll::Pending
    }

    fn lock(&self) -> MutexGuard<'_, State<P>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn wake_unlocked<P>(mut state: MutexGuard<'_, State<P>>) {
    let waker = state.waker.take();
    drop(state);
    if let Some(waker) = waker {
        waker.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drained_stream_releases_the_memory_of_a_burst_however_it_is_read() {
        for is_polled in [true, false] {
            let bus = EventBus::new();
            let mut stream = bus.stream(&Pattern::parse("a").unwrap(), NonZeroUsize::MAX);
            for payload in 0..100_000 {
                bus.emit("a", &payload);
            }
            let mut cx = Context::from_waker(Waker::noop());
            for expected in 0..100_000 {
                let item = if is_polled {
                    Pin::new(&mut stream).poll_next(&mut cx)
                } else {
                    Poll::Ready(stream.try_recv().ok())
                };
                let payload = item.map(|item| item.map(|it| it.payload));
                assert_eq!(payload, Poll::Ready(Some(expected)));
            }
            assert_eq!(stream.queue.lock().items.capacity(), KEPT_ITEMS);
        }
    }
}
