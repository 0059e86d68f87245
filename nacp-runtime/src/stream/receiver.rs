use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_util::TryStreamExt as _;
use nacp_proto::Payload;
use serde::de::DeserializeOwned;

use super::StreamReader;
use crate::error::stream::StreamError;

/// The receiving end of a stream. As a [`Stream`], it has any failure as its last item.
///
/// Dropping it makes the sender fail. A `Bytes` item is decoded without a copy, and may keep about 64 KiB of its neighbours in memory.
#[derive(Debug)]
pub struct Receiver<T> {
    pub(crate) reader: StreamReader,
    item: PhantomData<fn() -> T>,
}

impl<T> Receiver<T> {
    /// Gives a type to the untyped end of a stream.
    pub const fn new(reader: StreamReader) -> Self {
        Self {
            reader,
            item: PhantomData,
        }
    }
}

impl<T: DeserializeOwned + 'static> Receiver<T> {
    /// Receives the next item, or `None` at the end. In a handler, it waits while the job is paused. It is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails once if the stream is incomplete, after the items that have arrived; an aborted handler gets no more of those.
    /// Only [`StreamError::Decode`] can be followed by further items.
    pub async fn recv(&mut self) -> Result<Option<T>, StreamError> {
        self.try_next().await
    }

    /// Takes the next item if it is at hand, and needs no payload of its own.
    #[inline]
    pub(crate) fn poll_buffered(&mut self, cx: &mut Context<'_>) -> Poll<Option<T>> {
        self.reader.poll_buffered(cx, |items| {
            let mut item: Option<T> = None;
            if let Some(bytes) = <dyn Any>::downcast_mut(&mut item) {
                *bytes = items.next_bytes();
            } else if !<dyn Any>::is::<Option<Payload>>(&item) {
                item = items.next_value();
            }
            item
        })
    }
}

impl<T: DeserializeOwned + 'static> Stream for Receiver<T> {
    type Item = Result<T, StreamError>;

    #[inline]
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Some(item) = ready!(self.poll_buffered(cx)) {
            return Poll::Ready(Some(Ok(item)));
        }
        let next = self.reader.poll_next(cx);
        next.map(|next| next.map(|item| decode(&item.map_err(StreamError::of)?)))
    }
}

pub(crate) fn decode<T: DeserializeOwned + 'static>(payload: &Payload) -> Result<T, StreamError> {
    // serde can only copy into these.
    let mut item: Option<T> = None;
    if let Some(bytes) = <dyn Any>::downcast_mut(&mut item) {
        *bytes = payload.as_byte_string();
    } else if let Some(raw) = <dyn Any>::downcast_mut(&mut item) {
        *raw = Some(payload.clone());
    }
    item.map_or_else(
        || payload.decode_with_path().map_err(StreamError::Decode),
        Ok,
    )
}
