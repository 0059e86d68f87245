//! What a link is charged for, and its share of the node's memory (specification, section 6.2).

use nacp_proto::{Account, AppId, Charge, Decl, Headers, RequestOptions, headers_len};

use crate::consumer::Consumer;
use crate::lingering::Lingering;
use crate::retained::Retained;

// The approximate overhead of each item, in bytes.
const LINK_COST: u64 = 4096;
pub(super) const RECORD_COST: u64 = 192;
pub(super) const REQUEST_COST: u64 = 512;
const SUBSCRIPTION_COST: usize = 1024;
const SEGMENT_COST: usize = 256;
pub(super) const ID_COST: u64 = 48;
const DECLARATION_COST: u64 = 128;
const HEADER_COST: usize = 160;

/// Charges change in steps of so many bytes, so that most messages change nothing.
const STEP: u64 = 4096;

/// An outbox may hold so many times the memory that remains before eviction. One alone reaches three quarters of it, and
/// any number of full ones leave another a quarter of what each of them has.
const SHARE: u64 = 3;

/// Returns what a subscription takes here and in the driver's two matchers, where a pattern with a wildcard has a node per segment.
pub(super) fn subscription_cost(pattern: &str) -> u64 {
    let has_wildcard = pattern.split(':').any(|segment| segment == "*");
    let nodes = usize::from(has_wildcard) * pattern.split(':').count();
    (SUBSCRIPTION_COST + 3 * pattern.len() + nodes * SEGMENT_COST) as u64
}

#[derive(Debug)]
pub(crate) struct Memory {
    /// Everything but the received messages, which their connection is charged for.
    charge: Charge,
    /// `Some` if the link shares the account of its source or its user.
    neighbours: Option<Box<Neighbours>>,
    /// Its part of its consumer's [`Retained`] arguments. `None` before the first.
    retained: Option<Account>,
    /// A quarter of the memory limit, cached because every send needs it.
    reserve: u64,
}

/// A link's place among the apps that share the account of one source or user.
#[derive(Debug)]
struct Neighbours {
    consumer: Consumer,
    /// Its outbox, in an account that sums theirs.
    outbox: Charge,
}

impl Memory {
    pub(super) fn new(account: &Account, reserve: u64) -> Self {
        Self {
            charge: account.charge(0),
            neighbours: None,
            retained: None,
            reserve,
        }
    }

    pub(super) fn move_to(&mut self, consumer: Consumer, account: &Account, outbox: Charge) {
        if self.shared_consumer() != Some(&consumer) {
            self.retained = None;
        }
        self.charge = account.charge(self.charged());
        self.neighbours = Some(Box::new(Neighbours { consumer, outbox }));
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

    /// Returns the source or the user whose account the link shares.
    pub(crate) fn shared_consumer(&self) -> Option<&Consumer> {
        self.neighbours.as_ref().map(|shared| &shared.consumer)
    }

    pub(crate) fn consumer(&self, app: &AppId) -> Consumer {
        let shared = self.shared_consumer().cloned();
        shared.unwrap_or_else(|| Consumer::Named(app.clone()))
    }

    /// Returns the bytes held for the app, with its retained arguments.
    pub(super) fn used(&self) -> u64 {
        self.account().used() + self.retained.as_ref().map_or(0, Account::used)
    }

    /// Returns the account for the app's retained arguments.
    pub(super) fn retained(&mut self, app: &AppId, all: &mut Retained) -> &Account {
        let consumer = self.consumer(app);
        (self.retained).get_or_insert_with(|| all.account_of(consumer).part())
    }

    /// Returns the bytes that wait for the other apps of its consumer.
    fn queued_for_neighbours(&self) -> u64 {
        self.neighbours.as_ref().map_or(0, |neighbours| {
            let all = neighbours.outbox.account().used();
            all.saturating_sub(neighbours.outbox.bytes())
        })
    }

    /// Returns the bytes that the app's consumer holds, and those that remain for all others. What its neighbours have not read is
    /// not held against it.
    #[inline]
    fn share(&self) -> (u64, u64) {
        let payer = self.account().payer().unwrap_or_else(|| self.account());
        let used = payer.used().saturating_sub(self.queued_for_neighbours());
        (used, payer.free())
    }

    /// Returns why a request must be refused, if the app's consumer holds more than remains.
    #[inline]
    pub(super) fn shortage(&self) -> Option<&'static str> {
        let (used, free) = self.share();
        self.blame(used, free)
    }

    /// As [`shortage`](Self::shortage), with the handlers that linger.
    pub(super) fn shortage_with(
        &self,
        consumer: &Consumer,
        lingering: &Lingering,
    ) -> Option<&'static str> {
        let (used, free) = self.share();
        self.blame(
            used + lingering.bytes_of(consumer),
            free.saturating_sub(lingering.bytes()),
        )
    }

    /// As [`shortage`](Self::shortage), with the retained arguments and `uncharged` further bytes of the consumer.
    pub(crate) fn shortage_to_retain(
        &self,
        app: &AppId,
        uncharged: u64,
        retained: &Retained,
    ) -> Option<&'static str> {
        let (used, free) = self.share();
        // The others' evictable bytes count only up to a quarter of the limit. One consumer could otherwise fill both kinds of
        // memory, each within its own rule, and leave nothing.
        let beside_others = (2 * self.reserve).saturating_sub(used);
        let free_to_retain = free.max(beside_others).saturating_sub(retained.used());
        let with_retained = used + uncharged + retained.used_by(&self.consumer(app));
        // A newcomer holds nothing but its argument, and would otherwise be admitted however little is free.
        self.blame(with_retained, free_to_retain)
            .or_else(|| self.blame(used.max(uncharged), free))
    }

    /// A consumer with at most a quarter of what is held can do little about a shortage.
    #[inline]
    fn blame(&self, used: u64, free: u64) -> Option<&'static str> {
        if used <= free {
            None
        } else if used > (3 * self.reserve).saturating_sub(free) / 4 {
            Some("too much memory is held for this caller: retry later or raise memory_max")
        } else {
            Some("the server is short of memory: retry later or raise its memory_max")
        }
    }

    /// Returns whether the outbox may grow. `cost` returns its bytes with and without shared payloads.
    #[inline]
    pub(super) fn allows_outbox(&self, cost: impl FnOnce() -> (u64, u64)) -> bool {
        let (free, reserve) = (self.account().free(), self.reserve);
        // Below an eighth of the limit, no link can have exceeded its share.
        if free > 2 * reserve + reserve / 2 {
            return true;
        }
        // The apps of one consumer divide what one link may hold in the same way.
        let ((total, own), others) = (cost(), self.queued_for_neighbours());
        let of_consumer = (reserve + reserve / 2).saturating_sub(others + others.min(own));
        let room = free.saturating_sub(reserve).min(of_consumer);
        total < room.saturating_mul(SHARE) && self.shortage().is_none()
    }
}

pub(super) fn cost_of_decl(decl: &Decl) -> u32 {
    let entries = decl.events.len() + decl.abilities.len();
    let cost = decl.encoded_len() as u64 + entries as u64 * DECLARATION_COST;
    u32::try_from(cost).unwrap_or(u32::MAX)
}

#[inline]
pub(super) fn cost_of_headers(options: Option<&RequestOptions>) -> u64 {
    options.map_or(0, |options| header_bytes(&options.headers))
}

/// Returns what a request's handler takes besides a large argument.
pub(crate) fn cost_of_handler(headers: &Headers) -> u64 {
    REQUEST_COST + header_bytes(headers)
}

#[inline]
fn header_bytes(headers: &Headers) -> u64 {
    (headers_len(headers) + headers.len() * HEADER_COST) as u64
}
