//! Distinguishes a store from other redb files. redb cannot list a file's tables without writing to it.
//!
//! A commit has two catalogs, which map the names of the user's and of redb's tables to their definitions. These are the
//! starts of their pages, for `n` keys:
//!
//! ```text
//! leaf:   | kind | n | n key ends, unless keys have a fixed size | n value ends | keys | values |
//! branch: | kind | n | padding | n + 1 checksums and page numbers | keys of a fixed size |
//! ```

use redb::{StorageBackend as _, TableDefinition, TableHandle as _};

use super::disk::Disk;
use super::error::Fault;
use super::header::{Commit, PAGE_SIZE, page_offset};

pub(super) const JOBS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("jobs");

/// The definition of [`JOBS`] starts with its kind, which is not a multimap, and ends with its two built-in types.
const JOBS_KIND: &[u8] = &[3];
const JOBS_TYPES: &[u8] = b"\x01&[u8]\x01&[u8]";

/// Where a definition has the page number of its table's root.
const DEFINITION_ROOT: usize = 10;

/// redb 3 gives the keys of this table higher first bytes, on which redb 2 panics.
const ALLOCATOR_STATE: &[u8] = b"allocator_state";
const MAX_ALLOCATOR_TAG: u8 = 2;

pub(super) const LEAF: u8 = 1;
const BRANCH: u8 = 2;

/// Fails unless [`JOBS`] is the only table, and this version of redb can open the commit.
pub(super) fn check_tables(disk: &Disk, commit: &Commit) -> Result<(), Fault> {
    let catalog = Page::read(disk, commit.user_root().ok_or(Fault::NotAStore)?)?;
    let is_jobs = |table: &[u8]| table.starts_with(JOBS_KIND) && table.ends_with(JOBS_TYPES);
    if catalog.len() != 1 || !catalog.get(JOBS.name().as_bytes()).is_some_and(is_jobs) {
        return Err(Fault::NotAStore);
    }
    if let Some(root) = commit.system_root()
        && let Some(table) = Page::read(disk, root)?.get(ALLOCATOR_STATE)
        && let Some(root) = table.get(DEFINITION_ROOT..).and_then(<[u8]>::first_chunk)
        && Page::read(disk, u64::from_le_bytes(*root))?.first_tag() > Some(MAX_ALLOCATOR_TAG)
    {
        return Err(Fault::NewerRedb);
    }
    Ok(())
}

/// The first [`PAGE_SIZE`] bytes of a leaf or a branch.
struct Page(Vec<u8>);

impl Page {
    fn read(disk: &Disk, number: u64) -> Result<Self, Fault> {
        let len = disk.len()?;
        let offset = page_offset(number).filter(|offset| *offset < len);
        let bytes = offset.map(|offset| disk.read(offset, PAGE_SIZE as usize));
        let bytes = bytes
            .transpose()?
            .filter(|bytes| matches!(bytes[0], LEAF | BRANCH));
        bytes
            .map(Self)
            .ok_or_else(|| Fault::Damaged("invalid page".into()))
    }

    fn len(&self) -> usize {
        usize::from(u16::from_le_bytes([self.0[2], self.0[3]]))
    }

    /// Returns a table's definition, if the catalog is a single leaf.
    fn get(&self, name: &[u8]) -> Option<&[u8]> {
        let count = (self.0[0] == LEAF).then_some(self.len())?;
        let end = |index: usize| {
            let bytes = self.0.get(4 + 4 * index..)?.first_chunk()?;
            Some(u32::from_le_bytes(*bytes) as usize)
        };
        let item = |index: usize| {
            let start = index.checked_sub(1).map_or(Some(4 + 8 * count), end)?;
            self.0.get(start..end(index)?)
        };
        item(count + (0..count).find(|index| item(*index) == Some(name))?)
    }

    /// Returns the first byte of the first key, if keys have a fixed size.
    fn first_tag(&self) -> Option<u8> {
        let at = match self.0[0] {
            LEAF => 4 + 4 * self.len(),
            _ => 8 + 24 * (self.len() + 1),
        };
        self.0.get(at).copied()
    }
}
