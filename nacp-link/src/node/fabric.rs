//! Gateways that share their apps (specification, section 9).

use super::deadlines::LATE;
use super::*;
use crate::Seen;
use crate::fabric::{Line, Member, Place, Read, Says, Word};
use crate::report::Reason;
use nacp_proto::{Body, Decoded, Encoded, Message, Text};

/// The name of what gateways tell each other.
const FABRIC: Text = Text::from_static("NApp.fabric");

/// How much longer than its probe another gateway may take to say whether an app is alive.
const ANSWERS: Duration = Duration::from_secs(1);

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
            self.pass_on(None, LinkKey::default(), inbound);
        } else if let Decoded::Message(Message {
            body: Body::Notify { payload, .. },
            ..
        }) = &inbound.decoded
            && let Ok(word) = payload.decode::<Word>()
        {
            self.handle_word(Instance(word.by), word.says);
        } else {
            self.drop_relayed(None, &inbound.decoded);
        }
        self.update_touched();
    }

    /// Reports that the fabric is connected. The node asks the other gateways for their members.
    pub fn handle_joined(&mut self, now: Instant) {
        self.out.set_now(now);
        if self.fabric.is_some() {
            self.say(None, Says::Missed(Seen::default()));
        }
    }

    /// Counts a message that the fabric dropped.
    pub const fn handle_not_carried(&mut self) {
        self.out.totals.count(Reason::Dropped);
    }

    /// Returns the declarations of an app that is connected here or to another gateway of the fabric.
    pub fn member(&self, app: &AppId) -> Option<&Decl> {
        let here = self.here(app).map(|info| &info.decl);
        let elsewhere = || Some(&self.fabric.as_ref()?.find(app)?.1.decl);
        here.or_else(elsewhere)
    }

    pub(super) fn place_elsewhere(&self, app: &AppId) -> Place {
        let fabric = self.fabric.as_deref();
        fabric.map_or(Place::Unknown, |fabric| fabric.place(app, self.out.now()))
    }

    // ---- what the others are told

    /// Hands a message to the fabric, behind the news of who is here: its answer is to find the way back.
    pub(super) fn carry(&mut self, to: Instance, encoded: Encoded) {
        self.tell_news();
        let to = Some(to);
        self.out.transmit(Transmit::Carry { to, encoded });
    }

    fn say(&mut self, to: Option<Instance>, says: Says) {
        let word = Word {
            by: self.instance.0,
            says,
        };
        let id = self.out.id();
        let body = Body::Notify {
            parent_id: id.clone(),
            target_sub_name: FABRIC,
            hit_sub_name: FABRIC,
            payload: word.to_payload(),
            seq: None,
            joined: None,
        };
        let message = self.out.message(id, &AppId::any(), body);
        let encoded = self.out.encode(&message);
        self.out.transmit(Transmit::Carry { to, encoded });
    }

    /// An app has got a connection here, has lost it, or declares something else.
    pub(super) fn tell_of(&mut self, app: &AppId, is_here: bool) {
        if let Some(fabric) = &mut self.fabric {
            fabric.changed_here(app, is_here);
            self.out.timers.set(&mut fabric.alarm, fabric.next_news);
        }
    }

    pub(super) fn tell_of_link(&mut self, key: LinkKey) {
        if let Some(app) = self.links.get(key).map(|link| link.app().clone()) {
            self.tell_of(&app, false);
            self.announce(&app);
        }
    }

    /// Broadcasts membership changes, unless the batching window is still open.
    pub(super) fn tell_first_news(&mut self) {
        let now = self.out.now();
        let may_tell = |fabric: &Fabric| fabric.next_news.is_some_and(|at| at <= now);
        if self.fabric.as_deref().is_some_and(may_tell) {
            self.tell_news();
        }
    }

    pub(super) fn tell_news(&mut self) {
        while self.fabric.as_ref().is_some_and(|fabric| fabric.has_news) {
            self.tell_page();
        }
    }

    fn tell_page(&mut self) {
        let Some(mut fabric) = self.fabric.take() else {
            return;
        };
        let page = fabric.page_for_all(self.out.now(), |app, is_here| self.line(app, is_here));
        self.fabric = Some(fabric);
        self.say(None, Says::Members(page));
    }

    fn line(&self, app: AppId, is_here: bool) -> Line {
        let link = self.link_of(&app).filter(|_| is_here);
        let info = link.and_then(|link| link.session().info());
        let member = info.map(|info| Member {
            instance: info.native.map(|native| native.instance.0),
            decl: info.decl.clone(),
        });
        Line { app, member }
    }

    pub(super) fn fabric_due(&mut self, at: Instant) {
        let (now, until) = (self.out.now(), self.gone_until());
        let Some(fabric) = &mut self.fabric else {
            return;
        };
        self.out.timers.clear(&mut fabric.alarm);
        let is_beat = fabric.next_beat.is_some_and(|beat| beat <= now);
        if is_beat {
            fabric.next_beat = self.out.after(fabric.pause());
        }
        let silent = fabric.give_up_silent(now, until);
        self.tell_news();
        if is_beat {
            self.tell_page();
        }
        let is_late = now.saturating_duration_since(at) >= LATE;
        if is_beat
            && !is_late
            && let Some(fabric) = &mut self.fabric
        {
            let gone = fabric.end_leases(now, until);
            self.places_changed(gone);
        }
        for app in &silent {
            self.decide_claims(app);
        }
        self.places_changed(silent);
        if let Some(fabric) = &mut self.fabric {
            let next = fabric.next_due();
            self.out.timers.set(&mut fabric.alarm, next);
        }
    }

    /// Until when an app that goes now may come back as if nothing had happened.
    fn gone_until(&self) -> Option<Instant> {
        self.out.after(self.config.reconnect_grace)
    }

    // ---- what they tell

    fn handle_word(&mut self, by: Instance, says: Says) {
        let (now, until) = (self.out.now(), self.gone_until());
        let Some(fabric) = self.fabric.as_mut().filter(|_| by != self.instance) else {
            return;
        };
        match says {
            Says::Members(page) => {
                let Read { changed, missed } = fabric.read(by, page, now, until);
                if let Some(seen) = missed {
                    self.say(Some(by), Says::Missed(seen));
                }
                self.places_changed(changed);
            }
            Says::Missed(seen) => {
                let line = |app, is_here| self.line(app, is_here);
                let fabric = self.fabric.as_ref();
                let page = fabric.map(|fabric| fabric.page_since(seen, line));
                if let Some(page) = page {
                    self.say(Some(by), Says::Members(page));
                }
            }
            Says::Probe(app) => self.probe_for(by, app),
            Says::Probed {
                app,
                is_alive: true,
            } => {
                for peer in fabric.take_claims(&app) {
                    self.give_way(peer);
                }
            }
            Says::Probed {
                app,
                is_alive: false,
            } => {
                fabric.forget(by, &app, until);
                self.places_changed(vec![app]);
            }
        }
    }

    /// Apps have come, have gone or are others, elsewhere.
    fn places_changed(&mut self, apps: Vec<AppId>) {
        for app in apps {
            let found = self.fabric.as_ref().and_then(|fabric| fabric.find(&app));
            let found = found.map(|(gateway, member)| (gateway, member.instance));
            match found {
                Some((gateway, instance)) => self.contest(&app, gateway, instance),
                None => self.decide_claims(&app),
            }
            if self.here(&app).is_none() {
                self.announce(&app);
            }
            self.out.tell(Event::Elsewhere(app));
        }
    }

    // ---- whose name it is

    fn decide_claims(&mut self, app: &AppId) {
        let fabric = self.fabric.as_mut();
        let claims = fabric.map(|fabric| fabric.take_claims(app));
        self.decide_all(claims.unwrap_or_default());
    }

    /// The gateway where another app of this name is said to be online. One that has only moved is no other.
    pub(super) fn has_other_elsewhere(
        &self,
        app: &AppId,
        native: Option<&Native>,
    ) -> Option<Instance> {
        let (gateway, member) = self.fabric.as_ref()?.find(app)?;
        let is_same = native.is_some_and(|native| member.instance == Some(native.instance.0));
        (!is_same).then_some(gateway)
    }

    /// Probes the gateway that already has a registering app's id.
    pub(super) fn claim_elsewhere(&mut self, peer: PeerId, app: &AppId, gateway: Instance) {
        if self.config.takeover_probe.is_zero() {
            return self.refuse_applicant(peer, Reason::AppIdInUse);
        }
        if let Some(known) = self.peers.get_mut(peer) {
            known.acknowledge_applicant(&mut self.out);
        }
        self.out.register_warning(app, Reason::TakeoverProbe);
        self.ask_whether_alive(peer, app, gateway);
    }

    fn ask_whether_alive(&mut self, peer: PeerId, app: &AppId, gateway: Instance) {
        let until = self
            .out
            .after(self.config.takeover_probe.saturating_add(ANSWERS));
        if let Some(fabric) = &mut self.fabric {
            fabric.claim(app, peer, until);
            self.out.timers.set(&mut fabric.alarm, until);
            self.say(Some(gateway), Says::Probe(app.clone()));
        }
    }

    /// An app that is online here has come online elsewhere. If its connection here lives, and it is not the same app with two
    /// of them, the gateway with the smaller instance keeps it.
    fn contest(&mut self, app: &AppId, gateway: Instance, instance: Option<[u8; 16]>) {
        let Some((key, link)) = self.find(app) else {
            return;
        };
        let Some(peer) = link.own_peer() else {
            return;
        };
        let own = link.session().native().map(|native| native.instance.0);
        let is_same = own.is_some() && own == instance;
        self.challenge(key);
        if !is_same && gateway.0 < self.instance.0 {
            self.ask_whether_alive(peer, app, gateway);
        }
    }

    /// Another gateway wants to know whether an app here is alive.
    fn probe_for(&mut self, asker: Instance, app: AppId) {
        let here = self.find(&app);
        let here = here.filter(|(_, link)| link.own_peer().is_some());
        match (here.map(|(key, _)| key), &mut self.fabric) {
            (Some(key), Some(fabric)) => {
                fabric.ask(&app, asker);
                if self.config.takeover_probe.is_zero() {
                    self.tell_alive(key);
                } else {
                    self.challenge(key);
                }
            }
            _ => self.say(
                Some(asker),
                Says::Probed {
                    app,
                    is_alive: false,
                },
            ),
        }
    }

    /// Responds to the gateways that are probing an app that has proved alive.
    pub(super) fn tell_alive(&mut self, key: LinkKey) {
        let Some(app) = self.links.get(key).map(|link| link.app().clone()) else {
            return;
        };
        let askers = self.fabric.as_mut().map(|fabric| fabric.take_askers(&app));
        for asker in askers.into_iter().flatten() {
            let app = app.clone();
            let is_alive = true;
            self.say(Some(asker), Says::Probed { app, is_alive });
        }
    }

    /// The name of a peer's app belongs to one elsewhere.
    fn give_way(&mut self, peer: PeerId) {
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
