//! Reads a program's output in bounded memory.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader, Take};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::client::dial::wait_until;
use crate::ui::running_time;

/// How long pipes are read after the program's processes have ended.
pub(super) const PIPE_TIMEOUT: Duration = Duration::from_millis(200);

/// How many reads may end after the deadline. On Windows a thread does each read, so a pending one does not show that the pipe is
/// empty. Two empty a full pipe.
const LATE_READS: u8 = if cfg!(windows) { 4 } else { 0 };

/// More than a pipe can hold when its writers have exited.
const MAX_PIPE_BYTES: u64 = 2 << 20;

/// An output stream. It ends at a deadline even if a daemon that has left the process group keeps it open.
#[derive(Debug)]
pub(super) struct Pipe<R> {
    reader: BufReader<Take<R>>,
    deadline: watch::Receiver<Option<Instant>>,
    late_reads: u8,
    is_after_return: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) bytes: Vec<u8>,
    pub(super) is_truncated: bool,
}

impl<R: AsyncRead + Unpin> Pipe<R> {
    pub(super) fn new(reader: R, deadline: &watch::Sender<Option<Instant>>) -> Self {
        Self {
            reader: BufReader::with_capacity(64 << 10, reader.take(u64::MAX)),
            deadline: deadline.subscribe(),
            late_reads: LATE_READS,
            is_after_return: false,
        }
    }

    /// Returns the unconsumed bytes, which are empty at the end.
    async fn fill(&mut self) -> io::Result<&[u8]> {
        if self.reader.buffer().is_empty() {
            let source = self.reader.get_mut();
            if self.deadline.borrow().is_some() {
                source.set_limit(source.limit().min(MAX_PIPE_BYTES));
            }
            let expired = async {
                let set = self
                    .deadline
                    .wait_for(Option::is_some)
                    .await
                    .map(|deadline| *deadline);
                wait_until(set.ok().flatten()).await;
            };
            tokio::select! {
                biased;
                filled = self.reader.fill_buf() => filled.map(drop)?,
                () = expired => self.fill_late().await?,
            }
        }
        Ok(self.reader.buffer())
    }

    async fn fill_late(&mut self) -> io::Result<()> {
        if self.late_reads > 0 {
            self.late_reads -= 1;
            running_time::timeout(PIPE_TIMEOUT, self.reader.fill_buf())
                .await
                .transpose()?;
        }
        Ok(())
    }

    /// Returns the next bytes, or `None` at the end.
    pub(super) async fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        // An endless stream must not delay signals and other jobs.
        tokio::task::yield_now().await;
        let chunk = self.fill().await?.to_vec();
        self.reader.consume(chunk.len());
        Ok(Some(chunk).filter(|chunk| !chunk.is_empty()))
    }

    /// Returns everything, or stops as soon as it has more than `limit` bytes.
    pub(super) async fn read_to_end(mut self, limit: usize) -> io::Result<Vec<u8>> {
        let mut all = Vec::new();
        while all.len() <= limit
            && let Some(chunk) = self.read().await?
        {
            all.extend(chunk);
        }
        Ok(all)
    }

    /// Returns the first `limit` bytes of the next line. Lines end with LF, CRLF or CR.
    pub(super) async fn read_line(&mut self, limit: usize) -> io::Result<Option<Line>> {
        // A full buffer can hold thousands of lines, which would delay signals and other jobs.
        tokio::task::coop::consume_budget().await;
        if std::mem::take(&mut self.is_after_return) && self.fill().await?.starts_with(b"\n") {
            self.reader.consume(1);
        }
        let mut line = Line::default();
        while let chunk @ [_, ..] = self.fill().await? {
            let length = chunk
                .iter()
                .take_while(|byte| !matches!(byte, b'\n' | b'\r'))
                .count();
            let kept = length.min(limit - line.bytes.len());
            line.bytes.extend_from_slice(&chunk[..kept]);
            line.is_truncated |= kept < length;
            if let Some(&end) = chunk.get(length) {
                self.is_after_return = end == b'\r';
                self.reader.consume(length + 1);
                return Ok(Some(line));
            }
            self.reader.consume(length);
        }
        Ok(Some(line).filter(|line| !line.bytes.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn lines_do_not_depend_on_how_the_bytes_arrive() {
        let (text, deadline) = (b"a\r\n\nb\rlonger\nend", watch::Sender::new(None));
        for split in 0..text.len() {
            let mut pipe = Pipe::new(text[..split].chain(&text[split..]), &deadline);
            for (bytes, is_truncated) in [
                ("a", false),
                ("", false),
                ("b", false),
                ("lon", true),
                ("end", false),
            ] {
                assert_eq!(
                    pipe.read_line(3).await.unwrap(),
                    Some(Line {
                        bytes: bytes.into(),
                        is_truncated
                    })
                );
            }
            assert_eq!(pipe.read_line(3).await.unwrap(), None);
        }
    }

    #[tokio::test]
    async fn the_deadline_ends_an_open_pipe_without_losing_its_contents() {
        let (reader, mut writer) = tokio::io::duplex(8);
        writer.write_all(b"abc").await.unwrap();
        let deadline = watch::Sender::new(Some(Instant::now()));
        assert_eq!(
            Pipe::new(reader, &deadline).read_to_end(3).await.unwrap(),
            b"abc"
        );
    }

    #[cfg(windows)]
    #[tokio::test(start_paused = true)]
    async fn a_read_that_is_in_progress_at_the_deadline_is_not_lost() {
        let (reader, mut writer) = tokio::io::duplex(8);
        let deadline = watch::Sender::new(Some(Instant::now()));
        tokio::spawn(async move {
            tokio::time::sleep(PIPE_TIMEOUT / 2).await;
            writer.write_all(b"abc").await.unwrap();
        });
        let read = Pipe::new(reader, &deadline).read_to_end(3).await;
        assert_eq!(read.unwrap(), b"abc");
    }

    #[tokio::test]
    async fn the_deadline_ends_an_endless_stream() {
        let deadline = watch::Sender::new(Some(Instant::now()));
        let mut pipe = Pipe::new(tokio::io::repeat(b'x'), &deadline);
        assert_eq!(pipe.read_line(1).await.unwrap().unwrap().bytes, b"x");
        assert_eq!(pipe.read_line(1).await.unwrap(), None);
    }
}
