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
        fs::rename(next, self.checkpoint()).await
    }
}
