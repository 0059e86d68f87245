use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use nacp_proto::{Accepted, ChunkSize, Close, Encoded, Lane};

use crate::lanes::QueueError;
use crate::shared::Shared;

/// The sending side of a connection. Clones refer to the same connection.
///
/// [`queue`](Self::queue) messages, then [`flush`](Self::flush) them in a batched write. Each lane
/// preserves order. The queue is unbounded: use [`accepted`](Self::accepted) to implement
/// backpressure.
///
/// When the last handle is dropped, the connection is closed as by [`Close::Flush`].
#[derive(Clone)]
pub struct Sender {
    handle: Arc<Handle>,
}

struct Handle {
    shared: Arc<Shared>,
}

impl Sender {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            handle: Arc::new(Handle { shared }),
        }
    }

    /// Queues a message without performing I/O.
    ///
    /// Writing starts at the next [`flush`](Self::flush) on any handle. The message is then written
    /// completely, or the connection ends.
    ///
    /// # Errors
    ///
    /// Returns the message with a [`Refusal`](crate::Refusal) if it is too large or the connection
    /// is closed.
    #[inline]
    pub fn queue(&self, lane: Lane, message: Encoded) -> Result<(), QueueError> {
        self.handle.shared.lanes().push(lane, message)
    }

    /// Writes as much as possible without blocking, and leaves the rest to the writer task. If
    /// another thread is already writing, that thread picks up the queued messages.
    ///
    /// Returns the cumulative accepted counts. [`WriterTask::run`](crate::WriterTask::run) reports
    /// later progress. Threads can observe the counts out of order, so keep the maximum.
    #[inline]
    pub fn flush(&self) -> Accepted {
        self.handle.shared.flush();
        self.accepted()
    }

    /// Leaves flushing to the writer task, so that later messages join the batch, and returns
    /// `None`. If many messages are queued, it calls [`flush`](Self::flush) instead and returns the
    /// result.
    pub fn flush_soon(&self) -> Option<Accepted> {
        let is_left = self.handle.shared.leave_queued();
        (!is_left).then(|| self.flush())
    }

    /// Returns the cumulative number of messages written in each lane.
    pub fn accepted(&self) -> Accepted {
        self.handle.shared.accepted()
    }

    /// Reports that the peer is still reading, which restarts the [stall timeout](crate::Options::write_stall_timeout).
    ///
    /// Behind a relay with large buffers, a slow socket can take nothing for minutes while the peer receives steadily.
    pub fn report_progress(&self) {
        self.handle.shared.reported.fetch_add(1, Ordering::Relaxed);
    }

    /// Sets the maximum size of subsequent frames.
    pub fn set_chunk_size(&self, chunk_size: ChunkSize) {
        self.handle.shared.lanes().set_chunk_size(chunk_size);
    }

    /// Sets the maximum size of subsequent frames, unless [`set_chunk_size`](Self::set_chunk_size) or
    /// [`Options::chunk_size`](crate::Options::chunk_size) has set one.
    pub fn suggest_chunk_size(&self, chunk_size: ChunkSize) {
        self.handle.shared.lanes().suggest_chunk_size(chunk_size);
    }

    /// Lets the peer switch to compression. The bytes that either direction saves are added to `saved`.
    #[cfg(feature = "deflate")]
    #[doc(hidden)]
    pub fn accept_compression(&self, saved: Arc<std::sync::atomic::AtomicI64>) {
        self.handle.shared.lanes().compression.accept_mark(saved);
    }

    /// Compresses from the next batch on, which includes what is queued already.
    #[cfg(feature = "deflate")]
    #[doc(hidden)]
    pub fn compress(&self) {
        self.handle.shared.lanes().compression.start_sending();
    }

    /// Closes the connection and rejects further messages. After [`Close::Flush`], reading
    /// continues until the peer closes, or for at most 1 s after the receiver is dropped.
    ///
    /// Does not block. An abort takes effect immediately; other closes are complete when
    /// [`WriterTask::run`](crate::WriterTask::run) returns. A repeated call can only escalate to a
    /// less graceful mode.
    pub fn close(&self, how: Close) {
        self.handle.shared.close(how);
    }
}

impl fmt::Debug for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sender")
            .field("accepted", &self.accepted())
            .finish_non_exhaustive()
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.shared.close(Close::Flush);
    }
}
