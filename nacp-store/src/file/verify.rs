//! Read-only verification of a file.
//!
//! redb verifies checksums only during crash recovery. Otherwise it trusts the file, and damage causes a panic or wrong data,
//! even before `check_integrity` can be called. This module therefore runs the first stage of recovery on a read-only view.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};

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

/// Opens a file that was not closed, if its primary commit is the [latest](latest_commit). Otherwise it changes nothing.
///
/// redb must recover such a file, and would verify it a second time. So here its recovery continues on the real file, once the
/// checksums have matched and `adopt` has succeeded.
pub(super) fn recover_primary(
    disk: &Disk,
    mut builder: redb::Builder,
    adopt: impl Fn(&Commit, &UsedPages) -> Result<(), Fault> + 'static,
) -> Result<Option<(Database, UsedPages)>, Fault> {
    let header = Header::read(disk)?;
    let commit = header.primary();
    if !header.needs_recovery() || commit.format() != 3 || header.secondary().id() > commit.id() {
        return Ok(None);
    }
    let view = View::new(disk, header.pinned(&commit));
    let (backend, (report, adoption)) = (view.clone(), mpsc::channel());
    builder.set_repair_callback(move |repair| {
        if repair.progress() >= VERIFIED && view.real().is_none() {
            let used = std::mem::take(&mut *view.used());
            let result = check_tables(&view.disk, &commit).and_then(|()| adopt(&commit, &used));
            match result {
                Ok(()) => view.is_real.store(true, Ordering::Release),
                Err(_) => repair.abort(),
            }
            let _ = report.send(result.map(|()| used));
        }
    });
    let recovery = builder.create_with_backend(backend);
    match adoption.try_recv().ok().transpose()? {
        Some(used) => Ok(Some((recovery?, used))),
        None => recovery.err().map_or(Ok(None), unless_io),
    }
}

/// Returns the pages of the header's commit if it is intact. Verification reads all of them and no others.
fn verify(disk: &Disk, header: Header) -> Result<Option<UsedPages>, Fault> {
    let view = View::new(disk, header);
    let recovery = Database::builder()
        .set_cache_size(1 << 20)
        .set_repair_callback(|repair| {
            if repair.progress() >= VERIFIED {
                repair.abort();
            }
        })
        .create_with_backend(view.clone());
    let Err(error) = recovery else {
        return Err(io::Error::other("redb did not verify the file").into());
    };
    if matches!(error, DatabaseError::RepairAborted) {
        return Ok(Some(std::mem::take(&mut view.used())));
    }
    unless_io(error)
}

/// Returns `None` for an error that means damage.
fn unless_io<T>(error: DatabaseError) -> Result<Option<T>, Fault> {
    if let Fault::Io(error) = error.into()
        && error.kind() != io::ErrorKind::UnexpectedEof
    {
        return Err(Fault::Io(error));
    }
    Ok(None)
}

/// The file with a substitute header. Writes are discarded until it becomes the real file.
#[derive(Debug, Clone)]
struct View {
    disk: Disk,
    header: Header,
    used: Arc<Mutex<UsedPages>>,
    is_real: Arc<AtomicBool>,
}

impl View {
    fn new(disk: &Disk, header: Header) -> Self {
        Self {
            disk: disk.clone(),
            header,
            used: Arc::default(),
            is_real: Arc::default(),
        }
    }

    fn used(&self) -> MutexGuard<'_, UsedPages> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn real(&self) -> Option<&Disk> {
        self.is_real.load(Ordering::Acquire).then_some(&self.disk)
    }
}

impl StorageBackend for View {
    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        if let Some(disk) = self.real() {
            return disk.read(offset, len);
        }
        match self.header.as_bytes().get(..len) {
            Some(header) if offset == 0 => Ok(header.to_vec()),
            _ => self.disk.read(offset, len).inspect(|_| {
                self.used().insert(offset..offset + len as u64);
            }),
        }
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.real().map_or(Ok(()), |disk| disk.set_len(len))
    }

    fn sync_data(&self, eventual: bool) -> io::Result<()> {
        self.real().map_or(Ok(()), |disk| disk.sync_data(eventual))
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.real().map_or(Ok(()), |disk| disk.write(offset, data))
    }
}
