use std::any::Any;
use std::error::Error;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::{Sink, Stream, StreamExt as _};
use nacp_proto::{Form, Payload};
use nacp_runtime::StreamWriter;
use serde::Serialize;

use super::error::StreamError;

/// The sending end of a stream. It is also a [`Sink`], which needs no flushing.
///
/// A caller must [`close`](Self::close) its input: dropping it tells the handler that the input is incomplete. A handler's output
/// is complete when the handler returns `Ok`. If the sender lives longer than that, the job waits for it, and fails unless it is closed.
#[derive(Debug)]
pub struct Sender<T> {
    writer: StreamWriter,
    form: Form,
    item: PhantomData<fn(T)>,
}

impl<T> Sender<T> {
    pub(super) const fn new(writer: StreamWriter, form: Form) -> Self {
        Self {
            writer,
            form,
            item: PhantomData,
        }
    }

    /// Completes the stream. A caller waits until the worker has all items; the job's response says whether they were used.
    /// If the future is dropped, the stream may be complete or reset.
    ///
    /// # Errors
    ///
    /// Fails if the job has failed, or the reader has left before all items were sent.
    pub async fn close(mut self) -> Result<(), StreamError> {
        poll_fn(|cx| self.writer.poll_close(cx))
            .await
            .map_err(StreamError::of)
    }

    /// Waits until nothing more can be sent, and returns why. Select on it while waiting for the next item. It is cancel safe.
    pub async fn closed(&mut self) -> StreamError {
        StreamError::of(poll_fn(|cx| self.writer.poll_stopped(cx)).await)
    }
}

impl<T: Serialize + 'static> Sender<T> {
    /// Waits until the receiver has room, and queues the item. In a handler, it also waits while the job is paused.
    ///
    /// # Errors
    ///
    /// Fails if the item cannot be encoded or is too large, the reader has left, or the job has ended.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, nothing of the item is sent, and the stream remains usable.
    pub async fn send(&mut self, item: T) -> Result<(), StreamError> {
        poll_fn(|cx| Pin::new(&mut *self).poll_ready(cx)).await?;
        Pin::new(self).start_send(item)
    }

    /// Sends all items of `source`, and closes the stream. It notices that the reader has left even while the source is idle.
    /// Dropping the future drops the sender.
    ///
    /// # Errors
    ///
    /// Fails if the source or a [`send`](Self::send) does. The reader then gets the earlier items and an error.
    pub async fn send_from<E: Into<Box<dyn Error + Send + Sync>>>(
        mut self,
        source: impl Stream<Item = Result<T, E>>,
    ) -> Result<(), StreamError> {
        let mut source = pin!(source);
        let error = loop {
            let next = poll_fn(|cx| match source.poll_next_unpin(cx) {
                Poll::Pending => self
                    .writer
                    .poll_stopped(cx)
                    .map(|why| Some(Err(StreamError::of(why)))),
                ready @ Poll::Ready(_) => ready.map_err(|error| StreamError::Source(error.into())),
            });
            let Some(item) = next.await else {
                return self.close().await;
            };
            if let Err(error) = async { self.send(item?).await }.await {
                break error;
            }
        };
        self.writer.reset();
        Err(error)
    }
}

impl<T: Serialize + 'static> Sink<T> for Sender<T> {
    type Error = StreamError;

    fn poll_ready(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), StreamError>> {
        self.writer.poll_ready(cx).map_err(StreamError::of)
    }

    fn start_send(mut self: Pin<&mut Self>, item: T) -> Result<(), StreamError> {
        let payload = match <dyn Any>::downcast_ref::<Bytes>(&item) {
            Some(bytes) => Payload::byte_string(bytes.clone()),
            None => self.form.encode(&item).map_err(StreamError::Encode)?,
        };
        self.writer.write(&payload).map_err(StreamError::of)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), StreamError>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), StreamError>> {
        self.writer.poll_close(cx).map_err(StreamError::of)
    }
}
