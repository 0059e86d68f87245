//! The FIFO through which a program reports progress and checkpoints.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nix::sys::stat::Mode;
use rustix::io::Errno;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::unix::pipe;
use tokio::sync::oneshot;
use tokio::time::{Instant, Sleep, sleep};

/// The time between reads that no event has prompted. macOS reports a write only when it is complete, so a program that writes
/// more than the FIFO's 8 KiB would wait forever. The short pause follows data.
const SHORT_PAUSE: Duration = Duration::from_millis(1);
const LONG_PAUSE: Duration = Duration::from_millis(100);

/// The reading end. It finds the end by reading, because kqueue on macOS does not report that the last writer has closed.
#[derive(Debug)]
pub(in crate::worker) struct Fifo {
    reader: pipe::Receiver,
    /// Lets the program close and reopen the FIFO any number of times.
    writer: Option<pipe::Sender>,
    closed: oneshot::Receiver<()>,
    next_read: Option<Pin<Box<Sleep>>>,
}

/// Creates a FIFO that ends when the second value has been dropped and no process has it open for writing.
pub(in crate::worker) fn fifo(path: &Path) -> io::Result<(Fifo, oneshot::Sender<()>)> {
    nix::unistd::mkfifo(path, Mode::S_IRUSR | Mode::S_IWUSR)?;
    let (options, (open, closed)) = (pipe::OpenOptions::new(), oneshot::channel());
    let fifo = Fifo {
        reader: options.open_receiver(path)?,
        writer: Some(options.open_sender(path)?),
        closed,
        next_read: (!cfg!(target_os = "linux")).then(|| Box::pin(sleep(LONG_PAUSE))),
    };
    Ok((fifo, open))
}

impl AsyncRead for Fifo {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.writer.is_some() && Pin::new(&mut self.closed).poll(cx).is_ready() {
            self.writer = None;
        }
        if self.writer.is_none() && read_now(&self.reader, buf)? {
            return Poll::Ready(Ok(()));
        }
        let Self {
            reader, next_read, ..
        } = &mut *self;
        match (Pin::new(&mut *reader).poll_read(cx, buf), next_read) {
            (Poll::Pending, Some(timer)) => loop {
                ready!(timer.as_mut().poll(cx));
                if read_now(reader, buf)? {
                    timer.as_mut().reset(Instant::now() + SHORT_PAUSE);
                    return Poll::Ready(Ok(()));
                }
                timer.as_mut().reset(Instant::now() + LONG_PAUSE);
            },
            (polled, _) => polled,
        }
    }
}

/// Reads whether or not tokio has seen an event. Returns `false` if the FIFO is empty but has not ended.
fn read_now(reader: &pipe::Receiver, buf: &mut ReadBuf<'_>) -> io::Result<bool> {
    match rustix::io::read(reader, buf.initialize_unfilled()) {
        Err(Errno::AGAIN) => Ok(false),
        count => {
            buf.advance(count?);
            Ok(true)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use futures_util::FutureExt;
    use nacp_test_support::deadline::within;
    use tokio::io::AsyncReadExt;

    use super::*;

    #[test]
    fn a_write_that_exceeds_the_fifo_completes_without_an_event_from_the_kernel() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("fifo");
        let runtime = || {
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
        };
        // The events go to a runtime that never polls for them.
        let idle = runtime().unwrap();
        let (mut fifo, _open) = idle.block_on(async { fifo(&path) }).unwrap();
        std::thread::spawn(|| fs::write(path, vec![7; 200_000]));
        let mut bytes = vec![0; 200_000];
        runtime().unwrap().block_on(async {
            fifo.next_read = Some(Box::pin(sleep(SHORT_PAUSE)));
            within("the write", fifo.read_exact(&mut bytes))
                .await
                .unwrap();
        });
        assert!(bytes.iter().all(|byte| *byte == 7));
    }

    #[tokio::test]
    async fn a_closed_fifo_yields_its_contents_and_ends_without_an_event_from_the_kernel() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("fifo");
        let (mut fifo, open) = fifo(&path).unwrap();
        let mut bytes = Vec::new();
        fs::write(&path, "first ").unwrap();
        assert!(fifo.read_to_end(&mut bytes).now_or_never().is_none());
        fs::write(&path, "last").unwrap();
        drop(open);
        fifo.read_to_end(&mut bytes)
            .now_or_never()
            .unwrap()
            .unwrap();
        assert_eq!(bytes, b"first last");
    }

    #[tokio::test]
    async fn a_process_that_outlives_the_program_can_finish_its_write() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("fifo");
        let (mut fifo, open) = fifo(&path).unwrap();
        let mut daemon = fs::File::create(&path).unwrap();
        let mut bytes = Vec::new();
        drop(open);
        assert!(fifo.read_to_end(&mut bytes).now_or_never().is_none());
        io::Write::write_all(&mut daemon, b"late").unwrap();
        drop(daemon);
        within("the end", fifo.read_to_end(&mut bytes))
            .await
            .unwrap();
        assert_eq!(bytes, b"late");
    }
}
