//! Typed streams to and from a job, which survive reconnects.
//!
//! Use them for data that is too large, too slow or too long for one message. While the link lives, each item arrives once and
//! in order, and a slow reader slows only its sender. A stream that lacks an item ends with an error.
//!
//! A [job's handler](crate::Builder::job) takes a [`Receiver`] for input, a [`Sender`] for output, or both in that order, after
//! its argument. The caller gets the other ends from [`open`](crate::JobRequest::open). The client of a
//! [service](mod@crate::service) drives those ends for you.
//!
//! ```
//! use nacp::stream::{Sender, StreamError};
//! use nacp::{JobContext, NApp};
//!
//! async fn squares(_: JobContext, count: u32, mut output: Sender<u32>) -> Result<(), StreamError> {
//!     for n in 1..=count {
//!         output.send(n * n).await?;
//!     }
//!     Ok(())
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let network = nacp::connection::MemoryTransport::new();
//! let server = NApp::builder("server").job("squares", squares);
//! # let _server = server.transport(network.clone()).listen("here").start().await?;
//! # let app = NApp::builder("client").transport(network).start().await?;
//! # app.connect("server@here").await?;
//! let (_, mut output, _) = app.run("server", "squares", &2).open::<(), u32>().await?;
//! assert_eq!(output.recv().await?, Some(1));
//! assert_eq!(output.recv().await?, Some(4));
//! assert_eq!(output.recv().await?, None);
//! # Ok(())
//! # }
//! ```

mod handler;
mod watched;

use std::sync::Arc;

use nacp_runtime::Call;

use crate::{AnyRequest, Job, JobRequest, RequestError};
pub use nacp_jobs::Streaming;
pub use nacp_runtime::{ByteWriter, Receiver, Sender, StreamError};
pub use watched::{Watched, watched};

impl JobRequest {
    /// Starts the job with an input [stream](crate::stream) of `I` and an output stream of `O`, and returns them with the job.
    ///
    /// Drop what you do not need. Dropping all three aborts the job, unless some input was sent or the input was closed. Read the
    /// output while you send, and before you wait for the response: unread output stops the handler.
    ///
    /// # Errors
    ///
    /// [`RequestError::Refused`] if the request has a key, a retry or options, because a stream cannot be repeated. Other errors
    /// and cancel safety are those of awaiting the request. A worker's refusal appears at both streams and the job.
    pub async fn open<I, O>(self) -> Result<(Sender<I>, Receiver<O>, Job), RequestError> {
        self.job.open().await.map(ends)
    }
}

impl AnyRequest<()> {
    /// As [`JobRequest::open`], on any available worker. It also refuses an [`idempotent`](Self::idempotent) request.
    pub async fn open<I, O>(self) -> Result<(Sender<I>, Receiver<O>, Job), RequestError> {
        self.job.open().await.map(ends)
    }
}

fn ends<I, O>(call: Arc<Call>) -> (Sender<I>, Receiver<O>, Job) {
    let (writer, reader) = call.streams();
    (Sender::new(writer), Receiver::new(reader), Job::new(call))
}
