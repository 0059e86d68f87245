//! The newest value of a watch, between its task and its handles.

use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, Waker};

use nacp_proto::Payload;
use serde::de::DeserializeOwned;
use slotmap::{DefaultKey, SlotMap};

use crate::StreamError;
use crate::stream::receiver::decode;
use crate::sync::mutex::Mutex;

/// One handle's view of a slot. A clone has read nothing yet.
pub(super) struct Reader<T> {
    slot: Arc<Mutex<Slot<T>>>,
    key: DefaultKey,
    /// The slot's count of items at the last read.
    seen: u64,
    has_seen_end: bool,
}

struct Slot<T> {
    latest: Option<T>,
    /// Set if the newest item is not `latest`.
    decode_error: Option<StreamError>,
    items: u64,
    is_connected: bool,
    keeps_trying: bool,
    end: Option<StreamError>,
    wakers: SlotMap<DefaultKey, Option<Waker>>,
}

impl<T> Reader<T> {
    pub(super) fn new() -> Self {
        let slot = Slot {
            latest: None,
            decode_error: None,
            items: 0,
            is_connected: false,
            keeps_trying: false,
            end: None,
            wakers: SlotMap::with_capacity(1),
        };
        Self::of(Arc::new(Mutex::new(slot)))
    }

    pub(super) fn keep_trying(&self) {
        self.slot.lock().keeps_trying = true;
    }

    fn of(slot: Arc<Mutex<Slot<T>>>) -> Self {
        let key = slot.lock().wakers.insert(None);
        Self {
            slot,
            key,
            seen: 0,
            has_seen_end: false,
        }
    }
}

impl<T: DeserializeOwned + Clone + Send + 'static> Reader<T> {
    pub(super) fn slot(&self) -> Arc<dyn AnySlot> {
        Arc::clone(&self.slot) as _
    }

    pub(super) fn latest(&self) -> Option<T> {
        self.slot.lock().latest.clone()
    }

    pub(super) fn is_connected(&self) -> bool {
        self.slot.lock().is_connected
    }

    pub(super) fn poll_unread(&mut self, cx: &Context<'_>) -> Poll<Result<T, StreamError>> {
        let slot = &mut *self.slot.lock();
        let is_new = std::mem::replace(&mut self.seen, slot.items) != slot.items;
        Poll::Ready(match (&slot.decode_error, &slot.latest, &slot.end) {
            (Some(error), ..) if is_new => Err(error.duplicate()),
            (_, Some(value), _) if is_new => Ok(value.clone()),
            _ if self.has_seen_end => Err(StreamError::Closed),
            (.., Some(end)) => {
                self.has_seen_end = true;
                Err(end.duplicate())
            }
            (.., None) => {
                slot.wakers[self.key] = Some(cx.waker().clone());
                return Poll::Pending;
            }
        })
    }
}

impl<T> Clone for Reader<T> {
    fn clone(&self) -> Self {
        Self::of(Arc::clone(&self.slot))
    }
}

impl<T> Drop for Reader<T> {
    fn drop(&mut self) {
        // It is dropped outside the lock.
        let _waker = self.slot.lock().wakers.remove(self.key);
    }
}

/// The task's view of a slot. It hides the type, so that all watches share the task's code.
pub(super) trait AnySlot: Send + Sync {
    /// Returns `false` if the item cannot be decoded.
    fn put(&self, item: &Payload, is_connected: bool) -> bool;

    fn set_connected(&self, is_connected: bool);

    fn keeps_trying(&self) -> bool;

    /// The first end counts.
    fn end(&self, error: StreamError);
}

impl<T: DeserializeOwned + Send + 'static> AnySlot for Mutex<Slot<T>> {
    fn put(&self, item: &Payload, is_connected: bool) -> bool {
        let decoded = decode(item);
        let (is_decoded, mut slot) = (decoded.is_ok(), self.lock());
        slot.decode_error = decoded.map(|value| slot.latest = Some(value)).err();
        slot.items += 1;
        slot.is_connected = is_connected;
        wake(slot);
        is_decoded
    }

    fn set_connected(&self, is_connected: bool) {
        self.lock().is_connected = is_connected;
    }

    fn keeps_trying(&self) -> bool {
        self.lock().keeps_trying
    }

    fn end(&self, error: StreamError) {
        let mut slot = self.lock();
        slot.is_connected = false;
        slot.end.get_or_insert(error);
        wake(slot);
    }
}

fn wake<T>(mut slot: MutexGuard<'_, Slot<T>>) {
    let wakers = Vec::from_iter(slot.wakers.values_mut().filter_map(Option::take));
    drop(slot);
    wakers.into_iter().for_each(Waker::wake);
}
