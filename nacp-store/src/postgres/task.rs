use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::AbortHandle;
use tokio_postgres::{AsyncMessage, Connection};

use super::error::Fault;

/// Drives a connection, and closes it when dropped.
pub(super) struct Task {
    handle: AbortHandle,
    is_unreplicated: Arc<AtomicBool>,
}

impl Task {
    pub(super) fn spawn<S, T>(mut connection: Connection<S, T>) -> Self
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let is_unreplicated = Arc::<AtomicBool>::default();
        let flag = is_unreplicated.clone();
        let task = tokio::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|context| connection.poll_message(context)).await
            {
                if let AsyncMessage::Notice(notice) = message {
                    // The warning has no code of its own, and its text is translated.
                    if notice.routine() == Some("SyncRepWaitForLSN") {
                        flag.store(true, Ordering::Release);
                    }
                    tracing::info!(notice = notice.message(), "PostgreSQL sent a notice");
                }
            }
        });
        Self {
            handle: task.abort_handle(),
            is_unreplicated,
        }
    }

    /// Fails if a commit was cancelled while it waited for a synchronous replica. The server then sends a warning and reports
    /// success, although a failover would lose the transaction.
    pub(super) fn check_replicated(&self) -> Result<(), Fault> {
        if self.is_unreplicated.load(Ordering::Acquire) {
            return Err(Fault::Unreplicated);
        }
        Ok(())
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        // It would otherwise wait for outstanding responses, which may never come.
        self.handle.abort();
    }
}
