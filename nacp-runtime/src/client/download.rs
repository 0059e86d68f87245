use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::outgoing::{Outgoing, unsupported};
use super::outgoing_job::OutgoingJob;
use super::transfer::{Feed, Source, Transfer, feed};
use crate::sync::mutex::Mutex;
use crate::{
    CallError, HandlerError, Receiver, RequestError, ServiceError, StreamError, StreamReader,
    request_options,
};

/// The output of a method, as a [`Stream`]. It ends without an error only if the method has succeeded and every item has been read.
/// Any failure is its last item. It does not wait for the job's response, which has no value.
///
/// Call [`start`](Self::start) to send the request, and to let any input flow. Otherwise both happen only as this stream is read.
///
/// Dropping it aborts the method. With the option `cancel` that drops the method at once, and otherwise its next `send` fails.
#[must_use = "requests do nothing unless they are started or read"]
pub struct Download<T, E = HandlerError> {
    job: OutgoingJob,
    stage: Mutex<Stage<T>>,
    error: PhantomData<fn() -> E>,
}

enum Stage<T> {
    New(Option<Feed>),
    Opening(BoxFuture<'static, Result<(Transfer, StreamReader), RequestError>>),
    Open(Transfer, Receiver<T>),
    /// The job has failed, perhaps because of an input whose task has yet to say so.
    Failing(Transfer, RequestError),
    Ended,
}

impl<T, E> Download<T, E> {
    /// Pairs a request with its input.
    pub fn with_input<I: Serialize + Send + 'static>(
        outgoing: Outgoing,
        source: impl Source<I>,
    ) -> Self {
        Self {
            job: outgoing.into(),
            stage: Mutex::new(Stage::New(Some(feed(source)))),
            error: PhantomData,
        }
    }

    request_options!(job: timeout, header, headers, within, among, fail_fast, max_away);

    /// Returns the request for [`resume`](crate::resume), which could repeat neither an input nor a part that has been read.
    pub(super) fn into_job(mut self) -> OutgoingJob {
        if !matches!(self.stage.get_mut(), Stage::New(None)) {
            let error = "`resume` needs a download that has no input and has not been started";
            self.job.outgoing.fail(unsupported(error));
        }
        self.job
    }
}

impl<T, E> From<Outgoing> for Download<T, E> {
    fn from(outgoing: Outgoing) -> Self {
        Self {
            job: outgoing.into(),
            stage: Mutex::new(Stage::New(None)),
            error: PhantomData,
        }
    }
}

impl<T: DeserializeOwned + 'static, E: ServiceError> Download<T, E> {
    /// Receives the next item, or `None` at the end. It is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails once if the request, the method or the input has failed, or an item is not a `T`. No item follows.
    pub async fn recv(&mut self) -> Result<Option<T>, CallError<E::Value>> {
        self.next().await.transpose()
    }

    /// Sends the request, and waits until the method has passed the server's middleware and has run until it first waits. So a
    /// method that begins by subscribing misses nothing that happens after this returns. From then on, a task sends any input.
    ///
    /// If this stream has been polled before, or the server is JavaScript, it waits only until the method has a slot.
    ///
    /// # Errors
    ///
    /// Fails if the request or the input does, or if the method fails at once without an item.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future aborts the method.
    pub async fn start(mut self) -> Result<Self, CallError<E::Value>> {
        self.job.awaits_start = true;
        poll_fn(|cx| self.poll_start(cx)).await?;
        Ok(self)
    }

    fn poll_start(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StreamError>> {
        if let Stage::Open(transfer, output) = ready!(self.poll_opened(cx))? {
            if output
                .reader
                .poll_started(cx)
                .map_err(StreamError::of)?
                .is_pending()
            {
                return transfer.poll_failure(cx).map(Err);
            }
            transfer.spawn();
        }
        Poll::Ready(Ok(()))
    }

    #[inline]
    fn poll_opened(&mut self, cx: &mut Context<'_>) -> Poll<Result<&mut Stage<T>, StreamError>> {
        let stage = self.stage.get_mut();
        if let Stage::New(feed) = stage {
            *stage = Stage::Opening(Box::pin(Transfer::open(self.job.clone(), feed.take())));
        }
        if let Stage::Opening(opening) = stage {
            let (transfer, reader) = ready!(opening.poll_unpin(cx))?;
            *stage = Stage::Open(transfer, Receiver::new(reader));
        }
        Poll::Ready(Ok(stage))
    }

    fn poll_item(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<T, StreamError>>> {
        let stage = ready!(self.poll_opened(cx))?;
        if let Stage::Open(transfer, output) = stage {
            match output.poll_next_unpin(cx) {
                Poll::Ready(Some(Err(StreamError::Job(error)))) => stage.fail(error),
                last @ Poll::Ready(None | Some(Err(_))) => return last,
                // Both directions are polled each time, so that neither starves the other.
                item @ (Poll::Pending | Poll::Ready(Some(Ok(_)))) => {
                    match transfer.poll_failure(cx) {
                        Poll::Ready(error) => return Poll::Ready(Some(Err(error))),
                        Poll::Pending => return item,
                    }
                }
            }
        }
        let Stage::Failing(transfer, error) = stage else {
            return Poll::Ready(None);
        };
        let cause = ready!(transfer.poll_task(cx));
        Poll::Ready(Some(Err(cause.unwrap_or_else(|| error.clone().into()))))
    }
}

impl<T> Stage<T> {
    fn fail(&mut self, error: RequestError) {
        if let Self::Open(transfer, _) = std::mem::replace(self, Self::Ended) {
            *self = Self::Failing(transfer, error);
        }
    }
}

impl<T: DeserializeOwned + 'static, E: ServiceError> Stream for Download<T, E> {
    type Item = Result<T, CallError<E::Value>>;

    #[inline]
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // An input that no task sends must be polled with each item.
        if let Stage::Open(transfer, output) = self.stage.get_mut()
            && !transfer.needs_polls()
            && let Some(item) = ready!(output.poll_buffered(cx))
        {
            return Poll::Ready(Some(Ok(item)));
        }
        let item = ready!(self.poll_item(cx));
        if !matches!(item, Some(Ok(_))) {
            *self.stage.get_mut() = Stage::Ended;
        }
        Poll::Ready(item.map(|item| Ok(item?)))
    }
}

impl<T, E> fmt::Debug for Download<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Download").finish_non_exhaustive()
    }
}
