use std::time::Instant;

use crate::load::Load;
use crate::parts::Part;
use crate::place::Place;
use crate::record::Rank;

/// Records in the order in which they were pushed.
///
/// They lie in a slab, and a linked list for each rank runs through them, so that the oldest of a
/// rank is at hand and one that is taken out of the middle leaves no hole. The push number merges
/// the lists.
#[derive(Debug)]
pub(crate) struct Row<R> {
    slots: Vec<Slot<R>>,
    /// The first vacant slot; `next` leads to the others.
    free: u32,
    /// The slots to allocate at once, because the last burst needed them.
    expected: u32,
    lists: [List; 3],
    /// The push number of the next record.
    end: u64,
}

#[derive(Debug)]
pub(crate) struct Slot<R> {
    /// The push number.
    pub(crate) order: u64,
    pub(crate) bytes: u64,
    pub(crate) rank: Rank,
    /// Whether it was ever submitted, and what had gone out before it then.
    pub(crate) went_out: bool,
    pub(crate) before: Load,
    pub(crate) deadline: Option<Instant>,
    /// `None` in a vacant slot.
    pub(crate) record: Option<R>,
    /// Stale in the first record of a list, so that removing the first touches no other slot.
    prev: u32,
    next: u32,
}

/// The records of one rank, from the oldest to the newest.
#[derive(Clone, Copy, Debug)]
struct List {
    /// For each part, the first record in it or in one that follows.
    first: [u32; 3],
    last: u32,
}

/// No slot has this number.
const NONE: u32 = u32::MAX;

/// The most records that a row can hold.
pub(crate) const MOST: usize = NONE as usize;

/// An empty row keeps the memory of so many slots.
const KEPT: usize = 32;

/// Bounds what a single record after a burst allocates.
const MAX_EXPECTED: usize = 4 * KEPT;

impl<R> Row<R> {
    pub(crate) const fn new() -> Self {
        let empty = List {
            first: [NONE; 3],
            last: NONE,
        };
        Self {
            slots: Vec::new(),
            free: NONE,
            expected: 0,
            lists: [empty; 3],
            end: 0,
        }
    }

    /// The push number of the next record.
    pub(crate) fn end(&self) -> u64 {
        self.end
    }

    pub(crate) fn next_place(&self) -> Place {
        let at = match self.free {
            NONE => self.slots.len() as u32,
            free => free,
        };
        Place::new(at, self.end)
    }

    /// There must be less than [`MOST`] records.
    #[inline(always)]
    pub(crate) fn push(&mut self, record: R, rank: Rank, bytes: u64) -> Place {
        if self.free == NONE {
            self.grow();
        }
        let (at, order) = (self.free, self.end);
        let slots = self.slots.as_mut_slice();
        // Filled in place: a record may be large, and is moved once.
        if let Some(slot) = slots.get_mut(at as usize) {
            self.free = slot.next;
            self.end += 1;
            let last = self.lists[rank as usize].push(at);
            slot.order = order;
            slot.bytes = bytes;
            slot.rank = rank;
            slot.went_out = false;
            (slot.prev, slot.next) = (last, NONE);
            slot.record = Some(record);
            if let Some(last) = slots.get_mut(last as usize) {
                last.next = at;
            }
        }
        Place::new(at, order)
    }

    fn grow(&mut self) {
        if self.slots.is_empty() {
            self.slots.reserve(self.expected as usize);
        }
        self.free = self.slots.len() as u32;
        self.slots.push(Slot::vacant());
    }

    /// Removes a record, which must have this rank and part.
    #[inline(always)]
    pub(crate) fn take(&mut self, at: u32, rank: Rank, part: Part) -> Option<R> {
        let slots = self.slots.as_mut_slice();
        let slot = slots.get_mut(at as usize)?;
        let (prev, next) = (slot.prev, slot.next);
        let list = &mut self.lists[rank as usize];
        slot.next = std::mem::replace(&mut self.free, at);
        if part != Part::AckPending {
            list.skip(at, next);
        }
        let head = &mut list.first[Part::AckPending as usize];
        if *head == at {
            *head = next;
            if next == NONE {
                list.last = NONE;
            }
        } else {
            slots.get_mut(prev as usize)?.next = next;
            match slots.get_mut(next as usize) {
                Some(next) => next.prev = prev,
                None => list.last = prev,
            }
        }
        slots.get_mut(at as usize)?.record.take()
    }

    /// Whether it has more memory than an empty row keeps.
    pub(crate) fn is_large(&self) -> bool {
        self.slots.capacity() > KEPT
    }

    /// Removes the only record, and frees the memory.
    pub(crate) fn take_last(&mut self, at: u32) -> Option<R> {
        let record = self.slot_mut(at)?.record.take();
        *self = Self {
            end: self.end,
            expected: self.slots.len().min(MAX_EXPECTED) as u32,
            ..Self::new()
        };
        record
    }

    pub(crate) fn slot(&self, at: u32) -> Option<&Slot<R>> {
        self.slots.get(at as usize)
    }

    pub(crate) fn slot_mut(&mut self, at: u32) -> Option<&mut Slot<R>> {
        self.slots.get_mut(at as usize)
    }

    /// The slot of the record that has this place.
    pub(crate) fn find(&self, place: Place) -> Option<&Slot<R>> {
        self.slot(place.slot())
            .filter(|slot| slot.record.is_some() && place.has_order(slot.order))
    }

    /// The first record of a rank in a part or in one that follows.
    pub(crate) fn first_of(&self, rank: Rank, part: Part) -> u32 {
        self.lists[rank as usize].first[part as usize]
    }

    /// The oldest of these records, some of which may not be there. If none is, the result has no slot either.
    pub(crate) fn oldest<const N: usize>(&self, of: [u32; N]) -> u32 {
        let mut oldest = (NONE, u64::MAX);
        for at in of {
            if let Some(slot) = self.slot(at)
                && slot.order <= oldest.1
            {
                oldest = (at, slot.order);
            }
        }
        oldest.0
    }

    /// The oldest record of the backlog.
    pub(crate) fn next(&self) -> u32 {
        self.oldest(self.firsts(Part::Backlog))
    }

    /// The same without reading a slot, if the backlog has only usual records.
    pub(crate) fn next_if_usual(&self) -> Option<u32> {
        let first = |rank| self.first_of(rank, Part::Backlog);
        (first(Rank::Droppable) == NONE && first(Rank::Exempt) == NONE).then(|| first(Rank::Usual))
    }

    /// Returns the first record of each rank, as a cursor for [`step`](Self::step).
    pub(crate) fn firsts(&self, part: Part) -> [u32; 3] {
        self.lists.map(|list| list.first[part as usize])
    }

    /// The next record in order; `firsts` moves past it.
    pub(crate) fn step(&self, firsts: &mut [u32; 3]) -> Option<u32> {
        let at = self.oldest(*firsts);
        let slot = self.slot(at)?;
        firsts[slot.rank as usize] = slot.next;
        Some(at)
    }

    /// This record, the first of its rank in `part`, leaves it for the part before.
    #[inline]
    pub(crate) fn pass(&mut self, at: u32, rank: Rank, part: Part) -> Option<&mut Slot<R>> {
        let slot = self.slots.get_mut(at as usize)?;
        self.lists[rank as usize].first[part as usize] = slot.next;
        Some(slot)
    }

    /// Everything is in the last part again.
    pub(crate) fn set_back(&mut self) {
        for list in &mut self.lists {
            list.first = [list.first[0]; 3];
        }
    }
}

impl<R> Slot<R> {
    const fn vacant() -> Self {
        Self {
            order: 0,
            bytes: 0,
            rank: Rank::Usual,
            went_out: false,
            before: Load { count: 0, bytes: 0 },
            deadline: None,
            record: None,
            prev: NONE,
            next: NONE,
        }
    }
}

impl List {
    /// Appends a record, and returns the one before it.
    #[inline(always)]
    fn push(&mut self, at: u32) -> u32 {
        for first in self.first.iter_mut().rev() {
            if *first != NONE {
                break;
            }
            *first = at;
        }
        std::mem::replace(&mut self.last, at)
    }

    /// Moves the two cursors past a record that leaves.
    #[inline]
    fn skip(&mut self, at: u32, next: u32) {
        for first in &mut self.first[Part::InFlight as usize..] {
            if *first == at {
                *first = next;
            }
        }
    }
}
