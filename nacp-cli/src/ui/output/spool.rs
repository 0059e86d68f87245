//! Writes a service's output on threads of its own, so that a reader that stalls or leaves cannot affect the service.

use std::collections::VecDeque;
use std::io;
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anstream::ColorChoice;
use bytes::Bytes;

use super::Tone;
use crate::ui::blocking::write_styled;
use crate::ui::running_time::{STEP, steps};

/// The bytes that wait for each stream. Beyond that, lines are dropped until half of them have been written.
const CAPACITY: usize = 1 << 20;

/// How long a line waits for earlier lines of the other stream, which may go to the same terminal.
const ORDER_TIMEOUT: Duration = Duration::from_millis(500);

/// How long the exit waits for the readers.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static SPOOL: OnceLock<Spool> = OnceLock::new();

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    Stdout,
    Stderr,
}

#[derive(Debug, Default)]
pub(super) struct Spool {
    queues: Mutex<Queues>,
    changed: Condvar,
}

impl Spool {
    /// Returns the process's spool, if it has been started.
    pub(super) fn get() -> Option<&'static Self> {
        SPOOL.get()
    }

    /// Starts the process's spool. Call it once.
    pub(super) fn start(color: ColorChoice) -> io::Result<&'static Self> {
        let spool = SPOOL.get_or_init(Self::default);
        for stream in [Stream::Stderr, Stream::Stdout] {
            let writer = thread::Builder::new().name(stream.name().to_owned());
            writer.spawn(move || spool.write(stream, color))?;
        }
        Ok(spool)
    }

    /// Queues or drops whole lines. Never waits for the reader.
    pub(super) fn push(&self, stream: Stream, text: impl Into<Bytes>) {
        self.lock().push(stream, text.into());
        self.changed.notify_all();
    }

    /// Waits until everything has been written, for at most [`FLUSH_TIMEOUT`].
    ///
    /// # Errors
    ///
    /// The error of the last write to standard output.
    pub(super) fn flush(&self) -> io::Result<()> {
        let is_pending = |queues: &mut Queues| queues.stdout.bytes + queues.stderr.bytes > 0;
        let mut queues = self.lock();
        // In steps, so that a stall of this process does not discard the last lines.
        for _ in 0..steps(FLUSH_TIMEOUT) {
            let waited = self.changed.wait_timeout_while(queues, STEP, is_pending);
            queues = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        queues.stdout.error.take().map_or(Ok(()), Err)
    }

    fn write(&self, stream: Stream, color: ColorChoice) {
        loop {
            let text = self.next(stream);
            let written = match stream {
                Stream::Stdout => write_styled(io::stdout().lock(), color, &text),
                Stream::Stderr => write_styled(io::stderr().lock(), color, &text),
            };
            self.lock().pop(stream, written);
            self.changed.notify_all();
        }
    }

    /// Waits for the stream's next text, which stays queued while it is being written.
    fn next(&self, stream: Stream) -> Bytes {
        let mut queues = self.lock();
        loop {
            queues = match queues.front(stream) {
                Some((text, Duration::ZERO)) => return text,
                Some((_, delay)) => {
                    let (start, step) = (Instant::now(), delay.min(STEP));
                    let waited = self.changed.wait_timeout(queues, step);
                    let (mut queues, _) = waited.unwrap_or_else(PoisonError::into_inner);
                    queues.waited += start.elapsed().min(step);
                    queues
                }
                None => {
                    let waited = self.changed.wait(queues);
                    waited.unwrap_or_else(PoisonError::into_inner)
                }
            };
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queues> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Stream {
    const fn name(self) -> &'static str {
        match self {
            Self::Stdout => "standard output",
            Self::Stderr => "standard error",
        }
    }
}

#[derive(Debug, Default)]
struct Queues {
    stdout: Queue,
    stderr: Queue,
    /// The number of the latest entry in either queue.
    sequence: u64,
    /// How long the streams have waited for each other, without stalls of this process. The clock of [`ORDER_TIMEOUT`].
    waited: Duration,
}

#[derive(Debug, Default)]
struct Queue {
    entries: VecDeque<Entry>,
    bytes: usize,
    is_full: bool,
    /// The lines that were dropped and have not been reported.
    dropped: usize,
    /// The error of the last write.
    error: Option<io::Error>,
}

#[derive(Debug)]
struct Entry {
    text: Bytes,
    sequence: u64,
    /// The value of [`Queues::waited`].
    queued_at: Duration,
}

impl Queues {
    const fn of(&mut self, stream: Stream) -> &mut Queue {
        match stream {
            Stream::Stdout => &mut self.stdout,
            Stream::Stderr => &mut self.stderr,
        }
    }

    fn push(&mut self, stream: Stream, text: Bytes) {
        self.sequence += 1;
        let (sequence, queued_at) = (self.sequence, self.waited);
        let queue = self.of(stream);
        if queue.is_full {
            queue.dropped += count_lines(&text);
            return;
        }
        queue.bytes += text.len();
        queue.is_full = queue.bytes >= CAPACITY;
        queue.entries.push_back(Entry {
            text,
            sequence,
            queued_at,
        });
    }

    /// Returns the stream's next text, and how long it should still wait for the other stream.
    fn front(&self, stream: Stream) -> Option<(Bytes, Duration)> {
        let (own, other) = match stream {
            Stream::Stdout => (&self.stdout, &self.stderr),
            Stream::Stderr => (&self.stderr, &self.stdout),
        };
        let entry = own.entries.front()?;
        let earlier = other.entries.front();
        let earlier = earlier.filter(|earlier| earlier.sequence < entry.sequence);
        let delay =
            earlier.map(|earlier| ORDER_TIMEOUT.saturating_sub(self.waited - earlier.queued_at));
        Some((entry.text.clone(), delay.unwrap_or_default()))
    }

    /// Removes the stream's next text, and reports losses once the stream has room again.
    fn pop(&mut self, stream: Stream, written: io::Result<()>) {
        let queue = self.of(stream);
        let Some(Entry { text, .. }) = queue.entries.pop_front() else {
            return;
        };
        queue.bytes -= text.len();
        queue.is_full &= queue.bytes > CAPACITY / 2;
        let has_failed_before = queue.error.is_some();
        queue.error = written.err();
        let warning = match &queue.error {
            Some(error) => {
                queue.dropped += count_lines(&text);
                (stream == Stream::Stdout && !has_failed_before)
                    .then(|| format!("cannot write the output: {error}; continuing without it"))
            }
            None if queue.dropped > 0 && !queue.is_full => Some(format!(
                "{} was not writable; lines dropped: {}",
                stream.name(),
                std::mem::take(&mut queue.dropped)
            )),
            None => None,
        };
        if let Some(warning) = warning {
            let word = Tone::Doubtful.paint("warning:");
            self.push(Stream::Stderr, format!("{word} {warning}\n").into());
        }
    }
}

fn count_lines(text: &[u8]) -> usize {
    text.iter().filter(|byte| **byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes everything that is queued for a stream.
    fn drain(queues: &mut Queues, stream: Stream) -> Vec<String> {
        let next = || {
            let (text, _) = queues.front(stream)?;
            queues.pop(stream, Ok(()));
            let text = String::from_utf8_lossy(&text);
            Some(anstream::adapter::strip_str(&text).to_string())
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn a_full_queue_drops_lines_and_reports_their_number_where_they_are_missing() {
        let mut queues = Queues::default();
        let line = format!("{}\n", "x".repeat(1023));
        for _ in 0..1024 + 7 {
            queues.push(Stream::Stderr, line.clone().into());
        }
        assert_eq!(queues.stderr.bytes, CAPACITY);
        queues.pop(Stream::Stderr, Ok(()));
        queues.push(Stream::Stderr, "two\nlines\n".into());
        let mut expected = vec![line; 1023];
        expected.push("warning: standard error was not writable; lines dropped: 9\n".to_owned());
        assert_eq!(drain(&mut queues, Stream::Stderr), expected);
    }

    #[test]
    fn failed_writes_are_reported_once_and_counted_when_the_stream_recovers() {
        let mut queues = Queues::default();
        for result in [Err("disk full"), Err("disk full"), Ok(())] {
            queues.push(Stream::Stdout, "line\n".into());
            queues.pop(Stream::Stdout, result.map_err(io::Error::other));
        }
        assert_eq!(
            drain(&mut queues, Stream::Stderr),
            [
                "warning: cannot write the output: disk full; continuing without it\n",
                "warning: standard output was not writable; lines dropped: 2\n"
            ]
        );
    }
}
