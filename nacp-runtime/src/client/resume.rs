//! A download that is opened again from its last item (specification, 17.10).

use std::fmt;
use std::future::pending;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use futures_core::Stream;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};
use nacp_jobs::{JobState, StreamFailure};
use nacp_proto::Payload;
use serde::de::DeserializeOwned;

use super::download::Download;
use super::outgoing_job::OutgoingJob;
use super::reopener::{Attempt, Reopener, stopped};
use crate::clock::{now, sleep_until};
use crate::stream::receiver::decode;
use crate::sync::mutex::Mutex;
use crate::{CallError, HandlerError, RequestError, ServiceError, StreamError};

/// Reads a download through outages, crashes and deploys, by opening it again after the last item that you have taken.
///
/// `open` gets that item, or `None` if there has been none, and returns a new download of the items that follow it. It is called once
/// now, and again for each reopening. If the method honours that, you get each item once and in order, or else an error. An
/// interruption is never an end.
///
/// It reopens when a [`Watch`](crate::Watch) would: after a lost link, a crash or a drain of its server, or a refusal as unavailable,
/// with a backoff from 100 ms to 5 s. Mark the method as `resumable`, so that a drain interrupts it instead of waiting for it.
///
/// The timeout of the first download, or of its client, limits the whole. Without one, it waits for its server indefinitely.
#[doc(alias("reopen", "retry", "cursor", "Last-Event-ID"))]
pub fn resume<'a, T, E>(
    mut open: impl FnMut(Option<T>) -> Download<T, E> + Send + 'a,
) -> Resume<'a, T, E> {
    let job = open(None).into_job();
    Resume(Mutex::new(Reader {
        open: Box::new(open),
        last: None,
        reopener: Reopener::new(&job.outgoing),
        stopped: Box::pin(stopped(&job.outgoing)),
        job,
        deadline: None,
        stage: Stage::New,
    }))
}

/// The items of a series of downloads as one [`Stream`], returned by [`resume`]. It ends without an error only if the last download has
/// succeeded and every item has been read. Any failure is its last item.
///
/// It has no task: it opens, reads and reopens only as you poll it. Dropping it aborts the method.
#[must_use = "a download does nothing unless it is read"]
pub struct Resume<'a, T, E = HandlerError>(Mutex<Reader<'a, T, E>>);

struct Reader<'a, T, E> {
    open: Box<dyn FnMut(Option<T>) -> Download<T, E> + Send + 'a>,
    /// Encoded, so that no item has to be cloned.
    last: Option<Payload>,
    reopener: Reopener,
    /// The request of the present attempt, or of the last.
    job: OutgoingJob,
    stopped: BoxFuture<'static, RequestError>,
    deadline: Option<Instant>,
    stage: Stage,
}

enum Stage {
    New,
    Opening(BoxFuture<'static, Result<Attempt, RequestError>>),
    /// With a wait for the next state of its job.
    Open(Attempt, BoxFuture<'static, ()>),
    Waiting(BoxFuture<'static, ()>),
    Ended,
}

impl<T: DeserializeOwned + 'static, E: ServiceError> Resume<'_, T, E> {
    /// Receives the next item, or `None` at the end. It is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails once if the method fails or is refused, an item is not a `T`, the timeout passes, or this app disconnects from the server,
    /// becomes another user or terminates. No item follows.
    pub async fn recv(&mut self) -> Result<Option<T>, CallError<E::Value>> {
        self.next().await.transpose()
    }
}

impl<T: DeserializeOwned + 'static, E> Reader<'_, T, E> {
    fn poll_item(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<T, StreamError>>> {
        loop {
            match &mut self.stage {
                Stage::New => {
                    let limit = self.job.outgoing.take_timeout();
                    self.deadline = limit.and_then(|it| now().checked_add(it));
                    // The time before the first poll is no wait for the server.
                    self.reopener = Reopener::new(&self.job.outgoing);
                    self.begin_attempt();
                }
                Stage::Opening(opening) => match ready!(opening.poll_unpin(cx)) {
                    Ok(attempt) => {
                        let change = handle_state(&mut self.reopener, &attempt);
                        self.stage = Stage::Open(attempt, change);
                    }
                    Err(error) => self.end_attempt(Err(error))?,
                },
                Stage::Open(attempt, change) => match attempt.reader.poll_next(cx) {
                    Poll::Ready(Some(Ok(item))) => {
                        self.reopener.watcher.handle_value();
                        return Poll::Ready(Some(decode(self.last.insert(item))));
                    }
                    Poll::Ready(Some(Err(failure))) => {
                        self.reopener.handle_server(&self.job, attempt);
                        self.end_attempt(Ok(failure))?;
                    }
                    Poll::Ready(None) => return Poll::Ready(None),
                    Poll::Pending => {
                        ready!(change.poll_unpin(cx));
                        *change = handle_state(&mut self.reopener, attempt);
                    }
                },
                Stage::Waiting(delay) => {
                    ready!(delay.poll_unpin(cx));
                    if let Poll::Ready(error) = self.stopped.poll_unpin(cx) {
                        return Poll::Ready(Some(Err(error.into())));
                    }
                    self.reopen()?;
                }
                Stage::Ended => return Poll::Ready(None),
            }
        }
    }

    fn begin_attempt(&mut self) {
        let mut request = self.reopener.request(&self.job);
        request.outgoing.timeout = self.deadline.map(|it| it.saturating_duration_since(now()));
        self.stage = Stage::Opening(Box::pin(Attempt::open(request)));
    }

    /// Fails if no attempt follows.
    fn end_attempt(
        &mut self,
        ended: Result<StreamFailure, RequestError>,
    ) -> Result<(), StreamError> {
        let (error, next) = self.reopener.handle_end(ended);
        let Some(next) = next else {
            return Err(error);
        };
        tracing::debug!(download = self.job.outgoing.name(), error = %error.redacted(), "resuming a download");
        let delay = sleep_until(Some(self.deadline.map_or(next, |it| it.min(next))));
        let driver = Arc::clone(self.job.outgoing.route.driver());
        // If the runtime has shut down, so has the app.
        let delay = async move { driver.scheduler.enter(delay).await.unwrap_or_default() };
        self.stage = Stage::Waiting(Box::pin(delay));
        Ok(())
    }

    fn reopen(&mut self) -> Result<(), StreamError> {
        if self.deadline.is_some_and(|it| it <= now()) {
            return Err(self.reopener.timed_out(&self.job.outgoing).into());
        }
        let last = self.last.as_ref().map(decode).transpose()?;
        let mut job = (self.open)(last).into_job();
        job.outgoing.take_timeout();
        job.outgoing.keep_login(&self.job.outgoing);
        self.stopped = Box::pin(stopped(&job.outgoing));
        self.job = job;
        self.begin_attempt();
        Ok(())
    }
}

/// Tells the watcher the state of an attempt's job, and returns a wait for the next.
fn handle_state(reopener: &mut Reopener, attempt: &Attempt) -> BoxFuture<'static, ()> {
    let (call, state) = (Arc::clone(&attempt.call), attempt.call.status().state);
    reopener.watcher.handle_state(now(), state);
    if state == JobState::Ended {
        return Box::pin(pending());
    }
    Box::pin(async move { drop(call.wait_for(move |it| it.state != state).await) })
}

impl<T: DeserializeOwned + 'static, E: ServiceError> Stream for Resume<'_, T, E> {
    type Item = Result<T, CallError<E::Value>>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let reader = self.0.get_mut();
        let item = match reader.poll_item(cx) {
            Poll::Ready(item) => item,
            Poll::Pending => Some(Err(ready!(reader.stopped.poll_unpin(cx)).into())),
        };
        if !matches!(item, Some(Ok(_))) {
            reader.stage = Stage::Ended;
        }
        Poll::Ready(item.map(|item| Ok(item?)))
    }
}

impl<T, E> fmt::Debug for Resume<'_, T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resume").finish_non_exhaustive()
    }
}
