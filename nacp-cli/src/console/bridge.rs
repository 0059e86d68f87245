//! Copies bytes between a page and the app, and notices an address that never answers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use nacp::connection::Stages;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader, copy, split,
};

/// An attempt at one address. It has failed if it is dropped before the app has sent anything.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) stages: Stages,
    /// How many attempts have failed before it.
    pub(super) number: usize,
    failures: Arc<AtomicUsize>,
    is_answered: bool,
}

impl Attempt {
    pub(super) fn new(failures: &Arc<AtomicUsize>) -> Self {
        Self {
            stages: Stages::default().for_attempt(),
            number: failures.load(Relaxed),
            failures: Arc::clone(failures),
            is_answered: false,
        }
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if !self.is_answered {
            self.stages.failed();
            // Pages that fail at the same address count once.
            self.failures.fetch_max(self.number + 1, Relaxed);
        }
    }
}

/// Ends as soon as either side does, because a frozen app would never close its own.
pub(super) async fn bridge(
    page: impl AsyncRead + AsyncWrite,
    app: impl AsyncRead + AsyncWrite,
    mut attempt: Attempt,
) {
    let (mut from_page, mut to_page) = split(page);
    let (from_app, mut to_app) = split(app);
    let mut from_app = BufReader::new(from_app);
    let outbound = async {
        copy(&mut from_page, &mut to_app).await?;
        to_app.shutdown().await
    };
    let inbound = async {
        attempt.is_answered = !from_app.fill_buf().await?.is_empty();
        copy(&mut from_app, &mut to_page).await?;
        to_page.shutdown().await
    };
    tokio::select! {
        _ = outbound => {}
        _ = inbound => {}
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{duplex, empty, join, sink};

    use super::*;

    #[tokio::test]
    async fn an_address_is_left_only_if_its_app_has_not_answered() {
        let failures = Arc::default();
        let (mut silent, _other_end) = duplex(8);
        bridge(
            &mut silent,
            join(&b"ack"[..], sink()),
            Attempt::new(&failures),
        )
        .await;
        assert_eq!(failures.load(Relaxed), 0);
        for attempt in [Attempt::new(&failures), Attempt::new(&failures)] {
            bridge(empty(), &mut silent, attempt).await;
            assert_eq!(failures.load(Relaxed), 1);
        }
    }
}
