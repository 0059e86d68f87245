//! A small value at the start of a file. It is written to two pages in turn, so a torn write leaves the previous value, and no write
//! needs new space.

use bytes::{Buf as _, BufMut as _};

use super::frame::checksum;
use super::sectors::{self, PAGE};
use crate::disk::Disk;
use crate::error::StorageError;

const SLOT_BYTES: usize = PAGE;

/// The space that both slots take.
pub(super) const SLOTS_BYTES: u32 = 2 * SLOT_BYTES as u32;

#[derive(Debug, Default)]
pub(super) struct Slots {
    /// That of the last value that is known to be written. Its lowest bit selects the slot.
    generation: u32,
    /// Whether the load has met a bad sector, which may hide a newer value until the next save.
    pub(super) is_uncertain: bool,
}

impl Slots {
    /// Returns the newest intact value, which is empty if there is none.
    pub(super) fn load(
        disk: &mut dyn Disk,
        name: &str,
        salt: u32,
    ) -> Result<(Self, Vec<u8>), StorageError> {
        let mut pages = vec![0; SLOTS_BYTES as usize];
        // A slot on a bad sector counts as torn, which at worst repeats records.
        let is_uncertain = sectors::read(disk, name, 0, &mut pages)?.is_some();
        pages.resize(SLOTS_BYTES as usize, 0);
        let slots = pages.chunks(SLOT_BYTES);
        let newest = slots.filter_map(|slot| decode(slot, salt)).max();
        let (generation, value) = newest.unwrap_or_default();
        Ok((
            Self {
                generation,
                is_uncertain,
            },
            value.to_vec(),
        ))
    }

    /// Writes and syncs a value of at most 4,086 bytes. After a failure, the next save uses the same slot.
    pub(super) fn save(
        &mut self,
        disk: &mut dyn Disk,
        name: &str,
        salt: u32,
        value: &[u8],
    ) -> Result<(), StorageError> {
        let generation = self.generation.wrapping_add(1);
        let mut slot = vec![0; 4];
        slot.put_u32_le(generation);
        slot.put_u16_le(value.len() as u16);
        slot.put_slice(value);
        let sum = checksum(salt, &[&slot[4..]]);
        slot[..4].copy_from_slice(&sum.to_le_bytes());
        let offset = u64::from(generation % 2) * SLOT_BYTES as u64;
        disk.write(name, offset, &slot).map_err(StorageError::of)?;
        disk.sync(name).map_err(StorageError::of_sync)?;
        (self.generation, self.is_uncertain) = (generation, false);
        Ok(())
    }
}

fn decode(slot: &[u8], salt: u32) -> Option<(u32, &[u8])> {
    let mut fields = slot;
    let (sum, generation) = (fields.get_u32_le(), fields.get_u32_le());
    let len = usize::from(fields.get_u16_le());
    let value = fields.get(..len)?;
    (sum == checksum(salt, &[&slot[4..10 + len]])).then_some((generation, value))
}
