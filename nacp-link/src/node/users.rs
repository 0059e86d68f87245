//! What the user of a link may do (specification, 20.2).

use hashbrown::HashMap;
use nacp_proto::AppId;

use super::Node;
use crate::consumer::Consumer;
use crate::ids::LinkKey;
use crate::link::Link;
use crate::{Role, RunningId, User, Wish};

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

/// # Users
impl Node {
    /// Returns whether the app's user may perform this action, by the [permissions](crate::Config::rights) or else by default.
    pub fn may(&self, app: &AppId, wish: Wish<'_>) -> bool {
        let is_dialled = match self.departed.current(app) {
            Some(caller) => caller.is_dialled,
            None => self.links.of(app).is_some_and(Link::is_dialled),
        };
        let user = self.user_of(app);
        user.is_some_and(|user| self.config.allows(user, is_dialled, wish))
    }

    /// Returns an app's present user, to [act as](Self::act_as) it later.
    #[doc(hidden)]
    pub fn caller(&self, app: &AppId) -> Option<Box<Caller>> {
        let current = self.departed.current(app).cloned();
        current
            .or_else(|| Caller::of(self.links.of(app)?))
            .map(Box::new)
    }

    /// Returns the sender of a request if its link has been dropped since the events were last drained.
    #[doc(hidden)]
    pub fn departed_caller(&self, request: &RunningId) -> Option<Box<Caller>> {
        self.departed
            .callers
            .get(&request.link)
            .cloned()
            .map(Box::new)
    }

    /// Lets a caller's id stand for its user, whoever has that id now (specification, 20.2.8). Returns the previous choice.
    #[doc(hidden)]
    pub const fn act_as(&mut self, caller: Option<Box<Caller>>) -> Option<Box<Caller>> {
        std::mem::replace(&mut self.departed.current, caller)
    }

    /// Returns the user of an app's present link; `None` without a link or an admission.
    #[doc(hidden)]
    pub fn user_of(&self, app: &AppId) -> Option<&User> {
        match self.departed.current(app) {
            Some(caller) => Some(&caller.user),
            None => self.links.of(app)?.user(),
        }
    }

    /// Returns the user of the link on which a request arrived. If that is dropped, it is known until the events are drained.
    #[doc(hidden)]
    #[inline]
    pub fn requesting_user(&self, request: &RunningId) -> Option<&User> {
        match self.links.get(request.link) {
            Some(link) => link.user(),
            None => Some(&self.departed.callers.get(&request.link)?.user),
        }
    }

    /// Returns whether a user must not read the text of an internal error (specification, 20.5).
    #[doc(hidden)]
    pub fn is_outsider(&self, user: &User) -> bool {
        (user.has_principal() || user.role == Role::Stranger || user.is_web)
            && !self.config.allows(user, false, Wish::Steer("*"))
    }

    /// Returns who owns a verified user's jobs and keys.
    #[doc(hidden)]
    pub fn owner_of(&self, user: &User) -> Option<AppId> {
        let granted = || self.config.permissions()?.owner(&user.name);
        let owner = || granted().or_else(|| user.owner.clone());
        (user.role == Role::Verified).then(|| owner().unwrap_or_else(|| user.name.clone()))
    }

    /// Returns whether an app owns its jobs under an id that no later process will have.
    #[doc(hidden)]
    pub fn is_transient_owner(&self, app: &AppId) -> bool {
        let is_generated = match self.departed.current(app) {
            Some(caller) => caller.is_id_generated,
            None => self.links.of(app).is_some_and(has_generated_id),
        };
        is_generated
            && self
                .user_of(app)
                .and_then(|user| self.owner_of(user))
                .as_ref()
                == Some(app)
    }

    /// Returns `false` if another user than the one that is meant may have taken this id (specification, 20.1.7).
    #[doc(hidden)]
    pub fn is_addressable(&self, app: &AppId) -> bool {
        self.links.of(app).is_none_or(Link::is_addressable)
    }

    /// Returns whether an app may be given the work that it declares.
    #[doc(hidden)]
    pub fn may_offer(&self, app: &AppId, name: &str) -> bool {
        let (link, user) = (self.links.of(app), self.member_user(app));
        if user.is_some_and(|user| !user.is_addressable) {
            return false;
        }
        // A member of a gateway has no user until it is addressed, so its id stands for it.
        let claimed = User::of_app(Role::Stranger, app);
        let user = user.unwrap_or(&claimed);
        let rights = self.config.permissions();
        let ruling = rights.and_then(|rights| rights.allow_offer(user.subject(), name));
        ruling.unwrap_or_else(|| {
            let is_listed = !self.config.is_gateway && link.and_then(Link::own_peer).is_none();
            is_listed || user.role == Role::Local || link.is_some_and(Link::is_dialled)
        })
    }

    /// Returns the user of an app that has a link here, or is connected to another gateway of the fabric.
    #[doc(hidden)]
    pub fn member_user(&self, app: &AppId) -> Option<&User> {
        let elsewhere = || self.fabric.as_ref()?.find(app)?.1.user.as_ref();
        match self.here(app) {
            Some(_) => self.user_of(app),
            None => elsewhere().or_else(|| self.user_of(app)),
        }
    }
}
