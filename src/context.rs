use std::sync::Arc;

use nacp_proto::{
    AppId, Form, Headers, MessageId, Payload, PayloadError, PayloadReadError, Signal,
};
use nacp_runtime::Invocation;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::{CheckpointError, Interrupted, NApp, SendError};

/// What the handler of an ability knows beside its argument. Clones are the same context.
///
/// ```
/// use nacp::{AbilityContext, HandlerError, NApp};
///
/// async fn whoami(ctx: AbilityContext, (): ()) -> Result<String, HandlerError> {
///     // The caller can be called, too.
///     let mood: String = ctx.napp().request(ctx.caller(), "mood", &()).await?;
///     Ok(format!("{}, who is {mood}", ctx.caller()))
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let network = nacp::MemoryTransport::new();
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

/// What the handler of a job knows beside its argument, and its way to whoever asked. Clones are
/// the same context.
///
/// ```
/// use nacp::{HandlerError, JobContext, NApp};
///
/// async fn scan(ctx: JobContext, pages: u32) -> Result<u32, HandlerError> {
///     // Where it was when its process ended, if it has a key and its app stores jobs.
///     let done = ctx.last_checkpoint()?.unwrap_or(0);
///     for page in done + 1..=pages {
///         // Stands still here while it is paused, and ends here when it is aborted.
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
/// # let network = nacp::MemoryTransport::new();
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
        impl $context {
            /// The app that asks.
            pub fn caller(&self) -> &AppId {
                self.invocation.caller()
            }

            /// The request's message id.
            pub fn request_id(&self) -> &MessageId {
                self.invocation.request_id()
            }

            /// Small texts that whoever asks has sent beside the argument.
            pub fn headers(&self) -> &Headers {
                self.invocation.headers()
            }

            pub(crate) fn form(&self) -> Form {
                Form::requested_by(self.headers())
            }

            /// The node that the handler belongs to. This handle does not keep it alive.
            pub fn napp(&self) -> NApp {
                NApp::unowned(Arc::clone(self.invocation.driver()))
            }

            /// Whether the handler should stop.
            ///
            /// # Errors
            ///
            /// [`Interrupted`] if it should, and why: the caller aborted it, its link was dropped,
            /// or the node ends.
            pub fn check(&self) -> Result<(), Interrupted> {
                self.invocation.interruption().map_or(Ok(()), Err)
            }

            /// Completes when the handler should stop, at once if it should already. Use it in a
            /// `select!` beside the work.
            ///
            /// # Cancel safety
            ///
            /// Dropping the future loses nothing.
            pub async fn interrupted(&self) -> Interrupted {
                self.invocation.interrupted().await
            }

            /// Until when whoever asks waits for the answer; `None` if he has told no limit, as a foreign peer, or if he
            /// asks for a job with a key, which does not end with his patience.
            pub fn deadline(&self) -> Option<Instant> {
                self.invocation.deadline().map(Instant::from_std)
            }

            /// Completes when nobody waits for the answer any more: at the deadline, or when the handler should stop.
            /// Work that serves nobody else may end then.
            ///
            /// # Cancel safety
            ///
            /// Dropping the future loses nothing.
            pub async fn given_up(&self) {
                self.invocation.abandoned().await;
            }

            /// Answers before the handler is through; what it returns later counts for nothing.
            /// Completes when the answer is acknowledged.
            ///
            /// # Errors
            ///
            /// [`SendError::Encode`] if the value is none for the wire, and nothing is answered then;
            /// [`SendError::Undelivered`] with `discarded` if the request has been answered, else
            /// with the reason that the answer did not arrive.
            ///
            /// # Cancel safety
            ///
            /// An answer that was polled once is on its way.
            pub async fn respond<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), SendError> {
                Ok(self.invocation.respond(self.form().encode(value)?).await?)
            }
        }
    };
}

common!(AbilityContext);
common!(JobContext);

impl JobContext {
    /// The key of the job, if it has one: then it belongs to everybody who asks for the same, and goes on without them.
    pub fn key(&self) -> Option<&str> {
        self.invocation.key()
    }

    /// Sends a progress update without waiting. While the caller is offline, updates are queued and then replayed. If the
    /// backlog is full they are dropped, and the next one says how many were; the newest is retained and sent later, except
    /// under [`OverflowPolicy::Strict`](crate::OverflowPolicy::Strict). Updates in transit can be lost with their connection.
    ///
    /// # Errors
    ///
    /// [`PayloadError`] if the value is none for the wire.
    pub fn progress<T: Serialize + ?Sized>(&self, report: &T) -> Result<(), PayloadError> {
        self.invocation.progress(&self.form().encode(report)?);
        Ok(())
    }

    /// [`progress`](Self::progress) that skips nothing and slows the work down instead. Completes when there was room for
    /// the report; while the link is offline, when it is back and the report has gone out. A job with a key does not wait for
    /// callers who are away: they get the newest report when they are back.
    ///
    /// # Errors
    ///
    /// [`SendError::Encode`] if the value is none for the wire; [`SendError::Undelivered`] if the
    /// request is answered, cancelled, or its link has ended. Of a job with a key only the first.
    ///
    /// # Cancel safety
    ///
    /// A report that waits for room when its future is dropped is not sent.
    pub async fn progress_and_wait<T: Serialize + ?Sized>(
        &self,
        report: &T,
    ) -> Result<(), SendError> {
        self.send_progress(self.form().encode(report)?).await
    }

    pub(crate) async fn send_progress(&self, payload: Payload) -> Result<(), SendError> {
        Ok(self.invocation.send_progress(payload).await?)
    }

    /// Sends a partial result, and waits until the caller has read it or is not reading the stream. Parts are acknowledged,
    /// replayed after a disconnect, and ordered with progress updates. A foreign peer receives a progress update instead.
    ///
    /// A keyed job sends one part at a time to all its callers, and waits for a caller if it has none. It does not wait for
    /// one that is offline while another reads: that caller may see a gap, which [`JobItem`](crate::JobItem) reports. A
    /// caller that cannot receive the part gets an error, and the job continues for the others.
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
        Ok(self.invocation.send_part(self.form().encode(part)?).await?)
    }

    /// Records the state from which a keyed job resumes, replacing the previous one. With a job store, it completes when
    /// the checkpoint is durable; failed writes are retried meanwhile. Work after the last checkpoint runs at least once.
    ///
    /// # Errors
    ///
    /// [`CheckpointError`] if the value cannot be encoded, or a write fails while the job is stopping.
    ///
    /// # Cancel safety
    ///
    /// Once polled, the checkpoint may be stored.
    pub async fn checkpoint<T: Serialize + ?Sized>(
        &self,
        state: &T,
    ) -> Result<(), CheckpointError> {
        self.invocation
            .checkpoint(Payload::new(state)?)
            .await
            .map_err(|error| CheckpointError::Storage(error.into()))
    }

    /// Returns the checkpoint that this run resumes from, if there is one.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] if it is not of this type, for example after an upgrade. If the handler of a restored job
    /// returns the error, the job is [quarantined](crate::JobInfo::quarantined) until a release can read it.
    pub fn last_checkpoint<T: DeserializeOwned>(&self) -> Result<Option<T>, PayloadReadError> {
        let checkpoint = self
            .invocation
            .last_checkpoint()
            .map(Payload::decode)
            .transpose();
        checkpoint.inspect_err(|error| self.invocation.reject_checkpoint(&error.to_string()))
    }

    /// The next signal that the caller sends, pauses and aborts included; `None` once the handler is
    /// interrupted and all are read. Clones of the context share one row of signals.
    ///
    /// ```
    /// use nacp::{HandlerError, JobContext, Signal};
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
    /// Dropping the future loses no signal.
    pub async fn next_signal(&self) -> Option<Signal> {
        self.invocation.next_signal().await
    }

    /// A point at which the handler may be paused: completes at once, or when it is resumed. Whoever asked hears that it
    /// [is paused](crate::JobState::Paused).
    ///
    /// # Errors
    ///
    /// [`Interrupted`] if the handler should stop.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses nothing.
    pub async fn pause_point(&self) -> Result<(), Interrupted> {
        self.invocation.pause_point().await
    }
}
