//! What a link is charged for, and its share of the node's memory (specification, section 6.2).

use nacp_proto::{Account, Charge, Decl, RequestOptions, headers_len};

use crate::Source;

// The approximate overhead of each item, in bytes.
const LINK_COST: u64 = 4096;
pub(super) const RECORD_COST: u64 = 192;
pub(super) const REQUEST_COST: u64 = 512;
pub(super) const SUBSCRIPTION_COST: u64 = 1024;
pub(super) const ID_COST: u64 = 48;
const DECLARATION_COST: u64 = 128;
const HEADER_COST: usize = 160;

/// Charges change in steps of so many bytes, so that most messages change nothing.
const STEP: u64 = 4096;

/// An outbox may hold so many times the memory that remains before eviction. One alone reaches three quarters of it, and
/// any number of full ones leave another a quarter of what each of them has.
const SHARE: u64 = 3;

#[derive(Debug)]
pub(crate) struct Memory {
    /// Everything but the received messages, which their connection is charged for.
    charge: Charge,
    /// `Some` if the link shares the account of its source.
    neighbours: Option<Box<Neighbours>>,
    /// A quarter of the memory limit, cached because every send needs it.
    reserve: u64,
}

/// A link's place among the apps that share the account of one source.
#[derive(Debug)]
struct Neighbours {
    source: Source,
    /// Its outbox, in an account that sums theirs.
    outbox: Charge,
}

impl Memory {
    pub(super) fn new(account: &Account, reserve: u64) -> Self {
        Self {
            charge: account.charge(0),
            neighbours: None,
            reserve,
        }
    }

    pub(super) fn move_to(&mut self, source: Source, account: &Account, outbox: Charge) {
        self.charge = account.charge(self.charged());
        self.neighbours = Some(Box::new(Neighbours { source, outbox }));
    }

    /// Updates the charge from the cost of the outbox and of the other parts, in bytes.
    #[inline]
    pub(super) fn charge(&mut self, outbox: u64, other: u64) {
        if let Some(neighbours) = &mut self.neighbours {
            neighbours.outbox.resize(outbox / STEP * STEP);
        }
        let total = LINK_COST + outbox + other;
        self.charge.resize(total.next_multiple_of(STEP));
    }

    pub(super) fn charged(&self) -> u64 {
        self.charge.bytes()
    }

    /// Returns the account for everything that the node holds for the app.
    pub(crate) const fn account(&self) -> &Account {
        self.charge.account()
    }

    /// Returns the source whose account the link shares.
    pub(crate) fn source(&self) -> Option<Source> {
        self.neighbours.as_ref().map(|shared| shared.source)
    }

    /// Returns the bytes that wait for the other apps of its source.
    fn queued_for_neighbours(&self) -> u64 {
        self.neighbours.as_ref().map_or(0, |neighbours| {
            let all = neighbours.outbox.account().used();
            all.saturating_sub(neighbours.outbox.bytes())
        })
    }

    /// Returns whether the app's account holds more than remains for all others. What its neighbours have not read is not
    /// held against it.
    #[inline]
    pub(super) fn exceeds_share(&self) -> bool {
        let payer = self.account().payer().unwrap_or_else(|| self.account());
        let (used, free) = (payer.used(), payer.free());
        used > free && used - free > self.queued_for_neighbours()
    }

    /// Returns whether the outbox may grow. `cost` returns its bytes with and without shared payloads.
    #[inline]
    pub(super) fn allows_outbox(&self, cost: impl FnOnce() -> (u64, u64)) -> bool {
        let (free, reserve) = (self.account().free(), self.reserve);
        // Below an eighth of the limit, no link can have exceeded its share.
        if free > 2 * reserve + reserve / 2 {
            return true;
        }
        // The apps of one source divide what one link may hold in the same way.
        let ((total, own), others) = (cost(), self.queued_for_neighbours());
        let of_source = (reserve + reserve / 2).saturating_sub(others + others.min(own));
        let room = free.saturating_sub(reserve).min(of_source);
        total < room.saturating_mul(SHARE) && !self.exceeds_share()
    }
}

pub(super) fn cost_of_decl(decl: &Decl) -> u32 {
    let entries = decl.events.len() + decl.abilities.len();
    let cost = decl.encoded_len() as u64 + entries as u64 * DECLARATION_COST;
    u32::try_from(cost).unwrap_or(u32::MAX)
}

#[inline]
pub(super) fn cost_of_headers(options: Option<&RequestOptions>) -> u64 {
    options.map_or(0, |options| {
        let headers = &options.headers;
        (headers_len(headers) + headers.len() * HEADER_COST) as u64
    })
}
