//! The header of redb file formats 2 and 3. Only this module and `format_2` know redb's layout.
//!
//! ```text
//! 0       9       12         24     32        40       64         192        320
//! | magic | flags | geometry | size | tracker | unused | commit 0 | commit 1 |
//! ```
//!
//! Each commit is the root of a tree of checksums. redb has no way to choose between the two, and takes damage to the last one,
//! or a truncation, for the trace of a crash. So the store does that here.

use std::io;

use super::disk::Disk;
use super::error::Fault;

const MAGIC: &[u8] = b"redb\x1a\x0a\xa9\x0d\x0a";
const FLAGS: usize = 9;
const GEOMETRY: [usize; 3] = [12, 16, 20];
const FULL_REGIONS: usize = 24;
const TRAILING_PAGES: usize = 28;
const TRACKER: usize = 32;
const COMMITS: [usize; 2] = [64, 192];
const COMMIT_LEN: usize = 128;
const COMMIT_HAS_ROOT: usize = 1;
const COMMIT_ROOT: usize = 8;
const COMMIT_ID: usize = 104;
pub(super) const HEADER_LEN: usize = 320;

/// The index of the current commit.
const PRIMARY: u8 = 1;
/// The file was not closed, so the free-page maps must be rebuilt.
const RECOVERY_REQUIRED: u8 = 2;
/// The current commit is known to be complete on disk. redb calls this the two-phase flag.
const SEALED: u8 = 4;

/// redb's API cannot change it. The header has the first page to itself.
pub(super) const PAGE_SIZE: u64 = 4096;

#[derive(Debug, Clone)]
pub(super) struct Header([u8; HEADER_LEN]);

impl Header {
    /// Reads the header and validates it against the file's length.
    pub(super) fn read(disk: &Disk) -> Result<Self, Fault> {
        let len = disk.len()?;
        let bytes = disk.head(HEADER_LEN)?;
        if !bytes.starts_with(MAGIC) && !MAGIC.starts_with(&bytes) {
            return Err(Fault::NotAStore);
        }
        let header = Self::from_bytes(&bytes).ok_or_else(|| truncated(len))?;
        match header.primary().format() {
            2 | 3 if len < header.declared_len() => Err(truncated(len)),
            2 | 3 => Ok(header),
            format => Err(Fault::UnsupportedFormat(format)),
        }
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.first_chunk().copied().map(Self)
    }

    /// Returns the bytes of a page, and the pages of a region's header and of its data. Files from redb 3 on have no region headers.
    pub(super) fn geometry(&self) -> [u64; 3] {
        GEOMETRY.map(|at| self.field(at))
    }

    /// A crash while the file grows leaves it longer than this.
    fn declared_len(&self) -> u64 {
        let [_, header_pages, data_pages] = self.geometry();
        let trailing = match self.field(TRAILING_PAGES) {
            0 => 0,
            pages => header_pages + pages,
        };
        (self.field(FULL_REGIONS))
            .saturating_mul(header_pages + data_pages)
            .saturating_add(1 + trailing)
            .saturating_mul(PAGE_SIZE)
    }

    fn field(&self, at: usize) -> u64 {
        u32::from_le_bytes(array(&self.0, at)).into()
    }

    pub(super) fn primary(&self) -> Commit {
        self.commit(self.0[FLAGS] & PRIMARY)
    }

    pub(super) fn secondary(&self) -> Commit {
        self.commit(!self.0[FLAGS] & PRIMARY)
    }

    fn commit(&self, index: u8) -> Commit {
        Commit(array(&self.0, COMMITS[usize::from(index)]))
    }

    /// Returns whether a power failure may have interrupted the primary commit.
    pub(super) const fn may_be_torn(&self) -> bool {
        self.0[FLAGS] & (RECOVERY_REQUIRED | SEALED) == RECOVERY_REQUIRED
    }

    /// Returns a header that makes redb recover `commit`, with no other commit to fall back to.
    pub(super) fn pinned(&self, commit: &Commit) -> Self {
        let mut bytes = self.0;
        bytes[FLAGS] = bytes[FLAGS] & PRIMARY | RECOVERY_REQUIRED;
        for at in COMMITS {
            bytes[at..at + COMMIT_LEN].copy_from_slice(&commit.0);
        }
        // Format 2 keeps a free-space summary in a page whose number cannot be validated. Naming a page that is in use makes
        // recovery allocate a new one.
        if commit.format() == 2 && commit.0[COMMIT_HAS_ROOT] != 0 {
            bytes[TRACKER..][..8].copy_from_slice(&commit.0[COMMIT_ROOT..][..8]);
        }
        Self(bytes)
    }

    /// Writes this header, marking its primary commit as complete. That commit must already be synced.
    ///
    /// Without the mark, later damage to the commit looks like a torn write and is silently rolled back. redb's two-phase
    /// commit sets the same flag, at the cost of a second `fsync`. None is needed here: losing the mark loses no data.
    pub(super) fn seal(mut self, disk: &Disk) -> io::Result<()> {
        self.0[FLAGS] |= SEALED;
        self.write(disk)
    }

    pub(super) fn write(&self, disk: &Disk) -> io::Result<()> {
        disk.write(0, &self.0)
    }

    pub(super) const fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// One of the header's two commit slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Commit([u8; COMMIT_LEN]);

impl Commit {
    pub(super) const fn format(&self) -> u8 {
        self.0[0]
    }

    pub(super) fn id(&self) -> u64 {
        u64::from_le_bytes(array(&self.0, COMMIT_ID))
    }
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|index| bytes[at + index])
}

fn truncated(len: u64) -> Fault {
    Fault::Damaged(format!("truncated to {len} bytes"))
}
