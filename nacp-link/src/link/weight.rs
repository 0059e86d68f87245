//! Memory accounting of a link (specification, section 6).

use std::time::{Duration, Instant};

use nacp_proto::{Account, Charge, Decl, RequestOptions, headers_len};
use nacp_queue::{Part, Rank};

use crate::link::Link;
use crate::out::Out;
use crate::peer::is_within;
use crate::report::Reason;
use crate::{LinkState, Source};

/// What each thing costs beside its bytes, about and in bytes.
const LINK: u64 = 4096;
const RECORD: u64 = 192;
const RUNNING: u64 = 512;
const SUBSCRIPTION: u64 = 1024;
const DECLARED: u64 = 128;
const ID: u64 = 48;

/// Each of the texts that come beside a request.
const HEADER: usize = 160;

/// It is counted in steps of so many bytes: most messages change nothing.
const STEP: u64 = 4096;

/// An outbox may hold so many times the memory that remains before eviction. One alone reaches three quarters of it, and
/// any number of full ones leave another a quarter of what each of them has.
const SHARE: u64 = 3;

/// An app that has not taken a message within this time is lagging.
const LAG: Duration = Duration::from_secs(1);

/// A link's place among the apps that share the account of one source.
#[derive(Debug)]
pub(super) struct Neighbours {
    source: Source,
    /// Its outbox, in an account that sums theirs.
    outbox: Charge,
}

/// The way in which an app is behind with its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Unread {
    /// Events or progress are waiting for it.
    Notifies,
    /// It is offline or lagging.
    Overdue,
    /// Both.
    OverdueNotifies,
}

/// What it costs to know a declaration.
pub(super) fn cost_of(decl: &Decl) -> u32 {
    let entries = decl.events.len() + decl.abilities.len();
    let cost = decl.encoded_len() as u64 + entries as u64 * DECLARED;
    u32::try_from(cost).unwrap_or(u32::MAX)
}

/// What it costs to know the texts beside a request.
pub(super) fn cost_of_headers(options: Option<&RequestOptions>) -> u64 {
    options.map_or(0, |options| {
        let headers = &options.headers;
        (headers_len(headers) + headers.len() * HEADER) as u64
    })
}

impl Link {
    /// What the app makes the node hold is charged to this account.
    pub(crate) const fn account(&self) -> &Account {
        self.weight.account()
    }

    /// Moves the link's charges to the account of a source.
    pub(crate) fn belongs_to(&mut self, source: Source, account: &Account, outboxes: &Account) {
        self.weight = account.charge(self.weight.bytes());
        let outbox = outboxes.charge(self.outgoing());
        self.neighbours = Some(Box::new(Neighbours { source, outbox }));
    }

    /// Returns the source whose account it shares.
    pub(crate) fn source(&self) -> Option<Source> {
        self.neighbours.as_ref().map(|shared| shared.source)
    }

    /// Returns the bytes of the outbox, including shared payloads.
    fn queued(&self) -> u64 {
        self.outbox.bytes() + self.outbox.len() as u64 * RECORD
    }

    /// Returns the bytes of the outbox that are charged to this link.
    pub(crate) fn outgoing(&self) -> u64 {
        self.queued().saturating_sub(self.shared())
    }

    /// Returns the bytes of the outbox that are charged once for all links that hold them.
    pub(crate) fn shared(&self) -> u64 {
        self.discounts.as_ref().map_or(0, Account::used)
    }

    /// Returns whether the app is behind with its messages, and how. `is_moving`: a slow transfer explains a delay.
    pub(crate) fn unread(&self, is_moving: bool, now: Instant) -> Option<Unread> {
        let (_, oldest) = self.outbox.iter().next()?;
        let is_lagging = !is_moving
            && oldest
                .went_out
                .is_some_and(|at| !is_within(Some(at), LAG, now));
        let is_overdue = is_lagging || self.state != LinkState::Online;
        match (is_overdue, oldest.rank == Rank::Droppable) {
            (true, true) => Some(Unread::OverdueNotifies),
            (true, false) => Some(Unread::Overdue),
            (false, true) => Some(Unread::Notifies),
            (false, false) => None,
        }
    }

    /// Counts what is known of the app, and waits for it.
    pub(crate) fn weigh(&mut self) {
        let times = |count: usize, cost| count as u64 * cost;
        let outbox = self.outgoing();
        if let Some(neighbours) = &mut self.neighbours {
            neighbours.outbox.resize(outbox / STEP * STEP);
        }
        let served = times(self.served.running.len(), RUNNING)
            + times(self.served.subscriptions.len(), SUBSCRIPTION)
            + self.served.kept();
        let ids = times(self.received.len(), ID + u64::from(self.longest_id));
        let early = self.early.as_ref().map_or(0, |early| early.bytes);
        let weight = LINK + outbox + served + ids + u64::from(self.declared) + early;
        self.weight.resize(weight.next_multiple_of(STEP));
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
    pub(super) fn is_over(&self) -> bool {
        let payer = self.account().payer().unwrap_or_else(|| self.account());
        let (used, free) = (payer.used(), payer.free());
        used > free && used - free > self.queued_for_neighbours()
    }

    /// Returns whether there is memory for local sends, which must never cause an eviction on their
    /// own.
    pub(super) fn has_memory(&self) -> bool {
        let (free, reserve) = (self.account().free(), self.config.memory_reserve());
        // Below an eighth of the limit, no link can have exceeded its share.
        if free > 2 * reserve + reserve / 2 {
            return true;
        }
        // The apps of one source divide what one link may hold in the same way.
        let others = self.queued_for_neighbours();
        let of_source =
            (reserve + reserve / 2).saturating_sub(others + others.min(self.outgoing()));
        let room = free.saturating_sub(reserve).min(of_source);
        self.queued() < room.saturating_mul(SHARE) && !self.is_over()
    }

    /// Gives up the oldest queued notifies, until so many bytes are free or none is left.
    pub(crate) fn evict_notifies(&mut self, bytes: u64, out: &mut Out) {
        let (own, shared) = (self.outgoing(), out.sharing.used());
        let queued = self.outbox.iter().filter(|(place, record)| {
            record.rank == Rank::Droppable && self.outbox.part(*place) == Some(Part::Backlog)
        });
        for place in queued.map(|(place, _)| place).collect::<Vec<_>>() {
            if (own + shared).saturating_sub(self.outgoing() + out.sharing.used()) >= bytes {
                break;
            }
            if let Some(record) = self.outbox.remove(place) {
                self.evicted(Reason::MemoryMax, record, out);
            }
            out.touch(self.key);
        }
        self.weigh();
    }

    /// Gives up the oldest messages that wait for the app, until so many bytes are free; `false` if there are fewer.
    pub(crate) fn evict(&mut self, bytes: u64, out: &mut Out) -> bool {
        self.evict_by(bytes, |_, out| out.sharing.used(), out)
    }

    /// Gives up so many bytes of the oldest messages, even if other links go on holding their payloads.
    pub(super) fn make_way(&mut self, bytes: u64, out: &mut Out) {
        self.evict_by(bytes, |link, _| link.shared(), out);
    }

    fn evict_by(&mut self, bytes: u64, shared: fn(&Self, &Out) -> u64, out: &mut Out) -> bool {
        self.weigh();
        // Whoever waits for room may have some.
        out.touch(self.key);
        let before = self.weight.bytes() + shared(self, out);
        while before.saturating_sub(self.weight.bytes() + shared(self, out)) < bytes {
            let Some(record) = self.outbox.evict() else {
                return false;
            };
            self.evicted(Reason::MemoryMax, record, out);
            self.weigh();
        }
        true
    }
}
