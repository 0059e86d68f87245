/// A number of records, and the sum of their sizes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "a number and a sum")]
pub struct Load {
    /// Records.
    pub count: usize,
    /// Their bytes.
    pub bytes: u64,
}

impl Load {
    /// One record.
    pub(crate) fn one(bytes: u64) -> Self {
        Self { count: 1, bytes }
    }

    /// Sums that only grow may pass their largest value: what counts is how far two are apart.
    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            count: self.count.wrapping_add(other.count),
            bytes: self.bytes.wrapping_add(other.bytes),
        }
    }

    pub(crate) fn minus(self, other: Self) -> Self {
        Self {
            count: self.count.wrapping_sub(other.count),
            bytes: self.bytes.wrapping_sub(other.bytes),
        }
    }
}
