//! Memory accounting across links (specification, section 6).

use super::*;
use crate::report::Reason;
use crate::sharing::Sharing;
use nacp_proto::{Account, Decoded, MessageType};

/// Relayed bytes that may wait for a destination even when memory is short.
const RELAY_ALLOWANCE: u64 = 64 << 10;

/// The owner of an account that outlives individual links and connections.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum AccountOwner {
    /// A dropped app that still has memory charged to it.
    App(AppId),
    /// All connections from one source.
    Source(Source),
    /// Their outboxes, which are counted a second time, outside the total.
    Outboxes(Source),
}

/// The memory held for peers.
#[derive(Debug)]
pub(super) struct Memory {
    all: Account,
    /// The usage at which eviction begins.
    mark: u64,
    holders: HashMap<AccountOwner, Account>,
    /// The number of holders at which empty ones are swept.
    most_holders: usize,
    /// The usage at which to evict again, since evicted memory may not be freed immediately.
    next_look: u64,
}

impl Memory {
    /// Eviction begins at half of the limit, because fragmentation can double the
    /// resident size. The shared budget is slightly larger, to leave headroom.
    pub(super) fn new(config: &Config) -> Self {
        let mark = config.memory_limit() / 2;
        Self {
            all: Account::new(3 * config.memory_reserve()),
            mark,
            holders: HashMap::new(),
            most_holders: 1024,
            next_look: mark,
        }
    }

    /// Returns an app's own account.
    pub(super) fn of_app(&mut self, app: &AppId) -> Account {
        let left = self.holders.remove(&AccountOwner::App(app.clone()));
        left.unwrap_or_else(|| self.all.part())
    }

    /// Returns an account that is charged to a source.
    pub(super) fn of_source(&mut self, source: Source) -> Account {
        self.tidy();
        let all = &self.all;
        let account = self.holders.entry(AccountOwner::Source(source));
        account.or_insert_with(|| all.part()).part()
    }

    /// Returns the account that counts what waits for the apps of a source.
    pub(super) fn outboxes_of(&mut self, source: Source) -> &Account {
        self.holders
            .entry(AccountOwner::Outboxes(source))
            .or_default()
    }

    pub(super) fn sharing(&self) -> Sharing {
        Sharing::new(self.all.part())
    }

    /// An app is dropped. Handlers may still have what it has sent, and it may come back.
    pub(super) fn dropped(&mut self, app: &AppId, account: Account) {
        if account.payer().is_none() && account.used() > 0 {
            self.tidy();
            self.holders.insert(AccountOwner::App(app.clone()), account);
        }
    }

    /// Forgets holders of whom nothing is left, now and then.
    fn tidy(&mut self) {
        if self.holders.len() >= self.most_holders {
            let is_in_use = |_: &AccountOwner, account: &mut Account| account.parts() > 0;
            self.holders.retain(is_in_use);
            self.most_holders = 1024.max(2 * self.holders.len());
        }
    }

    pub(super) fn used(&self) -> u64 {
        self.all.used()
    }

    /// Returns the growth in usage between two evictions.
    const fn step(&self) -> u64 {
        self.mark / 16
    }

    /// Returns how much to evict if apps hold too much.
    pub(super) fn excess(&self, held: u64) -> Option<u64> {
        (held > self.mark).then(|| held - self.mark + self.step())
    }

    /// Returns whether usage is below the mark, and has been since the last look.
    #[inline]
    pub(super) fn is_ample(&self) -> bool {
        self.next_look == self.mark && self.used() <= self.mark
    }

    /// Returns whether an eviction is due.
    #[inline]
    pub(super) fn runs_short(&mut self) -> bool {
        let used = self.all.used();
        let is_short = used > self.next_look;
        let next = self.mark.max(used + self.step());
        if is_short || next < self.next_look {
            self.next_look = next;
        }
        is_short
    }
}

impl Node {
    /// Returns the effective [`Config::memory_max`], in bytes.
    pub fn memory_max(&self) -> u64 {
        self.config.memory_limit()
    }

    /// Returns the bytes that count against [`memory_max`](Self::memory_max) now.
    pub fn memory_used(&self) -> u64 {
        self.memory.used()
    }

    /// Returns the size of the largest message that other apps may send to this one, in bytes.
    pub fn max_message_bytes(&self) -> u64 {
        self.config.max_message_bytes.min(self.memory_max() / 8)
    }

    /// Returns the account that is charged for memory held for a connection.
    pub fn account(&self, peer: PeerId) -> Option<&Account> {
        self.peers.get(peer).map(|peer| peer.account())
    }

    /// Returns the account that is charged for memory held for an app, including memory outside the node.
    pub fn account_of(&self, app: &AppId) -> Option<&Account> {
        self.links.of(app).map(|link| link.memory().account())
    }

    /// Relayed bytes are charged to their sender, which must not be disconnected because a destination is slow. So near the
    /// limit, a large sender's messages to such a destination are dropped, and a stalled destination is disconnected.
    pub(super) fn has_memory_to_relay(
        &mut self,
        source: LinkKey,
        to: PeerId,
        message: &Decoded,
    ) -> bool {
        let is_short = self.memory.used() > self.memory.mark / 4 * 3;
        let is_at_risk = is_short
            && message.message_type() != Some(MessageType::Ack)
            && self
                .links
                .get(source)
                .is_some_and(|link| link.memory().account().used() > self.memory.step());
        if is_at_risk
            && let Some(peer) = self.peers.get_mut(to)
            && peer.note_relay_progress(source, self.out.now()) > RELAY_ALLOWANCE
        {
            self.expel_if_stalled(to);
            return false;
        }
        true
    }

    /// Disconnects an app that does not read what is relayed to it. Returns the bytes that this frees.
    pub(super) fn expel_if_stalled(&mut self, peer: PeerId) -> u64 {
        let Some(peer) = self.peers.get(peer) else {
            return 0;
        };
        let bytes = peer.stalled_bytes(self.out.now());
        if bytes > RELAY_ALLOWANCE
            && let Stage::Bound(key) = *peer.stage()
        {
            self.expel_for_memory(key, bytes, "it does not read its messages");
            return bytes;
        }
        0
    }

    pub(super) fn expel_for_memory(&mut self, key: LinkKey, bytes: u64, why: &str) {
        if let Some(link) = self.links.get(key) {
            tracing::warn!(target: "nacp::refused", app = %link.app(), bytes, why, "disconnected to stay within memory_max");
            if let Some(theirs) = link.session().native() {
                self.evicted.insert(theirs.link, link.session().id());
            }
        }
        self.expel(key);
    }

    /// An app is sent away, and everything that was kept for it goes.
    pub(super) fn expel(&mut self, key: LinkKey) {
        if let Some(peer) = self.links.own_peer(key) {
            self.out.peer_error(peer, Reason::LimitReached.as_str());
        }
        self.drop_link_and_close(key, Cause::LimitReached, Close::Abort);
    }
}
