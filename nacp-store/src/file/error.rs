use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use thiserror::Error;

/// An error from [`JobStore::open`](crate::JobStore::open) or [`JobStore::verify`](crate::JobStore::verify).
#[derive(Debug, Clone, Error)]
#[error("cannot open the jobs in {}: {why}", path.display())]
#[non_exhaustive]
pub struct OpenError {
    /// The path that was passed to `open`.
    pub path: PathBuf,
    /// A description of the cause.
    pub why: String,
    /// The category of the cause.
    pub kind: OpenErrorKind,
}

/// The category of an [`OpenError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OpenErrorKind {
    /// Another `JobStore`, in this or another process, has the file open.
    Locked,
    /// The file is not a job store.
    NotAStore,
    /// The file is truncated or corrupt.
    Damaged,
    /// This release does not support the file's format version, or needs the feature `upgrade` for it.
    UnsupportedFormat,
    /// The operating system reported an error.
    Io(io::ErrorKind),
}

impl OpenError {
    pub(super) fn new(path: &Path, fault: &Fault) -> Self {
        Self {
            path: path.to_owned(),
            why: fault.to_string(),
            kind: match fault {
                Fault::Locked | Fault::InUse(_) => OpenErrorKind::Locked,
                Fault::NotAStore => OpenErrorKind::NotAStore,
                Fault::Damaged(_) => OpenErrorKind::Damaged,
                Fault::UnsupportedFormat(_) | Fault::NotUpgraded => {
                    OpenErrorKind::UnsupportedFormat
                }
                Fault::Io(error) => OpenErrorKind::Io(error.kind()),
                Fault::Unlinked | Fault::Overwritten | Fault::Overtaken | Fault::Other(_) => {
                    OpenErrorKind::Io(io::ErrorKind::Other)
                }
            },
        }
    }
}

/// A failed read or write of an open store.
#[derive(Debug, Error)]
#[error("{}: {fault}", path.display())]
pub(super) struct AccessError {
    pub(super) path: Arc<Path>,
    pub(super) fault: Fault,
}

/// A failed backup.
#[derive(Debug, Error)]
#[error("cannot back up {} to {}: {fault}", store.display(), backup.display())]
pub(super) struct BackupError {
    pub(super) store: Arc<Path>,
    pub(super) backup: PathBuf,
    pub(super) fault: Fault,
}

/// The cause of an error, without the file's name.
#[derive(Debug, Error)]
pub(super) enum Fault {
    #[error("the file is already open: each worker needs its own store")]
    Locked,
    #[error("the file is not a job store")]
    NotAStore,
    #[error(
        "the file is damaged ({0}): restore a backup, or move it away to start without its jobs"
    )]
    Damaged(String),
    #[error("the file has format {0}, but this release supports only formats 2 and 3")]
    UnsupportedFormat(u8),
    #[error(
        "the file has the format of nacp 0.2.0: convert it once with `nacp-cli upgrade-store FILE`"
    )]
    NotUpgraded,
    #[error("{} is open as a store or for another backup", .0.display())]
    InUse(PathBuf),
    #[error(
        "the file was deleted or replaced while it was open, so a restart loses what has been written since"
    )]
    Unlinked,
    #[error(
        "another program has overwritten the store while it was open: restart to use its new contents"
    )]
    Overwritten,
    #[error("the store changes faster than the copy is written")]
    Overtaken,
    #[error(transparent)]
    Io(io::Error),
    #[error("{0}")]
    Other(String),
}

impl Fault {
    pub(super) fn is_full(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self, Self::Io(error) if matches!(error.kind(), StorageFull | QuotaExceeded))
    }

    /// While a file is verified, only a damaged page number leads beyond its end.
    pub(super) fn short_read_as_damage(self) -> Self {
        if matches!(&self, Self::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof) {
            return Self::Damaged("a page lies beyond its end".into());
        }
        self
    }
}

impl<E: Into<redb::Error>> From<E> for Fault {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "most variants concern redb features that the store does not use"
    )]
    fn from(error: E) -> Self {
        use redb::Error;
        match error.into() {
            Error::TableDoesNotExist(_)
            | Error::TableIsMultimap(_)
            | Error::TableTypeMismatch(_)
            | Error::TypeDefinitionChanged(_) => Self::NotAStore,
            Error::Corrupted(detail) => Self::Damaged(detail),
            Error::UpgradeRequired(2) => Self::NotUpgraded,
            Error::UpgradeRequired(format) => Self::UnsupportedFormat(format),
            Error::Io(error) => Self::Io(error),
            error @ Error::PreviousIo => Self::Io(io::Error::other(error.to_string())),
            other => Self::Other(other.to_string()),
        }
    }
}
