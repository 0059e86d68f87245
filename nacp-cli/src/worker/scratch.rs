//! The private directory through which a worker and one program exchange data.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;
use tokio::fs;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::checkpoint::Checkpoint;
use crate::value::Json;

/// The program's standard input. Unlike a pipe, a file needs no reader.
pub(super) const ARGUMENT: &str = "argument.json";

/// Together, how long a reader may keep the checkpoint from being replaced.
const RENAME_RETRIES: u32 = 50;
const RENAME_PAUSE: Duration = Duration::from_millis(20);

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
        for _ in 0..RENAME_RETRIES {
            match fs::rename(&next, self.checkpoint()).await {
                Err(error) if is_in_use(&error) => sleep(RENAME_PAUSE).await,
                result => return result,
            }
        }
        fs::rename(next, self.checkpoint()).await
    }
}

/// Windows cannot replace a file while a program or a virus scanner reads it.
fn is_in_use(error: &io::Error) -> bool {
    const ACCESS_DENIED: i32 = 5;
    const SHARING_VIOLATION: i32 = 32;
    cfg!(windows)
        && matches!(
            error.raw_os_error(),
            Some(ACCESS_DENIED | SHARING_VIOLATION)
        )
}

#[cfg(test)]
#[cfg(windows)]
mod tests {
    use std::os::windows::fs::OpenOptionsExt;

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
            sleep(Duration::from_millis(100)).await;
            drop(reader.unwrap());
        });
        scratch
            .write_checkpoint(&Checkpoint::restore(None))
            .await
            .unwrap();
        assert_eq!(std::fs::read(scratch.checkpoint()).unwrap(), b"null\n");
    }
}
