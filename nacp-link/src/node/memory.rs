//! Memory accounting across links (specification, section 6).

use nacp_proto::{Account, AppId, Close, Decoded, Headers, MessageType};
use nacp_queue::Load;

use super::Node;
use crate::consumer::{Accounts, Consumer};
use crate::ids::LinkKey;
use crate::link::{Link, cost_of_handler};
use crate::peer::Stage;
use crate::report::Reason;
use crate::sharing::Sharing;
use crate::{Cause, Config, HandlerCharge, PeerId, RunningId};

/// Relayed bytes that may wait for a destination even when memory is short.
const RELAY_ALLOWANCE: u64 = 64 << 10;

/// The owner of an account that outlives individual links and connections.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum AccountOwner {
    /// A dropped app that still has memory charged to it.
    App(AppId),
    /// All connections from one source, or all apps of one user.
    Shared(Consumer),
    /// Their outboxes, which are counted a second time, outside the total.
    Outboxes(Consumer),
}

/// The memory held for peers.
#[derive(Debug)]
pub(super) struct Memory {
    all: Account,
    /// The usage at which eviction begins.
    mark: u64,
    holders: Accounts<AccountOwner>,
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
            holders: Accounts::default(),
            next_look: mark,
        }
    }

    /// Returns an app's own account.
    pub(super) fn of_app(&mut self, app: &AppId) -> Account {
        let left = self.holders.remove(&AccountOwner::App(app.clone()));
        left.unwrap_or_else(|| self.all.part())
    }

    /// Returns a new account that is part of a consumer's.
    pub(super) fn part_of(&mut self, consumer: Consumer) -> Account {
        let owner = AccountOwner::Shared(consumer);
        self.holders.get_or_insert(owner, || self.all.part()).part()
    }

    /// Makes a link one of a consumer's.
    pub(super) fn assign(&mut self, link: &mut Link, consumer: Consumer) {
        let account = self.part_of(consumer.clone());
        let outboxes = AccountOwner::Outboxes(consumer.clone());
        let outboxes = self.holders.get_or_insert(outboxes, Account::default);
        link.belongs_to(consumer, &account, outboxes);
    }

    pub(super) fn sharing(&self) -> Sharing {
        Sharing::new(self.all.part())
    }

    /// An app is dropped. Handlers may still have what it has sent, and it may come back.
    pub(super) fn dropped(&mut self, app: &AppId, account: Account) {
        if account.payer().is_none() && account.used() > 0 {
            let owner = AccountOwner::App(app.clone());
            self.holders.get_or_insert(owner, || account);
        }
    }

    pub(super) fn used(&self) -> u64 {
        self.all.used()
    }

    /// Returns whether a gateway must spare its memory.
    pub(super) fn is_short(&self) -> bool {
        self.used() > self.mark / 4 * 3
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

/// The memory that a node holds for other apps, and its limits.
#[derive(Debug, Clone, Copy)]
pub struct MemoryUse<'a> {
    pub(super) node: &'a Node,
}

impl<'a> MemoryUse<'a> {
    /// Returns the effective [`Config::memory_max`], in bytes.
    pub fn max(self) -> u64 {
        self.node.config.memory_limit()
    }

    /// Returns the bytes that count against [`max`](Self::max) now, without the arguments that handlers have decoded
    /// and those of keyed jobs. [`NodeInfo::memory`](crate::NodeInfo::memory) includes them.
    pub fn used(self) -> u64 {
        self.node.memory.used()
    }

    /// Returns the most that a link's backlog holds.
    pub fn backlog_caps(self) -> Load {
        Load {
            count: self.node.config.queue_max_count,
            bytes: self.node.config.queue_max_bytes,
        }
    }

    /// Returns the account that is charged for memory held for an app, including memory outside the node.
    pub fn account_of(self, app: &AppId) -> Option<&'a Account> {
        self.node.links.of(app).map(|link| link.memory().account())
    }

    /// Returns why an app may not send an argument, of which `uncharged` bytes are not yet charged to it.
    pub fn shortage(self, app: &AppId, uncharged: u64) -> Option<&'static str> {
        let memory = self.node.links.of(app)?.memory();
        memory.shortage_to_retain(app, uncharged, &self.node.out.retained)
    }

    /// Returns whose share of the memory an app uses.
    pub fn consumer_of(self, app: &AppId) -> Option<Consumer> {
        Some(self.node.links.of(app)?.memory().consumer(app))
    }
}

/// # Memory
impl Node {
    /// Returns the size of the largest message that other apps may send to this one, in bytes.
    pub fn max_message_bytes(&self) -> u64 {
        self.config.max_message_bytes.min(self.memory().max() / 8)
    }

    /// Returns the account that is charged for memory held for a connection.
    pub fn account(&self, peer: PeerId) -> Option<&Account> {
        self.peers.get(peer).map(|peer| peer.account())
    }

    /// Keeps a handler that outlives its request counted against its caller's [`Config::max_requests`] and memory, until the charge is dropped.
    ///
    /// Call it at an early response, or at [`Event::Cancelled`](crate::Event::Cancelled) before the events are drained. After that
    /// the caller is unknown, and it returns `None`.
    pub fn charge_handler(
        &mut self,
        request: &RunningId,
        headers: &Headers,
    ) -> Option<HandlerCharge> {
        let consumer = match self.links.get(request.link) {
            Some(link) => link.memory().consumer(link.app()),
            None => self.departed.consumer(request.link)?,
        };
        Some(
            self.out
                .lingering
                .charge(consumer, cost_of_handler(headers)),
        )
    }

    /// Relayed bytes are charged to their sender, which must not be disconnected because a destination is slow. So near the
    /// limit, a large sender's messages to such a destination are dropped, and a stalled destination is disconnected.
    pub(super) fn has_memory_to_relay(
        &mut self,
        source: LinkKey,
        to: PeerId,
        message: &Decoded,
    ) -> bool {
        let is_at_risk = self.memory.is_short()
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
        let bytes = peer.stalled_bytes(self.config.ack_timeout, self.out.now());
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
