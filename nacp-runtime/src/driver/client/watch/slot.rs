//! The newest value of a watch, between its task and its handle.

use std::task::{Context, Poll};

use futures_util::task::AtomicWaker;
use nacp_proto::Payload;
use serde::de::DeserializeOwned;

use crate::StreamError;
use crate::driver::stream::receiver::decode;
use crate::mutex::Mutex;

pub(super) struct Slot<T> {
    state: Mutex<State<T>>,
    reader: AtomicWaker,
}

struct State<T> {
    latest: Option<T>,
    /// Set until the newest item is read: `Ok` if that is `latest`.
    unread: Option<Result<(), StreamError>>,
    is_connected: bool,
    end: Option<StreamError>,
}

impl<T> Slot<T> {
    pub(super) const fn new() -> Self {
        let state = State {
            latest: None,
            unread: None,
            is_connected: false,
            end: None,
        };
        Self {
            state: Mutex::new(state),
            reader: AtomicWaker::new(),
        }
    }
}

impl<T: Clone> Slot<T> {
    pub(super) fn latest(&self) -> Option<T> {
        self.state.lock().latest.clone()
    }

    pub(super) fn is_connected(&self) -> bool {
        self.state.lock().is_connected
    }

    pub(super) fn poll_unread(&self, cx: &Context<'_>) -> Poll<Result<T, StreamError>> {
        self.reader.register(cx.waker());
        let state = &mut *self.state.lock();
        match (state.unread.take(), &state.latest, &mut state.end) {
            (Some(Ok(())), Some(value), _) => Poll::Ready(Ok(value.clone())),
            (Some(Err(error)), ..) => Poll::Ready(Err(error)),
            (.., Some(end)) => Poll::Ready(Err(std::mem::replace(end, StreamError::Closed))),
            (.., None) => Poll::Pending,
        }
    }
}

/// The task's view of a slot. It hides the type, so that all watches share the task's code.
pub(super) trait AnySlot: Send + Sync {
    /// Returns `false` if the item cannot be decoded.
    fn put(&self, item: &Payload, is_connected: bool) -> bool;

    fn set_connected(&self, is_connected: bool);

    /// The first end counts.
    fn end(&self, error: StreamError);
}

impl<T: DeserializeOwned + Send + 'static> AnySlot for Slot<T> {
    fn put(&self, item: &Payload, is_connected: bool) -> bool {
        let decoded = decode(item);
        let (is_decoded, mut state) = (decoded.is_ok(), self.state.lock());
        state.unread = Some(decoded.map(|value| state.latest = Some(value)));
        state.is_connected = is_connected;
        drop(state);
        self.reader.wake();
        is_decoded
    }

    fn set_connected(&self, is_connected: bool) {
        self.state.lock().is_connected = is_connected;
    }

    fn end(&self, error: StreamError) {
        self.set_connected(false);
        self.state.lock().end.get_or_insert(error);
        self.reader.wake();
    }
}
