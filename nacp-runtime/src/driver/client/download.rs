use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::outgoing::Outgoing;
use super::outgoing_job::OutgoingJob;
use super::transfer::{Feed, Source, Transfer, feed};
use crate::{
    CallError, HandlerError, Receiver, RequestError, ServiceError, StreamError, StreamReader,
    request_options,
};

/// The output of a method, as a [`Stream`]. It ends without an error only if the method has succeeded and every item has been read.
/// Any failure is its last item.
///
/// The request is sent on the first poll. If the method also has input, reading this stream sends it. Dropping the stream aborts the method.
#[must_use = "requests do nothing unless they are read"]
pub struct Download<T, E = HandlerError> {
    job: OutgoingJob,
    stage: Stage<T>,
    error: PhantomData<fn() -> E>,
}

enum Stage<T> {
    New(Option<Feed>),
    Opening(BoxFuture<'static, Result<(Transfer, StreamReader), RequestError>>),
    Open(Transfer, Receiver<T>),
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
            stage: Stage::New(Some(feed(source))),
            error: PhantomData,
        }
    }

    request_options!(job: timeout, header, headers, within, among, fail_fast, max_away);
}

impl<T, E> From<Outgoing> for Download<T, E> {
    fn from(outgoing: Outgoing) -> Self {
        Self {
            job: outgoing.into(),
            stage: Stage::New(None),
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

    fn poll_item(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<T, StreamError>>> {
        loop {
            self.stage = match &mut self.stage {
                Stage::New(feed) => {
                    Stage::Opening(Box::pin(Transfer::open(self.job.clone(), feed.take())))
                }
                Stage::Opening(opening) => {
                    let (transfer, reader) = ready!(opening.poll_unpin(cx))?;
                    Stage::Open(transfer, Receiver::new(reader))
                }
                Stage::Open(transfer, output) => {
                    // Both directions are polled each time, so that neither starves the other.
                    let item = output.poll_next_unpin(cx);
                    if matches!(item, Poll::Pending | Poll::Ready(Some(Ok(_))))
                        && let Poll::Ready(error) = transfer.failure.poll_unpin(cx)
                    {
                        return Poll::Ready(Some(Err(error)));
                    }
                    return item;
                }
                Stage::Ended => return Poll::Ready(None),
            };
        }
    }
}

impl<T: DeserializeOwned + 'static, E: ServiceError> Stream for Download<T, E> {
    type Item = Result<T, CallError<E::Value>>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let item = ready!(self.poll_item(cx));
        if !matches!(item, Some(Ok(_))) {
            self.stage = Stage::Ended;
        }
        Poll::Ready(item.map(|item| Ok(item?)))
    }
}

impl<T, E> fmt::Debug for Download<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Download").finish_non_exhaustive()
    }
}
