//! A disk with a volatile cache, and the faults of a real one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::disk::Disk;

#[derive(Clone)]
enum Change {
    Write(usize, Vec<u8>),
    Resize(usize),
}

impl Change {
    fn apply(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Write(at, data) => {
                resize(bytes, bytes.len().max(at + data.len()));
                bytes[*at..at + data.len()].copy_from_slice(data);
            }
            Self::Resize(len) => resize(bytes, *len),
        }
    }
}

/// In a development build, `Vec::resize` writes one byte at a time, which would be a third of the simulation's work.
fn resize(bytes: &mut Vec<u8>, len: usize) {
    bytes.truncate(len);
    bytes.append(&mut vec![0; len - bytes.len()]);
}

#[derive(Clone, Default)]
struct File {
    cached: Vec<u8>,
    durable: Vec<u8>,
    unsynced: Vec<Change>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Faults {
    /// The most bytes in all files.
    pub(super) capacity: Option<usize>,
    pub(super) is_read_only: bool,
    /// So many of the next syncs fail. As on Linux, they forget what they should have written.
    pub(super) failing_syncs: u32,
    /// So many of the next writes fail halfway.
    pub(super) failing_writes: u32,
    /// So many of the next reads fail, as they do without a free descriptor.
    pub(super) failing_reads: u32,
    /// A byte of every file, which no read can cross.
    pub(super) bad_byte: Option<usize>,
    /// A file that may not be read.
    pub(super) forbidden: Option<String>,
}

#[derive(Clone, Default)]
pub(super) struct State {
    files: BTreeMap<u64, File>,
    names: BTreeMap<String, u64>,
    durable_names: BTreeMap<String, u64>,
    /// A name, its file unless it is removed, and the name that it replaces in the same step.
    unsynced_names: Vec<(String, Option<u64>, Option<String>)>,
    pub(super) faults: Faults,
    /// The changes and syncs so far.
    pub(super) operations: u64,
    /// The process dies in the operation with this number, and nothing that it does afterwards has any effect.
    pub(super) fatal_operation: Option<u64>,
    /// A write is torn into so many parts, each of which a power cut may keep or lose.
    pub(super) parts: usize,
    pub(super) syncs: u64,
    pub(super) bytes_read: usize,
}

impl State {
    pub(super) fn is_dead(&self) -> bool {
        self.fatal_operation
            .is_some_and(|fatal| self.operations > fatal)
    }

    pub(super) fn used(&self) -> usize {
        self.names
            .values()
            .map(|it| self.files[it].cached.len())
            .sum()
    }

    pub(super) fn len_of(&self, name: &str) -> Option<usize> {
        Some(self.files[self.names.get(name)?].cached.len())
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.names.keys().cloned().collect()
    }

    /// Returns the number of choices that a power cut has.
    pub(super) fn unsynced(&self) -> usize {
        let files = self.files.values().map(|file| file.unsynced.len());
        files.sum::<usize>() + self.unsynced_names.len()
    }

    /// Empties the cache. Of what was not synced, the disk gets what `keeps` chooses.
    pub(super) fn cut_power(&mut self, mut keeps: impl FnMut() -> bool) {
        self.unsynced_names.retain(|_| keeps());
        for file in self.files.values_mut() {
            for change in file.unsynced.drain(..).filter(|_| keeps()) {
                change.apply(&mut file.durable);
            }
            file.cached.clone_from(&file.durable);
        }
        self.commit_names();
        self.names.clone_from(&self.durable_names);
        self.forget_unnamed();
    }

    fn commit_names(&mut self) {
        for (name, file, old) in self.unsynced_names.drain(..) {
            if let Some(old) = old {
                self.durable_names.remove(&old);
            }
            match file {
                Some(file) => self.durable_names.insert(name, file),
                None => self.durable_names.remove(&name),
            };
        }
    }

    fn forget_unnamed(&mut self) {
        if self.files.len() > self.names.len() {
            let named = BTreeSet::from_iter(self.names.values());
            self.files.retain(|id, _| named.contains(id));
        }
    }

    pub(super) fn contents(&self) -> Vec<(String, Vec<u8>)> {
        let files = self.names.iter();
        files
            .map(|(name, id)| (name.clone(), self.files[id].cached.clone()))
            .collect()
    }

    /// Finds bytes in the files.
    pub(super) fn find(&self, needle: &[u8]) -> Option<(String, usize)> {
        self.names.iter().find_map(|(name, id)| {
            let mut windows = self.files[id].cached.windows(needle.len());
            Some((name.clone(), windows.position(|it| it == needle)?))
        })
    }

    /// Changes a file behind the spool's back.
    pub(super) fn corrupt(&mut self, name: &str, change: impl Fn(&mut Vec<u8>)) {
        let file = self.file(name).unwrap();
        change(&mut file.cached);
        change(&mut file.durable);
    }

    /// Deletes a file behind the spool's back.
    pub(super) fn delete(&mut self, name: &str) {
        let id = self.names.remove(name);
        (self.durable_names).retain(|other, file| other != name && Some(*file) != id);
        (self.unsynced_names)
            .retain(|(other, file, _)| other != name && (id.is_none() || *file != id));
    }

    fn file(&mut self, name: &str) -> io::Result<&mut File> {
        let id = self.names.get(name).ok_or(ErrorKind::NotFound)?;
        Ok(self.files.get_mut(id).unwrap())
    }

    fn begin_operation(&mut self) -> io::Result<()> {
        self.operations += 1;
        if self.is_dead() {
            return Err(io::Error::other("the process is dead"));
        } else if self.faults.is_read_only {
            return Err(ErrorKind::ReadOnlyFilesystem.into());
        }
        Ok(())
    }

    fn change(&mut self, name: &str, change: Change) -> io::Result<()> {
        let file = self.file(name)?;
        change.apply(&mut file.cached);
        // Nothing reads the reserve, so its parts would only multiply the choices of a power cut.
        if name == "reserve" {
            file.unsynced = vec![Change::Resize(file.cached.len())];
        } else {
            file.unsynced.push(change);
        }
        Ok(())
    }

    fn write_parts(&mut self, name: &str, mut at: usize, bytes: &[u8]) -> io::Result<()> {
        for part in bytes.chunks(bytes.len().div_ceil(self.parts).max(1)) {
            self.change(name, Change::Write(at, part.to_vec()))?;
            at += part.len();
        }
        Ok(())
    }
}

fn takes(count: &mut u32) -> bool {
    count.checked_sub(1).map(|rest| *count = rest).is_some()
}

#[derive(Clone)]
pub(super) struct Medium(Arc<Mutex<State>>);

impl Medium {
    pub(super) fn new(parts: usize) -> Self {
        Self(Arc::new(Mutex::new(State {
            parts,
            ..State::default()
        })))
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// Returns an independent copy without faults.
    pub(super) fn copy(&self) -> Self {
        let mut state = self.state().clone();
        (state.faults, state.fatal_operation) = (Faults::default(), None);
        Self(Arc::new(Mutex::new(state)))
    }
}

impl Disk for Medium {
    fn list(&mut self) -> io::Result<Vec<(String, u64)>> {
        let state = self.state();
        let len = |id| state.files[id].cached.len() as u64;
        Ok((state.names.iter().map(|(name, id)| (name.clone(), len(id)))).collect())
    }

    fn create(&mut self, name: &str) -> io::Result<()> {
        let mut state = self.state();
        state.begin_operation()?;
        if state.names.contains_key(name) {
            return state.change(name, Change::Resize(0));
        }
        let id = state.operations;
        state.files.insert(id, File::default());
        state.names.insert(name.to_owned(), id);
        state.unsynced_names.push((name.to_owned(), Some(id), None));
        Ok(())
    }

    fn read(&mut self, name: &str, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let (mut state, start) = (self.state(), offset as usize);
        let wanted = start..start + buffer.len();
        let is_bad = state.faults.bad_byte.is_some_and(|at| wanted.contains(&at));
        if state.faults.forbidden.as_deref() == Some(name) {
            return Err(ErrorKind::PermissionDenied.into());
        } else if is_bad || takes(&mut state.faults.failing_reads) {
            return Err(io::Error::other("the read has failed"));
        }
        state.bytes_read += buffer.len();
        let rest = state.file(name)?.cached.get(start..).unwrap_or_default();
        let len = rest.len().min(buffer.len());
        buffer[..len].copy_from_slice(&rest[..len]);
        Ok(len)
    }

    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let (mut state, at) = (self.state(), offset as usize);
        let is_fatal = state.fatal_operation == Some(state.operations);
        if is_fatal && !state.faults.is_read_only {
            // A kill can interrupt a write.
            state.write_parts(name, at, &bytes[..bytes.len() / 2])?;
        }
        state.begin_operation()?;
        let free = (state.faults.capacity).map_or(usize::MAX, |it| it.saturating_sub(state.used()));
        let room = state
            .file(name)?
            .cached
            .len()
            .saturating_add(free)
            .saturating_sub(at);
        let (len, result) = if room < bytes.len() {
            (room, Err(ErrorKind::StorageFull.into()))
        } else if takes(&mut state.faults.failing_writes) {
            (
                bytes.len() / 2,
                Err(io::Error::other("the write has failed")),
            )
        } else {
            (bytes.len(), Ok(()))
        };
        state.write_parts(name, at, &bytes[..len]).and(result)
    }

    fn truncate(&mut self, name: &str, len: u64) -> io::Result<()> {
        let mut state = self.state();
        state.begin_operation()?;
        state.change(name, Change::Resize(len as usize))
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        let mut state = self.state();
        state.begin_operation()?;
        state.syncs += 1;
        let fails = takes(&mut state.faults.failing_syncs);
        let luck = state.operations.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let file = state.file(name)?;
        for (index, change) in file.unsynced.drain(..).enumerate() {
            if !fails || (luck >> (index % 32)) & 1 == 1 {
                change.apply(&mut file.durable);
            }
        }
        match fails {
            true => Err(io::Error::other("the sync has failed")),
            false => Ok(()),
        }
    }

    fn check_name(&mut self, name: &str) -> io::Result<()> {
        self.state().file(name).map(drop)
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        let mut state = self.state();
        state.begin_operation()?;
        state.names.remove(name).ok_or(ErrorKind::NotFound)?;
        state.unsynced_names.push((name.to_owned(), None, None));
        Ok(())
    }

    fn rename(&mut self, name: &str, new: &str) -> io::Result<()> {
        let mut state = self.state();
        state.begin_operation()?;
        let id = state.names.remove(name).ok_or(ErrorKind::NotFound)?;
        state.names.insert(new.to_owned(), id);
        (state.unsynced_names).push((new.to_owned(), Some(id), Some(name.to_owned())));
        Ok(())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        let mut state = self.state();
        state.begin_operation()?;
        state.syncs += 1;
        if takes(&mut state.faults.failing_syncs) {
            return Err(io::Error::other("the sync has failed"));
        }
        state.commit_names();
        state.forget_unnamed();
        Ok(())
    }
}
