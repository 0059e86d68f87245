//! Inspecting a spool without opening it.

use std::path::Path;
use std::{fmt, iter};

use crate::config::Config;
use crate::dead_letter::{DeadLetter, Listing};
use crate::disk::Disk as _;
use crate::disk::folder::Folder;
use crate::error::{OpenError, OpenErrorKind, StorageError};
use crate::log::{Contents, has_marker};
use crate::status::{DestinationStatus, Status};

/// A view of a spool's files, which another process may have open. It takes no lock and writes nothing.
///
/// A running spool saves its removals once a second, so records that were delivered since then still count. All methods block.
///
/// ```no_run
/// let mut snapshot = nacp_spool::Snapshot::read("readings.spool")?;
/// println!("{} records wait", snapshot.status().records);
/// for letter in snapshot.dead_letters() {
///     println!("{}", letter?.error);
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Snapshot {
    contents: Contents,
    status: Status,
}

impl Snapshot {
    /// Reads the summary of each file.
    ///
    /// # Errors
    ///
    /// Fails if the path does not exist, is not a spool, has a newer format or cannot be read.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        let path = path.as_ref();
        let contents = Self::load(path).map_err(|kind| OpenError::new(path, kind))?;
        let mut status = Status::new(contents.volume.losses);
        for (destination, store) in &contents.stores {
            if let Some(destination) = destination {
                status.add(DestinationStatus::new(destination, store, None));
            }
        }
        Ok(Self { contents, status })
    }

    fn load(path: &Path) -> Result<Contents, OpenErrorKind> {
        let mut folder = Folder::open(path)?;
        let files = folder.list().map_err(StorageError::of)?;
        // An empty folder may become a spool, but to report it as an empty one would hide a wrong path.
        if !has_marker(&files) {
            return Err(OpenErrorKind::NotASpool);
        }
        let load = || Contents::load(Box::new(Folder::open(path)?), &Config::default(), 0);
        let mut contents = load()?;
        // A writer may have saved removals between the reads of the tally and of their segment.
        let counts = |it: &Contents| (it.volume.saved_tally(), it.vanished);
        if contents.vanished > 0 && counts(&load()?) != counts(&contents) {
            contents.vanished = 0;
        }
        // Beside a writer, what seemed to be missing may have been delivered, or was still to be written.
        if folder.list().map_err(StorageError::of)? == files {
            let found = contents.stores.iter_mut().map(|it| it.1.take_damaged());
            let damaged = &mut contents.volume.losses.damaged;
            *damaged = damaged
                .saturating_add(found.sum())
                .saturating_add(contents.vanished);
        }
        Ok(contents)
    }

    /// Returns the depth at the time of [`read`](Self::read).
    pub const fn status(&self) -> &Status {
        &self.status
    }

    /// Reads the dead letters of each destination, oldest first. An error stands for letters on a bad sector, or ends the
    /// listing if a whole file cannot be read.
    pub fn dead_letters(&mut self) -> impl Iterator<Item = Result<DeadLetter, StorageError>> {
        let Contents { volume, stores, .. } = &mut self.contents;
        let mut listing = Some(Listing::new(stores.iter().map(|(_, store)| store)));
        let pages = iter::from_fn(move || {
            let number = listing.as_ref()?.store()?;
            let mut stores = stores.iter_mut().map(|(_, store)| store);
            let store = stores.find(|store| store.number() == number);
            Some(match listing.as_mut()?.read(volume, store) {
                Ok(page) => page,
                Err(error) => {
                    listing = None;
                    vec![Err(error)]
                }
            })
        });
        pages.flatten()
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshot")
            .field("status", &self.status)
            .finish_non_exhaustive()
    }
}
