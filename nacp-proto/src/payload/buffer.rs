//! The buffer into which a value is serialized.

use std::io::{self, Write};

use bytes::Bytes;
use memmap2::MmapMut;

/// From this size on, glibc maps fresh pages for every allocation, and faulting them in costs more than the copy.
const HUGE: usize = 32 << 20;

/// A vector that moves to huge pages for a very long string, on Linux.
pub(super) enum Buffer {
    Heap(Vec<u8>),
    Mapped { map: MmapMut, len: usize },
}

impl Buffer {
    #[inline]
    pub(super) fn new() -> Self {
        Self::Heap(Vec::with_capacity(128))
    }

    #[inline]
    pub(super) fn filled(&mut self) -> &mut [u8] {
        match self {
            Self::Heap(vec) => vec,
            Self::Mapped { map, len } => &mut map[..*len],
        }
    }

    #[inline]
    pub(super) fn freeze(self) -> Bytes {
        match self {
            Self::Heap(vec) => vec.into(),
            Self::Mapped { map, len } => Bytes::from_owner(map).slice(..len),
        }
    }

    #[cold]
    fn extend_mapped(&mut self, bytes: &[u8]) -> io::Result<()> {
        let (start, end) = (self.filled().len(), self.filled().len() + bytes.len());
        if let Self::Mapped { map, len } = self
            && let Some(free) = map.get_mut(start..end)
        {
            free.copy_from_slice(bytes);
            *len = end;
            return Ok(());
        }
        // Pages that are never written take no memory.
        let mut map = MmapMut::map_anon(end.saturating_mul(2))?;
        // The kernel may have huge pages disabled, which only costs time.
        #[cfg(target_os = "linux")]
        let _ = map.advise(memmap2::Advice::HugePage);
        map[..start].copy_from_slice(self.filled());
        map[start..end].copy_from_slice(bytes);
        *self = Self::Mapped { map, len: end };
        Ok(())
    }
}

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Heap(vec) if bytes.len() < HUGE || !cfg!(target_os = "linux") => {
                vec.write_all(bytes)
            }
            Self::Heap(_) | Self::Mapped { .. } => self.extend_mapped(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
