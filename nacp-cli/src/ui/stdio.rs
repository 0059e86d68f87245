//! Standard input and output as bytes, without blocking the command's thread.

use std::io::{self, ErrorKind, Read as _, Write as _};

use bytes::Bytes;
use tokio::task::spawn_blocking;

use super::blocking::blocking;

/// The most that one read returns, and the size at which small items are written.
pub(crate) const CHUNK: usize = 64 << 10;

/// Returns the bytes that are available, or none at the end of the input.
pub(crate) async fn read() -> io::Result<Bytes> {
    spawn_blocking(|| {
        let (mut stdin, mut chunk) = (blocking(strict(io::stdin())?), vec![0; CHUNK]);
        let length = loop {
            match stdin.read(&mut chunk) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => break read?,
            }
        };
        // The window counts only an item's length, so a short one must not hold a whole chunk.
        chunk.truncate(length);
        Ok(chunk.into_boxed_slice().into())
    })
    .await?
}

pub(crate) async fn write(bytes: Vec<u8>) -> io::Result<()> {
    spawn_blocking(move || {
        let mut stdout = blocking(strict(io::stdout())?);
        stdout.write_all(&bytes)?;
        stdout.flush()
    })
    .await?
}

/// Bypasses the standard handles, which report `EBADF` as the end of the input or as a successful write.
#[cfg(unix)]
fn strict(stream: impl std::os::fd::AsFd) -> io::Result<std::fs::File> {
    stream.as_fd().try_clone_to_owned().map(Into::into)
}

/// Keeps the standard handles, which convert a console's text.
#[cfg(not(unix))]
const fn strict<T>(stream: T) -> io::Result<T> {
    Ok(stream)
}
