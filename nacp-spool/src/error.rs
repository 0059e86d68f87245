//! The errors of opening, sending and managing a spool.

use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nacp::RequestError;
use thiserror::Error;

/// A failure of the disk. Nothing that was confirmed is lost, and the spool works again once the cause is gone.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum StorageError {
    /// The disk or the user's quota is full. Delivery continues, and frees space.
    #[error("the disk is full: {0}")]
    DiskFull(Arc<io::Error>),
    /// The file system is read-only. An open spool still delivers its records, but repeats them after a restart.
    #[error("the disk is read-only: {0}")]
    ReadOnly(Arc<io::Error>),
    /// The disk did not confirm that a write is durable.
    #[error("the disk did not confirm a write: {0}")]
    SyncFailed(Arc<io::Error>),
    /// Any other error, such as a missing permission or a deleted folder.
    #[error("{0}")]
    Io(Arc<io::Error>),
}

impl StorageError {
    pub(crate) fn of(error: io::Error) -> Self {
        Self::classify(error, Self::Io)
    }

    pub(crate) fn of_sync(error: io::Error) -> Self {
        Self::classify(error, Self::SyncFailed)
    }

    fn classify(error: io::Error, otherwise: fn(Arc<io::Error>) -> Self) -> Self {
        use io::ErrorKind::{NotFound, QuotaExceeded, ReadOnlyFilesystem, StorageFull};
        let (kind, error) = (error.kind(), Arc::new(error));
        if kind == StorageFull || kind == QuotaExceeded {
            Self::DiskFull(error)
        } else if kind == ReadOnlyFilesystem {
            Self::ReadOnly(error)
        } else if kind == NotFound {
            Self::Io(error)
        } else {
            otherwise(error)
        }
    }

    pub(crate) const fn is_disk_full(&self) -> bool {
        matches!(self, Self::DiskFull(_))
    }

    pub(crate) fn is(&self, kind: io::ErrorKind) -> bool {
        matches!(self, Self::Io(error) if error.kind() == kind)
    }

    pub(crate) fn is_not_found(&self) -> bool {
        self.is(io::ErrorKind::NotFound)
    }
}

/// The error returned when a spool cannot be opened or inspected. No record has been changed.
#[derive(Debug, Error)]
#[error("cannot open the spool `{}`: {kind}", path.display())]
pub struct OpenError {
    path: PathBuf,
    kind: OpenErrorKind,
}

impl OpenError {
    pub(crate) fn new(path: &Path, kind: OpenErrorKind) -> Self {
        let path = path.to_owned();
        Self { path, kind }
    }

    /// Returns the path as it was given.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the cause.
    pub const fn kind(&self) -> &OpenErrorKind {
        &self.kind
    }
}

/// The cause of an [`OpenError`].
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenErrorKind {
    /// Another process, or another `Spool` in this one, has it open.
    #[error("it is already open: stop the other process, or give each its own path")]
    Locked,
    /// The path is a file, or a folder with other contents.
    #[error("it is not a spool, which is a folder of its own: choose another path")]
    NotASpool,
    /// A later release has written it in this format.
    #[error("it has format {0}, which needs a later release of nacp-spool")]
    NewerFormat(u32),
    /// An option of the builder is out of range. The text says which.
    #[error("{0}")]
    InvalidOption(&'static str),
    /// The disk has failed, or the folder's parent does not exist.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// The error returned by [`Spool::send`](crate::Spool::send).
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum SendError {
    /// The call is invalid, is addressed to this app, or has an option that cannot be stored.
    #[error(transparent)]
    Invalid(#[from] RequestError),
    /// The call's client has a header function and the spool has none, so the call would be sent without those headers.
    #[error(
        "the client's header function cannot be stored: give it to the spool with `headers_from`"
    )]
    HeaderFunction,
    /// The destination has reached a cap, under [`Overflow::Refuse`](crate::Overflow::Refuse).
    #[error("the spool is full for this destination")]
    Full,
    /// The record is larger than `max_bytes` or 256 MiB.
    #[error("the record has {bytes} bytes, and the spool takes at most {limit}")]
    TooLarge {
        /// The size of the record.
        bytes: u64,
        /// The size of the largest record.
        limit: u64,
    },
    /// Records or dead letters are stored for 1,024 other destinations.
    #[error("the spool already holds records for 1,024 destinations")]
    TooManyDestinations,
    /// The record could not be stored. If the disk has kept it nevertheless, it is delivered after a restart.
    #[error("cannot store the call: {0}")]
    Storage(#[from] StorageError),
    /// The spool has been closed, or its runtime has shut down. In the second case, the record may have been stored.
    #[error("the spool is closed")]
    Closed,
}

#[doc(hidden)]
impl From<Infallible> for SendError {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}

/// The error returned by the other operations of a [`Spool`](crate::Spool).
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum SpoolError {
    /// The disk has failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The spool has been closed, or its runtime has shut down.
    #[error("the spool is closed")]
    Closed,
    /// The app has terminated, so the records wait until the spool is opened again.
    #[error("the app has terminated, and the spool is not empty")]
    Terminated,
    /// The target of a [`redirect`](crate::Spool::redirect) is the spool's own app, which cannot call itself.
    #[error("records cannot be redirected to the spool's own app")]
    SelfAddressed,
}
