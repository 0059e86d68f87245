//! The file operations that a spool needs. The simulation has a disk of its own, which loses what was not synced.

pub(crate) mod folder;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::io;

#[cfg(unix)]
use self::unix as platform;
#[cfg(windows)]
use self::windows as platform;

/// One folder of files. After a power cut, any subset of the changes since the matching sync may remain.
pub(crate) trait Disk: Send {
    /// Returns the name and the length of each file.
    fn list(&mut self) -> io::Result<Vec<(String, u64)>>;

    /// Creates an empty file, or empties an existing one.
    fn create(&mut self, name: &str) -> io::Result<()>;

    /// Returns fewer bytes than `buffer` holds only at the end of the file.
    fn read(&mut self, name: &str, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// After an error, any part may have been written.
    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()>;

    fn truncate(&mut self, name: &str, len: u64) -> io::Result<()>;

    /// Makes a file's contents and length durable. After an error, a later sync covers only what has been written again.
    fn sync(&mut self, name: &str) -> io::Result<()>;

    /// Fails with `NotFound` if what has been written to a file is no longer found under its name. A sync checks that too.
    fn check_name(&mut self, name: &str) -> io::Result<()>;

    fn remove(&mut self, name: &str) -> io::Result<()>;

    /// Renames a file whose writes are synced. A power cut leaves it under one of the two names.
    fn rename(&mut self, name: &str, new: &str) -> io::Result<()>;

    /// Makes the creation, renaming and removal of files durable.
    fn sync_folder(&mut self) -> io::Result<()>;
}
