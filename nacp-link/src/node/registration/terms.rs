//! The principal, expiry and value of an admission (specification, section 10.1).

use super::*;
use crate::peer::EXPIRY;
use crate::{PolicyValue, RunningId, Verdict};

impl Node {
    /// Declares that the policy sets [`Terms`]. Call it before the first connection.
    ///
    /// The policy is then asked each time a native app comes online through a gateway, also if this node addressed it first.
    pub fn enable_terms(&mut self) {
        self.admitted.get_or_insert_default();
    }

    /// As [`handle_authorized`](Self::handle_authorized), with the terms of an admission. Implies
    /// [`enable_terms`](Self::enable_terms). An admission that has expired counts as [`Verdict::Later`].
    pub fn handle_admitted(
        &mut self,
        now: Instant,
        id: AuthorizeId,
        verdict: Verdict,
        terms: Terms,
    ) {
        self.enable_terms();
        self.apply_verdict(now, id, verdict, terms);
    }

    /// Replaces the terms of an accepted connection. Returns `false` if that has closed it, because they have expired or
    /// name another principal. In the latter case its link is dropped.
    pub fn revise_terms(&mut self, now: Instant, peer: PeerId, mut terms: Terms) -> bool {
        self.out.set_now(now);
        self.revise_user(peer, &mut terms);
        let Some(known) = self.peers.get_mut(peer) else {
            return true;
        };
        if let Some(applicant) = known.applicant_mut() {
            (applicant.terms, applicant.is_revised) = (terms, true);
        } else if let Stage::Bound(key) = *known.stage() {
            known.set_limit(terms.expiry, &mut self.out);
            if self.is_other_principal(key, &terms) {
                self.drop_link_and_close(key, Cause::PrincipalChanged, Close::Abort);
            } else {
                self.apply_terms(key, terms);
                self.peer_due(peer);
            }
        }
        self.update_touched();
        self.peers.contains_key(peer)
    }

    /// Returns the value of the latest admission of the link on which a request arrived; `None` once that link is dropped.
    #[inline]
    pub fn policy_value(&self, request: &RunningId) -> Option<&PolicyValue> {
        self.admitted.as_ref()?.value(request.link)
    }

    pub(crate) fn apply_terms(&mut self, key: LinkKey, mut terms: Terms) {
        if let Some((admitted, link)) = self.admitted.as_mut().zip(self.links.get_mut(key)) {
            link.set_user(terms.user.take());
            admitted.apply(key, terms);
        }
    }

    /// Returns whether a link has a principal, a value or a user, which an app must not obtain without the policy.
    pub(crate) fn has_terms(&self, key: LinkKey) -> bool {
        let admitted = self.admitted.as_ref();
        admitted.is_some_and(|all| all.principal(key).is_some() || all.value(key).is_some())
            || self
                .links
                .get(key)
                .is_some_and(|link| link.user().is_some())
    }

    /// A link that was never online belongs to no one yet, unless it has a user.
    fn is_other_principal(&self, key: LinkKey, terms: &Terms) -> bool {
        let both = self.admitted.as_ref().zip(self.links.get(key));
        both.is_some_and(|(admitted, link)| {
            let is_other_user = link.user() != terms.user.as_ref();
            match link.session().is_identified() {
                true => is_other_user || admitted.principal(key) != terms.principal.as_ref(),
                false => is_other_user && link.user().is_some(),
            }
        })
    }

    /// Drops an app's link unless it may continue on these terms. Returns whether it did.
    pub(super) fn drop_if_other_principal(&mut self, app: &AppId, terms: &Terms) -> bool {
        let other = self
            .links
            .key(app)
            .filter(|key| self.is_other_principal(*key, terms));
        if let Some(key) = other {
            self.drop_link(key, Cause::PrincipalChanged);
        }
        other.is_some()
    }

    /// Ends a connection whose admission has expired, or is to be renewed. It waits for nothing, so the app cannot prolong its access.
    pub(crate) fn end_admission(&mut self, peer: PeerId, key: LinkKey, cause: Cause) {
        let (Some(known), Some(link)) = (self.peers.get_mut(peer), self.links.get_mut(key)) else {
            return;
        };
        link.excuse_disconnect();
        if link.session().supports(WireLevel::NOTICES) {
            known.acknowledge(link.app(), EXPIRY, Ack::AtOnce, &mut self.out);
        }
        // The transport still writes what it holds, so the app may receive all of it.
        while let Some(of) = known.accept_bulk(u64::MAX) {
            if let Submitter::Record {
                link,
                place,
                connection,
            } = of
                && let Some(link) = self.links.get_mut(link)
            {
                link.accepted(place, connection, &mut self.out);
            }
        }
        self.close_peer(peer, Close::Flush);
        self.take_offline(key, cause);
    }

    // ---- behind a gateway

    /// Keeps the policy's terms until the process comes online. Returns `false` if it will need a new link.
    pub(crate) fn offer_terms(&mut self, key: LinkKey, via: Via, terms: &Terms) -> bool {
        if let Some(admitted) = &mut self.admitted {
            admitted.set_offer(key, via, terms.clone());
        }
        self.fix_user(key, terms);
        !self.is_other_principal(key, terms)
    }

    /// Applies the terms of the process that has answered our introduction. Returns `false` if the link must not come online
    /// yet, because the policy has to be asked or the principal has changed.
    pub(crate) fn admit_responder(
        &mut self,
        app: &AppId,
        gateway: LinkKey,
        native: Option<Native>,
    ) -> bool {
        let Some((admitted, key)) = self.admitted.as_ref().zip(self.links.key(app)) else {
            return true;
        };
        let via = native.map(|Native { instance, .. }| Via { gateway, instance });
        let offer = via.and_then(|via| admitted.offer(key, via)).cloned();
        if let Some(native) = native.filter(|_| offer.is_none()) {
            if let Some(link) = self.links.get_mut(key) {
                link.session_mut().introduction_mut().disregard_response();
            }
            self.take_offline(key, Cause::Reintroduced);
            self.authorize_responder(key, gateway, native);
            return false;
        }
        // A foreign app has no terms, because another process could replace it unnoticed.
        let terms = offer.unwrap_or_default();
        if !self.drop_if_other_principal(app, &terms) {
            self.apply_terms(key, terms);
            return true;
        }
        if let Ok(key) = self.find_or_open_link(app) {
            if let Some(via) = via {
                self.offer_terms(key, via, &terms);
            }
            self.send_introduction(key, Some(gateway));
        }
        false
    }

    fn authorize_responder(&mut self, key: LinkKey, gateway: LinkKey, native: Native) {
        let instance = native.instance;
        if let Some(app) = self.links.get(key).map(|link| link.app().clone())
            && let Some(peer) = self.links.own_peer(gateway)
            && let Some(id) = self
                .admission
                .hold_responder(key, Via { gateway, instance })
        {
            self.ask_about_relayed(id, (gateway, peer), app, native);
        }
    }

    /// Introduces again, which makes the app replay what it has sent while the policy was deciding.
    pub(super) fn responder_admitted(&mut self, key: LinkKey, via: Via, terms: &Terms) {
        let link = self.links.get_mut(key);
        if let Some(link) = link.filter(|link| link.state() != LinkState::Online) {
            link.session_mut().introduction_mut().answered();
            self.offer_terms(key, via, terms);
            self.send_introduction(key, Some(via.gateway));
        }
    }

    /// An app that we have addressed needs no admission (specification, 10.2), unless its link has terms.
    pub(super) fn introducer_refused(&mut self, introduced: Introduced) {
        if let Some(admitted) = &mut self.admitted
            && let Some(key) = self.links.key(&introduced.app)
        {
            admitted.withdraw_offers(key);
            if self.is_introducing(key) && !self.has_terms(key) {
                return self.accept_introduction(introduced, Terms::default());
            }
        }
        self.refuse_introduction(&introduced);
    }
}
