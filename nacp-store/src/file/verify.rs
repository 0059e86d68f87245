//! Opens the latest commit of a file, with redb's check of all its pages, before anything is written.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redb::{Database, ReadableDatabase as _};

use super::disk::{Device, Disk};
use super::error::Fault;
#[cfg(feature = "upgrade")]
use super::format_2;
use super::header::Header;
use super::overlay::Overlay;
use super::read_ahead::ReadAhead;
use super::space::UsedPages;
use super::table::{JOBS, builder};

/// An intact store, whose changes stay in memory unless it is [adopted](Self::adopt).
#[derive(Debug)]
pub(super) struct Verified {
    database: Database,
    overlay: Arc<Overlay>,
    used: UsedPages,
}

impl Verified {
    /// Opens the newest intact commit, unless a later one was acknowledged or the file is another program's.
    pub(super) fn latest(disk: &Disk) -> Result<Self, Fault> {
        let header = Header::read(disk)?;
        let (primary, secondary) = (header.primary(), header.secondary());
        let open =
            |commit| Self::open(disk, &header.pinned(commit)).map_err(Fault::short_read_as_damage);
        // The bit that selects the primary has no checksum, so the ids decide.
        if secondary.id() > primary.id() {
            // The primary's id may only be lower because it is damaged.
            if !header.may_be_torn() {
                open(&primary)?;
            }
            or_if_damaged(open(&secondary), || open(&primary))
        } else if header.may_be_torn() {
            or_if_damaged(open(&primary), || open(&secondary))
        } else {
            open(&primary)
        }
    }

    /// Makes this commit the file's only one. Returns the database, which now writes to the file, and the pages that it uses.
    pub(super) fn adopt(self) -> io::Result<(Database, UsedPages)> {
        self.overlay.apply()?;
        Ok((self.database, self.used))
    }

    fn open(disk: &Disk, header: &Header) -> Result<Self, Fault> {
        let overlay = Arc::new(Overlay::new(disk.clone())?);
        let view = Disk(overlay.clone());
        // The previous process may have been killed before it synced this commit.
        view.sync()?;
        header.write(&view)?;
        // No other commit may be recoverable once its pages are reused.
        view.sync()?;
        // Without the feature, redb refuses this format.
        #[cfg(feature = "upgrade")]
        if header.primary().format() == 2 {
            format_2::upgrade(&view, header)?;
        }
        let recorder = Arc::new(Recorder::start(view));
        let database = builder()
            .set_check_integrity_on_open(true)
            .create_with_backend(Disk(recorder.clone()))?;
        check_tables(&database)?;
        let used = recorder.reads().take().unwrap_or_default().pages;
        Ok(Self {
            database,
            overlay,
            used,
        })
    }
}

/// Fails unless the file is a store. Unlike a verification, it reads only a few pages of a closed file.
pub(super) fn identify(disk: &Disk) -> Result<(), Fault> {
    Header::read(disk)?;
    let view = Disk(Arc::new(Overlay::new(disk.clone())?));
    let database = builder().create_with_backend(view).map_err(Fault::from);
    let checked = database.and_then(|database| check_tables(&database));
    checked.map_err(Fault::short_read_as_damage)
}

fn or_if_damaged<T>(
    result: Result<T, Fault>,
    other: impl FnOnce() -> Result<T, Fault>,
) -> Result<T, Fault> {
    if matches!(result, Err(Fault::Damaged(_))) {
        return other();
    }
    result
}

/// Fails unless [`JOBS`] is the only table.
fn check_tables(database: &Database) -> Result<(), Fault> {
    let transaction = database.begin_read()?;
    transaction.open_table(JOBS)?;
    let count = transaction.list_tables()?.count() + transaction.list_multimap_tables()?.count();
    (count == 1).then_some(()).ok_or(Fault::NotAStore)
}

/// Observes the check, which reads all pages that are in use. Any that redb writes meanwhile count as used too.
#[derive(Debug)]
struct Recorder {
    disk: Disk,
    /// `None` after the check.
    reads: Mutex<Option<Reads>>,
}

#[derive(Debug, Default)]
struct Reads {
    pages: UsedPages,
    ahead: Option<ReadAhead>,
}

impl Recorder {
    fn start(disk: Disk) -> Self {
        let reads = Mutex::new(Some(Reads {
            pages: UsedPages::default(),
            // Elsewhere `prefetch` does nothing.
            ahead: cfg!(target_os = "linux")
                .then(|| ReadAhead::start(&disk))
                .flatten(),
        }));
        Self { disk, reads }
    }

    fn reads(&self) -> MutexGuard<'_, Option<Reads>> {
        self.reads.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Device for Recorder {
    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.disk.read(offset, bytes)?;
        if let Some(Reads { pages, ahead }) = &mut *self.reads() {
            pages.insert(offset..offset + bytes.len() as u64);
            if let Some(ahead) = ahead {
                ahead.note(offset);
            }
        }
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if let Some(Reads { pages, .. }) = &mut *self.reads() {
            pages.insert(offset..offset + bytes.len() as u64);
        }
        self.disk.write(offset, bytes)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.sync()
    }
}
