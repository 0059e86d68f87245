//! Sender notices: a gateway tells an app which user it has admitted (specification, 20.4).

use hashbrown::{HashMap, HashSet};
use nacp_proto::{AppId, Decoded};

use super::relay::establishes_route;
use crate::ids::LinkKey;
use crate::node::Node;
use crate::peer::Naming;
use crate::user::Notice;
use crate::{Cause, PeerId, Role, User};

/// One entry is allowed for so many bytes of `memory_max`.
const MEMORY_PER_ENTRY: u64 = 4 << 10;

/// As which user each connection has met each sender.
#[derive(Debug)]
pub(crate) struct Senders {
    met: HashMap<(PeerId, AppId), User>,
    /// The connections whose entries were discarded at the capacity. They count as having met everybody.
    forgotten: HashSet<PeerId>,
    capacity: usize,
}

impl Senders {
    pub(crate) fn new(memory_max: u64) -> Self {
        Self {
            met: HashMap::new(),
            forgotten: HashSet::new(),
            capacity: (memory_max / MEMORY_PER_ENTRY)
                .try_into()
                .unwrap_or(usize::MAX),
        }
    }

    fn insert(&mut self, pair: (PeerId, AppId), user: User, is_open: impl Fn(PeerId) -> bool) {
        if self.met.len() >= self.capacity {
            (self.forgotten).extend(self.met.drain().map(|((peer, _), _)| peer));
            self.forgotten.retain(|peer| is_open(*peer));
        }
        self.met.insert(pair, user);
    }
}

/// The receiver could take a message for another user's, so it must be dropped.
pub(super) struct UnknownSender;

impl Node {
    /// Returns as whom the receiver must know the sender of a message that is about to be queued, if it may need a notice.
    /// `held` is the user of a foreign sender whose message has waited, since another may have its id by now.
    pub(super) fn name_sender(
        &mut self,
        route: PeerId,
        decoded: &Decoded,
        source: LinkKey,
        held: Option<&User>,
    ) -> Result<Option<Box<Naming>>, UnknownSender> {
        let info = self.link_at(route).and_then(|link| link.session().info());
        let reads_senders = info.is_some_and(|info| info.reads_senders);
        let (from, to) = (decoded.envelope().from, decoded.envelope().to);
        let pair = (route, from.clone());
        let met = self.senders.met.get(&pair);
        let is_in_session =
            decoded.envelope().id.sequence().is_some() && !establishes_route(decoded);
        // It was sent to the previous holder of the id, which may have been another user (20.4.6).
        if is_in_session && met.is_none() && !self.senders.forgotten.contains(&route) {
            return Err(UnknownSender);
        }
        let held = held.map(|user| (Some(user), false));
        let Some((user, is_native)) = held.or_else(|| self.sender_of(from, source)) else {
            // Its last messages may follow the news that it has left, but nothing may begin without its user.
            return (is_in_session || !reads_senders)
                .then_some(None)
                .ok_or(UnknownSender);
        };
        let stranger;
        let user = match user {
            Some(user) => user,
            None => {
                stranger = User::of_app(Role::Stranger, from);
                &stranger
            }
        };
        if met == Some(user) && (!reads_senders || (is_native && !establishes_route(decoded))) {
            return Ok(None);
        }
        let naming = reads_senders.then(|| {
            let (app, user, to) = (from.clone(), self.with_owner(user), to.clone());
            let notice = Notice { app, user };
            Box::new(Naming { notice, to })
        });
        let user = user.clone();
        (self.senders).insert(pair, user, |peer| self.peers.get(peer).is_some());
        Ok(naming)
    }

    /// Returns a sender's user, if its gateway has named one, and whether it is native. `None` if it is no known member.
    pub(super) fn sender_of(&self, app: &AppId, source: LinkKey) -> Option<(Option<&User>, bool)> {
        if let Some(link) = self.links.get(source) {
            return Some((link.user(), link.session().is_native()));
        }
        let (_, member) = self.fabric.as_ref()?.find(app)?;
        Some((member.user.as_ref(), member.instance.is_some()))
    }

    /// Returns a user as other nodes must see it, which do not have this one's rights.
    pub(super) fn with_owner(&self, user: &User) -> User {
        let owner = match user.role {
            // Another gateway of the fabric may deliver the message.
            Role::Local => Some(self.app_id().clone()),
            Role::Verified | Role::Stranger => {
                self.users().owner_of(user).filter(|it| *it != user.name)
            }
        };
        User {
            owner,
            ..user.clone()
        }
    }

    /// Handles a notice from one of our gateways.
    pub(super) fn handle_sender(&mut self, gateway: LinkKey, notice: Notice) {
        if let Some((key, link)) = self.links.find(&notice.app)
            && link.gateway() == Some(gateway)
            && self.admitted.sender(key) != Some(&notice.user)
        {
            // What follows would pass for the messages of the previous user.
            self.take_offline(key, Cause::Reintroduced);
        }
        let peer = self.links.own_peer(gateway);
        if let Some(peer) = peer.and_then(|peer| self.peers.get_mut(peer)) {
            peer.add_notice(notice);
        }
    }

    /// Returns the user that a gateway has named for the message of `app` that is being handled.
    pub(crate) fn sender_at(&self, gateway: LinkKey, app: &AppId) -> Option<Box<User>> {
        let peer = self.peers.get(self.links.own_peer(gateway)?)?;
        peer.sender(app).cloned().map(Box::new)
    }
}
