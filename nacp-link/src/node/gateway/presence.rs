//! Presence notices: a gateway reports that an app has connected or disconnected (specification, section 9).
//!
//! A notice only triggers an introduction, which decides the rest. If it is lost, heartbeats detect the change later.

use nacp_proto::{AppId, Body, Instance, Message, Payload, Text};
use serde::{Deserialize, Serialize};

use super::fabric::Place;
use crate::ids::{LinkKey, hex};
use crate::node::Node;
use crate::peer::{SENDER, Stage};
use crate::{Cause, LinkState, PeerId};

const PRESENCE: &str = "NApp.presence";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Presence {
    app: AppId,
    is_online: bool,
    /// Present if the app is online and native.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    instance: Option<Text>,
    /// Whether the app is offline, and the gateway will report its return.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_watched: bool,
}

/// The payload of a `no-route` that promises the same.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Promise {
    is_watched: bool,
}

pub(super) fn promise() -> Payload {
    Payload::new(&Promise { is_watched: true }).unwrap_or_default()
}

pub(crate) fn is_watched(no_route: &Payload) -> bool {
    no_route.decode().is_ok_and(|it: Promise| it.is_watched)
}

impl Node {
    /// Subscribes a connection to the presence of `app`. Returns whether it understands notices.
    pub(crate) fn watch(&mut self, peer: PeerId, app: &AppId) -> bool {
        if self.watcher_at(peer).is_none() {
            return false;
        }
        let mut watchers = std::mem::take(&mut self.watchers);
        let is_known = |app: &AppId| {
            self.links.key(app).is_some() || self.place_elsewhere(app) != Place::Unknown
        };
        let is_open = |peer| self.peers.contains_key(peer);
        watchers.insert(self.out.now(), (app, peer), is_known, is_open);
        self.watchers = watchers;
        true
    }

    /// Returns the app of a connection if it understands notices.
    pub(crate) fn watcher_at(&self, peer: PeerId) -> Option<&AppId> {
        let Stage::Bound(key) = self.peers.get(peer)?.stage() else {
            return None;
        };
        let link = self.links.get(*key)?;
        link.session().is_native().then(|| link.app())
    }

    /// Returns the payload of a notice.
    pub(super) fn presence_of(&mut self, app: &AppId) -> Payload {
        let here = self
            .apps()
            .here(app)
            .map(|info| info.native.map(|native| native.instance));
        let found = here.or_else(|| {
            let (_, member) = self.fabric.as_ref()?.find(app)?;
            Some(member.instance.map(Instance))
        });
        let presence = Presence {
            app: app.clone(),
            is_online: found.is_some(),
            instance: found.flatten().map(|it| hex(it.0)),
            is_watched: found.is_none() && self.watchers.promise(self.out.now(), app),
        };
        Payload::new(&presence).unwrap_or_default()
    }

    /// Sends the current presence of `app` to its watchers.
    pub(crate) fn announce(&mut self, app: &AppId) {
        let Some(watchers) = self.watchers.of(app).filter(|_| self.is_running()) else {
            return;
        };
        let watchers = Vec::from_iter(watchers.iter().copied());
        let payload = self.presence_of(app);
        for watcher in watchers {
            self.send_presence(watcher, app, payload.clone());
        }
    }

    pub(super) fn send_presence(&mut self, watcher: PeerId, app: &AppId, payload: Payload) {
        if let Some(to) = self.watcher_at(watcher).cloned()
            && let Some(peer) = self.peers.get_mut(watcher)
            && peer.has_room_for(payload.len() as u64)
        {
            let body = Body::Notify {
                parent_id: self.out.id(),
                target_sub_name: Text::from_static(PRESENCE),
                hit_sub_name: Text::from_static(PRESENCE),
                payload,
                seq: None,
                joined: None,
            };
            let id = self.out.id();
            // It must not overtake the app's last messages.
            peer.send_after(app, &self.out.message(id, &to, body), &mut self.out);
        }
    }

    /// Handles a message that the app of `sender` has sent itself. Returns `false` if it is not a notice.
    pub(crate) fn handle_notice(&mut self, sender: LinkKey, message: &Message) -> bool {
        // An event of the same name has a sequence number, or comes from a foreign app.
        let Body::Notify {
            target_sub_name,
            payload,
            seq: None,
            ..
        } = &message.body
        else {
            return false;
        };
        let link = self.links.get(sender);
        let native = link.and_then(|link| link.session().native());
        if ![PRESENCE, SENDER].contains(&target_sub_name.as_str()) || native.is_none() {
            return false;
        }
        if !self.gateways.contains(sender) {
            return true;
        }
        if target_sub_name == SENDER {
            if let Ok(notice) = payload.decode() {
                self.handle_sender(sender, notice);
            }
        } else if let Ok(presence) = payload.decode() {
            self.presence_changed(sender, &presence);
        }
        true
    }

    fn presence_changed(&mut self, gateway: LinkKey, presence: &Presence) {
        if presence.is_online {
            self.absences.remove(&presence.app);
        } else if presence.is_watched && self.links.key(&presence.app).is_some() {
            self.handle_absent(&presence.app, gateway);
        }
        let Some((key, link)) = self.links.find_mut(&presence.app) else {
            return;
        };
        if link.state() == LinkState::Online {
            let known = link.session().native().map(|native| hex(native.instance.0));
            let is_unchanged = known.is_some() && known == presence.instance;
            if link.gateway() != Some(gateway) || is_unchanged {
                return;
            }
            if !presence.is_online {
                link.session_mut().begin_epoch();
            }
            self.take_offline(key, Cause::Disconnected);
        }
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        let introduction = link.session_mut().introduction_mut();
        if !presence.is_online {
            return introduction.set_follows_notice(false);
        }
        // Each gateway reports the return. An introduction through the next would void the response to the first.
        if introduction.is_following_notice() {
            return;
        }
        // The app's absence explains an unanswered introduction, so the gateway needs no probe.
        introduction.answered();
        introduction.begin(self.out.now());
        self.send_introduction(key, Some(gateway));
        if let Some(link) = self.links.get_mut(key) {
            link.session_mut()
                .introduction_mut()
                .set_follows_notice(true);
        }
    }
}
