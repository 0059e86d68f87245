//! The floor: bare payloads appended to a file, with one write and one `fdatasync` for each batch.

use std::{fs::File, io::Write, path::Path};

use anyhow::Result;

use super::{Outbox, PAYLOAD};

pub struct Log(File);

impl Outbox for Log {
    async fn create(folder: &Path) -> Result<Self> {
        Ok(Log(File::create(folder.join("log"))?))
    }

    async fn send(&mut self, batches: u64, size: u64) -> Result<()> {
        let batch = PAYLOAD.repeat(size as usize);
        for _ in 0..batches {
            self.0.write_all(&batch)?;
            self.0.sync_data()?;
        }
        Ok(())
    }

    /// The floor does not record removals.
    async fn empty(&mut self) -> Result<()> {
        Ok(())
    }
}
