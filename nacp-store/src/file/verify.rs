//! Read-only verification of a file.
//!
//! redb verifies checksums only during crash recovery. Otherwise it trusts the file, and damage causes a panic or wrong data,
//! even before `check_integrity` can be called. This module therefore runs the first stage of recovery on a read-only view.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use redb::{Database, DatabaseError, StorageBackend};

use super::disk::Disk;
use super::error::Fault;
use super::header::{Commit, Header};
use super::space::UsedPages;
use super::tables::check_tables;

/// The progress that redb's recovery reports once all checksums have matched.
const VERIFIED: f64 = 0.6;

/// Returns the newest intact commit, unless a later one was acknowledged or the file is another program's.
pub(super) fn latest_commit(disk: &Disk) -> Result<(Commit, UsedPages), Fault> {
    let header = Header::read(disk)?;
    let (primary, secondary) = (header.primary(), header.secondary());
    // The bit that selects the primary has no checksum, so the ids decide.
    let candidates = if secondary.id() > primary.id() {
        // The primary's id may only be lower because it is damaged.
        if header.may_be_torn() || verify(disk, header.pinned(&primary))?.is_some() {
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
        if let Some(used) = verify(disk, header.pinned(&commit))? {
            check_tables(disk, &commit)?;
            return Ok((commit, used));
        }
    }
    Err(Fault::Damaged("checksum mismatch".into()))
}

/// Returns the pages of the header's commit if it is intact. Verification reads all of them and no others.
fn verify(disk: &Disk, header: Header) -> Result<Option<UsedPages>, Fault> {
    let used = Arc::<Mutex<UsedPages>>::default();
    let view = View {
        disk: disk.clone(),
        header,
        used: used.clone(),
    };
    let recovery = Database::builder()
        .set_cache_size(1 << 20)
        .set_repair_callback(|repair| {
            if repair.progress() >= VERIFIED {
                repair.abort();
            }
        })
        .create_with_backend(view);
    let Err(error) = recovery else {
        return Err(io::Error::other("redb did not verify the file").into());
    };
    if matches!(error, DatabaseError::RepairAborted) {
        let mut used = used.lock().unwrap_or_else(PoisonError::into_inner);
        return Ok(Some(std::mem::take(&mut used)));
    }
    if let Fault::Io(error) = error.into()
        && error.kind() != io::ErrorKind::UnexpectedEof
    {
        return Err(Fault::Io(error));
    }
    Ok(None)
}

/// The file with a substitute header. Writes are discarded.
#[derive(Debug)]
struct View {
    disk: Disk,
    header: Header,
    used: Arc<Mutex<UsedPages>>,
}

impl StorageBackend for View {
    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        match self.header.as_bytes().get(..len) {
            Some(header) if offset == 0 => Ok(header.to_vec()),
            _ => self.disk.read(offset, len).inspect(|_| {
                let mut used = self.used.lock().unwrap_or_else(PoisonError::into_inner);
                used.insert(offset..offset + len as u64);
            }),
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
