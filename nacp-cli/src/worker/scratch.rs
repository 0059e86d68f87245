//! The private directory through which a worker and one program exchange data.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tokio::fs;
use tokio::task::spawn_blocking;

use super::checkpoint::Checkpoint;
use crate::value::Json;

/// The program's standard input. Unlike a pipe, a file needs no reader.
pub(super) const ARGUMENT: &str = "argument.json";

/// A temporary directory, removed on drop.
#[derive(Debug)]
pub(super) struct Scratch(TempDir);

impl Scratch {
    pub(super) fn create() -> io::Result<Self> {
        let mut builder = tempfile::Builder::new();
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        builder.prefix("nacp-job-").tempdir().map(Self)
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn fifo(&self) -> PathBuf {
        self.path().join("fifo")
    }

    pub(super) fn checkpoint(&self) -> PathBuf {
        self.path().join("checkpoint.json")
    }

    pub(super) async fn write_argument(&self, argument: Json) -> io::Result<()> {
        let path = self.path().join(ARGUMENT);
        let write = move || {
            let mut file = BufWriter::new(File::create(path)?);
            serde_json::to_writer(&mut file, &argument)?;
            file.write_all(b"\n")?;
            file.flush()
        };
        spawn_blocking(write).await?
    }

    /// Replaces the file atomically, since the program may read it at any time.
    pub(super) async fn write_checkpoint(&self, checkpoint: &Checkpoint) -> io::Result<()> {
        let next = self.path().join("checkpoint.next");
        fs::write(&next, [checkpoint.json(), b"\n"].concat()).await?;
        // Windows cannot replace a file while a program reads it.
        #[cfg(windows)]
        for _ in 0..50 {
            if fs::rename(&next, self.checkpoint()).await.is_ok() {
                return Ok(());
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        fs::rename(next, self.checkpoint()).await
    }
}

#[cfg(test)]
#[cfg(windows)]
mod tests {
    use std::os::windows::fs::OpenOptionsExt;
    use std::time::Duration;

    use super::*;

    /// `FILE_SHARE_READ | FILE_SHARE_WRITE`, with which C and Python open a file.
    const SHARE_MODE: u32 = 3;

    #[tokio::test(start_paused = true)]
    async fn a_checkpoint_is_replaced_once_the_program_has_read_it() {
        let scratch = Scratch::create().unwrap();
        std::fs::write(scratch.checkpoint(), "1").unwrap();
        let reader = File::options()
            .read(true)
            .share_mode(SHARE_MODE)
            .open(scratch.checkpoint());
        tokio::spawn(async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            drop(reader.unwrap());
        });
        scratch
            .write_checkpoint(&Checkpoint::restore(None))
            .await
            .unwrap();
        assert_eq!(std::fs::read(scratch.checkpoint()).unwrap(), b"null\n");
    }
}
