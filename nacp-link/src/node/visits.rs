//! The links that carry HTTP requests (specification, 21.1).

use std::time::Instant;

use nacp_proto::{AppId, Inbound, MessageId, Register};

use super::Node;
use crate::ids::LinkKey;
use crate::link::Link;
use crate::peer::{Applicant, Stage};
use crate::{Origin, PeerId, PolicyValue, Reason, Source, Terms, Verdict};

/// Who opens a link for HTTP requests.
#[derive(Debug)]
#[expect(clippy::exhaustive_structs, reason = "internal")]
pub struct Guest {
    /// The link's app id.
    pub app: AppId,
    /// What it says of itself.
    pub register: Register,
    /// Where its first request comes from.
    pub source: Source,
    /// Whether that is this machine.
    pub is_local: bool,
    /// How the policy has admitted that request, if there is a policy.
    pub terms: Option<Terms>,
}

/// What a driver does for the *visits*, which are the HTTP requests that share a link in memory.
#[derive(Debug)]
pub struct Visits<'a> {
    pub(super) node: &'a mut Node,
}

impl Visits<'_> {
    /// Opens a link without asking the policy again. An expiry and a value belong to each visit, and not to the link.
    ///
    /// # Errors
    ///
    /// `AppIdInUse`, `Unauthorized` if the terms name no valid user, and `LimitReached` if there is no room or the node has stopped.
    pub fn open(self, now: Instant, guest: Guest) -> Result<PeerId, Reason> {
        let (app, source) = (&guest.app, guest.source);
        let node = self.node;
        if node.links.key(app).is_some() {
            return Err(Reason::AppIdInUse);
        }
        let mut admitted = guest.terms.map(|terms| Terms {
            expiry: None,
            value: None,
            ..terms
        });
        if let Some(terms) = &mut admitted
            && node.identify_user(app, Verdict::Admit, terms) != Verdict::Admit
        {
            return Err(Reason::Unauthorized);
        }
        let peer = node.handle_connected(now, Origin::Accepted(source));
        if !guest.is_local {
            node.set_remote(peer);
        }
        let terms = admitted.unwrap_or_else(|| node.terms_of_unasked(peer, app));
        let known = node.peers.get_mut(peer).ok_or(Reason::LimitReached)?;
        known.set_visitor();
        let id = MessageId::sequenced(0, 0);
        let applicant = Applicant::new(guest.app, id, guest.register, terms);
        known.enter(Stage::Applying(Box::new(applicant)), None, &mut node.out);
        node.decide(peer);
        node.update_touched();
        node.link_at(peer).map(|_| peer).ok_or(Reason::LimitReached)
    }

    /// Counts a request that the policy has refused.
    pub const fn count_refusal(self) {
        self.node.out.totals.count(Reason::Unauthorized);
    }

    /// Counts a visit, which keeps the link from being idle. Returns `false` if the link has ended.
    pub fn begin(mut self, peer: PeerId) -> bool {
        let link = self.link(peer);
        link.map(|(_, link)| link.count_visits(1)).is_some()
    }

    /// Ends a visit that has [begun](Self::begin).
    pub fn end(mut self, peer: PeerId) {
        let Some((key, link)) = self.link(peer) else {
            return;
        };
        link.count_visits(-1);
        if !link.is_visited() {
            self.node.admitted.set_value(key, None);
        }
    }

    /// Returns whether a visit has begun on the link and has not ended.
    pub fn is_visited(mut self, peer: PeerId) -> bool {
        self.link(peer).is_some_and(|(_, link)| link.is_visited())
    }

    /// Handles a visit's request, whose handler gets the `value` of that visit's admission. Drain the events before the next one.
    /// Returns `false` if the link has ended.
    pub fn request(
        mut self,
        now: Instant,
        peer: PeerId,
        request: Inbound,
        value: Option<PolicyValue>,
    ) -> bool {
        let Some((key, _)) = self.link(peer) else {
            return false;
        };
        self.node.admitted.set_value(key, value);
        self.node.handle_message(now, peer, request);
        true
    }

    /// Ends a visit's request, or a response that no client receives, as the end of the link would.
    pub fn withdraw(mut self, now: Instant, peer: PeerId, message: &MessageId) {
        self.node.out.set_now(now);
        if let Some((key, _)) = self.link(peer)
            && let Some(link) = self.node.links.get_mut(key)
        {
            link.withdraw_from_visit(message, &mut self.node.out);
            self.node.update_touched();
        }
    }

    fn link(&mut self, peer: PeerId) -> Option<(LinkKey, &mut Link)> {
        let key = self.node.peers.get(peer)?.bound()?;
        Some((key, self.node.links.get_mut(key)?))
    }
}
