mod options;

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_util::{StreamExt as _, TryFutureExt as _, future};
use nacp_jobs::Outcome;
use nacp_link::Undelivered;
use nacp_proto::{AppId, MessageId, Payload, PayloadReadError, Signal, Text};
use nacp_runtime::{Call, Item, Outgoing, OutgoingJob, cooperate, cooperate_on_error};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::jobs::JobState;
use crate::{RequestError, SendError};
pub(crate) use options::job_options;

/// A progress update or partial result from a job.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct JobItem {
    /// The value that the handler sent.
    pub payload: Payload,
    /// The number of progress updates lost since the previous one, in transit or because this stream was full.
    ///
    /// `None` means unknown, not zero: the worker does not number its updates, or the job was resubmitted, for
    /// example after a worker restart. A caller that joins a running job counts from the moment it joined.
    pub missed: Option<u64>,
    /// Whether this is a [partial result](crate::JobContext::part). Items from foreign peers are
    /// always progress updates.
    pub is_part: bool,
    /// The number of a part, from 0, stable across restarts of the worker. `None` for progress.
    ///
    /// For a part, [`missed`](Self::missed) counts the parts directly before it that this reader did not receive.
    pub part_number: Option<u64>,
    /// Whether the stream had already passed this part before the job resumed from an earlier point.
    pub is_repeat: bool,
}

impl JobItem {
    /// Deserializes the payload.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] if the payload is not a valid `T`.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, PayloadReadError> {
        self.payload.decode()
    }
}

/// A job request, returned by [`NApp::run`](crate::NApp::run). Resolves to a [`Job`] once the link
/// has queued the request; the worker can still refuse it.
///
/// # Cancel safety
///
/// If the future is dropped before it completes, the request is not sent.
#[must_use = "requests do nothing unless awaited"]
pub struct JobRequest {
    pub(crate) job: OutgoingJob,
}

impl JobRequest {
    pub(crate) fn new(outgoing: Outgoing) -> Self {
        let job = outgoing.into();
        Self { job }
    }

    job_options!();
}

impl IntoFuture for JobRequest {
    type Output = Result<Job, RequestError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.job.start().map_ok(Job::new))
    }
}

impl fmt::Debug for JobRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobRequest").finish_non_exhaustive()
    }
}

/// A handle to a remote job: a stream of progress updates and partial results, then a result.
///
/// ```
/// use nacp::connection::MemoryTransport;
/// use nacp::{HandlerError, JobContext, NApp};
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
/// Dropping the handle does not abort the job, unless it is [cancellable](crate::Handlers::cancel_abandoned) and has no key.
/// Its items and result are discarded. If the handle is from
/// [`join`](crate::NApp::join), or an earlier one for the job was dropped too, its request ends on both sides. Use
/// [`split`](Self::split) to discard only the items. If the job is refused or may be lost, and the handle is dropped without
/// that outcome having been read, a warning with its name, key and reason is logged. To handle it instead, wait for
/// [`accepted`](Self::accepted) first.
#[derive(Debug)]
#[must_use = "dropping the job discards its items and its result"]
pub struct Job {
    items: JobItems,
    response: JobResponse,
}

/// The half of a [`Job`] that streams progress updates and partial results.
#[derive(Debug)]
pub struct JobItems {
    call: Arc<Call>,
}

/// The half of a [`Job`] that receives the result and sends signals.
#[derive(Debug)]
pub struct JobResponse {
    call: Arc<Call>,
    missed: Option<u64>,
    missed_parts: Option<u64>,
    is_joined: Option<bool>,
}

impl Job {
    pub(crate) fn new(call: Arc<Call>) -> Self {
        Self {
            items: JobItems {
                call: Arc::clone(&call),
            },
            response: JobResponse {
                call,
                missed: None,
                missed_parts: None,
                is_joined: None,
            },
        }
    }

    /// Returns the worker of the latest request; `None` while [`run_any`](crate::NApp::run_any) has not chosen one, or
    /// [`forever`](crate::Connect::forever) has held the job from the start.
    pub fn worker(&self) -> Option<AppId> {
        Some(self.response.call.status().request?.0)
    }

    /// Returns how many parts did not arrive, as [`JobResponse::missed_parts`] does.
    pub const fn missed_parts(&self) -> Option<u64> {
        self.response.missed_parts
    }

    /// Returns the request's message id, which changes when the job is resubmitted. It is nil until the job is first sent.
    pub fn id(&self) -> MessageId {
        self.response.id()
    }

    /// Waits until the worker has accepted a keyed job, durably if it has a job store. The caller
    /// may then exit and fetch the result by key later.
    ///
    /// A hub also accepts a job without a key. At any other app such a job waits for the response, as one does whose worker does not support keys.
    ///
    /// # Errors
    ///
    /// `discarded` if the job failed first; [`response`](Self::response) returns the cause.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn accepted(&self) -> Result<(), Undelivered> {
        self.response.accepted().await
    }

    /// Watches the job's status, including its queue position and whether its worker is reachable.
    pub fn watch(&self) -> JobWatch {
        self.response.watch()
    }

    /// Returns whether the request joined an existing job. Returns `None` before the response,
    /// without a key unless the app is a hub, and if the worker does not support keys.
    pub const fn is_joined(&self) -> Option<bool> {
        self.response.is_joined
    }

    /// Returns whether this submission started the job, as opposed to finding its key in use. Unlike
    /// [`is_joined`](Self::is_joined) it is known once the job is [accepted](Self::accepted), and a reconnect does not change it.
    pub fn is_created(&self) -> Option<bool> {
        self.response.call.status().is_created
    }

    /// Returns the job's [key](JobRequest::key). Without one, it returns the key under which a hub stores the job, so that
    /// [`join`](crate::NApp::join) finds it after this handle has failed. `None` until such a job has been sent to a worker.
    pub fn key(&self) -> Option<Text> {
        self.response.call.key()
    }

    /// Receives the next progress update or partial result, or `None` once the job has ended.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<JobItem> {
        self.items.next().await
    }

    /// Waits for the result. Partial results stop applying backpressure; the newest
    /// [`queue_max_count`](crate::Builder::queue_max_count) unread items remain readable.
    ///
    /// # Errors
    ///
    /// [`RequestError`] if the job failed, no response arrived, or the result is not a valid `R`.
    /// The result can be taken once; later calls fail with `discarded`.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn response<R: DeserializeOwned>(&mut self) -> Result<R, RequestError> {
        self.items.call.buffer_items();
        Ok(self.response.response_raw().await?.decode()?)
    }

    /// Returns the total number of progress updates that did not arrive.
    ///
    /// Returns `None` before the response, and if the number is unknown (see [`JobItem::missed`]).
    pub const fn missed(&self) -> Option<u64> {
        self.response.missed
    }

    /// Splits the job into its items and its response. Read or drop the items: an unread partial
    /// result blocks the handler.
    pub fn split(self) -> (JobItems, JobResponse) {
        (self.items, self.response)
    }

    /// Sends input to the job and waits for the acknowledgement. Unlike a [stream](crate::stream), this has no backpressure.
    ///
    /// # Errors
    ///
    /// [`SendError`] if the value cannot be encoded or is not acknowledged.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the signal unless it has been transmitted.
    pub async fn signal<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), SendError> {
        self.response
            .send(Signal::Normal(
                cooperate_on_error(Payload::new(value)).await?,
            ))
            .await
    }

    /// Sends every item of a stream as a [`signal`](Self::signal), in order, and completes when all are acknowledged.
    ///
    /// Items that are ready together are sent in one write; none waits for a batch to fill. The stream is not read while 512
    /// signals or 1 MiB are unacknowledged. The worker receives ordinary signals, so it can be of any version. An ACK means
    /// that the worker has queued the signal, not that the handler has read it. For an upload, use a [stream](crate::stream).
    ///
    /// ```
    /// # async fn example(job: nacp::Job) -> Result<(), nacp::SendError> {
    /// job.signal_all(futures_util::stream::iter(0..10_000)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// [`SendError::Encode`] if an item cannot be encoded; exactly the items before it have been delivered.
    /// [`SendError::Undelivered`] if a signal was not acknowledged; any item taken from the stream may still have arrived.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future discards the items that it has taken from the stream and not transmitted.
    #[doc(alias = "sink", alias = "send_all")]
    pub async fn signal_all(&self, inputs: impl Stream<Item: Serialize>) -> Result<(), SendError> {
        self.response.signal_all(inputs).await
    }

    /// Asks the job to pause at its next [`pause_point`](crate::JobContext::pause_point).
    ///
    /// Errors and cancel safety are those of [`signal`](Self::signal).
    pub async fn pause(&self) -> Result<(), SendError> {
        self.response.send(Signal::Pause).await
    }

    /// Resumes a paused job.
    ///
    /// Errors and cancel safety are those of [`signal`](Self::signal).
    pub async fn resume(&self) -> Result<(), SendError> {
        self.response.send(Signal::Resume).await
    }

    /// Aborts the job; no retry or automatic resubmission revives it. Waits for an unreachable worker, and for a stored
    /// job until the abort is durable.
    ///
    /// If the worker's or hub's store keeps failing, the abort discards the job's uncommitted argument, checkpoint or result if
    /// that exceeds 1 KiB. A value that does not fit therefore blocks the store only until its job is aborted.
    ///
    /// A job from [`run_any`](crate::NApp::run_any) waits only for the [failover delay](crate::Builder::failover_delay), and
    /// only for workers that this app has seen with the job.
    ///
    /// # Errors
    ///
    /// [`SendError`] if the abort was not delivered or not permitted.
    ///
    /// [`Undelivered::AbortPending`] if the failover delay has passed and the worker may still run the job. The handle's
    /// response is [`RequestError::Aborted`], and this app stops the run when the worker returns, but forgets to if it ends
    /// first. For a keyed job, call `abort` again to wait up to 120 s for the worker to confirm it.
    ///
    /// # Cancel safety
    ///
    /// Once polled, the abort may take effect.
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
    /// Receives the next progress update or partial result, or `None` once the job has ended.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<JobItem> {
        poll_fn(|cx| self.poll(cx)).await
    }

    fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<JobItem>> {
        Poll::Ready(
            ready!(self.call.poll_item(cx)).map(|(item, missed)| match item {
                Item::Progress(payload) => JobItem {
                    payload,
                    missed,
                    is_part: false,
                    part_number: None,
                    is_repeat: false,
                },
                Item::Part(part) => JobItem {
                    payload: part.payload,
                    missed,
                    is_part: true,
                    part_number: part.number,
                    is_repeat: part.is_repeat,
                },
            }),
        )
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
        self.call.discard_items();
    }
}

impl JobResponse {
    /// Returns how many parts did not arrive, including those after the last one that did.
    ///
    /// Returns `None` before the response, and if the worker does not number its parts.
    pub const fn missed_parts(&self) -> Option<u64> {
        self.missed_parts
    }

    /// Returns the request's message id, which changes when the job is resubmitted. It is nil until the job is first sent.
    pub fn id(&self) -> MessageId {
        self.call
            .status()
            .request
            .map_or_else(|| MessageId::from_uuid_bytes([0; 16]), |(_, id)| id)
    }

    /// Waits until the worker has accepted a keyed job; see [`Job::accepted`].
    ///
    /// # Errors
    ///
    /// `discarded` if the job failed first; [`response`](Self::response) returns the cause.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn accepted(&self) -> Result<(), Undelivered> {
        let status = self.call.wait_for(|status| status.is_accepted).await;
        status
            .is_accepted
            .then_some(())
            .ok_or(Undelivered::Discarded)
    }

    /// Watches the job's status, including its queue position and whether its worker is reachable.
    pub fn watch(&self) -> JobWatch {
        JobWatch {
            call: Arc::clone(&self.call),
            last: None,
        }
    }

    /// Waits for the job's result.
    ///
    /// # Errors
    ///
    /// [`RequestError`] if the job failed, no response arrived, or the result is not a valid `R`.
    /// The result can be taken once; later calls fail with `discarded`.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn response<R: DeserializeOwned>(&mut self) -> Result<R, RequestError> {
        Ok(self.response_raw().await?.decode()?)
    }

    /// Waits for the job's result and returns it undecoded.
    ///
    /// Errors and cancel safety are those of [`response`](Self::response).
    pub async fn response_raw(&mut self) -> Result<Payload, RequestError> {
        let outcome = self.call.outcome().await;
        if let Some(Outcome::Response {
            is_joined,
            missed,
            missed_parts,
            ..
        }) = outcome
        {
            (self.is_joined, self.missed, self.missed_parts) = (is_joined, missed, missed_parts);
        }
        self.call.result_of(outcome)
    }

    /// Sends a signal (input, pause, resume or abort) and waits for the acknowledgement.
    ///
    /// # Errors
    ///
    /// [`SendError`] if the signal is not acknowledged.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the signal unless it has been transmitted.
    pub async fn send(&self, signal: Signal) -> Result<(), SendError> {
        Ok(self.call.signal(signal).await?)
    }

    /// Sends every item of a stream as input, with the errors and cancel safety of [`Job::signal_all`].
    pub async fn signal_all(&self, inputs: impl Stream<Item: Serialize>) -> Result<(), SendError> {
        let mut encoded = Ok(());
        let payloads = inputs.scan((), |(), input| {
            future::ready(
                Payload::new(&input)
                    .map_err(|error| encoded = Err(error))
                    .ok(),
            )
        });
        self.call.signal_all(payloads).await?;
        Ok(encoded?)
    }
}

/// The status changes of a job, returned by [`Job::watch`].
#[derive(Debug)]
#[must_use = "a watch does nothing unless it is read"]
pub struct JobWatch {
    call: Arc<Call>,
    last: Option<JobState>,
}

impl JobWatch {
    /// Returns the current status at the first call, and then each change. Brief states may be skipped. Returns `None`
    /// after [`JobState::Ended`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<JobState> {
        if self.last == Some(JobState::Ended) {
            cooperate().await;
            return None;
        }
        self.last = Some(
            self.call
                .wait_for(|status| Some(status.state) != self.last)
                .await
                .state,
        );
        self.last
    }
}
