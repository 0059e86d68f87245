use std::fmt;

/// A queue position: identifies a record of an [`Outbox`](crate::Outbox) for O(1) lookup.
///
/// The position of a removed record matches nothing, but can be reused after 2^26 records. If positions come from a
/// peer, verify the record that is found.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
#[doc(alias("position"))]
pub struct Place(u64);

impl Place {
    /// How many bits [`to_bits`](Self::to_bits) needs.
    pub const BITS: u32 = u32::BITS + TURN_BITS;

    /// This place as a number below 2^[`BITS`](Self::BITS), to be carried in an id.
    #[must_use]
    pub const fn to_bits(self) -> u64 {
        self.0
    }

    /// The place with this number; bits above [`BITS`](Self::BITS) are ignored.
    ///
    /// Any number is safe: one that names no record finds nothing.
    #[must_use]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits & (u64::MAX >> (u64::BITS - Self::BITS)))
    }

    /// The slot `at`, when it holds the record with this push number.
    pub(crate) const fn new(at: u32, order: u64) -> Self {
        Self((at as u64) << TURN_BITS | order & TURN)
    }

    pub(crate) const fn slot(self) -> u32 {
        (self.0 >> TURN_BITS) as u32
    }

    pub(crate) const fn has_order(self, order: u64) -> bool {
        (self.0 ^ order) & TURN == 0
    }

    /// The last push number before `end` that has this place.
    pub(crate) const fn order_before(self, end: u64) -> u64 {
        let last = end.wrapping_sub(1);
        last.wrapping_sub(last.wrapping_sub(self.0) & TURN)
    }
}

/// The low bits of the push number tell the records apart that had the same slot.
const TURN_BITS: u32 = 26;
const TURN: u64 = (1 << TURN_BITS) - 1;

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Place({}.{})", self.slot(), self.0 & TURN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_that_of_the_last_record_which_had_it() {
        let again = 5 + (1 << TURN_BITS);
        let place = Place::new(7, 5);
        assert_eq!(place, Place::new(7, again));
        let orders = [6, again, again + 1].map(|end| place.order_before(end));
        assert_eq!(orders, [5, 5, again]);
    }
}
