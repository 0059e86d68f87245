//! The header of redb file formats 2 and 3. Only this module and `tables` know redb's layout.
//!
//! ```text
//! 0       9       12         24     32        40       64         192        320
//! | magic | flags | geometry | size | tracker | unused | commit 0 | commit 1 |
//! ```
//!
//! Each commit is the root of a tree of checksums. The fields before them have no checksum, and redb panics if they are
//! wrong, so they are validated here.

use std::ops::Range;

use redb::StorageBackend as _;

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
const COMMIT_HAS_SYSTEM_ROOT: usize = 2;
const COMMIT_ROOT: usize = 8;
const COMMIT_SYSTEM_ROOT: usize = 40;
const COMMIT_ID: usize = 104;
pub(super) const HEADER_LEN: usize = 320;

/// The index of the current commit.
const PRIMARY: u8 = 1;
/// The file was not closed, so the free-page maps must be rebuilt.
const RECOVERY_REQUIRED: u8 = 2;
/// The current commit is known to be complete on disk. redb calls this the two-phase flag.
const SEALED: u8 = 4;

// redb's API cannot change these.
pub(super) const PAGE_SIZE: u64 = 4096;
const REGION_HEADER_PAGES: u64 = 130;
const REGION_DATA_PAGES: u64 = 1 << 20;
const REGION_PAGES: u64 = REGION_HEADER_PAGES + REGION_DATA_PAGES;

/// The header of the first region, where format 2 keeps a free-page map and format 3 nothing.
pub(super) const UNUSED: Range<u64> = PAGE_SIZE..(1 + REGION_HEADER_PAGES) * PAGE_SIZE;

#[derive(Debug, Clone)]
pub(super) struct Header([u8; HEADER_LEN]);

impl Header {
    /// Reads the header and validates it against the file's length.
    pub(super) fn read(disk: &Disk) -> Result<Self, Fault> {
        let len = disk.len()?;
        let bytes = disk.read(0, len.min(HEADER_LEN as u64) as usize)?;
        if !bytes.starts_with(MAGIC) && !MAGIC.starts_with(&bytes) {
            return Err(Fault::NotAStore);
        }
        let header = Self::from_bytes(&bytes).ok_or_else(|| truncated(len))?;
        match header.primary().format() {
            2 | 3 => header.check_layout(len).map(|()| header),
            format => Err(Fault::UnsupportedFormat(format)),
        }
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.first_chunk().copied().map(Self)
    }

    fn check_layout(&self, len: u64) -> Result<(), Fault> {
        let field = |at| u64::from(u32::from_le_bytes(array(&self.0, at)));
        // redb 3 dropped the region headers without changing the format's number.
        if GEOMETRY.map(field) == [PAGE_SIZE, 0, REGION_DATA_PAGES] {
            return Err(Fault::NewerRedb);
        }
        let trailing = match field(TRAILING_PAGES) {
            0 => 0,
            pages => REGION_HEADER_PAGES + pages,
        };
        let declared = field(FULL_REGIONS) * REGION_PAGES + trailing;
        if GEOMETRY.map(field) != [PAGE_SIZE, REGION_HEADER_PAGES, REGION_DATA_PAGES]
            || declared == 0
            || trailing > REGION_PAGES
        {
            return Err(Fault::Damaged("invalid header".into()));
        }
        // The first page holds this header. A crash while growing leaves more pages than declared.
        let pages = (len / PAGE_SIZE).saturating_sub(1);
        if pages < declared {
            return Err(truncated(len));
        }
        if !len.is_multiple_of(PAGE_SIZE)
            || (1..=REGION_HEADER_PAGES).contains(&(pages % REGION_PAGES))
        {
            return Err(Fault::Damaged(format!("invalid length of {len} bytes")));
        }
        Ok(())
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

    /// Returns whether the file was not closed.
    pub(super) const fn needs_recovery(&self) -> bool {
        self.0[FLAGS] & RECOVERY_REQUIRED != 0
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
    pub(super) fn seal(mut self, disk: &Disk) -> Result<(), Fault> {
        self.0[FLAGS] |= SEALED;
        Ok(disk.write(0, &self.0)?)
    }

    pub(super) const fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// One of the header's two commit slots.
#[derive(Debug, Clone)]
pub(super) struct Commit([u8; COMMIT_LEN]);

impl Commit {
    pub(super) const fn format(&self) -> u8 {
        self.0[0]
    }

    pub(super) fn id(&self) -> u64 {
        u64::from_le_bytes(array(&self.0, COMMIT_ID))
    }

    /// Returns the page number of the catalog of the user's tables.
    pub(super) fn user_root(&self) -> Option<u64> {
        (self.0[COMMIT_HAS_ROOT] != 0).then(|| u64::from_le_bytes(array(&self.0, COMMIT_ROOT)))
    }

    /// Returns the page number of the catalog of redb's own tables.
    pub(super) fn system_root(&self) -> Option<u64> {
        (self.0[COMMIT_HAS_SYSTEM_ROOT] != 0)
            .then(|| u64::from_le_bytes(array(&self.0, COMMIT_SYSTEM_ROOT)))
    }
}

/// Returns where a page starts. Its number holds its size as a power of two, its region, and its index among pages of that size.
pub(super) fn page_offset(number: u64) -> Option<u64> {
    let (order, region) = (number >> 59, (number >> 20) & 0xf_ffff);
    let index = number & (0xf_ffff >> order);
    (order <= 20).then(|| UNUSED.end + (region * REGION_PAGES + (index << order)) * PAGE_SIZE)
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|index| bytes[at + index])
}

fn truncated(len: u64) -> Fault {
    Fault::Damaged(format!("truncated to {len} bytes"))
}
