/// The properties of a record that an [`Outbox`](crate::Outbox) reads once, on push.
pub trait Record {
    /// The size that counts against the cap on bytes.
    fn bytes(&self) -> u64;

    /// Returns the record's eviction and completion class.
    fn rank(&self) -> Rank;
}

/// The eviction and completion class of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(
    clippy::exhaustive_enums,
    reason = "another rank changes what every caller promises"
)]
pub enum Rank {
    /// Complete once accepted, and evicted first. Progress updates are an example.
    Droppable,
    /// Kept until it is acknowledged. Counts against the caps and may be evicted.
    Usual,
    /// Kept until it is acknowledged, outside the caps: never refused nor evicted.
    Exempt,
}
