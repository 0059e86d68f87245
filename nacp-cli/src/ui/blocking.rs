//! Blocking reads and writes on standard streams that may be non-blocking.
//!
//! `O_NONBLOCK` is shared with every process that has the same pipe or terminal open. One of them, such as Node.js, may set it at any
//! time and rely on it, so it must not be cleared.

use std::io::{self, Write};

use anstream::stream::{AsLockedWrite, RawStream};
use anstream::{AutoStream, ColorChoice};

/// Returns a stream that waits instead of failing with `WouldBlock`.
#[cfg(unix)]
pub(crate) const fn blocking<T>(stream: T) -> unix::Blocking<T> {
    unix::Blocking(stream)
}

/// Returns the stream, which always blocks here.
#[cfg(not(unix))]
pub(crate) const fn blocking<T>(stream: T) -> T {
    stream
}

/// Writes and flushes text, whose colours are removed unless the stream is to have them.
pub(crate) fn write_styled(
    #[cfg(unix)] stream: impl RawStream + AsLockedWrite + std::os::fd::AsFd + 'static,
    #[cfg(not(unix))] stream: impl RawStream + AsLockedWrite,
    color: ColorChoice,
    text: &[u8],
) -> io::Result<()> {
    let color = resolve_color(&stream, color);
    #[cfg(unix)]
    let stream: Box<dyn Write> = Box::new(blocking(stream));
    let mut stream = AutoStream::new(stream, color);
    stream.write_all(text)?;
    stream.flush()
}

/// Replaces `Auto` with the choice for this stream.
pub(crate) fn resolve_color(stream: &impl RawStream, color: ColorChoice) -> ColorChoice {
    if color == ColorChoice::Auto {
        AutoStream::choice(stream)
    } else {
        color
    }
}

#[cfg(unix)]
mod unix {
    use std::io::{self, ErrorKind, Read, Write};
    use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd};
    use std::time::Duration;

    use mio::unix::SourceFd;
    use mio::{Events, Interest, Poll, Token};

    /// The pause between attempts if a stream cannot be polled, as with `/dev/tty` on macOS.
    const RETRY_INTERVAL: Duration = Duration::from_millis(5);

    #[derive(Debug)]
    pub(crate) struct Blocking<T>(pub(super) T);

    impl<T: AsFd> Blocking<T> {
        fn retry<R>(
            &mut self,
            interest: Interest,
            mut attempt: impl FnMut(&mut T) -> io::Result<R>,
        ) -> io::Result<R> {
            loop {
                match attempt(&mut self.0) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    result => return result,
                }
                if wait(self.0.as_fd(), interest).is_err() {
                    std::thread::sleep(RETRY_INTERVAL);
                }
            }
        }
    }

    impl<T: AsFd + Read> Read for Blocking<T> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.retry(Interest::READABLE, |stream| stream.read(buffer))
        }
    }

    impl<T: AsFd + Write> Write for Blocking<T> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.retry(Interest::WRITABLE, |stream| stream.write(bytes))
        }

        fn flush(&mut self) -> io::Result<()> {
            self.retry(Interest::WRITABLE, Write::flush)
        }
    }

    fn wait(stream: BorrowedFd<'_>, interest: Interest) -> io::Result<()> {
        let (mut poll, descriptor) = (Poll::new()?, stream.as_raw_fd());
        poll.registry()
            .register(&mut SourceFd(&descriptor), Token(0), interest)?;
        poll.poll(&mut Events::with_capacity(1), None)
    }
}
