use std::fmt;
use std::time::Instant;

use thiserror::Error;

use crate::caps::Caps;
use crate::load::Load;
use crate::parts::{AckPending, Backlog, Books, Part};
use crate::place::Place;
use crate::record::{Rank, Record};
use crate::row::{MOST, Row, Slot};

/// A row of outgoing records with two marks in it.
///
/// ```text
///  oldest           accepted         submitted           newest
///    │  ack-pending    │    in flight    │     backlog     │
/// ```
///
/// Every operation is O(1), those that hand out `k` records O(k); [`iter`](Self::iter) and
/// [`extract`](Self::extract) look at every record. Like that of a `Vec`, the cost is amortised.
///
/// It holds at most 2^32 - 1 records and [`u64::MAX`] bytes, whatever they are.
pub struct Outbox<R> {
    row: Row<R>,
    books: Books,
    caps: Caps,
    /// The marks: every record with a smaller push number was submitted, accepted, or accepted by
    /// this receiver on whatever connection.
    submitted: u64,
    accepted: u64,
    ever_accepted: u64,
    /// All records that have ever gone out, each once and without droppable ones. Wraps.
    gone_out: Load,
}

/// The next record to go out.
#[derive(Debug)]
#[non_exhaustive]
pub struct Next<'a, R> {
    /// Its place.
    pub place: Place,
    /// The record.
    pub record: &'a R,
    /// What has gone out from the oldest un-acknowledged record up to this one, both with it: each record
    /// once, also those acknowledged meanwhile, and no [droppable](Rank::Droppable) ones. So much a receiver
    /// has to remember to know every repeat.
    pub span: Load,
}

/// A record that found no room, given back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the backlog is full")]
pub struct Refused<R> {
    /// The record.
    pub record: R,
}

impl<R: Record> Outbox<R> {
    /// An empty outbox, which has allocated nothing.
    ///
    /// The backlog and the ack-pending part may each hold as much as the caps say.
    #[must_use]
    pub const fn new(caps: Caps) -> Self {
        Self {
            row: Row::new(),
            books: Books::EMPTY,
            caps,
            submitted: 0,
            accepted: 0,
            ever_accepted: 0,
            gone_out: Load { count: 0, bytes: 0 },
        }
    }

    /// The place that the next record will have if nothing is taken out before, for a record that
    /// carries its own.
    #[must_use]
    pub fn next_place(&self) -> Place {
        self.row.next_place()
    }

    /// Whether [`push`](Self::push) would take a record of this size.
    ///
    /// One above the cap on bytes fits when the backlog is empty.
    #[must_use]
    pub fn has_room_for(&self, bytes: u64) -> bool {
        let used = self.books.capped(Part::Backlog);
        self.can_hold(bytes) && self.caps.hold(used.with(bytes))
    }

    /// Adds a record at the end.
    ///
    /// # Errors
    ///
    /// Without room in the backlog the record is given back, unless it is [exempt](Rank::Exempt).
    pub fn push(&mut self, record: R) -> Result<Place, Refused<R>> {
        let (rank, bytes) = (record.rank(), record.bytes());
        let fits = match rank {
            Rank::Exempt => self.can_hold(bytes),
            Rank::Droppable | Rank::Usual => self.has_room_for(bytes),
        };
        if !fits {
            return Err(Refused { record });
        }
        Ok(self.insert(record, rank, bytes))
    }

    /// Adds a record at the end and evicts others from the backlog if it needs their room.
    ///
    /// [Droppable](Rank::Droppable) records go first, then [usual](Rank::Usual) ones, the oldest
    /// first, until the new one fits. A backlog that is over its caps already, because it was
    /// [set back](Self::set_back), does not exceed them any further. The two caps apply independently.
    ///
    /// # Errors
    ///
    /// A droppable record evicts nothing: without room it is given back.
    pub fn push_evicting(&mut self, record: R) -> Result<(Place, Vec<R>), Refused<R>> {
        let (rank, bytes) = (record.rank(), record.bytes());
        if rank != Rank::Usual || !self.can_hold(bytes) {
            return self.push(record).map(|place| (place, Vec::new()));
        }
        let caps = self.caps.or_no_more_than(self.books.capped(Part::Backlog));
        // It comes in first, so that it has the place that was foretold.
        let place = self.insert(record, rank, bytes);
        let mut evicted = Vec::new();
        while !caps.hold(self.books.capped(Part::Backlog))
            && let Some(record) = self.evict()
        {
            evicted.push(record);
        }
        Ok((place, evicted))
    }

    /// Appends a record even if that exceeds the caps. It counts against them afterwards.
    ///
    /// # Errors
    ///
    /// Returns the record if the outbox would exceed 2^32 - 1 records or [`u64::MAX`] bytes.
    pub fn force_push(&mut self, record: R) -> Result<Place, Refused<R>> {
        let (rank, bytes) = (record.rank(), record.bytes());
        if !self.can_hold(bytes) {
            return Err(Refused { record });
        }
        Ok(self.insert(record, rank, bytes))
    }

    /// The next record to go out.
    #[must_use]
    pub fn peek(&self) -> Option<Next<'_, R>> {
        let at = self.next()?;
        let slot = self.row.slot(at)?;
        Some(Next {
            place: Place::new(at, slot.order),
            record: slot.record.as_ref()?,
            span: self.span(slot),
        })
    }

    /// Moves the next record from the backlog into flight.
    pub fn submit(&mut self) -> Option<Place> {
        let at = self.next()?;
        let slot = self.row.slot_mut(at)?;
        if !slot.went_out {
            slot.went_out = true;
            slot.before = self.gone_out;
            self.gone_out = self.gone_out.plus(slot.weight());
        }
        let (order, rank, bytes) = (slot.order, slot.rank, slot.bytes);
        self.row.pass(rank, Part::Backlog);
        self.books.subtract(rank, Part::Backlog, bytes);
        self.books.add(rank, Part::InFlight, bytes);
        self.submitted = order + 1;
        Some(Place::new(at, order))
    }

    /// The transport has accepted this record, and with it all that were submitted before it.
    ///
    /// They are ack-pending until `deadline` now. A [droppable](Rank::Droppable) record is done and
    /// comes out, but only by its own acceptance. What is not in flight stays as it is.
    pub fn accept(&mut self, place: Place, deadline: Option<Instant>) -> Option<R> {
        // Also the place of a record that was taken out tells how far the transport is.
        let order = place.order_before(self.row.end());
        if order >= self.submitted {
            return None;
        }
        for rank in [Rank::Usual, Rank::Exempt] {
            self.accept_up_to(order, rank, deadline);
        }
        self.accepted = self.accepted.max(order + 1);
        self.ever_accepted = self.ever_accepted.max(self.accepted);
        if self.row.find(place)?.rank != Rank::Droppable {
            return None;
        }
        self.take(place.slot())
    }

    /// A transport tells late, after a [`set_back`](Self::set_back), that it had accepted a record before: the
    /// receiver may have seen it, though it will go out again.
    pub fn accepted_before(&mut self, place: Place) {
        if let Some(slot) = self.row.find(place) {
            self.ever_accepted = self.ever_accepted.max(slot.order + 1);
        }
    }

    /// When the oldest ack-pending record falls due.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        let (_, slot) = self.oldest_accepted()?;
        slot.deadline
    }

    /// The oldest ack-pending record, if it has fallen due.
    #[must_use]
    pub fn due(&self, now: Instant) -> Option<(Place, &R)> {
        let (place, slot) = self.oldest_accepted()?;
        slot.deadline.filter(|&deadline| deadline <= now)?;
        Some((place, slot.record.as_ref()?))
    }

    /// The record at this place.
    #[must_use]
    pub fn get(&self, place: Place) -> Option<&R> {
        self.row.find(place)?.record.as_ref()
    }

    /// The record at this place. Its size and rank stay what they were when it was pushed.
    pub fn get_mut(&mut self, place: Place) -> Option<&mut R> {
        self.row.find(place)?;
        self.row.slot_mut(place.slot())?.record.as_mut()
    }

    /// Where the record at this place is.
    #[must_use]
    pub fn part(&self, place: Place) -> Option<Part> {
        self.row.find(place).map(|slot| self.part_of(slot))
    }

    /// Takes a record out, wherever it is: it was acknowledged, or given up.
    pub fn remove(&mut self, place: Place) -> Option<R> {
        self.row.find(place)?;
        self.take(place.slot())
    }

    /// The connection is lost: everything is backlog again, in its old order. Evicts nothing.
    pub fn set_back(&mut self) {
        self.row.set_back();
        self.books.set_back();
        (self.submitted, self.accepted) = (0, 0);
    }

    /// The receiver is another one now, which has seen nothing:
    /// [`drain_accepted`](Self::drain_accepted) starts anew.
    pub fn forget_accepted(&mut self) {
        self.ever_accepted = 0;
    }

    /// Takes out, in order, what was ever accepted, also before the outbox was set back.
    pub fn drain_accepted(&mut self) -> Vec<R> {
        let mut accepted = Vec::new();
        while let Some(at) = self.row.oldest(self.row.firsts(Part::AckPending))
            && let Some(slot) = self.row.slot(at)
            && slot.order < self.ever_accepted
        {
            accepted.extend(self.take(at));
        }
        accepted
    }

    /// Takes out the oldest [usual](Rank::Usual) record of an ack-pending part that is over its caps.
    pub fn evict_pending(&mut self) -> Option<R> {
        if self.caps.hold(self.books.capped(Part::AckPending)) {
            return None;
        }
        self.take(self.row.first_of(Rank::Usual, Part::AckPending))
    }

    /// [Evicts](Self::evict) one record if the backlog exceeds its caps, as it can after [`set_back`](Self::set_back).
    pub fn evict_excess(&mut self) -> Option<R> {
        if self.caps.hold(self.books.capped(Part::Backlog)) {
            return None;
        }
        self.evict()
    }

    /// Takes out, in order, all records that `goes` says yes to.
    pub fn extract(&mut self, mut goes: impl FnMut(Place, &R) -> bool) -> Vec<R> {
        let mut gone = Vec::new();
        let mut firsts = self.row.firsts(Part::AckPending);
        while let Some(at) = self.row.step(&mut firsts) {
            let Some((place, record)) = self.entry(at) else {
                break;
            };
            if goes(place, record) {
                gone.extend(self.take(at));
            }
        }
        gone
    }

    /// Takes out all records, in order.
    pub fn drain(&mut self) -> Vec<R> {
        self.extract(|_, _| true)
    }

    /// All records, in order.
    pub fn iter(&self) -> impl Iterator<Item = (Place, &R)> {
        let mut firsts = self.row.firsts(Part::AckPending);
        std::iter::from_fn(move || self.entry(self.row.step(&mut firsts)?))
    }

    /// What waits to be submitted.
    #[must_use]
    pub fn backlog(&self) -> Backlog {
        let used = self.books.capped(Part::Backlog);
        Backlog {
            count: used.count,
            bytes: used.bytes,
            caps: self.caps,
        }
    }

    /// Returns the count and size of all records in a part, including [exempt](Rank::Exempt) ones.
    #[must_use]
    pub fn load(&self, part: Part) -> Load {
        self.books.all(part)
    }

    /// What was submitted and is not accepted yet.
    #[must_use]
    pub fn in_flight(&self) -> Load {
        self.books.all(Part::InFlight)
    }

    /// What was accepted and is not acknowledged yet.
    #[must_use]
    pub fn ack_pending(&self) -> AckPending {
        let used = self.books.all(Part::AckPending);
        AckPending {
            count: used.count,
            bytes: used.bytes,
            caps: self.caps,
        }
    }

    /// How many [exempt](Rank::Exempt) records there are in all parts.
    #[must_use]
    pub fn exempt(&self) -> usize {
        self.books.exempt()
    }

    /// How many records there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.books.total().count
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The sum of all sizes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.books.total().bytes
    }

    /// Slots have numbers of 32 bits, and no sum of sizes may wrap.
    fn can_hold(&self, bytes: u64) -> bool {
        let total = self.books.total();
        total.count < MOST && total.bytes.checked_add(bytes).is_some()
    }

    fn insert(&mut self, record: R, rank: Rank, bytes: u64) -> Place {
        self.books.add(rank, Part::Backlog, bytes);
        self.row.push(record, rank, bytes)
    }

    fn take(&mut self, at: u32) -> Option<R> {
        let slot = self.row.slot(at)?;
        self.books
            .subtract(slot.rank, self.part_of(slot), slot.bytes);
        self.row.take(at)
    }

    /// The oldest record of the backlog.
    fn next(&self) -> Option<u32> {
        self.row.oldest(self.row.firsts(Part::Backlog))
    }

    /// Takes out the next record of the backlog that makes room for others: the oldest [droppable](Rank::Droppable) one, else
    /// the oldest [usual](Rank::Usual) one.
    pub fn evict(&mut self) -> Option<R> {
        self.take(self.row.first_of(Rank::Droppable, Part::Backlog))
            .or_else(|| self.take(self.row.first_of(Rank::Usual, Part::Backlog)))
    }

    fn accept_up_to(&mut self, order: u64, rank: Rank, deadline: Option<Instant>) {
        while let Some(slot) = self.row.slot_mut(self.row.first_of(rank, Part::InFlight))
            && slot.order <= order
        {
            slot.deadline = deadline;
            let bytes = slot.bytes;
            self.books.subtract(rank, Part::InFlight, bytes);
            self.books.add(rank, Part::AckPending, bytes);
            self.row.pass(rank, Part::InFlight);
        }
    }

    fn part_of(&self, slot: &Slot<R>) -> Part {
        if slot.order >= self.submitted {
            Part::Backlog
        } else if slot.order >= self.accepted || slot.rank == Rank::Droppable {
            Part::InFlight
        } else {
            Part::AckPending
        }
    }

    fn oldest_accepted(&self) -> Option<(Place, &Slot<R>)> {
        let at = self.oldest_kept()?;
        let slot = self.row.slot(at)?;
        (slot.order < self.accepted).then(|| (Place::new(at, slot.order), slot))
    }

    /// The oldest record that is kept until it is acknowledged.
    fn oldest_kept(&self) -> Option<u32> {
        let first = |rank| self.row.first_of(rank, Part::AckPending);
        self.row.oldest([first(Rank::Usual), first(Rank::Exempt)])
    }

    fn span(&self, next: &Slot<R>) -> Load {
        let before = |slot: &Slot<R>| {
            if slot.went_out {
                slot.before
            } else {
                self.gone_out
            }
        };
        let oldest = self.oldest_kept().and_then(|at| self.row.slot(at));
        match oldest.filter(|oldest| oldest.order < next.order) {
            Some(oldest) => before(next).plus(next.weight()).minus(before(oldest)),
            None => next.weight(),
        }
    }

    fn entry(&self, at: u32) -> Option<(Place, &R)> {
        let slot = self.row.slot(at)?;
        Some((Place::new(at, slot.order), slot.record.as_ref()?))
    }
}

impl<R: Record> fmt::Debug for Outbox<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox")
            .field("ack_pending", &self.ack_pending())
            .field("in_flight", &self.in_flight())
            .field("backlog", &self.backlog())
            .field("exempt", &self.exempt())
            .finish_non_exhaustive()
    }
}
