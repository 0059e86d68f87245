use crate::caps::Caps;
use crate::load::Load;
use crate::record::Rank;

/// Where in an [`Outbox`](crate::Outbox) a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::exhaustive_enums, reason = "two marks make three parts")]
pub enum Part {
    /// Accepted, and not acknowledged yet.
    AckPending,
    /// Submitted, and not accepted yet.
    InFlight,
    /// Not submitted yet, or to be submitted again.
    Backlog,
}

/// The size of the backlog, without [exempt](Rank::Exempt) records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backlog {
    /// The number of records.
    pub count: usize,
    /// The sum of their sizes.
    pub bytes: u64,
    /// Its limits.
    pub caps: Caps,
}

/// The size of the ack-pending part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AckPending {
    /// The number of records, including [exempt](Rank::Exempt) ones.
    pub count: usize,
    /// The sum of their sizes.
    pub bytes: u64,
    /// The limits, which apply to [usual](Rank::Usual) records.
    pub caps: Caps,
}

/// Counts and bytes of each part: of what the caps are for, and of exempt records.
///
/// What is in flight is the rest of the total, so submitting or accepting a record changes only one sum.
#[derive(Debug)]
pub(crate) struct Books {
    /// Two arrays need no padding, unlike one of pairs.
    counts: [u32; 6],
    bytes: [u64; 6],
}

#[derive(Clone, Copy)]
enum Sum {
    Total,
    Exempt,
    CappedBacklog,
    ExemptBacklog,
    CappedPending,
    ExemptPending,
}

impl Sum {
    #[inline]
    fn of(rank: Rank, part: Part) -> Option<Self> {
        match (part, rank == Rank::Exempt) {
            (Part::Backlog, false) => Some(Self::CappedBacklog),
            (Part::Backlog, true) => Some(Self::ExemptBacklog),
            (Part::AckPending, false) => Some(Self::CappedPending),
            (Part::AckPending, true) => Some(Self::ExemptPending),
            (Part::InFlight, _) => None,
        }
    }
}

impl Books {
    pub(crate) const EMPTY: Self = Self {
        counts: [0; 6],
        bytes: [0; 6],
    };

    #[inline]
    pub(crate) fn push(&mut self, rank: Rank, bytes: u64) {
        self.add(Sum::Total, bytes);
        if rank == Rank::Exempt {
            self.add(Sum::Exempt, bytes);
        }
        self.enter(rank, Part::Backlog, bytes);
    }

    #[inline]
    pub(crate) fn remove(&mut self, rank: Rank, part: Part, bytes: u64) {
        self.subtract(Sum::Total, bytes);
        if rank == Rank::Exempt {
            self.subtract(Sum::Exempt, bytes);
        }
        self.leave(rank, part, bytes);
    }

    /// Moves a record from flight into `part`.
    #[inline]
    pub(crate) fn enter(&mut self, rank: Rank, part: Part, bytes: u64) {
        if let Some(sum) = Sum::of(rank, part) {
            self.add(sum, bytes);
        }
    }

    /// Moves a record from `part` into flight.
    #[inline]
    pub(crate) fn leave(&mut self, rank: Rank, part: Part, bytes: u64) {
        if let Some(sum) = Sum::of(rank, part) {
            self.subtract(sum, bytes);
        }
    }

    /// Everything is backlog again.
    pub(crate) fn set_back(&mut self) {
        let exempt = self.get(Sum::Exempt);
        for (sum, load) in [
            (Sum::CappedBacklog, self.total().minus(exempt)),
            (Sum::ExemptBacklog, exempt),
            (Sum::CappedPending, Load::default()),
            (Sum::ExemptPending, Load::default()),
        ] {
            self.counts[sum as usize] = load.count as u32;
            self.bytes[sum as usize] = load.bytes;
        }
    }

    /// What counts against the caps of a part. Nothing in flight does.
    #[inline]
    pub(crate) fn capped(&self, part: Part) -> Load {
        Sum::of(Rank::Usual, part).map_or_else(Load::default, |sum| self.get(sum))
    }

    /// Everything in a part.
    #[inline]
    pub(crate) fn all(&self, part: Part) -> Load {
        let both = |capped, exempt| self.get(capped).plus(self.get(exempt));
        let backlog = both(Sum::CappedBacklog, Sum::ExemptBacklog);
        let pending = both(Sum::CappedPending, Sum::ExemptPending);
        match part {
            Part::Backlog => backlog,
            Part::AckPending => pending,
            Part::InFlight => self.total().minus(backlog).minus(pending),
        }
    }

    #[inline]
    pub(crate) fn exempt(&self) -> usize {
        self.get(Sum::Exempt).count
    }

    #[inline]
    pub(crate) fn total(&self) -> Load {
        self.get(Sum::Total)
    }

    #[inline]
    fn get(&self, sum: Sum) -> Load {
        Load {
            count: self.counts[sum as usize] as usize,
            bytes: self.bytes[sum as usize],
        }
    }

    #[inline]
    fn add(&mut self, sum: Sum, bytes: u64) {
        self.counts[sum as usize] += 1;
        self.bytes[sum as usize] += bytes;
    }

    #[inline]
    fn subtract(&mut self, sum: Sum, bytes: u64) {
        self.counts[sum as usize] -= 1;
        self.bytes[sum as usize] -= bytes;
    }
}
