//! Joins the byte stream of a connection to the HTTP bodies that carry it.

use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::mem;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;

/// Passes received bytes to a [`Pipe`], which reaches its end when every clone is dropped.
pub(super) type Inlet = mpsc::Sender<io::Result<Bytes>>;

/// The connection's end. Like a socket, it accepts bytes into a bounded buffer.
pub(super) struct Pipe {
    received: mpsc::Receiver<io::Result<Bytes>>,
    unread: Bytes,
    unsent: Shared,
}

/// Takes what a [`Pipe`] has accepted. Dropping it fails further writes, and completes a shutdown.
pub(super) struct Outlet(Shared);

#[derive(Clone, Default)]
struct Shared(Arc<Mutex<Unsent>>);

#[derive(Default)]
struct Unsent {
    bytes: BytesMut,
    limit: usize,
    is_shut_down: bool,
    is_broken: bool,
    writer: Option<Waker>,
    taker: Option<Waker>,
}

/// Returns a pipe that holds at most `limit` unsent bytes.
pub(super) fn pipe(limit: usize) -> (Pipe, Inlet, Outlet) {
    let ((inlet, received), unsent) = (mpsc::channel(1), Shared::default());
    unsent.lock().limit = limit;
    let pipe = Pipe {
        received,
        unread: Bytes::new(),
        unsent: unsent.clone(),
    };
    (pipe, inlet, Outlet(unsent))
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Unsent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Outlet {
    /// Waits for bytes, and removes as many as `count` chooses. Returns `None` at the end of the stream. Cancel safe.
    pub(super) async fn take(&self, mut count: impl FnMut(&[u8]) -> usize) -> Option<Bytes> {
        poll_fn(|cx| {
            let mut unsent = self.0.lock();
            if unsent.bytes.is_empty() {
                if unsent.is_shut_down {
                    return Poll::Ready(None);
                }
                unsent.taker = Some(cx.waker().clone());
                return Poll::Pending;
            }
            let count = count(&unsent.bytes);
            // An idle connection keeps no buffer.
            let taken = match count < unsent.bytes.len() {
                true => unsent.bytes.split_to(count),
                false => mem::take(&mut unsent.bytes),
            };
            wake_writer(unsent);
            Poll::Ready(Some(taken.freeze()))
        })
        .await
    }

    #[cfg(feature = "streamable-http")]
    pub(super) fn set_limit(&self, limit: usize) {
        let mut unsent = self.0.lock();
        unsent.limit = limit;
        wake_writer(unsent);
    }
}

impl Drop for Outlet {
    fn drop(&mut self) {
        let mut unsent = self.0.lock();
        unsent.is_broken = true;
        wake_writer(unsent);
    }
}

fn wake_writer(mut unsent: MutexGuard<'_, Unsent>) {
    let waker = unsent.writer.take();
    drop(unsent);
    waker.into_iter().for_each(Waker::wake);
}

fn wake_taker(mut unsent: MutexGuard<'_, Unsent>) {
    let waker = unsent.taker.take();
    drop(unsent);
    waker.into_iter().for_each(Waker::wake);
}

impl AsyncRead for Pipe {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            match ready!(self.received.poll_recv(cx)) {
                Some(bytes) => self.unread = bytes?,
                None => return Poll::Ready(Ok(())),
            }
        }
        let count = self.unread.len().min(out.remaining());
        out.put_slice(&self.unread.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut unsent = self.unsent.lock();
        if unsent.is_broken || unsent.is_shut_down {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        let before = unsent.bytes.len();
        if before >= unsent.limit {
            unsent.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        for slice in slices {
            let count = slice.len().min(unsent.limit - unsent.bytes.len());
            unsent.bytes.extend_from_slice(&slice[..count]);
        }
        let written = unsent.bytes.len() - before;
        wake_taker(unsent);
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut unsent = self.unsent.lock();
        match (unsent.is_broken, unsent.bytes.is_empty()) {
            (true, true) => return Poll::Ready(Ok(())),
            (true, false) => return Poll::Ready(Err(ErrorKind::BrokenPipe.into())),
            (false, _) => {}
        }
        (unsent.is_shut_down, unsent.writer) = (true, Some(cx.waker().clone()));
        wake_taker(unsent);
        Poll::Pending
    }
}

impl Drop for Pipe {
    /// Aborts the stream: what is unsent must not arrive after a later connection has replayed it.
    fn drop(&mut self) {
        let mut unsent = self.unsent.lock();
        (unsent.is_shut_down, unsent.bytes) = (true, BytesMut::new());
        wake_taker(unsent);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn a_writer_waits_for_room_and_its_shutdown_for_the_outlet() {
        let (mut pipe, _inlet, outlet) = pipe(4);
        assert_eq!(pipe.write(b"abcdef").await.unwrap(), 4);
        assert!(pipe.write(b"ef").now_or_never().is_none());
        assert_eq!(outlet.take(|_| 1).await.unwrap(), "a");
        assert_eq!(pipe.write(b"ef").await.unwrap(), 1);
        assert!(pipe.shutdown().now_or_never().is_none());
        assert_eq!(outlet.take(<[u8]>::len).await.unwrap(), "bcde");
        assert_eq!(outlet.take(<[u8]>::len).await, None);
        drop(outlet);
        pipe.shutdown().await.unwrap();
    }

    #[tokio::test]
    async fn a_dropped_pipe_sends_nothing_more() {
        let (mut pipe, inlet, outlet) = pipe(4);
        pipe.write_all(b"a").await.unwrap();
        drop(pipe);
        assert_eq!(outlet.take(<[u8]>::len).await, None);
        assert!(inlet.is_closed());
    }

    #[tokio::test]
    async fn what_was_received_precedes_the_end() {
        let (mut pipe, inlet, outlet) = pipe(4);
        inlet.send(Ok("ab".into())).await.unwrap();
        drop((inlet, outlet));
        let error = pipe.write(b"a").await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::BrokenPipe);
        let mut text = String::new();
        pipe.read_to_string(&mut text).await.unwrap();
        assert_eq!(text, "ab");
    }
}
