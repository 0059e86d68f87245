use std::borrow::Cow;
use std::cmp::Reverse;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use redb::{CompactionMode, Database, ReadableDatabase as _, ReadableTable as _};

use super::disk::Disk;
use super::error::Fault;
use super::export::{Export, Snapshot};
use super::header::{Commit, Header};
use super::reserve::Reserve;
use super::table::{JOBS, apply};
use super::verify::Verified;
use super::watch::Watch;
use crate::storage::{Change, Entries};

/// A count has at most so many bytes, and the record of any job has more.
const COUNT_BYTES: usize = 64;

/// Shorter runs of free pages are worth a system call only on a full volume.
const LONG_GAP: u64 = 256 << 10;

/// redb grows a file by doubling, so only one that is longer than this many times its data, plus the slack, is compacted.
const COMPACTION_RATIO: u64 = 4;
const COMPACTION_SLACK: u64 = 8 << 20;

/// A redb database that recovers from failed operations. All methods block.
#[derive(Debug)]
pub(super) struct Engine {
    watch: Arc<Watch>,
    reserve: Arc<Reserve>,
    /// The file, through both of them.
    disk: Disk,
    /// `None` after a failure, because redb refuses all further work until it is reopened.
    session: Option<Session>,
    /// The commit to return to, while a failed write has not been rolled back.
    rollback: Option<Commit>,
    export: Option<Export>,
    /// The size of the pages that were in use when the database was last opened.
    used_bytes: u64,
    /// Whether the volume was full and no write has succeeded since.
    is_full: bool,
}

/// A snapshot keeps redb's state alive, so it must not outlast its database.
#[derive(Debug)]
struct Session {
    snapshot: Option<Snapshot>,
    database: Database,
}

impl Engine {
    /// Verifies and opens a store, upgrades it to format 3, and frees unused space.
    pub(super) fn open(disk: Disk) -> Result<Self, Fault> {
        let mut engine = Self::open_uncompacted(disk)?;
        if engine.disk.len()? > engine.used_bytes * COMPACTION_RATIO + COMPACTION_SLACK {
            engine.compact()?;
        }
        Ok(engine)
    }

    pub(super) fn open_uncompacted(disk: Disk) -> Result<Self, Fault> {
        let watch = Arc::new(Watch::new(disk));
        let reserve = Arc::new(Reserve::new(Disk(watch.clone())));
        let mut engine = Self {
            disk: Disk(reserve.clone()),
            watch,
            reserve,
            session: None,
            rollback: None,
            export: None,
            used_bytes: 0,
            is_full: false,
        };
        engine.run(|_, _| Ok(()))?;
        // A store must open on a full volume too.
        let _ = engine.reserve.hold();
        Ok(engine)
    }

    /// Moves the data to the start of the file, in ordinary commits, and truncates it. Fails only if the store is unusable.
    pub(super) fn compact(&mut self) -> Result<(), Fault> {
        let before = self.disk.len()?;
        let compacted = self.run(|this, session| {
            let result = session.database.compact(CompactionMode::Balanced);
            result.map_err(|error| this.abandon(error.into()))
        });
        // Reopening releases the pages that the data has left.
        self.session = None;
        self.run(|_, _| Ok(()))?;
        let after = self.disk.len()?;
        match compacted {
            Ok(_) => tracing::info!(before, after, "compacted the job store"),
            Err(error) => tracing::warn!(%error, "cannot compact the job store"),
        }
        Ok(())
    }

    /// Fails if another program has written to the file.
    pub(super) fn check(&self) -> Result<(), Fault> {
        self.watch.check()
    }

    pub(super) fn load(&mut self) -> Result<Entries, Fault> {
        self.run(|_, session| {
            let table = session.database.begin_read()?.open_table(JOBS)?;
            collect(table.iter()?, usize::MAX)
        })
    }

    pub(super) fn get(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        self.run(|_, session| {
            let table = session.database.begin_read()?.open_table(JOBS)?;
            keys.iter()
                .map(|key| {
                    Ok(table
                        .get(key.as_slice())?
                        .map(|value| value.value().to_vec()))
                })
                .collect()
        })
    }

    pub(super) fn scan(&mut self, range: Range<&[u8]>, limit: usize) -> Result<Entries, Fault> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        self.run(|_, session| {
            let table = session.database.begin_read()?.open_table(JOBS)?;
            collect(table.range(range)?, limit)
        })
    }

    pub(super) fn write(&mut self, changes: &[Change]) -> Result<(), Fault> {
        if let Some(export) = &mut self.export {
            export.observe(changes);
        }
        let is_freeing = frees_space(changes);
        let was_full = self.is_full;
        let mut result = self.commit(changes, is_freeing);
        // redb may have chosen a hole in the file over a free page that has blocks. Reopening releases those.
        if result.as_ref().is_err_and(Fault::is_full) && !was_full && self.rollback.is_none() {
            result = self.commit(changes, is_freeing);
        }
        result?;
        self.is_full = false;
        // The batch is durable with or without the seal.
        if let Ok(header) = Header::read(&self.disk) {
            let _ = header.seal(&self.disk);
        }
        Ok(())
    }

    fn commit(&mut self, changes: &[Change], is_freeing: bool) -> Result<(), Fault> {
        let mut is_durable = false;
        let result = self.run(|this, session| {
            let written = this.watch.written();
            session
                .snapshot
                .take_if(|snapshot| snapshot.is_expired(written));
            let mut changes = Cow::Borrowed(changes);
            if !is_freeing {
                this.reserve.hold()?;
            } else if this.is_full {
                this.reserve.spend()?;
                changes = largest_first(&session.database, &changes)?.into();
            }
            let previous = this.watch.synced();
            apply(&session.database, &changes).map_err(|fault| {
                // After the sync, redb shrinks the file and reuses the previous commit's pages. A failure there cannot undo the batch.
                is_durable = this.watch.synced() != previous;
                this.abandon(fault)
            })
        });
        if is_durable { Ok(()) } else { result }
    }

    /// Returns the file to its last synced commit, if `fault` may have left a later one.
    fn abandon(&mut self, fault: Fault) -> Fault {
        // After an I/O error redb writes nothing more, so that commit stays intact. In every other case it may reuse the commit's
        // pages, even while closing.
        if matches!(fault, Fault::Io(_)) {
            self.rollback = self.watch.synced();
            // In case the process exits now. If this fails, the next operation repeats it.
            let _ = self.roll_back();
        }
        fault
    }

    /// Returns the next chunk of an export, which the first call starts, or `None` once it is complete.
    pub(super) fn export(&mut self) -> Result<Option<Vec<Change>>, Fault> {
        let mut export = self.export.take().unwrap_or_else(Export::new);
        if export.is_complete() {
            return Ok(None);
        }
        if export.is_overtaken() {
            return Err(Fault::Overtaken);
        }
        let chunk = self.run(|this, session| {
            export.next_chunk(
                &session.database,
                &mut session.snapshot,
                this.watch.written(),
            )
        })?;
        self.export = Some(export);
        Ok(Some(chunk))
    }

    /// Call it after each export, complete or not.
    pub(super) fn end_export(&mut self) {
        self.export = None;
        if let Some(session) = &mut self.session {
            session.snapshot = None;
        }
    }

    /// Runs `operation`, reopening the database first if the last one failed.
    fn run<T>(
        &mut self,
        operation: impl FnOnce(&mut Self, &mut Session) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.check()?;
        let result = contain_panic(|| {
            let mut session = match self.session.take() {
                Some(session) => session,
                None => self.recover()?,
            };
            let value = operation(self, &mut session)?;
            self.session = Some(session);
            Ok(value)
        });
        self.is_full |= result.as_ref().is_err_and(Fault::is_full);
        result
    }

    fn recover(&mut self) -> Result<Session, Fault> {
        self.roll_back()?;
        let (database, used) = Verified::latest(&self.disk)?.adopt()?;
        self.used_bytes = used.bytes();
        used.gaps(self.disk.len()?)
            .filter(|gap| self.is_full || gap.end - gap.start >= LONG_GAP)
            .for_each(|gap| self.disk.release(gap));
        Ok(Session {
            snapshot: None,
            database,
        })
    }

    /// Discards a failed commit. After a failed `fsync` it can look intact in the page cache and yet never reach the disk.
    fn roll_back(&mut self) -> Result<(), Fault> {
        if let Some(commit) = &self.rollback {
            Header::read(&self.disk)?.pinned(commit).seal(&self.disk)?;
            self.disk.sync()?;
            self.rollback = None;
        }
        Ok(())
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // Closing the database writes to the file, which a failed check prevents.
        let _ = self.check();
    }
}

/// Returns whether a write may use the reserve: it deletes, and stores no more than counts of what it has deleted.
fn frees_space(changes: &[Change]) -> bool {
    let mut values = changes.iter().map(|(_, value)| value);
    values
        .clone()
        .flatten()
        .all(|value| value.len() <= COUNT_BYTES)
        && (changes.is_empty() || values.any(Option::is_none))
}

/// Orders changes so that they need little space: deleting a value copies the others in its page. Those of one key keep their order.
fn largest_first(database: &Database, changes: &[Change]) -> Result<Vec<Change>, Fault> {
    let table = database.begin_read()?.open_table(JOBS)?;
    let mut sized = Vec::new();
    for (key, value) in changes {
        let size = table.get(key.as_slice())?.map(|value| value.value().len());
        sized.push((Reverse(size), key, value));
    }
    sized.sort_by_key(|(size, key, _)| (*size, *key));
    Ok(sized
        .into_iter()
        .map(|(_, key, value)| (key.clone(), value.clone()))
        .collect())
}

fn collect(
    range: redb::Range<'_, &'static [u8], &'static [u8]>,
    limit: usize,
) -> Result<Entries, Fault> {
    let mut entries = Vec::new();
    for entry in range.take(limit) {
        let (key, value) = entry?;
        entries.push((key.value().to_vec(), value.value().to_vec()));
    }
    Ok(entries)
}

/// The detail of a fault that redb reported by panicking.
pub(super) const PANICKED: &str = "redb found an inconsistency";

/// redb panics on damage that verification cannot see, such as damage to a file that is already open.
pub(super) fn contain_panic<T>(operation: impl FnOnce() -> Result<T, Fault>) -> Result<T, Fault> {
    catch_unwind(AssertUnwindSafe(operation))
        .unwrap_or_else(|_| Err(Fault::Damaged(PANICKED.into())))
}
