//! The choice of whom to evict when memory is short (specification, section 6.2).

use std::cmp::Reverse;

use hashbrown::HashMap;

use super::Node;
use crate::consumer::Consumer;
use crate::ids::LinkKey;
use crate::link::Unread;
use crate::peer::receipt_validity;
use crate::report::Reason;
use crate::{PeerId, Role};

/// A candidate for eviction.
#[derive(Debug, Clone, Copy)]
enum Debtor {
    Link(LinkKey),
    Stranger(PeerId),
}

/// What a candidate holds, in bytes.
#[derive(Debug)]
struct Debt {
    debtor: Debtor,
    /// The source or the user whose account it shares.
    consumer: Option<Consumer>,
    /// For a principal, the usage of all its user's links, which orders the members of a group. Otherwise zero.
    of_user: u64,
    /// The usage of the largest consumer that it is part of: itself, its source or user, or its group.
    rank: u64,
    /// Readers that are behind in the same way form a group. Many small ones are as harmful as one large one.
    group: Option<Unread>,
    own: u64,
    /// The part of `own` that is in its outbox.
    outgoing: u64,
    /// The payloads in its outbox that other links hold too, which are not part of `own`.
    shared: u64,
}

impl Node {
    /// Evicts the largest consumer when memory is short, rather than failing the next allocation.
    /// Returns `true` if anything may have been evicted.
    pub(super) fn relieve(&mut self) -> bool {
        self.memory.runs_short() && self.evict()
    }

    fn evict(&mut self) -> bool {
        let mut debts = self.debts();
        // Memory held for dropped apps, or for apps behind our gateways, is no reason to evict a candidate.
        let sum = |of: fn(&Debt) -> u64| debts.iter().map(of).sum::<u64>();
        let held = sum(|debt| debt.own) + sum(|debt| debt.shared).min(self.out.sharing.used());
        let Some(mut missing) = self.memory.excess(held) else {
            return false;
        };
        let peers: Vec<_> = self.peers.keys().collect();
        for peer in peers {
            missing = missing.saturating_sub(self.expel_if_stalled(peer));
            if missing == 0 {
                return true;
            }
        }
        rank(&mut debts, self.out.sharing.used());
        debts.sort_by_key(|debt| {
            let own = debt.own + debt.shared;
            Reverse((debt.rank, debt.group, debt.of_user, own))
        });
        for consumer in debts.chunk_by_mut(|a, b| (a.rank, a.group) == (b.rank, b.group)) {
            for debt in consumer.iter_mut() {
                missing = missing.saturating_sub(self.shed(debt, missing));
            }
            for debt in consumer.iter() {
                if missing == 0 {
                    return true;
                }
                missing = missing.saturating_sub(self.collect(debt, missing));
            }
        }
        true
    }

    fn debts(&self) -> Vec<Debt> {
        let debt = |debtor, consumer, account: &nacp_proto::Account| Debt {
            debtor,
            consumer,
            of_user: 0,
            rank: account.payer().unwrap_or(account).used(),
            group: None,
            own: account.used(),
            outgoing: 0,
            shared: 0,
        };
        let links = self.links.iter();
        let links = links.filter(|(key, _)| !self.gateways.contains(*key));
        let links = links.map(|(key, link)| {
            let (now, lately) = (self.out.now(), receipt_validity(self.config.ack_timeout));
            let own = link.own_peer().and_then(|peer| self.peers.get(peer));
            let is_moving = own.is_some_and(|peer| peer.has_moved(lately, now));
            let (memory, shared) = (link.memory(), link.outbound().shared_cost());
            let consumer = memory.shared_consumer().cloned();
            let debt = debt(Debtor::Link(key), consumer, memory.account());
            Debt {
                of_user: (link.user().filter(|it| it.role() == Role::Verified))
                    .map_or(0, |_| debt.rank + shared),
                group: link.unread(is_moving || link.liveness().has_moved(lately, now), now),
                outgoing: link.outbound().own_cost(),
                shared,
                ..debt
            }
        });
        let strangers = self.admission.unregistered().iter();
        let strangers = strangers.filter_map(|id| self.peers.get(*id)).map(|peer| {
            let source = Some(Consumer::Source(peer.source()));
            debt(Debtor::Stranger(peer.id()), source, peer.account())
        });
        links.chain(strangers).collect()
    }

    /// Drops up to `bytes` of the notifies that are queued for a candidate. Returns the bytes freed.
    fn shed(&mut self, debt: &mut Debt, bytes: u64) -> u64 {
        let Debtor::Link(key) = debt.debtor else {
            return 0;
        };
        let Some(link) = self.links.get_mut(key) else {
            return 0;
        };
        let (own, shared) = (link.outbound().own_cost(), self.out.sharing.used());
        link.evict_notifies(bytes, &mut self.out);
        let own = own.saturating_sub(link.outbound().own_cost());
        debt.own = debt.own.saturating_sub(own);
        own + shared.saturating_sub(self.out.sharing.used())
    }

    /// Reclaims `bytes` from a candidate, or everything that it holds. Returns the bytes freed.
    fn collect(&mut self, debt: &Debt, bytes: u64) -> u64 {
        let shared = self.out.sharing.used();
        match debt.debtor {
            Debtor::Link(key) => {
                let link = self.links.get_mut(key);
                if link.is_some_and(|link| link.evict(bytes, &mut self.out)) {
                    return bytes;
                }
                let why = match debt.group {
                    Some(_) if debt.outgoing + debt.shared > debt.own / 2 => {
                        "it does not read its messages"
                    }
                    Some(_) | None => "it is the largest consumer",
                };
                self.expel_for_memory(key, debt.own + debt.shared, why);
            }
            Debtor::Stranger(peer) => self.close_for(peer, Reason::LimitReached.as_str()),
        }
        debt.own + shared.saturating_sub(self.out.sharing.used())
    }
}

/// Moves the unread messages of each group from the rank of their consumers to that of the group's members.
fn rank(debts: &mut [Debt], all_shared: u64) {
    let mut groups = HashMap::<Unread, (u64, u64)>::new();
    let mut consumers = HashMap::<Consumer, u64>::new();
    for debt in debts.iter() {
        let Some(group) = debt.group else { continue };
        let (outgoing, shared) = groups.entry(group).or_default();
        *outgoing += debt.outgoing;
        *shared += debt.shared;
        if let Some(consumer) = &debt.consumer {
            *consumers.entry(consumer.clone()).or_default() += debt.outgoing;
        }
    }
    for debt in debts {
        let moved = debt.consumer.as_ref().and_then(|it| consumers.get(it));
        let of_consumer = debt.rank.saturating_sub(moved.copied().unwrap_or(0));
        let group = debt.group.and_then(|group| groups.get(&group));
        let of_group = group.map_or(0, |(outgoing, shared)| outgoing + all_shared.min(*shared));
        debt.rank = of_consumer
            .max(of_group)
            .max(debt.own + debt.shared.min(all_shared));
    }
}
