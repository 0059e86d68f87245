//! The names of a spool's files. The format is in a name, since a name cannot be half written.

use std::fmt;

use crate::disk::folder::LOCK;
use crate::error::OpenErrorKind;
use crate::owner::Owner;

const MARKER_PREFIX: &str = "nacp-spool-";
const FORMAT: u32 = 2;

/// Names the format, and holds the counts of lost records.
pub(super) const MARKER: &str = "nacp-spool-2";
/// Format 1 differs only in that no segment has an owner.
pub(super) const FIRST_MARKER: &str = "nacp-spool-1";
pub(super) const RESERVE: &str = "reserve";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Calls,
    Dead,
}

/// Identifies a segment, and orders it in its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) number: u64,
    pub(super) salt: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentName {
    /// The number that the files of one destination share.
    pub(super) store: u64,
    pub(super) key: Key,
    pub(super) owner: Owner,
    pub(super) kind: Kind,
}

impl SegmentName {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (stem, extension) = name.split_once('.')?;
        let mut parts = stem.split('-').map(|it| u64::from_str_radix(it, 16).ok());
        let parsed = Self {
            store: parts.next()??,
            key: Key {
                number: parts.next()??,
                salt: parts.next()??.try_into().ok()?,
            },
            owner: match stem.split('-').nth(3) {
                None => Owner::Anybody,
                Some("unknown") => Owner::Unknown,
                Some(tag) => Owner::Principal(u128::from_str_radix(tag, 16).ok()?),
            },
            kind: match extension {
                "dead" => Kind::Dead,
                _ => Kind::Calls,
            },
        };
        (parsed.to_string() == name).then_some(parsed)
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let extension = match self.kind {
            Kind::Calls => "calls",
            Kind::Dead => "dead",
        };
        let (store, Key { number, salt }) = (self.store, self.key);
        write!(f, "{store:08x}-{number:08x}-{salt:08x}")?;
        match self.owner {
            Owner::Anybody => write!(f, ".{extension}"),
            Owner::Principal(tag) => write!(f, "-{tag:032x}.{extension}"),
            Owner::Pending(_) | Owner::Unknown => write!(f, "-unknown.{extension}"),
        }
    }
}

fn format_of(name: &str) -> Option<u32> {
    name.strip_prefix(MARKER_PREFIX)?.parse().ok()
}

pub(crate) fn has_marker(files: &[(String, u64)]) -> bool {
    files.iter().any(|(name, _)| format_of(name).is_some())
}

/// Checks that a folder is a spool of this or an earlier format, or may become one.
pub(crate) fn check_format(files: &[(String, u64)]) -> Result<(), OpenErrorKind> {
    let mut names = files.iter().map(|(name, _)| name.as_str());
    let formats = names.clone().filter_map(format_of);
    // File systems and file managers put these in an otherwise empty folder.
    let is_harmless = |name: &str| name.starts_with('.') || name == "lost+found";
    let is_ours = |name| name == LOCK || name == RESERVE || SegmentName::parse(name).is_some();
    match formats.max() {
        Some(1..=FORMAT) => Ok(()),
        Some(newer) if newer > FORMAT => Err(OpenErrorKind::NewerFormat(newer)),
        _ if names.all(|name| is_harmless(name) || is_ours(name)) => Ok(()),
        _ => Err(OpenErrorKind::NotASpool),
    }
}
