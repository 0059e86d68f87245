//! The users of links, and this node's own (specification, section 20).

use hashbrown::HashMap;
use nacp_proto::AppId;

use super::Node;
use super::registration::abilities;
use crate::consumer::Consumer;
use crate::ids::LinkKey;
use crate::link::Link;
use crate::{
    KnownUser, LinkState, Login, PeerId, Reason, Role, RunningId, Undelivered, User, Wish,
};

/// Who each app is and what it may do, and as whom it knows this node (specification, 20.2 and 20.3).
#[derive(Debug, Clone, Copy)]
pub struct Users<'a> {
    pub(super) node: &'a Node,
}

impl<'a> Users<'a> {
    /// Returns whether the app's user may perform this action, by the [permissions](crate::Config::rights) or else by default.
    pub fn may(self, app: &AppId, wish: Wish<'_>) -> bool {
        let is_dialled = match self.node.departed.current(app) {
            Some(caller) => caller.is_dialled,
            None => self.node.links.of(app).is_some_and(Link::is_dialled),
        };
        let user = self.user_of(app);
        user.is_some_and(|user| self.node.config.allows(user, is_dialled, wish))
    }

    /// Returns whether an app may be given the work that it declares.
    pub fn may_offer(self, app: &AppId, name: &str) -> bool {
        let (link, user) = (self.node.links.of(app), self.member_user(app));
        if user.is_some_and(|user| !user.is_addressable) {
            return false;
        }
        // A member of a gateway has no user until it is addressed, so its id stands for it.
        let claimed = User::of_app(Role::Stranger, app);
        let user = user.unwrap_or(&claimed);
        let rights = self.node.config.permissions();
        let ruling = rights.and_then(|rights| rights.allow_offer(user.subject(), name));
        ruling.unwrap_or_else(|| {
            let is_listed = !self.node.config.is_gateway && link.and_then(Link::own_peer).is_none();
            is_listed || user.role == Role::Local || link.is_some_and(Link::is_dialled)
        })
    }

    /// Returns the user of an app's present link; `None` without a link or an admission.
    pub fn user_of(self, app: &AppId) -> Option<&'a User> {
        match self.node.departed.current(app) {
            Some(caller) => Some(&caller.user),
            None => self.node.links.of(app)?.user(),
        }
    }

    /// Returns the user of an app that has a link here, or is connected to another gateway of the fabric.
    pub fn member_user(self, app: &AppId) -> Option<&'a User> {
        let elsewhere = || self.node.fabric.as_ref()?.find(app)?.1.user.as_ref();
        match self.node.apps().here(app) {
            Some(_) => self.user_of(app),
            None => elsewhere().or_else(|| self.user_of(app)),
        }
    }

    /// Returns the user of the link on which a request arrived. If that is dropped, it is known until the events are drained.
    #[inline]
    pub fn requesting_user(self, request: &RunningId) -> Option<&'a User> {
        match self.node.links.get(request.link) {
            Some(link) => link.user(),
            None => Some(&self.node.departed.callers.get(&request.link)?.user),
        }
    }

    /// Returns an app's present user, to [act as](UsersMut::act_as) it later.
    pub fn caller(self, app: &AppId) -> Option<Box<Caller>> {
        let current = self.node.departed.current(app).cloned();
        current
            .or_else(|| Caller::of(self.node.links.of(app)?))
            .map(Box::new)
    }

    /// Returns the sender of a request if its link has been dropped since the events were last drained.
    pub fn departed_caller(self, request: &RunningId) -> Option<Box<Caller>> {
        let caller = self.node.departed.callers.get(&request.link);
        caller.cloned().map(Box::new)
    }

    /// Returns whether a user must not read the text of an internal error (specification, 20.5).
    pub fn is_outsider(self, user: &User) -> bool {
        (user.has_principal() || user.role == Role::Stranger || user.is_web)
            && !self.node.config.allows(user, false, Wish::Steer("*"))
    }

    /// Returns who owns a verified user's jobs and keys.
    pub fn owner_of(self, user: &User) -> Option<AppId> {
        let granted = || self.node.config.permissions()?.owner(&user.name);
        let owner = || granted().or_else(|| user.owner.clone());
        (user.role == Role::Verified).then(|| owner().unwrap_or_else(|| user.name.clone()))
    }

    /// Returns whether an app owns its jobs under an id that no later process will have.
    pub fn is_transient_owner(self, app: &AppId) -> bool {
        let is_generated = match self.node.departed.current(app) {
            Some(caller) => caller.is_id_generated,
            None => self.node.links.of(app).is_some_and(has_generated_id),
        };
        is_generated
            && self
                .user_of(app)
                .and_then(|user| self.owner_of(user))
                .as_ref()
                == Some(app)
    }

    /// Returns `false` if another user than the one that is meant may have taken this id (specification, 20.1.7).
    pub fn is_addressable(self, app: &AppId) -> bool {
        self.node.links.of(app).is_none_or(Link::is_addressable)
    }

    /// Returns the login to which a request that is made now belongs.
    pub const fn login(self) -> Login {
        self.node.logins.current()
    }

    /// Checks whether a request of this login may still go to an app, as [`request_as`](crate::internal::Calling::request_as) does.
    ///
    /// # Errors
    ///
    /// [`Undelivered::UserChanged`] if the request could run as another user than the one that has made it.
    #[inline]
    pub fn check_login(self, login: Login, to: &AppId) -> Result<(), Undelivered> {
        let is_allowed = self.node.logins.allows(login, to);
        is_allowed.then_some(()).ok_or(Undelivered::UserChanged)
    }

    /// Returns as whom an app has known this node during a login, or `None` if it has not said.
    pub fn user_at(self, login: Login, app: &AppId) -> Option<KnownUser> {
        let is_online = self.node.link_state(app) == Some(LinkState::Online);
        if !self.node.logins.has_tag(app) {
            return is_online.then_some(KnownUser::App);
        }
        let tag = self.node.logins.tag_during(login, app, is_online)?;
        Some(tag.user(&self.node.config.app_id, self.node.user_hash?))
    }

    /// As [`user_at`](Self::user_at), for the apps that a load-balanced call may go to: those that are online, or else those that
    /// were. Returns each user once.
    pub fn users_at_any(
        self,
        login: Login,
        ability: &str,
        among: Option<&AppId>,
    ) -> Vec<KnownUser> {
        let user_of = |app: &AppId| {
            let is_among = |among| app.lookup(|it| (it == among).then_some(())).is_some();
            let is_worker = among.is_none_or(is_among) && self.may_offer(app, ability);
            self.user_at(login, app).filter(|_| is_worker)
        };
        let online = self.node.links.iter().filter(|(_, link)| {
            link.state() == LinkState::Online && abilities(link).any(|it| **it == *ability)
        });
        let mut users = Vec::from_iter(online.filter_map(|(_, link)| user_of(link.app())));
        if users.is_empty() {
            users.extend(self.node.logins.offering(ability).filter_map(user_of));
        }
        users.sort_unstable();
        users.dedup();
        users
    }
}

/// What the layers above tell a node of its [users](Users).
#[derive(Debug)]
pub struct UsersMut<'a> {
    pub(super) node: &'a mut Node,
}

impl UsersMut<'_> {
    /// Sends each app the `hash` of its user's name. Call it before the first connection.
    pub fn tag_users(self, hash: fn(&str) -> [u8; 16]) {
        self.node.user_hash = Some(hash);
    }

    /// Declares that a web page has opened a connection. Call it before its register.
    pub fn set_page(self, peer: PeerId) {
        if let Some(peer) = self.node.peers.get_mut(peer) {
            peer.set_web();
        }
    }

    /// Lets a caller's id stand for its user, whoever has that id now (specification, 20.2.8). Returns the previous choice.
    pub const fn act_as(self, caller: Option<Box<Caller>>) -> Option<Box<Caller>> {
        std::mem::replace(&mut self.node.departed.current, caller)
    }

    /// Counts an HTTP request that was denied without a message on its link.
    pub const fn count_forbidden(self) {
        self.node.out.totals.count(Reason::Forbidden);
    }
}

/// What the permissions need to know of a link, for a request that may outlive it.
#[derive(Debug, Clone)]
pub struct Caller {
    app: AppId,
    user: User,
    consumer: Consumer,
    is_dialled: bool,
    is_id_generated: bool,
}

impl Caller {
    fn of(link: &Link) -> Option<Self> {
        Some(Self {
            app: link.app().clone(),
            user: link.user()?.clone(),
            consumer: link.memory().consumer(link.app()),
            is_dialled: link.is_dialled(),
            is_id_generated: has_generated_id(link),
        })
    }
}

fn has_generated_id(link: &Link) -> bool {
    link.is_visit() || link.session().info().is_some_and(|it| it.is_generated)
}

/// The callers whose links have been dropped, and whose ids may have passed to other users.
#[derive(Debug, Default)]
pub(super) struct Departed {
    /// Those whose last requests may still wait among the events.
    callers: HashMap<LinkKey, Caller>,
    /// The one whose request is being handled.
    current: Option<Box<Caller>>,
}

impl Departed {
    pub(super) fn insert(&mut self, key: LinkKey, link: &Link) {
        self.callers.extend(Caller::of(link).map(|it| (key, it)));
    }

    #[inline]
    pub(super) fn handle_drained(&mut self) {
        if !self.callers.is_empty() {
            self.callers = HashMap::new();
        }
    }

    pub(super) fn consumer(&self, key: LinkKey) -> Option<Consumer> {
        Some(self.callers.get(&key)?.consumer.clone())
    }

    fn current(&self, app: &AppId) -> Option<&Caller> {
        self.current.as_deref().filter(|it| it.app == *app)
    }
}
