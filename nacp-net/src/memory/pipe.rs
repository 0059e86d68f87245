use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, Waker};

use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf, duplex};

/// The state shared by both ends of an in-memory connection.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    is_reset: AtomicBool,
    /// The reader's and the writer's waker of each end.
    wakers: Mutex<[Option<Waker>; 4]>,
}

/// One end of a connection in memory.
#[derive(Debug)]
pub(super) struct PipeEnd {
    stream: DuplexStream,
    pipe: Arc<Pipe>,
    /// 0 or 1.
    end: usize,
}

pub(super) fn pipe(capacity: usize) -> (PipeEnd, PipeEnd, Weak<Pipe>) {
    let pipe = Arc::new(Pipe::default());
    let weak = Arc::downgrade(&pipe);
    let (one, two) = duplex(capacity);
    let one = PipeEnd {
        stream: one,
        pipe: Arc::clone(&pipe),
        end: 0,
    };
    let two = PipeEnd {
        stream: two,
        pipe,
        end: 1,
    };
    (one, two, weak)
}

impl Pipe {
    pub(super) fn reset(&self) {
        self.is_reset.store(true, Ordering::SeqCst);
        let mut wakers = self.wakers.lock().unwrap_or_else(PoisonError::into_inner);
        let wakers = std::mem::take(&mut *wakers);
        wakers.into_iter().flatten().for_each(Waker::wake);
    }

    /// Returns whether the pipe was reset, and registers the task to be woken by a reset.
    fn is_reset(&self, slot: usize, cx: &Context<'_>) -> bool {
        let mut wakers = self.wakers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(slot) = wakers.get_mut(slot) {
            *slot = Some(cx.waker().clone());
        }
        drop(wakers);
        self.is_reset.load(Ordering::SeqCst)
    }
}

impl PipeEnd {
    fn is_reset(&self, writing: usize, cx: &Context<'_>) -> bool {
        self.pipe.is_reset(self.end * 2 + writing, cx)
    }
}

impl AsyncRead for PipeEnd {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.is_reset(0, cx) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for PipeEnd {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.is_reset(1, cx) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
