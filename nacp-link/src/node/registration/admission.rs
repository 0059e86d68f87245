//! The connections and apps that wait to be admitted.

use std::collections::VecDeque;

use slotmap::SlotMap;

use crate::node::routing::Introduced;
use crate::{AuthorizeId, PeerId};

/// With this many pending decisions, introductions are dropped. Their senders retry.
const MAX_PENDING: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Admission {
    /// Accepted connections that have not registered, oldest first.
    unregistered: VecDeque<PeerId>,
    pending: SlotMap<AuthorizeId, Pending>,
}

/// What waits for the policy's verdict.
#[derive(Debug)]
pub(crate) enum Pending {
    Register(PeerId),
    Introduction(Introduced),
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

    /// Returns an id if the policy must be asked. An app has one pending decision, which applies to its newest introduction.
    pub(super) fn hold_introduction(&mut self, new: Introduced) -> Option<AuthorizeId> {
        for pending in self.pending.values_mut() {
            if let Pending::Introduction(held) = pending
                && held.app == new.app
            {
                if !new.stamp.is_before(&held.stamp) {
                    *held = new;
                }
                return None;
            }
        }
        (self.pending.len() < MAX_PENDING).then(|| self.pending.insert(Pending::Introduction(new)))
    }

    pub(crate) fn take(&mut self, id: AuthorizeId) -> Option<Pending> {
        self.pending.remove(id)
    }
}
