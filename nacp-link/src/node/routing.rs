//! Which link and route reach an app, and which routes its messages may arrive by (specification, section 9).

mod absences;
mod gateways;
mod introductions;
mod links;
mod refusals;

pub(super) use absences::Absences;
pub(super) use gateways::Gateways;
pub(super) use introductions::{Introduced, Via};
pub(super) use links::Links;
pub(super) use refusals::Refusals;

use nacp_proto::{AppId, Body, Decoded, EnvelopeRef, Inbound, Lane, Outcome};

use super::gateway::lane_of;
use super::{INTRODUCE, Node};
use crate::ids::LinkKey;
use crate::link::HEARTBEAT;
use crate::out::is_aside;
use crate::peer::RECEIPT;
use crate::report::Reason;
use crate::{Cause, LinkState, PeerId, Tell, Undelivered};
use refusals::is_reason;

impl Node {
    /// Routes through an app if it is a gateway and we have chosen it.
    pub(super) fn choose_gateway(&mut self, key: LinkKey) {
        let link = self.links.get(key);
        if link.is_some_and(|link| self.gateways.is_chosen(link.app())) {
            self.add_gateway(key);
        }
    }

    pub(super) fn add_gateway(&mut self, key: LinkKey) {
        let Some(link) = self.links.get(key) else {
            return;
        };
        if !link.session().is_gateway() {
            // It may have been one before it was restarted.
            return self.gateways.remove(key);
        }
        if link.own_peer().is_none() || self.config.has_alias_at(link.app()) {
            return;
        }
        self.gateways.insert(key);
        let turn = self.gateways.turn_of(key, &self.links);
        for (other, link) in self.links.iter_mut() {
            if other != key && link.state() != LinkState::Online {
                let introduction = link.session_mut().introduction_mut();
                introduction.begin_by(self.out.now(), key, turn);
                self.out.touch(other);
            }
        }
    }

    /// Takes the links behind a lost gateway offline.
    pub(super) fn gateway_lost(&mut self, gateway: LinkKey) {
        self.refusals.clear();
        self.absences.clear();
        let links = self.links.iter();
        let behind = links.filter(|(_, link)| link.gateway() == Some(gateway));
        for key in behind.map(|(key, _)| key).collect::<Vec<_>>() {
            self.take_offline(key, Cause::Disconnected);
        }
    }

    /// Returns an app's link. Behind a gateway, the first message in either direction creates it.
    #[inline]
    pub(super) fn find_or_open_link(&mut self, app: &AppId) -> Result<LinkKey, Undelivered> {
        if *app == self.config.app_id {
            return Err(Undelivered::SelfAddressed);
        }
        if let Some(key) = self.links.select(app) {
            return Ok(key);
        }
        self.open_behind_gateway(app)
    }

    fn open_behind_gateway(&mut self, app: &AppId) -> Result<LinkKey, Undelivered> {
        let is_direct_only = app.is_any() || self.config.has_alias_at(app);
        if self.gateways.all().is_empty() || is_direct_only || !self.is_running() {
            return Err(Undelivered::NoRoute);
        }
        let key = self.open_link(app, false).ok_or(Undelivered::NoRoute)?;
        // The sender may know of its return before the notice has arrived.
        self.absences.remove(app);
        if let Some(link) = self.links.get_mut(key) {
            link.session_mut().introduction_mut().begin(self.out.now());
            self.out.touch(key);
        }
        Ok(key)
    }

    /// Returns whether the app of `bound` may send on behalf of `from`.
    pub(super) fn speaks_for(&self, bound: LinkKey, from: &AppId) -> bool {
        self.gateways.contains(bound) && !from.is_any() && *from != self.config.app_id
    }

    /// Returns the link of a relayed message's sender, or `None` if the message must not be handled now.
    pub(super) fn source_behind(
        &mut self,
        peer: PeerId,
        gateway: LinkKey,
        inbound: &Inbound,
    ) -> Option<LinkKey> {
        let decoded = &inbound.decoded;
        let EnvelopeRef { id, from, .. } = decoded.envelope();
        if let Some((key, link)) = self.links.find(from)
            && link.user().is_none()
            && link.peer() == Some(peer)
            && link.session().is_native()
            && needs_user(decoded)
        {
            self.readmit(key);
        }
        let known = self.links.of(from);
        if known.is_some_and(|link| link.own_peer().is_some()) {
            // A gateway continues to send receipts after the app has connected directly.
            if !matches!(decoded.body(), Some(Body::Ack { parent_id, .. }) if *parent_id == RECEIPT)
            {
                self.reject(peer, decoded, Reason::SourceMismatch);
            }
            return None;
        }
        let is_on_route = known.is_some_and(|link| link.peer() == Some(peer));
        let needs_admission = |key| self.needs_admission(key);
        let is_unadmitted = !is_on_route && self.links.key(from).is_some_and(needs_admission);
        let needs_no_route = match decoded.body() {
            Some(Body::Ack { .. }) => known.is_some(),
            Some(Body::Response(response)) => known.is_some_and(|link| {
                is_no_route(&response.outcome) && (is_aside(id) || !is_unadmitted)
                    || link.session().introduction().is_ours(&response.parent_id)
            }),
            Some(_) | None => false,
        };
        // To preserve order, a native app's messages count only on the agreed route. Their ids identify them.
        let is_native =
            id.sequence().is_some() && !known.is_some_and(|link| link.session().is_foreign());
        if !is_on_route && !needs_no_route && (is_native || is_unadmitted) {
            let asks = matches!(
                decoded.body(),
                Some(Body::Request { .. } | Body::Signal { .. } | Body::Subscribe { .. })
            );
            if asks && !self.config.has_policy() {
                // It knows us, and we have forgotten it.
                let _ = self.find_or_open_link(from);
            }
            if let Some((_, link)) = self.links.find_mut(from) {
                link.session_mut().introduction_mut().count_discarded();
            }
            self.introduce_if_idle(from, gateway);
            return None;
        }
        if known
            .and_then(|link| link.session().current())
            .is_some_and(|it| it.is_late(decoded, needs_no_route))
        {
            return None;
        }
        if self.config.has_policy() && known.is_none() {
            // A foreign app does not introduce itself, so no policy has seen it.
            self.reject(peer, decoded, Reason::NotRegistered);
            return None;
        }
        if !self.config.has_policy()
            && !(is_native || needs_no_route || is_on_route)
            && lane_of(decoded, inbound.bytes.len()) == Lane::Bulk
            && !self.admit_foreign(from, gateway)
        {
            self.reject(peer, decoded, Reason::SourceMismatch);
            return None;
        }
        if id.sequence().is_some() && !needs_no_route {
            self.introduce_if_idle(from, gateway);
        }
        self.find_or_open_link(from).ok()
    }
}

/// Returns whether a message starts something, and does not merely serve the link or one of our requests.
fn needs_user(decoded: &Decoded) -> bool {
    let is_ours = |name| [HEARTBEAT, INTRODUCE].contains(&name) || Tell::of(Some(name)).is_some();
    match decoded.body() {
        Some(Body::Request { target, .. }) => !target.as_deref().is_some_and(is_ours),
        Some(Body::Subscribe { .. }) => true,
        Some(_) | None => false,
    }
}

pub(super) fn is_no_route(outcome: &Outcome) -> bool {
    is_reason(outcome, Reason::NoRoute)
}
