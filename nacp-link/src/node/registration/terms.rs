//! The principal, expiry and value of an admission (specification, section 10.1).

use std::time::{Duration, Instant};

use nacp_proto::{AppId, Close, Native};

use crate::ids::LinkKey;
use crate::link::Link;
use crate::node::Node;
use crate::node::routing::{Introduced, Via};
use crate::peer::{Ack, EXPIRY, Stage, Submitter};
use crate::report::Reason;
use crate::{
    AuthorizeId, Cause, LinkState, PeerId, PolicyValue, Role, RunningId, Terms, User, Verdict,
};

/// The least time for which a refusal stands, so that a refused app's requests cannot keep its link offline.
const REFUSAL: Duration = Duration::from_secs(1);

/// # Principals and expiry
impl Node {
    /// As [`handle_authorized`](Self::handle_authorized), with the terms of an admission. One that has expired counts as
    /// [`Verdict::Later`].
    pub fn handle_admitted(
        &mut self,
        now: Instant,
        id: AuthorizeId,
        verdict: Verdict,
        terms: Terms,
    ) {
        self.apply_verdict(now, id, verdict, terms);
    }

    /// Replaces the terms of an accepted connection. Returns `false` if that has closed it, because they have expired or
    /// name another user. In the latter case its link is dropped.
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
        self.admitted.value(request.link)
    }

    pub(crate) fn apply_terms(&mut self, key: LinkKey, mut terms: Terms) {
        self.set_user(key, terms.user.take());
        self.admitted.apply(key, terms);
    }

    /// Returns whether a link has a value or a verified user, which an app must not obtain without the policy.
    fn has_terms(&self, key: LinkKey) -> bool {
        let user = self.links.get(key).and_then(Link::user);
        self.admitted.value(key).is_some()
            || (self.config.has_policy() && user.is_some_and(|it| it.role != Role::Stranger))
    }

    /// A link that was never online belongs to no one yet, unless it has a user.
    fn is_other_principal(&self, key: LinkKey, terms: &Terms) -> bool {
        self.links.get(key).is_some_and(|link| {
            link.user() != terms.user.as_ref()
                && (link.user().is_some() || link.session().is_identified())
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

    /// Closes a connection by this node's choice: at the end of its admission, for a new login, or to leave a drain. It waits for
    /// nothing, so the app cannot prolong its access.
    pub(crate) fn close_keeping_session(&mut self, peer: PeerId, key: LinkKey, cause: Cause) {
        let (Some(known), Some(link)) = (self.peers.get_mut(peer), self.links.get_mut(key)) else {
            return;
        };
        link.excuse_disconnect();
        if link.session().is_native() {
            known.acknowledge(link.app(), EXPIRY, Ack::AtOnce, &mut self.out);
        }
        known.end_turns(&mut self.out);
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

    /// Marks a link that the app has opened, if there is a policy.
    pub(crate) fn require_admission(&mut self, key: LinkKey) {
        if self.config.has_policy()
            && let Some(link) = self.links.get_mut(key)
        {
            link.session_mut().begin_with_admission();
        }
    }

    /// Returns whether only the policy has let the app in: we have neither addressed it first nor dialled it.
    pub(crate) fn is_guest(&self, key: LinkKey) -> bool {
        self.links.get(key).is_some_and(|link| {
            link.session().began_with_admission() && !self.gateways.is_chosen(link.app())
        })
    }

    /// Returns whether a refusal keeps the link from coming online through a gateway (specification, 10.2).
    pub(crate) fn needs_admission(&self, key: LinkKey) -> bool {
        self.is_guest(key) || self.has_terms(key)
    }

    /// Opens the successor of a link that the app's response has ended. That does not count as addressing the app.
    pub(crate) fn reopen_link(&mut self, app: &AppId, is_guest: bool) -> Option<LinkKey> {
        let key = self.find_or_open_link(app).ok()?;
        if is_guest {
            self.require_admission(key);
        }
        Some(key)
    }

    /// Keeps the policy's terms until the process comes online. Returns `false` if it will need a new link.
    pub(crate) fn offer_terms(&mut self, key: LinkKey, via: Via, terms: &Terms) -> bool {
        if self.config.has_policy() {
            self.admitted.set_offer(key, via, terms.clone());
        }
        self.fix_user(key, via.instance, terms);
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
        let Some(key) = self.links.key(app) else {
            return true;
        };
        let instance = native.map(|native| native.instance);
        let (via, is_guest) = (Via { gateway, instance }, self.is_guest(key));
        let Some(terms) = self.terms_of_responder(app, key, via) else {
            if let Some(link) = self.links.get_mut(key) {
                link.session_mut().introduction_mut().disregard_response();
            }
            self.take_offline(key, Cause::Reintroduced);
            if self.config.has_policy() {
                self.authorize_responder(key, via, native);
            }
            return false;
        };
        let will_retry = self
            .links
            .get(key)
            .is_some_and(|link| link.session().introduction().is_in_doubt());
        if !self.drop_if_other_principal(app, &terms) {
            self.apply_terms(key, terms);
            return true;
        }
        if will_retry {
            // If each admission named a new user, our introduction and the app's would restart each other without end.
            return false;
        }
        if let Some(key) = self.reopen_link(app, is_guest) {
            self.offer_terms(key, via, &terms);
            self.send_introduction(key, Some(gateway));
        }
        false
    }

    /// Returns `None` if the policy has yet to be asked, or the app must not have its id.
    fn terms_of_responder(&self, app: &AppId, key: LinkKey, via: Via) -> Option<Terms> {
        let sender = self.sender_at(via.gateway, app);
        if !self.config.has_policy() {
            return self.terms_of_sender(app, via.gateway, sender);
        }
        let offer = self.admitted.offer(key, via);
        offer.filter(|terms| terms.sender == sender).cloned()
    }

    /// Returns whether a foreign app's message is from its link's user. It may open or replace that link.
    pub(crate) fn admit_foreign(&mut self, app: &AppId, gateway: LinkKey) -> bool {
        let Some(terms) = self.terms_of_sender(app, gateway, self.sender_at(gateway, app)) else {
            return false;
        };
        if let Some((key, link)) = self.links.find(app)
            && link.state() == LinkState::Online
        {
            return !self.is_other_principal(key, &terms);
        }
        self.drop_if_other_principal(app, &terms);
        let key = self.find_or_open_link(app);
        key.map(|key| self.fix_user(key, None, &terms)).is_ok()
    }

    /// Takes a link without a user offline, so that the policy is asked again, unless it has just refused the app.
    pub(crate) fn readmit(&mut self, key: LinkKey) {
        if !self.admitted.is_refused(key, self.out.now()) {
            self.take_offline(key, Cause::Reintroduced);
        }
    }

    /// Returns the terms of an app that the policy has refused, and which stays because we have addressed it.
    fn terms_of_refused(&mut self, key: LinkKey, sender: Option<Box<User>>) -> Terms {
        let round_trips = self
            .links
            .get(key)
            .map(|link| link.response_time().saturating_mul(2));
        let until = self.out.after(REFUSAL.max(round_trips.unwrap_or_default()));
        self.admitted.refuse_until(key, until);
        Terms {
            sender,
            ..Terms::default()
        }
    }

    fn authorize_responder(&mut self, key: LinkKey, via: Via, native: Option<Native>) {
        let gateway = via.gateway;
        if let Some(app) = self.links.get(key).map(|link| link.app().clone())
            && let Some(peer) = self.links.own_peer(gateway)
            && let sender = self.sender_at(gateway, &app)
            && let Some(id) = self.admission.hold_responder(key, via, sender)
        {
            self.ask_about_relayed(id, (gateway, peer), app, native);
        }
    }

    /// Introduces again, which makes the app replay what it has sent while the policy was deciding.
    pub(super) fn responder_admitted(&mut self, key: LinkKey, via: Via, mut terms: Terms) {
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        if via.instance.is_none() {
            // Another process could replace a foreign app unnoticed.
            terms.user = terms.user.map(|_| User::of_app(Role::Stranger, link.app()));
            terms.value = None;
        }
        if link.state() != LinkState::Online {
            link.session_mut().introduction_mut().answered();
            self.offer_terms(key, via, &terms);
        } else if link.gateway() != Some(via.gateway) {
            return;
        }
        // Also if the app's own introduction has brought the link online meanwhile. It was online first, so our response changed nothing.
        self.send_introduction(key, Some(via.gateway));
    }

    pub(super) fn responder_refused(&mut self, key: LinkKey, via: Via, sender: Option<Box<User>>) {
        if self.needs_admission(key) {
            self.out.totals.count(Reason::Unauthorized);
        } else {
            let terms = self.terms_of_refused(key, sender);
            self.responder_admitted(key, via, terms);
        }
    }

    /// An app that we have addressed needs no admission (specification, 10.2), unless its link has terms.
    pub(super) fn introducer_refused(&mut self, introduced: Introduced) {
        if let Some(key) = self.links.key(&introduced.app) {
            self.admitted.withdraw_offers(key);
            if self.needs_admission(key) {
                // Its messages would pass for those of the process that was admitted on this route.
                if self.links.get(key).and_then(Link::gateway) == Some(introduced.gateway) {
                    self.take_offline(key, Cause::Reintroduced);
                }
            } else if self.is_introducing(key) {
                let terms = self.terms_of_refused(key, introduced.sender.clone());
                return self.accept_introduction(introduced, terms);
            }
        }
        self.refuse_introduction(&introduced, Reason::Unauthorized);
    }
}
