//! What uploads and downloads share: opening a job's streams, and feeding its input.

use std::error::Error;
use std::future::pending;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde::Serialize;
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

use super::outgoing_job::OutgoingJob;
use crate::{Call, RequestError, Sender, StreamError, StreamReader, StreamWriter};

/// The input of a method: any `Stream` of `Result<T, _>` that is `Send` and `'static`.
///
/// An error cuts the input short, which fails the call on both sides. If the items cannot fail, use `.map(io::Result::Ok)`.
pub trait Source<T>: Stream<Item = Result<T, Self::Error>> + Send + 'static {
    /// What the stream can fail with.
    type Error: Into<Box<dyn Error + Send + Sync>> + 'static;
}

impl<S, T, E> Source<T> for S
where
    S: Stream<Item = Result<T, E>> + Send + 'static,
    E: Into<Box<dyn Error + Send + Sync>> + 'static,
{
    type Error = E;
}

/// Sends a source, whose type it hides.
pub(super) type Feed =
    Box<dyn FnOnce(StreamWriter) -> BoxFuture<'static, Result<(), StreamError>> + Send>;

pub(super) fn feed<T: Serialize + Send + 'static>(source: impl Source<T>) -> Feed {
    Box::new(|writer| Box::pin(Sender::new(writer).send_from(source)))
}

/// A job with streams. Dropping it aborts the job, since nobody is left to learn its outcome.
pub(super) struct Transfer {
    pub(super) call: Arc<Call>,
    input: Input,
    has_feed: bool,
}

/// Drives the input, and yields a failure on this side, which the job's response would not explain.
enum Input {
    Polled(BoxFuture<'static, StreamError>),
    Spawned {
        failure: oneshot::Receiver<StreamError>,
        _task: AbortOnDropHandle<()>,
    },
    Ended,
}

impl Transfer {
    pub(super) async fn open(
        mut job: OutgoingJob,
        feed: Option<Feed>,
    ) -> Result<(Self, StreamReader), RequestError> {
        // No task supervises it: `failure` reports an abandoned parent, and the drop that follows aborts the job.
        let (call, _) = job.submit(OutgoingJob::take_with_streams).await?;
        let (call, outgoing) = (Arc::new(call), job.outgoing);
        // Nobody reads parts here, and the handler would wait for that.
        call.discard_items();
        let (writer, reader) = call.streams();
        let has_feed = feed.is_some();
        let failure = Box::pin(async move {
            tokio::select! {
                biased;
                Err(error) = outgoing.unless_abandoned::<()>(pending()) => error.into(),
                error = send(feed, writer) => error,
            }
        });
        let input = Input::Polled(failure);
        Ok((
            Self {
                call,
                input,
                has_feed,
            },
            reader,
        ))
    }

    /// Leaves the input to a task, so that it flows while nobody polls.
    pub(super) fn spawn(&mut self) {
        let Input::Polled(sending) = &mut self.input else {
            return;
        };
        let sending = std::mem::replace(sending, Box::pin(pending()));
        let ((report, failure), call) = (oneshot::channel(), Arc::clone(&self.call));
        let scheduler = &self.call.driver().scheduler;
        let task = async move {
            tokio::select! {
                biased;
                error = sending => {
                    _ = report.send(error);
                    call.abort_unawaited();
                }
                _ = call.wait_for(|_| false) => {}
            }
        };
        let _task = AbortOnDropHandle::new(scheduler.hand_off(|| scheduler.spawn_boxed(task)));
        self.input = Input::Spawned { failure, _task };
    }

    /// Returns whether the input flows only through [`poll_failure`](Self::poll_failure).
    #[inline]
    pub(super) const fn needs_polls(&self) -> bool {
        self.has_feed && matches!(self.input, Input::Polled(_))
    }

    pub(super) fn poll_failure(&mut self, cx: &mut Context<'_>) -> Poll<StreamError> {
        if let Input::Polled(sending) = &mut self.input {
            return sending.poll_unpin(cx);
        }
        ready!(self.poll_task(cx)).map_or(Poll::Pending, Poll::Ready)
    }

    /// Waits for the task, if there is one, and returns its failure. It ends with the job at the latest.
    pub(super) fn poll_task(&mut self, cx: &mut Context<'_>) -> Poll<Option<StreamError>> {
        let Input::Spawned { failure, .. } = &mut self.input else {
            return Poll::Ready(None);
        };
        let failure = ready!(failure.poll_unpin(cx)).ok();
        self.input = Input::Ended;
        Poll::Ready(failure)
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.call.abort_unawaited();
    }
}

async fn send(feed: Option<Feed>, writer: StreamWriter) -> StreamError {
    let Some(feed) = feed else {
        drop(writer);
        return pending().await;
    };
    match feed(writer).await {
        // The response says why the handler has stopped reading.
        Ok(()) | Err(StreamError::Closed | StreamError::Job(_)) => pending().await,
        Err(error) => error,
    }
}
