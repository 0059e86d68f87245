//! Decides which app keeps an id that is in use at two gateways of a fabric.

use super::fabric::Control;
use crate::node::*;
use crate::report::Reason;

/// The time allowed for the round trip to another gateway, in addition to its probe.
const PROBE_MARGIN: Duration = Duration::from_secs(1);

impl Node {
    pub(super) fn decide_claims(&mut self, app: &AppId) {
        let fabric = self.fabric.as_mut();
        let claims = fabric.map(|fabric| fabric.take_claims(app));
        self.decide_all(claims.unwrap_or_default());
    }

    /// Returns the gateway at which a different instance holds this id.
    pub(crate) fn remote_holder(&self, app: &AppId, native: Option<&Native>) -> Option<Instance> {
        let (gateway, member) = self.fabric.as_ref()?.find(app)?;
        let is_same = native.is_some_and(|native| member.instance == Some(native.instance.0));
        (!is_same).then_some(gateway)
    }

    pub(crate) fn probe_remote(&mut self, peer: PeerId, app: &AppId, gateway: Instance) {
        let timeout = self.config.takeover_probe.saturating_add(PROBE_MARGIN);
        if let Some(fabric) = &mut self.fabric {
            fabric.claim(app, peer, timeout, &mut self.out);
            self.send_to_fabric(Some(gateway), Control::Probe(app.clone()));
        }
    }

    /// Handles a local app's id appearing at another gateway. If two instances are alive, the gateway with the smaller
    /// instance id keeps its app.
    pub(super) fn contest(&mut self, app: &AppId, gateway: Instance, instance: Option<[u8; 16]>) {
        let Some((key, link)) = self.links.find(app) else {
            return;
        };
        let Some(peer) = link.own_peer() else {
            return;
        };
        let own = link.session().native().map(|native| native.instance.0);
        let is_same = own.is_some() && own == instance;
        self.challenge(key);
        if !is_same && gateway.0 < self.instance.0 {
            self.probe_remote(peer, app, gateway);
        }
    }

    /// Probes a local app for another gateway.
    pub(super) fn probe_for(&mut self, asker: Instance, app: AppId) {
        let (Some(key), Some(fabric)) = (self.links.direct(&app), &mut self.fabric) else {
            let is_alive = false;
            return self.send_to_fabric(Some(asker), Control::Probed { app, is_alive });
        };
        fabric.ask(&app, asker);
        if self.config.takeover_probe.is_zero() {
            self.confirm_alive(key);
        } else {
            self.challenge(key);
        }
    }

    /// Responds to the gateways that are probing an app that has proved alive.
    pub(crate) fn confirm_alive(&mut self, key: LinkKey) {
        let Some(app) = self.links.get(key).map(|link| link.app().clone()) else {
            return;
        };
        let askers = self.fabric.as_mut().map(|fabric| fabric.take_askers(&app));
        for asker in askers.into_iter().flatten() {
            let app = app.clone();
            let is_alive = true;
            self.send_to_fabric(Some(asker), Control::Probed { app, is_alive });
        }
    }

    /// Refuses or disconnects an app whose id is held at another gateway.
    pub(super) fn yield_id(&mut self, peer: PeerId) {
        match self.peers.get(peer).map(|peer| peer.stage()) {
            Some(Stage::Applying(_)) => self.refuse_applicant(peer, Reason::AppIdInUse),
            Some(Stage::Bound(link)) => {
                let link = *link;
                let app = self.links.get(link).map(|link| link.app());
                let why = Reason::AppIdInUse.into();
                self.out.register_error(Some(peer), app, why);
                self.take_offline(link, Cause::Fault);
            }
            Some(Stage::New | Stage::Dialled { .. } | Stage::Unregistered { .. }) | None => {}
        }
    }
}
