//! Read-only verification of a file.
//!
//! redb verifies checksums only during crash recovery. Otherwise it trusts the file, and damage causes a panic or wrong data,
//! even before `check_integrity` can be called. This module therefore runs the first stage of recovery on a read-only view.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};

use redb::{Database, DatabaseError, StorageBackend};

use super::disk::Disk;
use super::error::Fault;
use super::header::{Commit, Header, PAGE_SIZE, page_offset};
use super::read_ahead::ReadAhead;
use super::space::UsedPages;
use super::tables::{LEAF, check_tables};

/// The progress that redb's recovery reports once all checksums have matched.
const VERIFIED: f64 = 0.6;

/// Recovery reads each page once per pass. A cache that outgrows the processor's makes that much slower.
const CACHE_BYTES: usize = 64 << 10;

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
/// checksums have matched and `adopt` has succeeded. The database has almost no cache.
pub(super) fn recover_primary(
    disk: &Disk,
    adopt: impl Fn(&Commit, &UsedPages) -> Result<(), Fault> + 'static,
) -> Result<Option<(Database, UsedPages)>, Fault> {
    let header = Header::read(disk)?;
    let commit = header.primary();
    if !header.needs_recovery() || commit.format() != 3 || header.secondary().id() > commit.id() {
        return Ok(None);
    }
    let view = View::new(disk, header.pinned(&commit));
    let (backend, (report, adoption)) = (view.clone(), mpsc::channel());
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    builder.set_repair_callback(move |repair| {
        let mut state = view.state();
        if state.stage != Stage::Verifying {
            state.stage = Stage::Real;
        } else if repair.progress() >= VERIFIED {
            let used = std::mem::take(&mut state.used);
            let result = check_tables(&view.disk, &commit).and_then(|()| adopt(&commit, &used));
            let catalog = commit.user_root().and_then(page_offset);
            match result {
                Ok(()) => state.stage = Stage::Marking { catalog },
                Err(_) => repair.abort(),
            }
            let _ = report.send(result.map(|()| used));
        } else {
            // The checksums have not matched, and the other slot holds the same commit.
            repair.abort();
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
        .set_cache_size(CACHE_BYTES)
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
        return Ok(Some(std::mem::take(&mut view.state().used)));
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
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    stage: Stage,
    used: UsedPages,
    leaves: UsedPages,
    read_ahead: Option<ReadAhead>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Verifying,
    /// Until its next report, redb marks the pages of the user's tables as allocated. It looks only at the first byte of their
    /// leaves, and clears its cache before it commits, so no leaf but the catalog at this offset is read again.
    Marking {
        catalog: Option<u64>,
    },
    Real,
}

impl View {
    fn new(disk: &Disk, header: Header) -> Self {
        Self {
            disk: disk.clone(),
            header,
            state: Arc::new(Mutex::new(State {
                // Elsewhere `prefetch` does nothing.
                read_ahead: cfg!(target_os = "linux")
                    .then(|| ReadAhead::start(disk))
                    .flatten(),
                ..State::default()
            })),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn real(&self) -> Option<&Disk> {
        (self.state().stage != Stage::Verifying).then_some(&self.disk)
    }
}

impl StorageBackend for View {
    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let mut state = self.state();
        match (state.stage, self.header.as_bytes().get(..len)) {
            (Stage::Verifying, Some(header)) if offset == 0 => Ok(header.to_vec()),
            (Stage::Verifying, _) => self.disk.read(offset, len).inspect(|page| {
                state.used.insert(offset..offset + len as u64);
                if let Some(read_ahead) = &mut state.read_ahead {
                    read_ahead.note(offset);
                }
                if page.starts_with(&[LEAF]) {
                    state.leaves.insert(offset..offset + 1);
                }
            }),
            (Stage::Marking { catalog }, _)
                if catalog != Some(offset) && state.leaves.contains(offset / PAGE_SIZE) =>
            {
                Ok(vec![LEAF; len])
            }
            (Stage::Marking { .. } | Stage::Real, _) => self.disk.read(offset, len),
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
