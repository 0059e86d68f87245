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
#[derive(Debug)]
pub(crate) struct Books {
    counts: [[u32; 3]; 2],
    bytes: [[u64; 3]; 2],
}

impl Books {
    pub(crate) const EMPTY: Self = Self {
        counts: [[0; 3]; 2],
        bytes: [[0; 3]; 2],
    };

    pub(crate) fn add(&mut self, rank: Rank, part: Part, bytes: u64) {
        let (kind, part) = (kind(rank), part as usize);
        self.counts[kind][part] += 1;
        self.bytes[kind][part] += bytes;
    }

    pub(crate) fn subtract(&mut self, rank: Rank, part: Part, bytes: u64) {
        let (kind, part) = (kind(rank), part as usize);
        self.counts[kind][part] -= 1;
        self.bytes[kind][part] -= bytes;
    }

    /// Everything is backlog again.
    pub(crate) fn set_back(&mut self) {
        for counts in &mut self.counts {
            *counts = [0, 0, counts.iter().sum()];
        }
        for bytes in &mut self.bytes {
            *bytes = [0, 0, bytes.iter().sum()];
        }
    }

    /// What counts against the caps of a part.
    pub(crate) fn capped(&self, part: Part) -> Load {
        Load {
            count: self.counts[CAPPED][part as usize] as usize,
            bytes: self.bytes[CAPPED][part as usize],
        }
    }

    /// Everything in a part.
    pub(crate) fn all(&self, part: Part) -> Load {
        let part = part as usize;
        Load {
            count: self.counts.iter().map(|counts| counts[part] as usize).sum(),
            bytes: self.bytes.iter().map(|bytes| bytes[part]).sum(),
        }
    }

    pub(crate) fn exempt(&self) -> usize {
        self.counts[EXEMPT].iter().sum::<u32>() as usize
    }

    pub(crate) fn total(&self) -> Load {
        Load {
            count: self.counts.as_flattened().iter().sum::<u32>() as usize,
            bytes: self.bytes.as_flattened().iter().sum(),
        }
    }
}

const CAPPED: usize = 0;
const EXEMPT: usize = 1;

fn kind(rank: Rank) -> usize {
    if rank == Rank::Exempt { EXEMPT } else { CAPPED }
}
