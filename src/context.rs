use nacp_proto::{AppId, Headers, MessageId, Payload, PayloadError, PayloadReadError, Signal};
use nacp_runtime::{Invocation, cooperate_on_error};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::jobs::{CheckpointError, Interrupted};
use crate::{NApp, SendError};

/// The context of an ability call. Clones refer to the same call.
///
/// ```
/// use nacp::{AbilityContext, HandlerError, NApp};
///
/// async fn whoami(ctx: AbilityContext, (): ()) -> Result<String, HandlerError> {
///     // A handler can call back into its caller.
///     let mood: String = ctx.napp().request(ctx.caller(), "mood", &()).await?;
///     Ok(format!("{}, who is {mood}", ctx.caller()))
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let network = nacp::connection::MemoryTransport::new();
/// let mirror = NApp::builder("mirror").ability("whoami", whoami);
/// # let _mirror = mirror.transport(network.clone()).listen("here").start().await?;
/// # let mood = async |(): ()| Ok::<_, HandlerError>("happy");
/// # let visitor = NApp::builder("visitor").transport(network).ability("mood", mood).start().await?;
/// # visitor.connect("mirror@here").await?;
/// // `visitor` has the ability `mood`.
/// let who: String = visitor.request("mirror", "whoami", &()).await?;
/// assert_eq!(who, "visitor, who is happy");
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct AbilityContext {
    pub(crate) invocation: Invocation,
}

/// The context of a running job: progress, checkpoints and signals. Clones refer to the same job.
///
/// ```
/// use nacp::{HandlerError, JobContext, NApp};
///
/// async fn scan(ctx: JobContext, pages: u32) -> Result<u32, HandlerError> {
///     // With a key and a job store, resume where the previous process stopped.
///     let done = ctx.last_checkpoint()?.unwrap_or(0);
///     for page in done + 1..=pages {
///         // Waits while the job is paused, and returns an error if it is aborted.
///         ctx.pause_point().await?;
///         // … scan it …
///         ctx.checkpoint(&page).await?;
///         ctx.progress(&page)?;
///     }
///     Ok(pages)
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let network = nacp::connection::MemoryTransport::new();
/// let archive = NApp::builder("archive").job("scan", scan);
/// # let _archive = archive.transport(network.clone()).listen("here").start().await?;
/// # let reader = NApp::builder("reader").transport(network).start().await?;
/// # reader.connect("archive@here").await?;
/// let mut job = reader.run("archive", "scan", &20).key("faust").await?;
/// assert_eq!(job.response::<u32>().await?, 20);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct JobContext {
    pub(crate) invocation: Invocation,
}

macro_rules! common {
    ($context:ident) => {
        impl AsRef<Invocation> for $context {
            fn as_ref(&self) -> &Invocation {
                &self.invocation
            }
        }

        impl $context {
            /// Returns the caller's app id.
            pub fn caller(&self) -> &AppId {
                self.invocation.caller()
            }

            /// Returns the request's message id.
            pub fn request_id(&self) -> &MessageId {
                self.invocation.request_id()
            }

            /// Returns the verified user whose request this is. A stored job keeps its user across restarts.
            ///
            /// It is `None` for a stranger, for the local user of an app without a policy, and for a job that was stored without a user.
            /// A job that a hub has assigned has one only under [`jobs_at`](crate::Builder::jobs_at).
            pub fn user(&self) -> Option<crate::auth::UserId> {
                self.invocation.user()
            }

            /// Returns the request's headers.
            pub fn headers(&self) -> &Headers {
                self.invocation.headers()
            }

            /// Returns a clone of the value of this type that [middleware](crate::middleware) has attached, or else the
            /// [policy](crate::auth::Admission::value).
            pub fn extension<T: Clone + 'static>(&self) -> Option<T> {
                self.invocation.extension()
            }

            /// Returns a handle to the local app that does not keep it alive.
            pub fn napp(&self) -> NApp {
                NApp::unowned(self.invocation.driver())
            }

            /// Checks whether the handler should stop.
            ///
            /// # Errors
            ///
            /// [`Interrupted`] if the job was aborted, the caller's link was dropped, or the app is
            /// shutting down.
            pub fn check(&self) -> Result<(), Interrupted> {
                self.invocation.interruption().map_or(Ok(()), Err)
            }

            /// Waits until the handler should stop. Use it in a `select!` with the work.
            ///
            /// # Cancel safety
            ///
            /// This method is cancel safe.
            #[doc(alias = "cancelled")]
            pub async fn interrupted(&self) -> Interrupted {
                self.invocation.interrupted().await
            }

            /// Waits until the app has begun to [drain](NApp::drain), [finish its jobs](NApp::finish_jobs) or
            /// [terminate](NApp::terminate), and returns at once if it already has.
            ///
            /// The handler is not interrupted. An endless stream or a long poll uses this to return early, so that a drain
            /// does not wait for its limit. From then on, its streams fail if the caller has been offline for 15 s.
            ///
            /// If the handler then returns `Ok`, its reader takes the output for complete. So return an error if some is missing, or
            /// make the method [`resumable`](crate::Handlers::resumable) instead.
            ///
            /// # Cancel safety
            ///
            /// This method is cancel safe.
            #[doc(alias("shutdown", "graceful"))]
            pub async fn draining(&self) {
                self.invocation.draining().await;
            }

            /// Returns when the caller's timeout expires. Returns `None` if the caller sent no
            /// timeout (foreign peers never do), and for keyed jobs, which outlive their callers.
            ///
            /// It counts from the request's arrival, so the caller of a delayed request stops waiting earlier.
            pub fn deadline(&self) -> Option<Instant> {
                self.invocation.deadline().map(Instant::from_std)
            }

            /// Waits until the request is abandoned: its deadline has passed, the caller has dropped an
            /// ability call, or the handler is interrupted. The handler is not stopped, and its request counts
            /// against [`max_requests`](crate::connection::Config::max_requests) until it returns.
            ///
            /// Foreign callers do not report a dropped call.
            ///
            /// # Cancel safety
            ///
            /// This method is cancel safe.
            #[doc(alias = "abandoned")]
            pub async fn given_up(&self) {
                self.invocation.abandoned().await;
            }

            /// Responds early, and waits for the ACK or, for a keyed job, until the result is recorded. The handler continues, and its
            /// return value is ignored.
            ///
            /// # Errors
            ///
            /// [`SendError::Encode`] if the value cannot be encoded, in which case nothing is sent.
            /// [`SendError::Undelivered`] if delivery fails, with `discarded` if the request
            /// already has a response, and `refused` if the job has streams.
            ///
            /// # Cancel safety
            ///
            /// Once polled, the response is sent even if the future is dropped.
            pub async fn respond<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), SendError> {
                Ok(self
                    .invocation
                    .respond(cooperate_on_error(Payload::new(value)).await?)
                    .await?)
            }
        }
    };
}

common!(AbilityContext);
common!(JobContext);

impl JobContext {
    /// Returns the idempotency key. A keyed job is shared by its callers and outlives them.
    pub fn key(&self) -> Option<&str> {
        self.invocation.key()
    }

    /// Returns the number of this attempt, from 1, if a [hub](crate::hub) owns the job; otherwise 1.
    ///
    /// A superseded attempt can run beside its successor until its worker is reachable again. Use the number as a fencing
    /// token, or in the names of temporary files.
    pub fn attempt(&self) -> u32 {
        self.invocation.attempt()
    }

    /// Appends text to the job's [log](NApp::job_log) as it is, without waiting. A hub keeps the last 64 KiB; text that has not
    /// reached it is lost with this process, and the last 5 s are if both crash. Without a hub the text goes to `tracing`.
    pub fn log(&self, text: &str) {
        self.invocation.log(text);
    }

    /// Shows an unfinished line, such as a progress bar, after the end of the [log](Self::log), in place of the previous one.
    ///
    /// Its first 1 KiB is kept. The next `log` call removes it; if there is none, it becomes the log's last line. Without a hub
    /// this does nothing.
    pub fn redraw_log(&self, line: &str) {
        self.invocation.redraw_log(line);
    }

    /// Sends a progress update without waiting. While the caller is offline, updates are queued and then replayed. If the
    /// backlog is full they are dropped, and the next one says how many were; the newest is retained and sent later, except
    /// under [`OverflowPolicy::Strict`](crate::connection::OverflowPolicy::Strict). Updates in transit can be lost with their connection.
    ///
    /// # Errors
    ///
    /// [`PayloadError`] if the value cannot be encoded.
    pub fn progress<T: Serialize + ?Sized>(&self, report: &T) -> Result<(), PayloadError> {
        self.invocation.progress(&Payload::new(report)?);
        Ok(())
    }

    /// Sends a [progress update](Self::progress) with backpressure: waits for queue capacity or,
    /// while the link is offline, until the update is transmitted. A keyed job does not wait for
    /// offline callers, which get the newest update when they return.
    ///
    /// Updates are not acknowledged, so those in transit at a disconnect can be lost. Use
    /// [`part`](Self::part) for data that must arrive.
    ///
    /// # Errors
    ///
    /// [`SendError::Encode`] if the value cannot be encoded. For a job without a key,
    /// [`SendError::Undelivered`] if it has responded or was cancelled, or its link has ended.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws an update that is still waiting for capacity.
    pub async fn progress_and_wait<T: Serialize + ?Sized>(
        &self,
        report: &T,
    ) -> Result<(), SendError> {
        let payload = cooperate_on_error(Payload::new(report)).await?;
        Ok(self.invocation.send_progress(payload).await?)
    }

    /// Sends a partial result, and waits until the caller has read it or is not reading the stream. Parts are acknowledged,
    /// replayed after a disconnect, and ordered with progress updates. A foreign peer receives a progress update instead.
    /// Each part takes a round trip, so prefer a [stream](crate::stream) unless the job has a key.
    ///
    /// A keyed job sends one part at a time to all its callers. It does not wait for one that is offline while another reads.
    /// Without a caller it discards the part, once its last one has been gone for 10 s, or 30 s after a restart of the job's
    /// worker or hub. A caller that misses parts sees a gap, which [`JobItem`](crate::jobs::JobItem) reports. A caller that cannot
    /// receive the part gets an error, and the job continues for the others.
    ///
    /// # Errors
    ///
    /// [`SendError::Encode`] if the value cannot be encoded; [`SendError::Undelivered`] if the job has responded or was
    /// cancelled, or its link has ended.
    ///
    /// # Cancel safety
    ///
    /// Cancelling withdraws the part unless a link has taken it.
    pub async fn part<T: Serialize + ?Sized>(&self, part: &T) -> Result<(), SendError> {
        Ok(self
            .invocation
            .send_part(cooperate_on_error(Payload::new(part)).await?)
            .await?)
    }

    /// Records the state from which a keyed job resumes, replacing the previous one. With a job store or a hub, it completes when
    /// the checkpoint is durable; failed writes are retried meanwhile. Work after the last checkpoint runs at least once.
    ///
    /// # Errors
    ///
    /// [`CheckpointError`] if the value cannot be encoded, a write fails while the job is stopping, or the hub
    /// refuses the checkpoint because it is too large or the attempt has been superseded.
    ///
    /// # Cancel safety
    ///
    /// Once polled, the checkpoint may be stored.
    pub async fn checkpoint<T: Serialize + ?Sized>(
        &self,
        state: &T,
    ) -> Result<(), CheckpointError> {
        self.invocation
            .checkpoint(cooperate_on_error(Payload::new(state)).await?)
            .await
            .map_err(|error| CheckpointError::Storage(error.into()))
    }

    /// Returns the checkpoint that this run resumes from, if there is one.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] if it is not of this type, for example after an upgrade. If the handler of a restored job
    /// returns the error, the job is [quarantined](crate::jobs::JobInfo::quarantined) until a release can read it.
    pub fn last_checkpoint<T: DeserializeOwned>(&self) -> Result<Option<T>, PayloadReadError> {
        let checkpoint = self
            .invocation
            .last_checkpoint()
            .map(Payload::decode)
            .transpose();
        checkpoint.inspect_err(|error| self.invocation.reject_checkpoint(&error.to_string()))
    }

    /// Receives the next signal, including pauses and aborts. Returns `None` once the handler is
    /// interrupted and no signals remain. Clones of the context share one queue.
    ///
    /// ```
    /// use nacp::jobs::Signal;
    /// use nacp::{HandlerError, JobContext};
    ///
    /// async fn observe(ctx: JobContext, (): ()) -> Result<(), HandlerError> {
    ///     while let Some(signal) = ctx.next_signal().await {
    ///         if let Signal::Normal(place) = signal {
    ///             let place: String = place.decode()?;
    ///             ctx.progress(&format!("looks at {place}"))?;
    ///         }
    ///     }
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next_signal(&self) -> Option<Signal> {
        self.invocation.next_signal().await
    }

    /// Waits for a resume if a pause was requested. While it waits, callers see the job as
    /// [paused](crate::jobs::JobState::Paused).
    ///
    /// About once a millisecond it also yields, so that I/O, timers and other tasks run even if jobs
    /// that compute occupy every thread. Other calls only read the clock.
    ///
    /// # Errors
    ///
    /// [`Interrupted`] if the handler should stop.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn pause_point(&self) -> Result<(), Interrupted> {
        self.invocation.pause_point().await
    }
}
