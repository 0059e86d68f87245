//! What a seed decides for each peer. Times are in rounds.

use std::ops::Range;

use crate::rng::Rng;

#[derive(Debug, Clone)]
pub(super) struct Plan {
    pub(super) conduct: Conduct,
    /// Whether the server opens the streams, and reads their output.
    pub(super) is_worker: bool,
    pub(super) streams: usize,
    /// The encoded sizes of each stream's items.
    pub(super) items: Vec<u64>,
    /// The bytes of its item that a hostile peer sends correctly, to earn credit.
    pub(super) head: u64,
    pub(super) starts_at: u64,
    /// When it neither sends nor receives.
    pub(super) outage: Range<u64>,
    pub(super) bytes_per_round: u64,
    /// The segments after which it falls silent.
    pub(super) segments: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Conduct {
    Honest,
    /// Sends nothing.
    Idle,
    /// Sends the length of an item, and its head.
    Promise,
    /// Then also the last byte of each grant.
    FarByte,
    /// Then single bytes anywhere within the credit.
    Scatter,
    /// Then a few more bytes now and then.
    Trickle,
    /// Then cancels the job, and opens another.
    Churn,
    /// Sends segments with unknown ids, and acknowledges no cancel.
    UnknownIds,
    /// Grants endless credit to handlers that write, and acknowledges none of their output.
    Deaf,
}

/// Returns the server's `memory_max` and the peers.
pub(super) fn generate(rng: &mut Rng) -> (u64, Vec<Plan>) {
    // So many honest peers together send more large items than fit.
    let (honest, memory_max) = match rng.index(4) {
        0 => (rng.range(5..=10), 2 << 20),
        _ => (rng.range(1..=2), rng.pick(&[2 << 20, 8 << 20, 256 << 20])),
    };
    let mut plans = Vec::from_iter((0..honest).map(|_| Plan::honest(rng, honest > 2)));
    let names = rng.range(1..=4);
    plans.extend((0..names).map(|_| Plan::hostile(rng, memory_max, names)));
    (memory_max, plans)
}

impl Plan {
    pub(super) const fn new(conduct: Conduct, streams: usize, items: Vec<u64>) -> Self {
        Self {
            conduct,
            is_worker: false,
            streams,
            items,
            head: 0,
            starts_at: 5,
            outage: 0..0,
            bytes_per_round: u64::MAX,
            segments: u64::MAX,
        }
    }

    fn honest(rng: &mut Rng, is_crowded: bool) -> Self {
        let largest = if is_crowded {
            256 << 10
        } else {
            rng.pick(&[300, 70_000, 256 << 10])
        };
        let size = |rng: &mut Rng| {
            if rng.one_in(3) {
                largest
            } else {
                rng.range(5..=largest)
            }
        };
        let items = (0..rng.range(1..=2)).map(|_| size(rng)).collect();
        let (streams, cut) = (rng.pick(&[1, 1, 3]), rng.range(10..=40));
        Self {
            is_worker: rng.one_in(3),
            starts_at: rng.pick(&[5, 12]),
            outage: cut..cut + rng.pick(&[0, 0, 0, 10, 90]),
            bytes_per_round: rng.pick(&[8000, 40_000, u64::MAX]),
            ..Self::new(Conduct::Honest, streams, items)
        }
    }

    /// Its traffic is small beside the memory. Peers that do fill it are evicted, which the link's simulation checks.
    fn hostile(rng: &mut Rng, memory_max: u64, names: u64) -> Self {
        use Conduct::{Churn, Deaf, FarByte, Idle, Promise, Scatter, Trickle, UnknownIds};
        let conduct = rng.pick(&[
            Idle, Promise, Promise, FarByte, Scatter, Trickle, Churn, UnknownIds, Deaf,
        ]);
        let scale = memory_max.min(8 << 20) / names;
        let streams = rng.pick(&[1, 4, scale >> 16]) as usize;
        let size = memory_max / rng.pick(&[8, 8, 11, 32, 100]);
        Self {
            is_worker: ![Churn, Deaf].contains(&conduct) && rng.one_in(3),
            starts_at: rng.pick(&[5, 5, 14, 25]),
            segments: scale >> 13,
            head: rng
                .pick(&[0, 700, scale / 64 / streams as u64])
                .min(size / 2),
            bytes_per_round: rng.pick(&[1, 30]),
            ..Self::new(conduct, streams, vec![size])
        }
    }
}
