//! As which user each app knows this node, and so which requests may be sent to it (specification, 20.3).

use std::ops::Range;

use hashbrown::HashMap;
use nacp_proto::{AppId, Payload, PeerInfo, Text};
use serde::{Deserialize, Serialize};

use crate::extra_keys::extend;
use crate::ids::hex;

/// Beyond this many, the two oldest gaps are merged, which fails the requests that were made between them.
const MAX_GAPS: usize = 64;

/// Numbers the periods in which a node's credentials have meant the same users. A request keeps the one in which it was made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[expect(
    clippy::exhaustive_structs,
    reason = "a driver may keep it in an atomic"
)]
pub struct Login(pub u64);

impl Login {
    /// Marks a value that names a user instead of a period.
    const OF_USER: u64 = 1 << 63;

    /// Returns the login of a request that may only be sent to an app that is online, and knows this node as `user`. Unlike a period,
    /// it outlasts the process. It keeps 63 bits of a tag.
    pub const fn of_user(user: KnownUser) -> Self {
        match user {
            KnownUser::App => Self(u64::MAX),
            KnownUser::Principal(tag) => Self(Self::OF_USER | (tag >> 65) as u64),
        }
    }

    #[inline]
    pub(crate) const fn is_of_user(self) -> bool {
        self.0 >= Self::OF_USER
    }
}

/// As whom an app knows this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::exhaustive_enums, reason = "a new kind needs a new rule")]
pub enum KnownUser {
    /// Its app id. An app that sends no tag counts as this too.
    App,
    /// The principal with this user tag.
    Principal(u128),
}

/// The hash by which an app names its caller's user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct UserTag {
    user: Text,
}

impl UserTag {
    pub(crate) fn new(hash: [u8; 16]) -> Self {
        Self { user: hex(hash) }
    }

    /// Returns the tag in an introduction, or in the response to one or to a register.
    pub(crate) fn of(info: &PeerInfo) -> Option<Self> {
        info.user_tag.clone().map(|user| Self { user })
    }

    /// Tells a principal from the node's own id. A tag in another form than that of 20.3.1 is hashed into it.
    pub(crate) fn user(&self, own: &AppId, hash: fn(&str) -> [u8; 16]) -> KnownUser {
        if *self == Self::new(hash(own.as_str())) {
            return KnownUser::App;
        }
        let number = u128::from_str_radix(&self.user, 16).ok();
        let number = number.filter(|it| *self == Self::new(it.to_be_bytes()));
        KnownUser::Principal(number.unwrap_or_else(|| u128::from_be_bytes(hash(&self.user))))
    }

    pub(crate) fn into_text(self) -> Text {
        self.user
    }

    pub(crate) fn add_to(&self, payload: &Payload) -> Option<Payload> {
        extend(payload, self)
    }
}

/// The tag that an app had sent when its peer's link to it began (specification, 20.3.10).
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct KnownAs {
    #[serde(rename = "knownAs")]
    tag: Text,
}

impl KnownAs {
    pub(crate) fn read(payload: &Payload) -> Option<Self> {
        let known: Self = payload.decode().ok()?;
        (known.tag.len() <= PeerInfo::MAX_TAG_BYTES).then_some(known)
    }

    /// Returns whether the peer's link belongs to another user than `tag`'s.
    pub(crate) fn contradicts(&self, tag: &UserTag) -> bool {
        self.tag != tag.user
    }
}

#[derive(Debug, Default)]
pub(crate) struct Logins {
    current: Login,
    /// The login that the last reauthentication has begun.
    reauthenticated: Login,
    /// The apps that have sent a tag.
    apps: HashMap<AppId, Binding>,
}

#[derive(Debug, Clone)]
struct Binding {
    tag: UserTag,
    /// The first login that is bound to the tag.
    since: Login,
    /// The later logins that have ended before the app could say who they were.
    gaps: Vec<Range<Login>>,
    /// The first login whose user the app has yet to confirm.
    unconfirmed: Option<Login>,
    /// The last login in which the app has come online with this tag.
    confirmed: Option<Login>,
    /// Whether the app has sent a tag in its response to a register.
    is_registered: bool,
    /// What it offered a principal then. A load-balanced call needs its user even after the link has been dropped.
    abilities: Vec<Text>,
}

impl Logins {
    pub(crate) const fn current(&self) -> Login {
        self.current
    }

    pub(crate) fn reauthenticate(&mut self) {
        self.current.0 += 1;
        self.reauthenticated = self.current;
        for binding in self.apps.values_mut() {
            binding.unconfirmed.get_or_insert(self.current);
        }
    }

    /// Returns `false` if the app knows this node as another user than it did during `login`, or may.
    #[inline]
    pub(crate) fn allows(&self, login: Login, app: &AppId) -> bool {
        login == self.current
            || self.apps.get(app).is_none_or(|binding| {
                let open = binding.unconfirmed.map(|from| from..self.reauthenticated);
                let mut gaps = binding.gaps.iter().chain(&open);
                login >= binding.since && !gaps.any(|gap| gap.contains(&login))
            })
    }

    pub(crate) fn has_tag(&self, app: &AppId) -> bool {
        self.apps.contains_key(app)
    }

    /// Returns the tag that an app has confirmed for a login.
    pub(crate) fn tag_during(
        &self,
        login: Login,
        app: &AppId,
        is_online: bool,
    ) -> Option<&UserTag> {
        let binding = self.apps.get(app)?;
        let last = match is_online && binding.unconfirmed.is_none() {
            true => self.current,
            false => binding.confirmed?,
        };
        (login <= last && self.allows(login, app)).then_some(&binding.tag)
    }

    pub(crate) fn remember_abilities(&mut self, app: &AppId, abilities: Vec<Text>) {
        if let Some(binding) = self.apps.get_mut(app) {
            binding.abilities = abilities;
        }
    }

    /// Returns the apps that have offered an ability to a principal when they last came online.
    pub(crate) fn offering(&self, ability: &str) -> impl Iterator<Item = &AppId> {
        let offers = move |binding: &Binding| binding.abilities.iter().any(|it| **it == *ability);
        let apps = self.apps.iter().filter(move |(_, binding)| offers(binding));
        apps.map(|(app, _)| app)
    }

    /// Adds the last tag of an app to an introduction or its response.
    pub(crate) fn add_known_as(&self, app: &AppId, payload: &Payload) -> Option<Payload> {
        let tag = self.apps.get(app)?.tag.user.clone();
        extend(payload, &KnownAs { tag })
    }

    /// Returns whether the node has reauthenticated since this login.
    pub(crate) fn is_superseded(&self, login: Login) -> bool {
        login < self.reauthenticated
    }

    pub(crate) fn is_unconfirmed(&self, app: &AppId) -> bool {
        self.apps
            .get(app)
            .is_some_and(|it| it.unconfirmed.is_some())
    }

    /// Returns whether this tag would change or confirm a user that a register has established. A gateway carries no credential,
    /// so it must not.
    pub(crate) fn needs_register(&self, app: &AppId, tag: Option<&UserTag>) -> bool {
        let binding = self.apps.get(app).filter(|it| it.is_registered);
        binding.is_some_and(|it| it.unconfirmed.is_some() || tag.is_some_and(|tag| *tag != it.tag))
    }

    /// Lets a gateway lead to an app from which the application has disconnected.
    pub(crate) fn forget_register(&mut self, app: &AppId) {
        if let Some(binding) = self.apps.get_mut(app) {
            binding.is_registered = false;
        }
    }

    pub(crate) fn handle_tag(&mut self, app: &AppId, tag: UserTag, is_registered: bool) {
        let Some(binding) = self.apps.get_mut(app) else {
            let binding = Binding {
                is_registered,
                abilities: Vec::new(),
                ..self.first_binding(tag)
            };
            self.apps.insert(app.clone(), binding);
            return;
        };
        binding.is_registered |= is_registered;
        if binding.tag == tag {
            return;
        }
        if binding
            .unconfirmed
            .is_some_and(|from| from <= self.reauthenticated)
        {
            binding.since = self.reauthenticated;
        } else {
            // The credential has changed unannounced, so every request so far was the previous user's.
            self.current.0 += 1;
            (binding.since, binding.unconfirmed) = (self.current, Some(self.current));
        }
        (binding.tag, binding.gaps, binding.confirmed) = (tag, Vec::new(), None);
    }

    /// Reports that the app is online, as the user of its last tag.
    pub(crate) fn confirm(&mut self, app: &AppId) {
        let Some(binding) = self.apps.get_mut(app) else {
            return;
        };
        binding.confirmed = Some(self.current);
        if let Some(from) = binding.unconfirmed.take()
            && from < self.reauthenticated
        {
            binding.gaps.push(from..self.reauthenticated);
            if binding.gaps.len() > MAX_GAPS {
                binding.gaps[0].end = binding.gaps.remove(1).end;
            }
        }
    }

    /// A load-balanced request can move to a replica that was unknown when it was made.
    fn first_binding(&self, tag: UserTag) -> Binding {
        // In the first login all bindings are alike, and a server has one for each client behind its gateway.
        let replicas = (self.current != Login::default()).then(|| self.apps.values());
        let replicas = replicas.into_iter().flatten().filter(|it| it.tag == tag);
        let replica = replicas.max_by_key(|it| (it.since, it.unconfirmed.is_none(), it.gaps.len()));
        replica.cloned().unwrap_or_else(|| Binding {
            tag,
            since: self.reauthenticated,
            gaps: Vec::new(),
            unconfirmed: None,
            confirmed: None,
            is_registered: false,
            abilities: Vec::new(),
        })
    }

    /// Forgets the tags of the apps that are not in use, once there are more than `capacity`.
    pub(crate) fn trim(&mut self, capacity: usize, is_in_use: impl Fn(&AppId) -> bool) {
        if self.apps.len() > capacity {
            self.apps.retain(|app, _| is_in_use(app));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> AppId {
        AppId::new(name).unwrap()
    }

    fn admit(logins: &mut Logins, app: &str, user: u8) {
        logins.handle_tag(&id(app), UserTag::new([user; 16]), true);
        logins.confirm(&id(app));
    }

    #[test]
    fn beyond_64_gaps_the_oldest_two_are_merged() {
        let mut logins = Logins::default();
        admit(&mut logins, "server", 1);
        for _ in 0..=MAX_GAPS {
            logins.reauthenticate();
            logins.reauthenticate();
            admit(&mut logins, "server", 1);
        }
        let allowed = (0..7).filter(|login| logins.allows(Login(*login), &id("server")));
        assert_eq!(Vec::from_iter(allowed), [0, 4, 6]);
    }

    #[test]
    fn beyond_the_capacity_only_the_tags_in_use_remain() {
        let mut logins = Logins::default();
        admit(&mut logins, "used", 1);
        admit(&mut logins, "unused", 1);
        logins.reauthenticate();
        for (capacity, remain) in [(2, [true, true]), (1, [true, false])] {
            logins.trim(capacity, |app| *app == id("used"));
            assert_eq!(
                ["used", "unused"].map(|app| logins.is_unconfirmed(&id(app))),
                remain
            );
        }
    }
}
