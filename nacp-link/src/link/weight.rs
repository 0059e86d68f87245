//! Memory accounting of a link (specification, section 6).

use nacp_proto::{Account, Decl, RequestOptions, headers_len};

use crate::link::Link;
use crate::out::Out;
use crate::report::Reason;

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

/// What it costs to know a declaration.
pub(super) fn cost_of(decl: &Decl) -> u64 {
    let entries = decl.events.len() + decl.abilities.len();
    decl.encoded_len() as u64 + entries as u64 * DECLARED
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

    /// Moves the link's charges to another account.
    pub(crate) fn belongs_to(&mut self, account: &Account) {
        self.weight = account.charge(self.weight.bytes());
    }

    /// Counts what is known of the app, and waits for it.
    pub(crate) fn weigh(&mut self) {
        let times = |count: usize, cost| count as u64 * cost;
        let outbox = self.outbox.bytes() + times(self.outbox.len(), RECORD);
        let served = times(self.served.running.len(), RUNNING)
            + times(self.served.subscriptions.len(), SUBSCRIPTION)
            + self.served.kept();
        let ids = times(self.received.len(), ID + self.longest_id);
        let early = self.early.as_ref().map_or(0, |early| early.bytes);
        let weight = LINK + outbox + served + ids + self.declared + early;
        self.weight.resize(weight.next_multiple_of(STEP));
    }

    /// Returns whether the app's account holds more than remains for all others.
    pub(super) fn is_over(&self) -> bool {
        let payer = self.account().payer().unwrap_or_else(|| self.account());
        payer.used() > payer.free()
    }

    /// Returns whether there is memory for local sends, which must never cause an eviction on their
    /// own.
    pub(super) fn has_memory(&self) -> bool {
        !self.is_over() && self.account().free() > self.config.memory_reserve()
    }

    /// Gives up the oldest messages that wait for the app, until so many bytes are free; `false` if there are fewer.
    pub(crate) fn evict(&mut self, bytes: u64, out: &mut Out) -> bool {
        self.weigh();
        // Whoever waits for room may have some.
        out.touch(self.key);
        let before = self.weight.bytes();
        while before.saturating_sub(self.weight.bytes()) < bytes {
            let Some(record) = self.outbox.evict() else {
                return false;
            };
            self.evicted(Reason::MemoryMax, record, out);
            self.weigh();
        }
        true
    }
}
