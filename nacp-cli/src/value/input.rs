//! Reads text of bounded size, in any encoding that [`nacp::net::text`] accepts.

use std::fs::{File, Metadata};
use std::io::{self, BufRead, Read};

use nacp::net::text;
use tokio::sync::mpsc;

use crate::ui::blocking::blocking;

/// The size limit of one argument or line.
pub(crate) const MAX_BYTES: u64 = 256 << 20;

/// Reads `source` to its end, and fails instead of truncating it at `limit` bytes.
pub(crate) fn read_text(source: impl Read, limit: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    source.take(limit + 1).read_to_end(&mut bytes)?;
    text::decode(within(bytes, limit)?)
}

/// Returns an unbuffered handle of standard input.
pub(crate) fn stdin_file() -> io::Result<File> {
    #[cfg(unix)]
    let handle = std::os::fd::AsFd::as_fd(&io::stdin()).try_clone_to_owned();
    #[cfg(windows)]
    let handle = std::os::windows::io::AsHandle::as_handle(&io::stdin()).try_clone_to_owned();
    handle.map(File::from)
}

/// Returns the size of standard input in bytes if it is a regular file, and otherwise 0.
pub(crate) fn stdin_file_len() -> u64 {
    let metadata = stdin_file().and_then(|file| file.metadata());
    metadata
        .ok()
        .filter(Metadata::is_file)
        .map_or(0, |file| file.len())
}

/// Returns the lines of standard input as they arrive.
pub(crate) fn stdin_lines() -> mpsc::Receiver<io::Result<String>> {
    let (sender, lines) = mpsc::channel(1);
    // A read from standard input cannot be cancelled, so it gets a detached thread.
    std::thread::spawn(move || {
        let mut stdin = text::Reader::new(blocking(io::stdin()));
        while let Some(line) = read_line(&mut stdin).transpose() {
            let is_last = line.is_err();
            if sender.blocking_send(line).is_err() || is_last {
                return;
            }
        }
    });
    lines
}

fn read_line(source: impl BufRead) -> io::Result<Option<String>> {
    let mut bytes = Vec::new();
    source.take(MAX_BYTES + 1).read_until(b'\n', &mut bytes)?;
    let line = String::from_utf8(within(bytes, MAX_BYTES)?).map_err(io::Error::other)?;
    Ok(Some(line).filter(|line| !line.is_empty()))
}

fn within(bytes: Vec<u8>, limit: u64) -> io::Result<Vec<u8>> {
    if bytes.len() as u64 <= limit {
        return Ok(bytes);
    }
    let message = match limit >> 20 {
        0 => format!("it exceeds the limit of {limit} bytes"),
        mib => format!("it exceeds the limit of {mib} MiB"),
    };
    Err(io::Error::new(io::ErrorKind::FileTooLarge, message))
}
