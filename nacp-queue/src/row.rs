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

impl<R> Row<R> {
    pub(crate) const fn new() -> Self {
        let empty = List {
            first: [NONE; 3],
            last: NONE,
        };
        Self {
            slots: Vec::new(),
            free: NONE,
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
    pub(crate) fn push(&mut self, record: R, rank: Rank, bytes: u64) -> Place {
        let place = self.next_place();
        let at = place.slot();
        let list = &mut self.lists[rank as usize];
        let last = list.last;
        list.push(at);
        if let Some(last) = self.slots.get_mut(last as usize) {
            last.next = at;
        }
        if self.free == NONE {
            self.slots.push(Slot::vacant());
        }
        // Filled in place: a record may be large, and is moved once.
        if let Some(slot) = self.slots.get_mut(at as usize) {
            self.free = slot.next;
            slot.order = self.end;
            slot.bytes = bytes;
            slot.rank = rank;
            slot.went_out = false;
            (slot.prev, slot.next) = (last, NONE);
            slot.record = Some(record);
        }
        self.end += 1;
        place
    }

    pub(crate) fn take(&mut self, at: u32) -> Option<R> {
        let slot = self.slots.get_mut(at as usize)?;
        let record = slot.record.take();
        let (prev, next, rank) = (slot.prev, slot.next, slot.rank);
        slot.next = self.free;
        self.free = at;
        if let Some(prev) = self.slots.get_mut(prev as usize) {
            prev.next = next;
        }
        if let Some(next) = self.slots.get_mut(next as usize) {
            next.prev = prev;
        }
        self.lists[rank as usize].unlink(at, prev, next);
        if self.slots.capacity() > KEPT && self.lists.iter().all(|list| list.last == NONE) {
            (self.slots, self.free) = (Vec::new(), NONE);
        }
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
            .filter(|slot| slot.record.is_some() && Place::new(place.slot(), slot.order) == place)
    }

    /// The first record of a rank in a part or in one that follows.
    pub(crate) fn first_of(&self, rank: Rank, part: Part) -> u32 {
        self.lists[rank as usize].first[part as usize]
    }

    /// The oldest of these records, some of which may not be there.
    pub(crate) fn oldest<const N: usize>(&self, of: [u32; N]) -> Option<u32> {
        of.into_iter()
            .filter_map(|at| Some((self.slot(at)?.order, at)))
            .min()
            .map(|(_, at)| at)
    }

    /// Returns the first record of each rank, as a cursor for [`step`](Self::step).
    pub(crate) fn firsts(&self, part: Part) -> [u32; 3] {
        self.lists.map(|list| list.first[part as usize])
    }

    /// The next record in order; `firsts` moves past it.
    pub(crate) fn step(&self, firsts: &mut [u32; 3]) -> Option<u32> {
        let at = self.oldest(*firsts)?;
        let slot = self.slot(at)?;
        firsts[slot.rank as usize] = slot.next;
        Some(at)
    }

    /// The first record of its rank in `part` leaves it for the part before.
    pub(crate) fn pass(&mut self, rank: Rank, part: Part) {
        let first = &mut self.lists[rank as usize].first[part as usize];
        if let Some(slot) = self.slots.get(*first as usize) {
            *first = slot.next;
        }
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

    /// What a receiver has to remember of it.
    pub(crate) fn weight(&self) -> Load {
        match self.rank {
            Rank::Droppable => Load::default(),
            Rank::Usual | Rank::Exempt => Load {
                count: 1,
                bytes: self.bytes,
            },
        }
    }
}

impl List {
    fn push(&mut self, at: u32) {
        for first in &mut self.first {
            if *first == NONE {
                *first = at;
            }
        }
        self.last = at;
    }

    fn unlink(&mut self, at: u32, prev: u32, next: u32) {
        for first in &mut self.first {
            if *first == at {
                *first = next;
            }
        }
        if self.last == at {
            self.last = prev;
        }
    }
}
