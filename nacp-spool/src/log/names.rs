//! The names of a spool's files. The format is in a name, since a name cannot be half written.

use std::fmt;

use crate::disk::folder::LOCK;
use crate::error::OpenErrorKind;

const MARKER_PREFIX: &str = "nacp-spool-";
const FORMAT: u32 = 1;

/// Names the format, and holds the counts of lost records.
pub(super) const MARKER: &str = "nacp-spool-1";
pub(super) const RESERVE: &str = "reserve";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Calls,
    Dead,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentName {
    /// The number that the files of one destination share.
    pub(super) store: u32,
    /// A number that grows with each segment in its upper half, and the salt in its lower half.
    pub(super) key: u64,
    pub(super) kind: Kind,
}

impl SegmentName {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (stem, extension) = name.split_once('.')?;
        let (store, key) = stem.split_once('-')?;
        let parsed = Self {
            store: u32::from_str_radix(store, 16).ok()?,
            key: u64::from_str_radix(key, 16).ok()?,
            kind: match extension {
                "dead" => Kind::Dead,
                _ => Kind::Calls,
            },
        };
        (parsed.to_string() == name).then_some(parsed)
    }

    pub(super) const fn number(self) -> u32 {
        (self.key >> 32) as u32
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let extension = match self.kind {
            Kind::Calls => "calls",
            Kind::Dead => "dead",
        };
        write!(f, "{:08x}-{:016x}.{extension}", self.store, self.key)
    }
}

fn format_of(name: &str) -> Option<u32> {
    name.strip_prefix(MARKER_PREFIX)?.parse().ok()
}

pub(crate) fn has_marker(files: &[(String, u64)]) -> bool {
    files.iter().any(|(name, _)| format_of(name).is_some())
}

/// Checks that a folder is a spool of this format, or may become one.
pub(crate) fn check_format(files: &[(String, u64)]) -> Result<(), OpenErrorKind> {
    let mut names = files.iter().map(|(name, _)| name.as_str());
    let formats = names.clone().filter_map(format_of);
    // File systems and file managers put these in an otherwise empty folder.
    let is_harmless = |name: &str| name.starts_with('.') || name == "lost+found";
    let is_ours = |name| name == LOCK || name == RESERVE || SegmentName::parse(name).is_some();
    match formats.max() {
        Some(FORMAT) => Ok(()),
        Some(newer @ FORMAT..) => Err(OpenErrorKind::NewerFormat(newer)),
        _ if names.all(|name| is_harmless(name) || is_ours(name)) => Ok(()),
        _ => Err(OpenErrorKind::NotASpool),
    }
}
