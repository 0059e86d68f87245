//! Observes the store's own writes, to tell them from another program's.

use std::io;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::disk::{Device, Disk};
use super::error::Fault;
use super::header::{Commit, HEADER_LEN, Header};

/// A disk that refuses all changes once its header has been overwritten, as by `cp` of a backup, which ignores the lock.
#[derive(Debug)]
pub(super) struct Watch {
    disk: Disk,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// `None` if it is unknown.
    header: Option<Header>,
    /// A page whose writeback fails can revert to this one.
    synced: Option<Header>,
    written: u64,
    is_overwritten: bool,
}

impl Watch {
    pub(super) fn new(disk: Disk) -> Self {
        Self {
            disk,
            state: Mutex::default(),
        }
    }

    /// Fails from the moment that the header is neither the one last written nor the one last synced.
    pub(super) fn check(&self) -> Result<(), Fault> {
        let mut state = self.state();
        if let Some(header) = state.header.as_ref().map(Header::as_bytes) {
            let mut found = [0; HEADER_LEN];
            let is_intact = match self.disk.read(0, &mut found) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => false,
                read => {
                    read?;
                    let synced = state.synced.as_ref();
                    found == header || synced.is_some_and(|synced| found == synced.as_bytes())
                }
            };
            state.is_overwritten |= !is_intact;
        }
        if state.is_overwritten {
            return Err(Fault::Overwritten);
        }
        Ok(())
    }

    /// Returns the last commit that is known to be durable.
    pub(super) fn synced(&self) -> Option<Commit> {
        self.state().synced.as_ref().map(Header::primary)
    }

    /// Returns how many bytes have been written.
    pub(super) fn written(&self) -> u64 {
        self.state().written
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn changing(&self) -> io::Result<MutexGuard<'_, State>> {
        Some(self.state())
            .filter(|state| !state.is_overwritten)
            .ok_or_else(|| io::Error::other(Fault::Overwritten))
    }
}

impl Device for Watch {
    fn release(&self, range: Range<u64>) {
        self.disk.release(range);
    }

    fn allocate(&self, range: Range<u64>) -> io::Result<()> {
        self.disk.allocate(range)
    }

    fn prefetch(&self, range: Range<u64>) {
        self.disk.prefetch(range);
    }

    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.disk.read(offset, bytes)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let _state = self.changing()?;
        self.disk.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        let result = self.disk.sync();
        let mut state = self.state();
        if result.is_err() {
            // The disk may hold any header since the last sync.
            state.header = None;
        } else if state.header.is_some() {
            state.synced = state.header.clone();
        }
        result
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut state = self.changing()?;
        let result = self.disk.write(offset, data);
        state.written += data.len() as u64;
        if offset == 0 {
            state.header = Header::from_bytes(data).filter(|_| result.is_ok());
        }
        result
    }
}
