//! Exchanges membership and traffic with the fabric's other gateways.

use super::fabric::{Control, Entry, Gossip, Member, Place, Read};
use crate::Seen;
use crate::node::deadlines::LATE;
use crate::node::*;
use crate::report::Reason;
use nacp_proto::{Body, Encoded, Payload, Text};

/// The name of control messages between gateways.
const FABRIC: Text = Text::from_static("NApp.fabric");

/// # Clusters of gateways
impl Node {
    /// Handles a message from another gateway: traffic for a local app, or a membership update. It is never forwarded
    /// to a third gateway.
    pub fn handle_carried(&mut self, now: Instant, inbound: Inbound) {
        self.out.set_now(now);
        if self.fabric.is_none() || !self.is_running() {
            return;
        }
        let to = inbound.decoded.envelope().to;
        if !to.is_any() {
            // All other gateways together have one share at an app.
            self.forward(None, LinkKey::default(), inbound);
        } else if let Some(Body::Notify { payload, .. }) = inbound.decoded.body()
            && let Ok(gossip) = payload.decode::<Gossip>()
        {
            self.handle_control(Instance(gossip.by), gossip.says);
        } else {
            self.drop_relayed(None, &inbound.decoded);
        }
        self.update_touched();
    }

    /// Reports that the fabric is connected. The node asks the other gateways for their members.
    pub fn handle_joined(&mut self, now: Instant) {
        self.out.set_now(now);
        if self.fabric.is_some() {
            self.send_to_fabric(None, Control::Missed(Seen::default()));
        }
    }

    /// Counts a message that the fabric dropped.
    pub const fn handle_not_carried(&mut self) {
        self.out.totals.count(Reason::Dropped);
    }

    pub(crate) fn place_elsewhere(&self, app: &AppId) -> Place {
        let fabric = self.fabric.as_deref();
        fabric.map_or(Place::Unknown, |fabric| fabric.place(app, self.out.now()))
    }

    /// Sends a message to another gateway. Membership changes go first, so that the response has a route.
    pub(crate) fn carry(&mut self, to: Instance, encoded: Encoded) {
        self.broadcast_changes();
        let to = Some(to);
        self.out.transmit(Transmit::Carry { to, encoded });
    }

    pub(super) fn send_to_fabric(&mut self, to: Option<Instance>, says: Control) {
        let gossip = Gossip {
            by: self.instance.0,
            says,
        };
        let id = self.out.id();
        let body = Body::Notify {
            parent_id: id.clone(),
            target_sub_name: FABRIC,
            hit_sub_name: FABRIC,
            payload: Payload::new(&gossip).unwrap_or_default(),
            seq: None,
            joined: None,
        };
        let message = self.out.message(id, &AppId::any(), body);
        let encoded = self.out.encode(&message);
        self.out.transmit(Transmit::Carry { to, encoded });
    }

    /// Records that a local app has connected, disconnected or changed its declarations.
    pub(crate) fn member_changed(&mut self, app: &AppId, is_here: bool) {
        if let Some(fabric) = &mut self.fabric {
            fabric.changed_here(app, is_here, &mut self.out);
        }
    }

    pub(crate) fn member_left(&mut self, key: LinkKey) {
        if let Some(app) = self.links.get(key).map(|link| link.app().clone()) {
            self.member_changed(&app, false);
            self.announce(&app);
        }
    }

    /// Broadcasts membership changes, unless the batching window is still open.
    #[inline]
    pub(crate) fn broadcast_if_due(&mut self) {
        let fabric = self.fabric.as_ref();
        if fabric.is_some_and(|fabric| fabric.may_broadcast(self.out.now())) {
            self.broadcast_changes();
        }
    }

    pub(crate) fn broadcast_changes(&mut self) {
        while self.fabric.as_deref().is_some_and(Fabric::has_changes) {
            self.broadcast_page();
        }
    }

    fn broadcast_page(&mut self) {
        let Some(mut fabric) = self.fabric.take() else {
            return;
        };
        let page = fabric.page_for_all(self.out.now(), |app, is_here| self.entry(app, is_here));
        self.fabric = Some(fabric);
        self.send_to_fabric(None, Control::Members(page));
    }

    fn entry(&self, app: AppId, is_here: bool) -> Entry {
        let link = self.links.of(&app).filter(|_| is_here);
        let info = link.and_then(|link| link.session().info());
        let member = info.map(|info| Member {
            instance: info.native.map(|native| native.instance.0),
            decl: info.decl.clone(),
            user: link.and_then(Link::user).map(|user| self.with_owner(user)),
        });
        Entry { app, member }
    }

    pub(crate) fn fabric_due(&mut self, at: Instant) {
        let (now, until) = (self.out.now(), self.gone_until());
        let Some(fabric) = &mut self.fabric else {
            return;
        };
        let is_beat = fabric.handle_timeout(&mut self.out);
        let silent = fabric.expire_probes(now, until);
        self.broadcast_changes();
        if is_beat {
            self.broadcast_page();
        }
        let is_late = now.saturating_duration_since(at) >= LATE;
        if is_beat
            && !is_late
            && let Some(fabric) = &mut self.fabric
        {
            let gone = fabric.expire_leases(now, until);
            self.remote_members_changed(gone);
        }
        for app in &silent {
            self.decide_claims(app);
        }
        self.remote_members_changed(silent);
        if let Some(fabric) = &mut self.fabric {
            fabric.set_alarm(&mut self.out);
        }
    }

    /// Returns the end of the grace period of an app that leaves now.
    fn gone_until(&self) -> Option<Instant> {
        self.out.after(self.config.reconnect_grace)
    }

    fn handle_control(&mut self, by: Instance, says: Control) {
        let (now, until) = (self.out.now(), self.gone_until());
        let Some(fabric) = self.fabric.as_mut().filter(|_| by != self.instance) else {
            return;
        };
        match says {
            Control::Members(page) => {
                let Read { changed, missed } = fabric.read(by, page, now, until);
                if let Some(seen) = missed {
                    self.send_to_fabric(Some(by), Control::Missed(seen));
                }
                self.remote_members_changed(changed);
            }
            Control::Missed(seen) => {
                let entry = |app, is_here| self.entry(app, is_here);
                let fabric = self.fabric.as_ref();
                let page = fabric.map(|fabric| fabric.page_since(seen, entry));
                if let Some(page) = page {
                    self.send_to_fabric(Some(by), Control::Members(page));
                }
            }
            Control::Probe(app) => self.probe_for(by, app),
            Control::Probed { app, is_alive } if is_alive => {
                for peer in fabric.take_claims(&app) {
                    self.yield_id(peer);
                }
            }
            Control::Probed { app, .. } => {
                if let Some(seen) = fabric.handle_absent(by, &app, now) {
                    self.send_to_fabric(Some(by), Control::Missed(seen));
                }
            }
        }
    }

    /// Handles apps that have joined, left or changed at other gateways.
    fn remote_members_changed(&mut self, apps: Vec<AppId>) {
        for app in apps {
            let found = self.fabric.as_ref().and_then(|fabric| fabric.find(&app));
            let found = found.map(|(gateway, member)| (gateway, member.instance));
            match found {
                Some((gateway, instance)) => self.contest(&app, gateway, instance),
                None => self.decide_claims(&app),
            }
            if self.apps().here(&app).is_none() {
                self.carry_held(&app);
                self.announce(&app);
            }
            self.out.tell(Event::Elsewhere(app));
        }
    }
}
