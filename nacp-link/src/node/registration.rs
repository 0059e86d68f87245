//! Binds connections to apps (specification, sections 4.1 and 4.2). [`Dials`] and [`Admission`] own the handshakes in progress.

mod accepting;
mod admission;
mod admitted;
mod dialling;
mod dials;
mod identity;
mod reauthentication;
mod terms;

pub(super) use admission::Admission;
pub(super) use admitted::Admitted;
pub(super) use dials::Dials;
pub(super) use reauthentication::abilities;

use std::time::{Duration, Instant};

use nacp_proto::{AppId, LinkId, Native, PeerInfo};

use super::Node;
use crate::consumer::Consumer;
use crate::ids::LinkKey;
use crate::link::{RoundTrip, Route};
use crate::peer::Stage;
use crate::relay_window::RelayWindow;
use crate::{Cause, PeerId, Role, Terms, Transmit, User};

impl Node {
    /// Returns our register information. Extensions are omitted for an unnamed target.
    pub(super) fn own_info(&self, link: Option<LinkId>) -> PeerInfo {
        let native = link.map(|link| self.native(link));
        let mut info = PeerInfo::new(self.config.is_gateway, self.brief_decl.clone(), native);
        info.is_generated = native.is_some() && self.config.is_id_generated;
        info
    }

    /// Adds what concerns a new connection, unless the app is foreign or has no name yet.
    fn connection_info(&self, link: Option<LinkId>) -> PeerInfo {
        let mut info = self.own_info(link);
        if link.is_some() {
            info.relay_window = RelayWindow::announced(&self.config);
            info.deflate = self.config.compress;
            info.reads_senders = !self.config.is_gateway;
        }
        info
    }

    pub(super) fn native(&self, link: LinkId) -> Native {
        Native {
            instance: self.instance,
            link,
            wire: self.out.wire.0,
            max_message_bytes: self.max_message_bytes(),
        }
    }

    /// Brings a link online on the connection whose handshake has succeeded. `registered_at` is when our register was sent, if we
    /// have dialled.
    pub(super) fn bind(
        &mut self,
        peer: PeerId,
        key: LinkKey,
        info: PeerInfo,
        terms: Terms,
        registered_at: Option<Instant>,
    ) {
        let (expiry, was_dialled, now) = (terms.expiry, registered_at.is_some(), self.out.now());
        let round_trip = registered_at.map_or(RoundTrip::Timing(now), |at| {
            RoundTrip::Measured(now.saturating_duration_since(at))
        });
        self.close_silent(key, Cause::Registered);
        self.apply_terms(key, terms);
        let (Some(link), Some(known)) = (self.links.get_mut(key), self.peers.get_mut(peer)) else {
            return;
        };
        // One source could multiply its share by using many ids: without authentication, or since each such visit has a new one.
        let is_visit = known.is_visitor();
        let has_any_id = match link.user().map(User::role) {
            Some(Role::Stranger) if known.source().is_elsewhere() => true,
            _ => self.config.has_policy() && is_visit && link.memory().shared_consumer().is_none(),
        };
        if has_any_id {
            self.memory.assign(link, Consumer::Source(known.source()));
        }
        if is_visit {
            link.set_visit();
        }
        if self.config.is_gateway || info.is_gateway {
            known.set_shared();
        }
        known.belongs_to(link.memory().account());
        self.admission.remove_peer(peer);
        known.enter(Stage::Bound(key), expiry, &mut self.out);
        let native = info.native.is_some();
        self.out.transmit(Transmit::Registered { peer, native });
        link.session_mut().begin_epoch();
        let resumed = link.identify(info, &mut self.out);
        let interval = self.config.heartbeat_interval;
        let first = interval.and_then(|interval| {
            // Where both sides keep sending them, the acceptor's heartbeats fall between the dialler's.
            let wait = if was_dialled {
                Duration::ZERO
            } else {
                interval / 2
            };
            self.out.after(wait)
        });
        let route = Route {
            peer,
            gateway: None,
            limits: None,
        };
        link.come_online(route, resumed, first, was_dialled, &mut self.out);
        link.liveness_mut().set_round_trip(round_trip);
        let app = link.app().clone();
        // A gateway's connection also carries ACKs for the apps behind it.
        if link.is_compact(&self.out) && !link.session().is_gateway() {
            known.use_compact_acks();
        }
        if is_visit {
            return;
        }
        self.confirm_login(key);
        self.finish_dial(&app, peer);
        self.choose_gateway(key);
        self.handle_direct(&app);
    }

    pub(super) fn is_registering(&self, app: &AppId) -> bool {
        self.dials.is_registering(app)
    }

    /// Notes and announces that an app is online on its own connection.
    pub(super) fn handle_direct(&mut self, app: &AppId) {
        self.refusals.remove(app);
        self.absences.remove(app);
        self.member_changed(app, true);
        self.announce(app);
    }
}
