//! Reads a large file into the page cache ahead of its verification, which asks for one page at a time.

use std::collections::HashSet;
use std::sync::mpsc::{self, SyncSender};
use std::thread::{self, JoinHandle};

use super::disk::Disk;

const BLOCK: u64 = 1 << 20;
/// The blocks that are read after each one that the verification reaches.
const AHEAD: u64 = 32;
/// Linux may cut a longer request to the disk's read-ahead size, which is this by default.
const PIECE: usize = 128 << 10;
/// Further blocks are skipped while so many wait, so that the thread ends soon after the verification.
const BACKLOG: usize = 4;

#[derive(Debug)]
pub(super) struct ReadAhead {
    reached: HashSet<u64>,
    /// `None` once dropped.
    reader: Option<(SyncSender<u64>, JoinHandle<()>)>,
}

impl ReadAhead {
    /// Returns `None` for a small file, or if no thread can be started.
    pub(super) fn start(disk: &Disk) -> Option<Self> {
        disk.len().ok().filter(|len| *len > 2 * AHEAD * BLOCK)?;
        let ((sender, reached), disk) = (mpsc::sync_channel::<u64>(BACKLOG), disk.clone());
        let read = move || {
            let mut done = HashSet::new();
            let blocks = reached.iter().flat_map(|block| block..=block + AHEAD);
            for block in blocks.filter(|block| done.insert(*block)) {
                for offset in (block * BLOCK..(block + 1) * BLOCK).step_by(PIECE) {
                    disk.prefetch(offset..offset + PIECE as u64);
                }
            }
        };
        Some(Self {
            reached: HashSet::new(),
            reader: Some((sender, thread::Builder::new().spawn(read).ok()?)),
        })
    }

    /// Notes a successful read.
    pub(super) fn note(&mut self, offset: u64) {
        if self.reached.insert(offset / BLOCK)
            && let Some((sender, _)) = &self.reader
        {
            let _ = sender.try_send(offset / BLOCK);
        }
    }
}

impl Drop for ReadAhead {
    /// Waits for the thread, whose handle would keep the file locked.
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.reader.take() {
            drop(sender);
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::{Arc, Mutex};

    use super::*;
    use crate::file::disk::Device;

    #[derive(Debug, Default)]
    struct Offsets(Mutex<Vec<u64>>);

    impl Device for Offsets {
        fn prefetch(&self, range: std::ops::Range<u64>) {
            self.0.lock().unwrap().push(range.start);
        }

        fn len(&self) -> io::Result<u64> {
            Ok(1000 * BLOCK)
        }

        fn read(&self, _: u64, _: &mut [u8]) -> io::Result<()> {
            unreachable!()
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn sync(&self) -> io::Result<()> {
            unreachable!()
        }

        fn write(&self, _: u64, _: &[u8]) -> io::Result<()> {
            unreachable!()
        }
    }

    #[test]
    fn each_block_near_a_read_is_read_once_and_the_file_is_released() {
        let device = Arc::<Offsets>::default();
        let mut ahead = ReadAhead::start(&Disk(device.clone())).unwrap();
        for block in [0, 0, 2, 500] {
            ahead.note(block * BLOCK + 4096);
        }
        drop(ahead);
        let read = Arc::into_inner(device).unwrap().0.into_inner().unwrap();
        let ranges = [0..35 * BLOCK, 500 * BLOCK..533 * BLOCK];
        assert!(ranges.into_iter().flat_map(|it| it.step_by(PIECE)).eq(read));
    }
}
