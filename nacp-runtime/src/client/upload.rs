use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use nacp_proto::Payload;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::outgoing::Outgoing;
use super::outgoing_job::OutgoingJob;
use super::transfer::{Feed, Source, Transfer, feed};
use crate::sync::mutex::Mutex;
use crate::{CallError, HandlerError, RequestError, ServiceError, StreamError, request_options};

/// A future that sends a [`Source`] to a method, and returns its result.
///
/// If the method returns before it has read everything, its result or error is returned, and the source is dropped. If the source
/// fails, the error is [`CallError::Stream`].
///
/// # Cancel safety
///
/// Dropping the future aborts the method. Its input then ends with an error, unless it has read all of it.
#[must_use = "requests do nothing unless awaited"]
pub struct Upload<R, E = HandlerError> {
    job: OutgoingJob,
    feed: Mutex<Option<Feed>>,
    running: Mutex<Option<BoxFuture<'static, Result<Payload, StreamError>>>>,
    types: PhantomData<fn() -> (R, E)>,
}

impl<R, E> Upload<R, E> {
    /// Pairs a request with its input.
    pub fn new<I: Serialize + Send + 'static>(outgoing: Outgoing, source: impl Source<I>) -> Self {
        Self {
            job: outgoing.into(),
            feed: Mutex::new(Some(feed(source))),
            running: Mutex::new(None),
            types: PhantomData,
        }
    }

    request_options!(job: timeout, header, headers, within, among, fail_fast, max_away);
}

impl<R: DeserializeOwned, E: ServiceError> Future for Upload<R, E> {
    type Output = Result<R, CallError<E::Value>>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let start = || run(this.job.clone(), this.feed.get_mut().take());
        let payload = ready!(
            this.running
                .get_mut()
                .get_or_insert_with(start)
                .as_mut()
                .poll(cx)
        )?;
        Poll::Ready(Ok(payload
            .decode_with_path()
            .map_err(RequestError::Decode)?))
    }
}

impl<R, E> fmt::Debug for Upload<R, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Upload").finish_non_exhaustive()
    }
}

fn run(job: OutgoingJob, feed: Option<Feed>) -> BoxFuture<'static, Result<Payload, StreamError>> {
    Box::pin(async {
        let (mut transfer, output) = Transfer::open(job, feed).await?;
        drop(output);
        let call = Arc::clone(&transfer.call);
        tokio::select! {
            biased;
            outcome = call.outcome() => Ok(call.result_of(outcome)?),
            error = poll_fn(|cx| transfer.poll_failure(cx)) => Err(error),
        }
    })
}
