//! The connections and apps that wait to be admitted.

use std::collections::VecDeque;

use nacp_proto::Patience;
use slotmap::SlotMap;

use crate::ids::LinkKey;
use crate::node::routing::{Introduced, Via};
use crate::{AuthorizeId, PeerId, User};

/// With this many pending decisions, introductions are dropped. Their senders retry.
const MAX_PENDING: usize = 1024;

/// How many of them the introductions of one app through one gateway may take. An app can claim any number of processes.
const MAX_PROCESSES: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Admission {
    /// Accepted connections that have not registered, oldest first.
    unregistered: VecDeque<PeerId>,
    pending: SlotMap<AuthorizeId, Pending>,
    pub(super) patience: Patience,
}

/// What waits for the policy's verdict.
#[derive(Debug)]
pub(crate) enum Pending {
    Register(PeerId),
    Introduction(Box<Introduced>),
    /// The process that has answered the introduction of this link, and the user that its gateway has named.
    Responder(LinkKey, Via, Option<Box<User>>),
}

impl Pending {
    pub(super) fn sender(&self) -> Option<Box<User>> {
        match self {
            Self::Register(_) => None,
            Self::Introduction(introduced) => introduced.sender.clone(),
            Self::Responder(.., sender) => sender.clone(),
        }
    }
}

impl Admission {
    pub(super) fn add_peer(&mut self, peer: PeerId) {
        self.unregistered.push_back(peer);
    }

    pub(crate) fn remove_peer(&mut self, peer: PeerId) {
        self.unregistered.retain(|other| *other != peer);
    }

    pub(crate) const fn unregistered(&self) -> &VecDeque<PeerId> {
        &self.unregistered
    }

    pub(super) fn hold_register(&mut self, peer: PeerId) -> AuthorizeId {
        self.pending.insert(Pending::Register(peer))
    }

    /// Returns an id if the policy must be asked. An app has one pending decision for each gateway and process, since those
    /// may differ in their principal. It applies to the newest introduction.
    pub(super) fn hold_introduction(&mut self, new: Introduced) -> Option<AuthorizeId> {
        let mut processes = 0;
        for pending in self.pending.values_mut() {
            if let Pending::Introduction(held) = pending
                && held.app == new.app
                && held.gateway == new.gateway
            {
                if held.via() != new.via() {
                    processes += 1;
                    continue;
                }
                if !new.stamp.is_before(&held.stamp) {
                    let discarded = held.discarded;
                    **held = new;
                    held.discarded = discarded;
                }
                return None;
            }
        }
        (self.pending.len() < MAX_PENDING && processes < MAX_PROCESSES)
            .then(|| self.pending.insert(Pending::Introduction(Box::new(new))))
    }

    /// Returns an id if the policy must be asked. A link has one such decision pending.
    pub(super) fn hold_responder(
        &mut self,
        key: LinkKey,
        via: Via,
        sender: Option<Box<User>>,
    ) -> Option<AuthorizeId> {
        let is_held = |it: &Pending| matches!(it, Pending::Responder(held, ..) if *held == key);
        let may_ask = self.pending.len() < MAX_PENDING && !self.pending.values().any(is_held);
        may_ask.then(|| self.pending.insert(Pending::Responder(key, via, sender)))
    }

    pub(crate) fn take(&mut self, id: AuthorizeId) -> Option<Pending> {
        self.pending.remove(id)
    }
}
