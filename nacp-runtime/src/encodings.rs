//! Lets the watches that send the same large value hold one copy of it.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use nacp_proto::Payload;

use crate::sync::mutex::Mutex;

/// A stream copies a smaller item anyway.
const MIN_SHARED: usize = 8 << 10;

/// Bounds the comparisons for each value. The watchers of one change encode it at about the same time.
const MAX_KNOWN: usize = 16;

/// The newest first.
#[derive(Default)]
pub(crate) struct Encodings(Mutex<VecDeque<Weak<Bytes>>>);

impl Encodings {
    /// Returns an equal payload, which uses the memory of an earlier one if that is still held.
    pub(crate) fn share(&self, value: Payload) -> Payload {
        if value.len() < MIN_SHARED {
            return value;
        }
        let mut known = self.0.lock();
        let equal = known
            .iter()
            .filter_map(Weak::upgrade)
            .find(|it| **it == value.as_cbor());
        let shared = equal.unwrap_or_else(|| {
            let new = Arc::new(value.clone().into_bytes());
            known.retain(|it| it.strong_count() > 0);
            known.truncate(MAX_KNOWN - 1);
            known.push_front(Arc::downgrade(&new));
            new
        });
        drop(known);
        Payload::from_cbor(Bytes::from_owner(Shared(shared))).unwrap_or(value)
    }
}

struct Shared(Arc<Bytes>);

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}
