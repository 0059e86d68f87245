mod follow;
mod queue;
mod standing;

use std::fmt;
use std::future::{Future, IntoFuture, poll_fn};
use std::iter;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use nacp_link::{Answer, RunningId, Settlement, Undelivered};
use nacp_proto::{
    AppId, AppIdError, Headers, MessageId, Payload, PayloadError, PayloadReadError, RequestKind,
    Signal, Text,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::call::{answer, call, set_headers, set_key};
use crate::driver::{Core, Outcome, State, WaitsFor};
use crate::{RequestError, SendError};

use follow::{Followed, Latest, Patience};
use queue::Taken;

pub(crate) use queue::JobQueue;
pub(crate) use standing::Standing;
pub use standing::{JobState, JobWatch};

/// What a job has sent: a report of its progress, or a part of its result.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct JobItem {
    /// What the handler sent.
    pub payload: Payload,
    /// The number of progress updates lost since the previous one, in transit or because this stream was full.
    ///
    /// `None` means unknown, not zero: the worker does not number its updates, or the job was resubmitted, for
    /// example after a worker restart. A caller that joins a running job counts from the moment it joined.
    pub missed: Option<u64>,
    /// Whether it is a part of the result. None that is read as it comes is ever missing; a foreign peer sends them as
    /// reports.
    pub is_part: bool,
}

impl JobItem {
    /// Reads the payload as any deserializable type.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] if it is no such value.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, PayloadReadError> {
        self.payload.decode()
    }
}

/// A wish to have a job done by another app. Await it; it completes with the [`Job`] when there was room to send it.
///
/// # Cancel safety
///
/// Dropped before it has completed, it is not sent.
#[must_use = "nothing is sent before it is awaited"]
pub struct JobRequest {
    core: Arc<Core>,
    request: Result<nacp_link::Request, RequestError>,
    patience: Patience,
}

impl JobRequest {
    pub(crate) fn new(
        core: Arc<Core>,
        to: Result<AppId, AppIdError>,
        name: &str,
        payload: Result<Payload, PayloadError>,
    ) -> Self {
        Self {
            core,
            request: call(RequestKind::Event, to, name, payload),
            patience: Patience::default(),
        }
    }

    /// Gives the job a key, a text of 1 to 256 bytes. Whoever asks the same app for the same name and key joins the job
    /// that runs, or gets the result that is kept; asking with other arguments is refused with `key-in-use`. The job goes on
    /// when its callers have gone. If the other side restarts, or cannot be reached for longer than its link is kept,
    /// this one asks again as soon as the app is back, also after a [`disconnect`](crate::NApp::disconnect): drop the job
    /// to end that.
    ///
    /// A foreign peer knows no keys, and runs the job as ever: see [`Job::is_joined`].
    pub fn key(mut self, key: impl Into<Text>) -> Self {
        set_key(&mut self.request, key.into());
        self
    }

    /// How long to wait for the answer, from the moment of sending. Without a limit the job lasts as
    /// long as its link is kept.
    pub fn timeout(mut self, limit: Duration) -> Self {
        if let Ok(request) = &mut self.request {
            request.limit = Some(limit);
        }
        self
    }

    /// Sends small texts beside the argument, as [`Request::headers`](crate::Request::headers) does. A job with a key has those of
    /// whoever asked for it first, also after a restart.
    pub fn headers(mut self, headers: Headers) -> Self {
        set_headers(&mut self.request, headers);
        self
    }

    /// Asks again if the job fails: so many times at most, and so long after each failure. A job that was refused or aborted
    /// is not asked for again. Default never.
    pub const fn retry(mut self, times: u32, pause: Duration) -> Self {
        self.patience.retries = times;
        self.patience.pause = pause;
        self
    }

    /// How long the worker may be out of reach at one time; then the job ends here with [`RequestError::Gone`]. Without it
    /// a job with a key waits for ever, and another one as long as its link is kept, which no limit makes longer.
    pub const fn max_away(mut self, limit: Duration) -> Self {
        self.patience.away = Some(limit);
        self
    }

    async fn send(self) -> Result<Job, RequestError> {
        let (core, request) = (self.core, self.request?);
        let (app, name) = (request.to.clone(), request.target.clone());
        let queue = Arc::new(JobQueue::new(app.clone(), name, core.parts.stream_capacity));
        let is_followed = request.key.is_some() || self.patience != Patience::default();
        let followed = is_followed.then(|| request.clone());
        let deadline = (request.limit).and_then(|limit| Instant::now().checked_add(limit));
        let sending = core.send_request(request, || match &followed {
            Some(_) => WaitsFor::Followed(Arc::clone(&queue)),
            None => WaitsFor::Items(Arc::clone(&queue)),
        });
        let sent = sending.await;
        let (id, outcome) = sent.map_err(|reason| RequestError::unanswered(&app, reason))?;
        let latest = Latest::new(id);
        let outcome = match followed {
            Some(request) => {
                let followed = Followed {
                    core: Arc::clone(&core),
                    request,
                    patience: self.patience,
                    deadline,
                    queue: Arc::clone(&queue),
                    latest: latest.clone(),
                };
                let (answered, answer) = Outcome::told();
                core.spawn(followed.follow(outcome, answered));
                answer
            }
            None => outcome,
        };
        Ok(Job {
            items: JobItems {
                core: Arc::clone(&core),
                queue: Arc::clone(&queue),
            },
            response: JobResponse {
                core,
                queue,
                latest,
                outcome: Some(outcome),
                missed: None,
                is_joined: None,
            },
        })
    }
}

impl IntoFuture for JobRequest {
    type Output = Result<Job, RequestError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.send())
    }
}

impl fmt::Debug for JobRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobRequest").finish_non_exhaustive()
    }
}

/// A job that another app does: a stream of its progress, and its answer at the end.
///
/// ```
/// use nacp::{HandlerError, JobContext, MemoryTransport, NApp};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let network = MemoryTransport::new();
/// # let count = async |ctx: JobContext, to: u32| {
/// #     for n in 1..=to {
/// #         ctx.progress_and_wait(&n).await?;
/// #     }
/// #     Ok::<_, HandlerError>("done")
/// # };
/// # let worker = NApp::builder("worker").transport(network.clone()).listen("here").job("count", count);
/// # let _worker = worker.start().await?;
/// # let caller = NApp::builder("caller").transport(network).start().await?;
/// # caller.connect("worker@here").await?;
/// let mut job = caller.run("worker", "count", &3).await?;
/// let mut heard = Vec::new();
/// while let Some(report) = job.next().await {
///     heard.push(report.decode::<u32>()?);
/// }
/// assert_eq!(heard, [1, 2, 3]);
/// assert_eq!(job.response::<String>().await?, "done");
/// # Ok(())
/// # }
/// ```
///
/// Dropping it lets the job run: it is neither cancelled nor aborted, and its items and its
/// answer are ignored. [`split`](Self::split) lets you drop the items alone.
#[derive(Debug)]
#[must_use = "dropping the job ignores its items and its answer"]
pub struct Job {
    items: JobItems,
    response: JobResponse,
}

/// The reports of a [`Job`], and the parts of its result.
#[derive(Debug)]
pub struct JobItems {
    core: Arc<Core>,
    queue: Arc<JobQueue>,
}

/// The answer of a [`Job`], and the way to signal it.
#[derive(Debug)]
pub struct JobResponse {
    core: Arc<Core>,
    queue: Arc<JobQueue>,
    latest: Latest,
    /// `None` when the answer has been given to the user.
    outcome: Option<Outcome>,
    missed: Option<u64>,
    is_joined: Option<bool>,
}

impl Job {
    /// The request's message id. A job with a key that is asked for again gets another one.
    pub fn id(&self) -> MessageId {
        self.response.id()
    }

    /// Completes when the worker has a job with a key; if it stores its jobs, when this one would survive a power cut.
    /// From then on whoever asked may end: the job goes on, and its result is there for who asks again. Of other jobs,
    /// and of a worker that knows no keys, it completes with the answer.
    ///
    /// # Errors
    ///
    /// `discarded` if it ended before that without a result: [`response`](Self::response) tells why.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses nothing.
    pub async fn accepted(&self) -> Result<(), Undelivered> {
        self.response.accepted().await
    }

    /// Watches how the job stands: whether it waits for its turn, and whether its worker can be reached.
    pub fn watch(&self) -> JobWatch {
        self.response.watch()
    }

    /// After the answer: whether a job with a key had been started before it was asked for here; `None` before, for a job
    /// without a key, and if the other side knows no keys.
    pub const fn is_joined(&self) -> Option<bool> {
        self.response.is_joined
    }

    /// The next report or part of the result; `None` when the job has ended, for whatever reason.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses no item.
    pub async fn next(&mut self) -> Option<JobItem> {
        self.items.next().await
    }

    /// The answer. Items that have not been read are still there afterwards, the newest
    /// [`queue_max_count`](crate::Builder::queue_max_count) of them: while you wait here, no part of the result waits for
    /// you.
    ///
    /// # Errors
    ///
    /// [`RequestError`]: the other side said no, the job ended without an answer, or the result is not
    /// of this type. `discarded` if the answer has been had before.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses nothing; the answer can be had once.
    pub async fn response<R: DeserializeOwned>(&mut self) -> Result<R, RequestError> {
        Ok(self.result().await?.decode()?)
    }

    pub(crate) async fn result(&mut self) -> Result<Payload, RequestError> {
        let queue = &self.items.queue;
        self.items.core.turn(|state, now| {
            let parts = queue.await_answer();
            state.taken(now, parts);
        });
        self.response.response_raw().await
    }

    /// Returns the total number of progress updates that did not arrive.
    ///
    /// Returns `None` before the response, and if the number is unknown (see [`JobItem::missed`]).
    pub const fn missed(&self) -> Option<u64> {
        self.response.missed
    }

    /// Separates the items from the answer. Read the items or drop them: a part of the result waits until it is read.
    pub fn split(self) -> (JobItems, JobResponse) {
        (self.items, self.response)
    }

    /// Gives the job some input. Completes when it is acknowledged.
    ///
    /// # Errors
    ///
    /// [`SendError`]: the value cannot go over the wire, or no acknowledgement came.
    ///
    /// # Cancel safety
    ///
    /// Dropped before it has gone out, it is not sent.
    pub async fn signal<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), SendError> {
        self.response
            .send(Signal::Normal(Payload::new(value)?))
            .await
    }

    /// Asks the job to pause.
    ///
    /// Errors and cancel safety are those of [`signal`](Self::signal).
    pub async fn pause(&self) -> Result<(), SendError> {
        self.response.send(Signal::Pause).await
    }

    /// Asks the job to go on.
    ///
    /// Errors and cancel safety are those of [`signal`](Self::signal).
    pub async fn resume(&self) -> Result<(), SendError> {
        self.response.send(Signal::Resume).await
    }

    /// Asks the job to end.
    ///
    /// Errors and cancel safety are those of [`signal`](Self::signal).
    pub async fn abort(&self) -> Result<(), SendError> {
        self.response.send(Signal::Abort).await
    }
}

impl Stream for Job {
    type Item = JobItem;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<JobItem>> {
        Pin::new(&mut self.items).poll_next(cx)
    }
}

impl JobItems {
    /// The next report or part of the result; `None` when the job has ended, for whatever reason.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses no item.
    pub async fn next(&mut self) -> Option<JobItem> {
        poll_fn(|cx| self.poll(cx)).await
    }

    fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<JobItem>> {
        Poll::Ready(match ready!(self.queue.poll(cx)) {
            Some(Taken::Report(report, missed)) => Some(JobItem {
                payload: report.payload,
                missed,
                is_part: report.is_part,
            }),
            Some(Taken::Part((running, payload))) => {
                self.core.taken(iter::once(running));
                Some(JobItem {
                    payload,
                    missed: Some(0),
                    is_part: true,
                })
            }
            None => None,
        })
    }
}

impl Stream for JobItems {
    type Item = JobItem;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<JobItem>> {
        self.poll(cx)
    }
}

impl Drop for JobItems {
    fn drop(&mut self) {
        self.core.taken(self.queue.abandon());
    }
}

impl JobResponse {
    /// The request's message id. A job with a key that is asked for again gets another one.
    pub fn id(&self) -> MessageId {
        self.latest.get()
    }

    /// Completes when the worker has a job with a key; if it stores its jobs, when this one would survive a power cut.
    /// Of other jobs, and of a worker that knows no keys, it completes with the answer.
    ///
    /// # Errors
    ///
    /// `discarded` if it ended before that without a result: [`response`](Self::response) tells why.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses nothing.
    pub async fn accepted(&self) -> Result<(), Undelivered> {
        let mut standing = self.queue.standing();
        let is_known = |standing: &Standing| standing.is_accepted || standing.has_ended;
        let known = standing.wait_for(is_known).await;
        let is_accepted = known.is_ok_and(|standing| standing.is_accepted);
        is_accepted.then_some(()).ok_or(Undelivered::Discarded)
    }

    /// Watches how the job stands: whether it waits for its turn, and whether its worker can be reached.
    pub fn watch(&self) -> JobWatch {
        JobWatch::new(Arc::clone(&self.core), Arc::clone(&self.queue))
    }

    /// The answer of the job.
    ///
    /// # Errors
    ///
    /// [`RequestError`]: the other side said no, the job ended without an answer, or the result is not
    /// of this type. `discarded` if the answer has been had before.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses nothing; the answer can be had once.
    pub async fn response<R: DeserializeOwned>(&mut self) -> Result<R, RequestError> {
        Ok(self.response_raw().await?.decode()?)
    }

    /// The answer's payload as it came.
    ///
    /// Errors and cancel safety are those of [`response`](Self::response).
    pub async fn response_raw(&mut self) -> Result<Payload, RequestError> {
        let Some(outcome) = &mut self.outcome else {
            return Err(RequestError::Undelivered(Undelivered::Discarded));
        };
        let settlement = outcome.settled().await;
        self.outcome = None;
        if let Settlement::Answered(answered) = &settlement {
            self.missed = answered.missed.filter(|_| !self.queue.had_gap());
            self.is_joined = answered.response.is_joined;
        }
        answer(self.queue.app(), settlement)
    }

    /// Tells the job something: input, pause, resume or abort. Completes when it is
    /// acknowledged.
    ///
    /// # Errors
    ///
    /// [`SendError`]: no acknowledgement came.
    ///
    /// # Cancel safety
    ///
    /// Dropped before it has gone out, it is not sent.
    pub async fn send(&self, signal: Signal) -> Result<(), SendError> {
        self.core
            .signal(self.queue.app(), &self.id(), &signal)
            .await
    }
}

impl Core {
    /// Somebody has taken parts of a job's result, or nobody wants them.
    fn taken(self: &Arc<Self>, parts: impl Iterator<Item = RunningId>) {
        let mut parts = parts.peekable();
        if parts.peek().is_some() {
            self.turn(|state, now| state.taken(now, parts));
        }
    }
}

impl State {
    fn taken(&mut self, now: std::time::Instant, parts: impl IntoIterator<Item = RunningId>) {
        for part in parts {
            let taken = Answer::ok(Payload::empty());
            self.node.respond(now, &part, taken, None);
        }
    }
}
