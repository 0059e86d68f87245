//! Read-only verification of a file.
//!
//! redb verifies checksums only during crash recovery. Otherwise it trusts the file, and damage causes a panic or wrong data,
//! even before `check_integrity` can be called. This module therefore runs the first stage of recovery on a read-only view.

use std::io;

use redb::{Database, DatabaseError, StorageBackend};

use super::disk::Disk;
use super::error::Fault;
use super::header::{Commit, Header};

/// The progress that redb's recovery reports once all checksums have matched.
const VERIFIED: f64 = 0.6;

/// Returns the newest intact commit, unless a later one was acknowledged.
pub(super) fn latest_commit(disk: &Disk) -> Result<Commit, Fault> {
    let header = Header::read(disk)?;
    let (primary, secondary) = (header.primary(), header.secondary());
    // The bit that selects the primary has no checksum, so the ids decide.
    let candidates = if secondary.id() > primary.id() {
        // The primary's id may only be lower because it is damaged.
        if header.may_be_torn() || is_intact(disk, header.pinned(&primary))? {
            vec![secondary, primary]
        } else {
            Vec::new()
        }
    } else if header.may_be_torn() {
        vec![primary, secondary]
    } else {
        vec![primary]
    };
    for commit in candidates {
        if is_intact(disk, header.pinned(&commit))? {
            return Ok(commit);
        }
    }
    Err(Fault::Damaged("checksum mismatch".into()))
}

fn is_intact(disk: &Disk, header: Header) -> Result<bool, Fault> {
    let disk = disk.clone();
    let recovery = Database::builder()
        .set_cache_size(1 << 20)
        .set_repair_callback(|repair| {
            if repair.progress() >= VERIFIED {
                repair.abort();
            }
        })
        .create_with_backend(View { disk, header });
    let Err(error) = recovery else {
        return Err(io::Error::other("redb did not verify the file").into());
    };
    if matches!(error, DatabaseError::RepairAborted) {
        return Ok(true);
    }
    if let Fault::Io(error) = error.into()
        && error.kind() != io::ErrorKind::UnexpectedEof
    {
        return Err(Fault::Io(error));
    }
    Ok(false)
}

/// The file with a substitute header. Writes are discarded.
#[derive(Debug)]
struct View {
    disk: Disk,
    header: Header,
}

impl StorageBackend for View {
    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        match self.header.as_bytes().get(..len) {
            Some(header) if offset == 0 => Ok(header.to_vec()),
            _ => self.disk.read(offset, len),
        }
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync_data(&self, _: bool) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }
}
