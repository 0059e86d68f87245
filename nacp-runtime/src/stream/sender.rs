use std::any::Any;
use std::error::Error;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use futures_util::{Sink, SinkExt as _, Stream, StreamExt as _};
use nacp_proto::Draft;
use serde::Serialize;

use super::StreamWriter;
use crate::error::stream::StreamError;

type Sent = Result<(), StreamError>;

/// The sending end of a stream. It is also a [`Sink`], which needs no flushing. A flush never waits: it reports a failure that is
/// already known, and only a caller's [`close`](Self::close) confirms that the items have arrived.
///
/// A caller must [`close`](Self::close) its input: dropping it tells the handler that the input is incomplete. A handler's output
/// is complete when the handler returns `Ok`. If the sender moves to another task, the job waits for it, and fails unless it is closed.
#[derive(Debug)]
pub struct Sender<T> {
    writer: StreamWriter,
    item: PhantomData<fn(T)>,
}

impl<T> Sender<T> {
    /// Gives a type to the untyped end of a stream.
    pub const fn new(writer: StreamWriter) -> Self {
        Self {
            writer,
            item: PhantomData,
        }
    }

    /// Completes the stream. A caller waits until the worker has all items or has stopped reading; the job's response says whether they were used.
    /// If the future is dropped, the stream may be complete or reset. The reader of a handler's output sees the end only once that
    /// handler has returned `Ok`.
    ///
    /// # Errors
    ///
    /// Fails if the job has failed, or the reader has left before all items were sent.
    pub async fn close(mut self) -> Result<(), StreamError> {
        poll_fn(|cx| self.writer.poll_close(cx).map_err(StreamError::of)).await
    }

    /// Waits for room, so that the next [`send`](Self::send) need not. It fails as that does, and is cancel safe.
    pub async fn ready(&mut self) -> Result<(), StreamError> {
        poll_fn(|cx| self.writer.poll_ready(cx).map_err(StreamError::of)).await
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
        self.ready().await?;
        self.start_send_unpin(item)
    }

    /// Sends all items of `source`, and closes the stream. It notices that the reader has left even while the source is idle.
    /// Once polled, dropping the future resets the stream.
    ///
    /// # Errors
    ///
    /// Fails if the source or a [`send`](Self::send) does. The reader then gets the earlier items and an error.
    ///
    /// If a service's method fails with `CallError<E>` and the source with an `E` or a `CallError<E>`, `?` keeps that value for the client.
    pub async fn send_from<E: Into<Box<dyn Error + Send + Sync>>>(
        mut self,
        source: impl Stream<Item = Result<T, E>>,
    ) -> Result<(), StreamError> {
        self.writer.require_close();
        let (mut source, mut waiting) = (pin!(source), None);
        let sending = poll_fn(|cx| {
            loop {
                if waiting.is_some() {
                    ready!(self.poll_ready_unpin(cx))?;
                }
                waiting
                    .take()
                    .map_or(Ok(()), |item| self.start_send_unpin(item))?;
                waiting = match source.poll_next_unpin(cx) {
                    Poll::Ready(Some(item)) => {
                        Some(item.map_err(|it| StreamError::Source(it.into()))?)
                    }
                    Poll::Ready(None) => return Poll::Ready(Ok(())),
                    Poll::Pending => {
                        return self.writer.poll_stopped(cx).map(StreamError::of).map(Err);
                    }
                };
            }
        });
        sending.await?;
        self.close().await
    }
}

impl<T: Serialize + 'static> Sink<T> for Sender<T> {
    type Error = StreamError;

    fn poll_ready(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Sent> {
        self.writer.poll_ready(cx).map_err(StreamError::of)
    }

    fn start_send(mut self: Pin<&mut Self>, item: T) -> Result<(), StreamError> {
        let written = if let Some(bytes) = <dyn Any>::downcast_ref(&item) {
            self.writer.write_bytes(bytes)
        } else {
            let draft = Draft::new(&item).map_err(StreamError::Encode)?;
            self.writer.write_draft(draft)
        };
        written.map_err(StreamError::of)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Sent> {
        Poll::Ready(self.writer.try_flush().map_err(StreamError::of))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Sent> {
        self.writer.poll_close(cx).map_err(StreamError::of)
    }
}
