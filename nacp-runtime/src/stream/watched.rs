//! The server's end of a watch.

use std::future::poll_fn;
use std::time::Duration;

use nacp_proto::Payload;
use serde::Serialize;
use tokio::sync::watch;

use crate::clock::{now, sleep_until};
use crate::error::stream::StreamError;
use crate::handler::invocation::Invocation;

/// A `main` that returns or panics may drop its sender just before its app. Its clients must not take that for the value's end.
const CLOSE_DELAY: Duration = Duration::from_secs(1);

impl Invocation {
    /// Sends the current value, and then the newest after each change, until 1 s after the channel is closed. Call it in place of
    /// [`streams`](Self::streams), in the handler of a [watch](nacp_jobs::Streaming::Watch). Cancelling it sends no partial value.
    ///
    /// # Errors
    ///
    /// Fails if a value cannot be encoded or is too large, or the stream has ended.
    #[doc(hidden)]
    pub async fn serve_watch<T: Serialize>(
        &self,
        mut values: watch::Receiver<T>,
    ) -> Result<(), StreamError> {
        let mut output = self.streams().ok_or(StreamError::Closed)?.0;
        self.run.set_delivering();
        loop {
            // The value is read only once there is room, so those before it are skipped.
            poll_fn(|cx| output.poll_ready(cx))
                .await
                .map_err(StreamError::of)?;
            let value = Payload::new(&*values.borrow_and_update());
            output
                .write(
                    &self
                        .driver()
                        .encodings
                        .share(value.map_err(StreamError::Encode)?),
                )
                .map_err(StreamError::of)?;
            if values.changed().await.is_err() {
                Box::pin(sleep_until(Some(now() + CLOSE_DELAY))).await;
                return Ok(());
            }
        }
    }
}
