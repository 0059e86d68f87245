// The steps of a record here and in `row` are `inline(always)`: without that, the benchmark `push_settle` takes a tenth longer.

use std::fmt;
use std::time::Instant;

use thiserror::Error;

use crate::caps::Caps;
use crate::load::Load;
use crate::parts::{AckPending, Backlog, Books, Part};
use crate::place::Place;
use crate::record::{Rank, Record};
use crate::row::{MOST, Row, Slot};

/// A queue of outgoing records with two cursors.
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

/// The next record to submit.
#[derive(Debug)]
#[non_exhaustive]
pub struct Next<'a, R> {
    /// Its queue position.
    pub place: Place,
    /// The record.
    pub record: &'a R,
    /// The records from the oldest unacknowledged one to this one, inclusive. It includes those acknowledged since, and
    /// excludes [droppable](Rank::Droppable) ones. The receiver's deduplication window must be at least this large.
    pub span: Load,
}

/// A record that was refused because the backlog is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the backlog is full")]
pub struct Refused<R> {
    /// The record.
    pub record: R,
}

// `submit`, `accept` and `remove` first try the record at a cursor. Its slot, list and sums are then known without waiting
// for the place or the rank to be read, so the processor can overlap consecutive operations. The functions that return a
// record are not inlined, because they then move it only once, straight to the caller.
impl<R: Record> Outbox<R> {
    /// Creates an empty outbox without allocating.
    ///
    /// The caps apply separately to the backlog and to the ack-pending part.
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

    /// Returns the position that the next record will get if none is removed first, so that it can be embedded in the
    /// record.
    #[must_use]
    pub fn next_place(&self) -> Place {
        self.row.next_place()
    }

    /// Whether [`push`](Self::push) would take a record of this size.
    ///
    /// A record above the byte cap fits if the backlog is empty.
    #[must_use]
    pub fn has_room_for(&self, bytes: u64) -> bool {
        let used = self.books.capped(Part::Backlog);
        self.can_hold(bytes) && self.caps.hold(used.plus(Load::one(bytes)))
    }

    /// Adds a record at the end.
    ///
    /// # Errors
    ///
    /// Returns the record if the backlog is full, unless it is [exempt](Rank::Exempt).
    #[inline(always)]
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

    /// Appends a record, evicting others from the backlog as needed.
    ///
    /// [Droppable](Rank::Droppable) records go first, then [usual](Rank::Usual) ones, the oldest
    /// first, until the new one fits. A backlog that is over its caps already, because it was
    /// [set back](Self::set_back), does not exceed them any further. The two caps apply independently.
    ///
    /// # Errors
    ///
    /// Returns a droppable record if the backlog is full: it never evicts another.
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

    /// Returns the next record to submit.
    #[must_use]
    #[inline]
    pub fn peek(&self) -> Option<Next<'_, R>> {
        let at = self.row.next();
        let slot = self.row.slot(at)?;
        Some(Next {
            place: Place::new(at, slot.order),
            record: slot.record.as_ref()?,
            span: self.span(slot),
        })
    }

    /// Moves the next record from the backlog into flight.
    #[inline(always)]
    pub fn submit(&mut self) -> Option<Place> {
        match self.row.next_if_usual() {
            Some(at) => self.submit_at(at, Rank::Usual),
            None => self.submit_oldest(),
        }
    }

    /// Marks this record, and all submitted before it, as accepted by the transport.
    ///
    /// They become ack-pending until `deadline`. A [droppable](Rank::Droppable) record is removed and returned, but
    /// only by its own acceptance. Records that are not in flight are unchanged.
    ///
    /// Deadlines must not decrease from one call to the next, and `None` counts as the latest. [`due`](Self::due) and
    /// [`next_deadline`](Self::next_deadline) look only at the oldest ack-pending record, so an earlier deadline goes
    /// unnoticed until the records before it are removed.
    pub fn accept(&mut self, place: Place, deadline: Option<Instant>) -> Option<R> {
        if self.accept_next(place, Rank::Usual, deadline)
            || self.accept_next(place, Rank::Exempt, deadline)
        {
            return None;
        }
        self.accept_up_to(place, deadline)
    }

    /// Records an acceptance that was reported after [`set_back`](Self::set_back). The receiver may have seen the
    /// record, which will still be replayed.
    pub fn accepted_before(&mut self, place: Place) {
        if let Some(slot) = self.row.find(place) {
            self.ever_accepted = self.ever_accepted.max(slot.order + 1);
        }
    }

    /// Returns the deadline of the oldest ack-pending record.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        let (_, slot) = self.oldest_accepted()?;
        slot.deadline
    }

    /// Returns the oldest ack-pending record if its deadline has passed.
    #[must_use]
    pub fn due(&self, now: Instant) -> Option<(Place, &R)> {
        let (place, slot) = self.oldest_accepted()?;
        slot.deadline.filter(|&deadline| deadline <= now)?;
        Some((place, slot.record.as_ref()?))
    }

    /// Returns the record at this position.
    #[must_use]
    pub fn get(&self, place: Place) -> Option<&R> {
        self.row.find(place)?.record.as_ref()
    }

    /// Returns the record at this position mutably. The outbox keeps the size and rank that it had when pushed.
    pub fn get_mut(&mut self, place: Place) -> Option<&mut R> {
        self.row.find(place)?;
        self.row.slot_mut(place.slot())?.record.as_mut()
    }

    /// Returns the part that holds the record.
    #[must_use]
    pub fn part(&self, place: Place) -> Option<Part> {
        self.row.find(place).map(|slot| self.part_of(slot))
    }

    /// Removes an acknowledged or cancelled record from any part.
    pub fn remove(&mut self, place: Place) -> Option<R> {
        let oldest = self.row.first_of(Rank::Usual, Part::AckPending);
        if let Some(slot) = self.row.slot(oldest)
            && Place::new(oldest, slot.order) == place
            && slot.order < self.accepted
        {
            return self.take_as(oldest, Rank::Usual, Part::AckPending);
        }
        self.row.find(place)?;
        self.take(place.slot())
    }

    /// Rewinds both cursors after a disconnect: all records return to the backlog in order. Evicts nothing.
    #[doc(alias("rewind"))]
    pub fn set_back(&mut self) {
        self.row.set_back();
        self.books.set_back();
        (self.submitted, self.accepted) = (0, 0);
    }

    /// Resets the history behind [`drain_accepted`](Self::drain_accepted), for a new receiver that has seen nothing.
    pub fn forget_accepted(&mut self) {
        self.ever_accepted = 0;
    }

    /// Removes, in order, all records that were ever accepted, including before a rewind.
    pub fn drain_accepted(&mut self) -> Vec<R> {
        let mut accepted = Vec::new();
        while let at = self.row.oldest(self.row.firsts(Part::AckPending))
            && let Some(slot) = self.row.slot(at)
            && slot.order < self.ever_accepted
        {
            accepted.extend(self.take(at));
        }
        accepted
    }

    /// Removes the oldest [usual](Rank::Usual) ack-pending record if that part exceeds its caps.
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

    /// Removes, in order, all records for which `goes` returns `true`.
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

    /// Removes all records, in order.
    pub fn drain(&mut self) -> Vec<R> {
        self.extract(|_, _| true)
    }

    /// Iterates over all records in order.
    pub fn iter(&self) -> impl Iterator<Item = (Place, &R)> {
        let mut firsts = self.row.firsts(Part::AckPending);
        std::iter::from_fn(move || self.entry(self.row.step(&mut firsts)?))
    }

    /// Returns the size of the backlog, without exempt records.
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

    /// Returns the size of the submitted records that are not yet accepted.
    #[must_use]
    pub fn in_flight(&self) -> Load {
        self.books.all(Part::InFlight)
    }

    /// Returns the size of the accepted records that are not yet acknowledged.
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

    /// Returns the number of records.
    #[must_use]
    pub fn len(&self) -> usize {
        self.books.total().count
    }

    /// Returns whether the outbox is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the total size in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.books.total().bytes
    }

    /// Slots have numbers of 32 bits, and no sum of sizes may wrap.
    fn can_hold(&self, bytes: u64) -> bool {
        let total = self.books.total();
        total.count < MOST && total.bytes.checked_add(bytes).is_some()
    }

    #[inline(always)]
    fn insert(&mut self, record: R, rank: Rank, bytes: u64) -> Place {
        self.books.push(rank, bytes);
        self.row.push(record, rank, bytes)
    }

    fn take(&mut self, at: u32) -> Option<R> {
        let slot = self.row.slot(at)?;
        self.take_as(at, slot.rank, self.part_of(slot))
    }

    #[inline(always)]
    fn take_as(&mut self, at: u32, rank: Rank, part: Part) -> Option<R> {
        self.books.remove(rank, part, self.row.slot(at)?.bytes);
        if self.is_empty() && self.row.is_large() {
            return self.row.take_last(at);
        }
        self.row.take(at, rank, part)
    }

    /// Removes the oldest [droppable](Rank::Droppable) record of the backlog, or else the oldest [usual](Rank::Usual)
    /// one.
    pub fn evict(&mut self) -> Option<R> {
        self.take(self.row.first_of(Rank::Droppable, Part::Backlog))
            .or_else(|| self.take(self.row.first_of(Rank::Usual, Part::Backlog)))
    }

    fn submit_oldest(&mut self) -> Option<Place> {
        let at = self.row.next();
        self.submit_at(at, self.row.slot(at)?.rank)
    }

    #[inline(always)]
    fn submit_at(&mut self, at: u32, rank: Rank) -> Option<Place> {
        let slot = self.row.pass(at, rank, Part::Backlog)?;
        let (order, bytes, before) = (slot.order, slot.bytes, self.gone_out);
        self.books.leave(rank, Part::Backlog, bytes);
        self.submitted = order + 1;
        if !slot.went_out {
            self.gone_out = before.plus(weight(rank, bytes));
            (slot.went_out, slot.before) = (true, before);
        }
        Some(Place::new(at, order))
    }

    /// Accepts a record if it has this rank and directly follows the last accepted one. Returns whether it did.
    #[inline(always)]
    fn accept_next(&mut self, place: Place, rank: Rank, deadline: Option<Instant>) -> bool {
        let (at, order) = (self.row.first_of(rank, Part::InFlight), self.accepted);
        let is_next = order < self.submitted
            && Place::new(at, order) == place
            && self.row.slot(at).is_some_and(|slot| slot.order == order);
        if is_next {
            self.mark_accepted(order + 1);
            self.make_pending(at, rank, deadline);
        }
        is_next
    }

    fn accept_up_to(&mut self, place: Place, deadline: Option<Instant>) -> Option<R> {
        // Also the place of a record that was taken out tells how far the transport is.
        let order = place.order_before(self.row.end());
        if order >= self.submitted {
            return None;
        }
        for rank in [Rank::Usual, Rank::Exempt] {
            while let at = self.row.first_of(rank, Part::InFlight)
                && self.row.slot(at).is_some_and(|slot| slot.order <= order)
            {
                self.make_pending(at, rank, deadline);
            }
        }
        self.mark_accepted(self.accepted.max(order + 1));
        if self.row.find(place)?.rank != Rank::Droppable {
            return None;
        }
        self.take_as(place.slot(), Rank::Droppable, Part::InFlight)
    }

    fn mark_accepted(&mut self, end: u64) {
        self.accepted = end;
        self.ever_accepted = self.ever_accepted.max(end);
    }

    /// Accepts the first record of its rank in flight.
    #[inline]
    fn make_pending(&mut self, at: u32, rank: Rank, deadline: Option<Instant>) {
        if let Some(slot) = self.row.pass(at, rank, Part::InFlight) {
            slot.deadline = deadline;
            self.books.enter(rank, Part::AckPending, slot.bytes);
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
        let at = self.oldest_kept();
        let slot = self.row.slot(at)?;
        (slot.order < self.accepted).then(|| (Place::new(at, slot.order), slot))
    }

    /// The oldest record that is kept until it is acknowledged.
    fn oldest_kept(&self) -> u32 {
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
        let oldest = self.row.slot(self.oldest_kept());
        let own = weight(next.rank, next.bytes);
        match oldest.filter(|oldest| oldest.order < next.order) {
            Some(oldest) => before(next).plus(own).minus(before(oldest)),
            None => own,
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

/// What a receiver has to remember of a record.
#[inline]
fn weight(rank: Rank, bytes: u64) -> Load {
    match rank {
        Rank::Droppable => Load::default(),
        Rank::Usual | Rank::Exempt => Load::one(bytes),
    }
}
