//! Gives each link its user (specification, 20.1 and 20.3.1).

use nacp_proto::{AppId, Close, Instance, Payload};

use crate::consumer::Consumer;
use crate::ids::LinkKey;
use crate::link::Link;
use crate::login::{KnownAs, UserTag};
use crate::node::Node;
use crate::{Admittance, Cause, PeerId, Role, Terms, Undelivered, User, UserId, Verdict};

impl Node {
    /// Adds the user to an admission, or turns it into a refusal if the app cannot be that user.
    pub(crate) fn identify_user(
        &mut self,
        app: &AppId,
        verdict: Verdict,
        terms: &mut Terms,
    ) -> Verdict {
        if matches!(verdict, Verdict::Refuse | Verdict::Later) {
            return verdict;
        }
        let why = match admitted_user(app, terms) {
            Ok(user) if verdict == Verdict::AdmitAsGateway || !self.is_reserved(app, &user) => {
                terms.user = Some(user);
                return verdict;
            }
            Ok(_) => "it has a principal, and the id of an app that this one dials",
            Err(why) => why,
        };
        if self.out.may_warn() {
            tracing::warn!(%app, why, "refusing an app that the policy has admitted");
        }
        Verdict::Refuse
    }

    /// Returns whether a gateway confirms that this is an app that we dial, about which the policy is not asked on its own connection.
    pub(super) fn is_vouched_for(&self, app: &AppId, terms: &Terms) -> bool {
        let sender = terms.sender.as_deref();
        self.gateways.is_chosen(app)
            && terms.principal.is_none()
            && sender.is_some_and(|it| it.role != Role::Stranger && it.name == *app)
    }

    /// Adds the user to revised terms. An app that cannot be that user gets none, and so loses its link.
    pub(super) fn revise_user(&mut self, peer: PeerId, terms: &mut Terms) {
        if let Some(applicant) = self.peers.get(peer).and_then(|peer| peer.applicant()) {
            self.identify_user(&applicant.app.clone(), Verdict::Admit, terms);
        } else if let Some(link) = self.link_at(peer) {
            terms.user = admitted_user(link.app(), terms).ok();
            self.mark_web(peer, terms);
        }
    }

    /// Adds to a connection's user whether it is a page or an HTTP client.
    pub(super) fn mark_web(&self, peer: PeerId, terms: &mut Terms) {
        if let Some((user, peer)) = terms.user.as_mut().zip(self.peers.get(peer)) {
            user.is_web = peer.is_web();
        }
    }

    /// Returns the terms of a connection that no policy judges.
    pub(crate) fn terms_of_unasked(&self, peer: PeerId, app: &AppId) -> Terms {
        let peer = self.peers.get(peer);
        let (is_local, is_dialled) = (
            peer.is_some_and(|peer| peer.is_local()),
            peer.is_some_and(|peer| peer.is_dialled()),
        );
        let role = match self.config.admittance {
            Admittance::All if is_local => Role::Local,
            Admittance::Strangers if is_local && is_dialled => Role::Local,
            _ if is_dialled && UserId::of_app(app).is_some() => Role::Verified,
            Admittance::All | Admittance::Strangers | Admittance::Ask => Role::Stranger,
        };
        Terms {
            user: Some(User::of_app(role, app)),
            ..Terms::default()
        }
    }

    /// Returns the terms of an app behind a gateway at a node without a policy, or `None` if it must not have its id.
    pub(crate) fn terms_of_sender(
        &self,
        app: &AppId,
        gateway: LinkKey,
        sender: Option<Box<User>>,
    ) -> Option<Terms> {
        let gateway = self.links.get(gateway)?;
        let is_near = gateway.user().is_some_and(|it| it.role == Role::Local);
        let user = match sender.as_deref() {
            Some(user) if user.role == Role::Local && !is_near => User {
                owner: user.owner.clone(),
                is_web: user.is_web,
                ..User::of_app(Role::Verified, UserId::of_app(app)?.as_app_id())
            },
            Some(user) if user.role == Role::Local => User {
                owner: None,
                ..user.clone()
            },
            Some(user) => user.clone(),
            None => User::of_app(Role::Stranger, app),
        };
        (!self.is_reserved(app, &user)).then(|| Terms {
            user: Some(user),
            sender,
            ..Terms::default()
        })
    }

    /// Gives a link behind a gateway its user at the first admission, since the app learns the tag, and sends requests, before the link
    /// is online here. A process that has only been allowed to respond keeps its session.
    pub(super) fn fix_user(&mut self, key: LinkKey, instance: Option<Instance>, terms: &Terms) {
        let is_same = |link: &Link| {
            link.session()
                .native()
                .is_some_and(|it| Some(it.instance) == instance)
        };
        let is_new = |link: &Link| {
            link.user().is_none() && (!link.session().is_identified() || is_same(link))
        };
        if self.links.get(key).is_some_and(is_new) {
            self.set_user(key, terms.user.clone());
        }
    }

    pub(super) fn set_user(&mut self, key: LinkKey, user: Option<User>) {
        let link = self.links.get_mut(key);
        let Some(link) = link.filter(|link| link.user() != user.as_ref()) else {
            return;
        };
        // A principal has any number of app ids, so its links share its memory. Any other user has only one link.
        if let Some(user) = user.as_ref().filter(|user| user.has_principal()) {
            self.memory.assign(link, Consumer::Named(user.name.clone()));
        }
        link.set_user(user);
        if !link.is_addressable() {
            link.fail_requests(Undelivered::UnverifiedId, &mut self.out);
        }
        if self.gateways.is_chosen(link.app()) {
            link.set_dialled();
        }
    }

    /// Returns whether a user must not have this id. It would receive our requests to the app that we dial.
    pub(super) fn is_reserved(&self, app: &AppId, user: &User) -> bool {
        user.has_principal() && !user.is_id_verified && self.gateways.is_chosen(app)
    }

    /// As [`is_reserved`](Self::is_reserved), for an app's own connection. It would also be trusted as a gateway if it claimed to be one.
    pub(super) fn is_reserved_directly(&self, app: &AppId, user: &User) -> bool {
        self.is_reserved(app, user) || (user.role == Role::Stranger && self.gateways.is_chosen(app))
    }

    /// Records that we dial an app, and takes its id from any user that has it.
    pub(super) fn choose(&mut self, app: &AppId) {
        self.gateways.choose(app);
        let Some((key, link)) = self.links.find(app) else {
            return;
        };
        let own = link.connection().and_then(|peer| self.peers.get(peer));
        let is_taken = link.user().is_some_and(|user| match own {
            Some(peer) => !peer.is_dialled() && self.is_reserved_directly(app, user),
            None => self.is_reserved(app, user),
        });
        if is_taken && !self.gateways.contains(key) {
            self.drop_link_and_close(key, Cause::PrincipalChanged, Close::Abort);
        } else if let Some(link) = self.links.get_mut(key) {
            link.set_dialled();
        }
    }

    /// Adds to an introduction or its response as whom each side knows the other.
    pub(crate) fn with_users(&self, key: LinkKey, payload: Payload) -> Payload {
        let tagged = self.user_tag(key).and_then(|tag| tag.add_to(&payload));
        let payload = tagged.unwrap_or(payload);
        let link = self
            .links
            .get(key)
            .filter(|it| it.session().is_identified());
        link.and_then(|link| self.logins.add_known_as(link.app(), &payload))
            .unwrap_or(payload)
    }

    /// Ignores what a session still sends if it began for another user. The app replaces its link when it sees our tag, and until
    /// then only the previous user's late requests can arrive.
    pub(crate) fn check_known_as(&mut self, key: LinkKey, known: Option<&KnownAs>) {
        if let Some((known, tag)) = known.zip(self.user_tag(key))
            && known.contradicts(&tag)
            && let Some(link) = self.links.get_mut(key)
        {
            link.session_mut().mark_previous_user();
        }
    }

    pub(super) fn user_tag(&self, key: LinkKey) -> Option<UserTag> {
        let user = self.links.get(key)?.user()?;
        Some(UserTag::new(self.user_hash?(user.name.as_str())))
    }
}

/// Returns the user that a policy's terms stand for, or why there is none.
fn admitted_user(app: &AppId, terms: &Terms) -> Result<User, &'static str> {
    let user = match (&terms.principal, terms.sender.as_deref()) {
        (Some(principal), _) => User::of_principal(principal, app, terms.is_id_verified)
            .or(Err("its principal exceeds 250 bytes"))?,
        // The policy has seen only the id, which the gateway may have let a principal choose.
        (None, Some(sender)) if sender.role == Role::Verified => return Ok(sender.clone()),
        (None, _) if UserId::of_app(app).is_none() => {
            return Err("it has no principal, and its id begins with `user:`");
        }
        (None, _) => User::of_app(terms.role, app),
    };
    Ok(User {
        owner: terms.owner.clone(),
        is_web: terms.sender.as_deref().is_some_and(|it| it.is_web),
        ..user
    })
}
