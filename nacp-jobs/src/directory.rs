//! The reachable apps and their declarations (specification, section 9).

mod announcer;
mod cursor;
mod feed;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nacp_link::{Members, Seen, Settlement, Undelivered};
use nacp_proto::{AppId, Decl};

use crate::effect::Effect;
use crate::io::{Alarm, Io, Outstanding, Purpose, Timer, backoff, result_of};
use crate::wire::{self, Page};
pub(crate) use announcer::Announcer;
pub use cursor::{MemberChange, MemberCursor};
pub(crate) use feed::Feed;

/// How long a gateway may take to list its members before the directory counts as complete without them, unless its
/// route needs longer.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The delays before asking a gateway again that has refused to list its members.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));

/// How long apps take to return after an outage: the longest default delay between two dials, 4 s, and 1 s to register.
const RETURN_TIME: Duration = Duration::from_secs(5);

/// How long a gateway that has unregistered counts as restarting, beyond a raised backoff.
const RESTART_TIME: Duration = Duration::from_secs(30);

/// Returns how long apps take to return after an outage, assuming that they back off as far as this one.
pub fn return_time(io: &Io) -> Duration {
    RETURN_TIME.saturating_add(io.node.config().waits().longest_backoff)
}

/// The most bytes of names and declarations recorded from one gateway.
const MAX_BYTES: usize = 256 << 20;

/// An app that is reachable now.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// Its id.
    pub app: AppId,
    /// The abilities and jobs that it declares.
    pub decl: Decl,
    /// The gateway through which it is reachable; `None` if it is connected directly.
    pub gateway: Option<AppId>,
}

/// What one gateway has listed. It is kept while the gateway is offline.
#[derive(Debug, Default)]
struct Gateway {
    members: BTreeMap<AppId, Arc<Decl>>,
    bytes: usize,
    read: Seen,
    is_online: bool,
    is_complete: bool,
    /// Whether it has unregistered, and is kept only to explain the absence of its members.
    has_left: bool,
    request: Option<Outstanding>,
    failures: u32,
    alarm: Alarm,
}

/// What has happened to an app or a gateway.
pub(crate) enum Input<'a> {
    /// Its link or its declaration has changed.
    Link,
    /// It has unregistered.
    Left,
    /// The request for its members has settled.
    Page(&'a Settlement),
    /// Its timer has fired.
    Due,
}

type Update = fn(&mut Directory, &mut Io, &AppId, Input<'_>);

/// The reachable apps. It is empty until [`Endpoint::track_members`](crate::Endpoint::track_members) is called.
#[derive(Debug)]
pub struct Directory {
    /// Set by [`track`](Self::track), so that only a program that tracks members links the code for it.
    update: Option<Update>,
    direct: BTreeMap<AppId, Arc<Decl>>,
    gateways: BTreeMap<AppId, Gateway>,
    log: Members,
    /// Apps whose changes the dispatcher has not seen, or `None` if nothing at all has changed.
    changed: Option<BTreeSet<AppId>>,
    reconnected_at: Instant,
    departed_at: Instant,
}

impl Directory {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            update: None,
            direct: BTreeMap::new(),
            gateways: BTreeMap::new(),
            log: Members::default(),
            changed: None,
            reconnected_at: now,
            departed_at: now,
        }
    }

    /// Returns the reachable apps, sorted by id.
    pub fn members(&self) -> Vec<Member> {
        self.apps()
            .into_iter()
            .filter_map(|app| self.member(app))
            .collect()
    }

    /// Returns whether every online gateway has listed its members, has refused to, or has had 10 s.
    pub fn is_complete(&self) -> bool {
        self.online_gateways()
            .all(|(_, gateway)| gateway.is_complete)
    }

    fn member(&self, app: &AppId) -> Option<Member> {
        let (gateway, decl) = self.get(app)?;
        Some(Member {
            app: app.clone(),
            decl: decl.clone(),
            gateway: gateway.cloned(),
        })
    }

    fn online_gateways(&self) -> impl Iterator<Item = (&AppId, &Gateway)> {
        self.gateways
            .iter()
            .filter(|(_, gateway)| gateway.is_online)
    }

    pub(crate) fn apps(&self) -> BTreeSet<&AppId> {
        let listed = self
            .online_gateways()
            .flat_map(|(_, gateway)| gateway.members.keys());
        self.direct.keys().chain(listed).collect()
    }

    /// Returns the gateway and the declaration of a reachable app.
    #[doc(hidden)]
    pub fn get(&self, app: &AppId) -> Option<(Option<&AppId>, &Decl)> {
        let listed = || {
            self.online_gateways()
                .find_map(|(name, gateway)| Some((Some(name), &**gateway.members.get(app)?)))
        };
        self.direct
            .get(app)
            .map(|decl| (None, &**decl))
            .or_else(listed)
    }

    /// Returns whether this app's own connections explain the absence of a worker.
    #[doc(hidden)]
    pub fn is_cut_off(&self, via_gateway: bool) -> bool {
        self.direct.is_empty()
            || (via_gateway && !self.gateways.is_empty() && self.online_gateways().next().is_none())
    }

    /// Returns when this app last started, reconnected or resumed. Workers may have been returning since.
    #[doc(hidden)]
    pub const fn reconnected_at(&self) -> Instant {
        self.reconnected_at
    }

    /// Returns when an app with jobs last became unreachable.
    pub(crate) const fn departed_at(&self) -> Instant {
        self.departed_at
    }

    pub(crate) fn note_reconnect(&mut self, now: Instant) {
        self.reconnected_at = now;
        self.changed.get_or_insert_default();
    }

    /// Has the dispatcher look at every member again.
    pub(crate) fn revisit(&mut self) {
        let apps: Vec<_> = self.apps().into_iter().cloned().collect();
        self.changed.get_or_insert_default().extend(apps);
    }

    pub(crate) fn take_changes(&mut self, io: &mut Io) -> Option<BTreeSet<AppId>> {
        self.changed
            .take()
            .inspect(|_| io.emit(Effect::MembersChanged))
    }

    pub(crate) fn track(&mut self, io: &mut Io) {
        if self.update.replace(Self::update).is_none() {
            let online = io
                .node
                .apps()
                .online()
                .map(|(app, info)| (app.clone(), Arc::new(info.decl.clone())));
            self.direct = online.collect();
            self.direct
                .keys()
                .for_each(|app| self.log.changed(app, true));
        }
        self.find_gateways(io);
    }

    pub(crate) fn handle(&mut self, io: &mut Io, app: &AppId, input: Input<'_>) {
        match self.update {
            Some(update) => update(self, io, app, input),
            // Without the tables, any change may have been a reconnect.
            None => self.reconnected_at = io.now,
        }
    }

    fn update(&mut self, io: &mut Io, app: &AppId, input: Input<'_>) {
        match input {
            Input::Link => self.handle_link(io, app),
            Input::Left => self.handle_left(io, app),
            Input::Page(settlement) => self.handle_page(io, app, settlement),
            Input::Due if self.has_left(app) => self.remove_gateway(io, app),
            Input::Due => self.handle_gateway_due(io, app),
        }
    }

    fn handle_link(&mut self, io: &mut Io, app: &AppId) {
        if let Some(info) = io.node.apps().here(app) {
            if self.direct.is_empty() {
                self.note_reconnect(io.now);
            }
            let before = self.direct.insert(app.clone(), Arc::new(info.decl.clone()));
            self.record(io, app, before);
            return self.find_gateways(io);
        }
        if let Some(before) = self.direct.remove(app) {
            self.record(io, app, Some(before));
        }
        self.set_online(io, app, false);
        if io.node.link_state(app).is_none() && !self.has_left(app) {
            self.remove_gateway(io, app);
        }
    }

    /// A graceful restart of a gateway must not cause the failover that its crash would not.
    fn handle_left(&mut self, io: &mut Io, app: &AppId) {
        if self.gateways.contains_key(app) {
            self.set_online(io, app, false);
            self.remove_gateway(io, app);
            let gateway = self.gateways.entry(app.clone()).or_default();
            gateway.has_left = true;
            let backoff = io.node.config().waits().longest_backoff;
            let until = io.after(RESTART_TIME.saturating_add(backoff));
            io.set(&mut gateway.alarm, Timer::Members(app.clone()), Some(until));
        }
    }

    fn has_left(&self, app: &AppId) -> bool {
        self.gateways.get(app).is_some_and(|it| it.has_left)
    }

    fn remove_gateway(&mut self, io: &mut Io, app: &AppId) {
        if let Some(mut gateway) = self.gateways.remove(app) {
            io.set(&mut gateway.alarm, Timer::Members(app.clone()), None);
            if let Some(request) = gateway.request {
                io.abandon(app, &request);
            }
            self.changed.get_or_insert_default();
        }
    }

    fn record(&mut self, io: &Io, app: &AppId, before: Option<Arc<Decl>>) {
        let is_reachable = self.get(app).is_some();
        if !is_reachable && before.is_some_and(|decl| !decl.events.is_empty()) {
            self.departed_at = io.now;
        }
        self.log.changed(app, is_reachable);
        self.changed.get_or_insert_default().insert(app.clone());
    }

    fn find_gateways(&mut self, io: &mut Io) {
        for name in io.node.apps().gateways().cloned().collect::<Vec<_>>() {
            if !self.gateways.contains_key(&name) || self.has_left(&name) {
                let gateway = self.gateways.entry(name.clone()).or_default();
                gateway.has_left = false;
                io.set(
                    &mut gateway.alarm,
                    Timer::Members(name.clone()),
                    Some(io.after(READ_TIMEOUT.max(io.node.apps().response_time(&name)))),
                );
                self.request_page(io, &name);
            }
            self.set_online(io, &name, true);
        }
    }

    fn set_online(&mut self, io: &Io, name: &AppId, is_online: bool) {
        let Some(gateway) = self
            .gateways
            .get_mut(name)
            .filter(|gateway| gateway.is_online != is_online)
        else {
            return;
        };
        gateway.is_online = is_online;
        for (app, decl) in gateway.members.clone() {
            self.record(io, &app, Some(decl));
        }
        if is_online {
            self.note_reconnect(io.now);
        }
    }

    fn request_page(&mut self, io: &mut Io, name: &AppId) {
        let Some(gateway) = self
            .gateways
            .get_mut(name)
            .filter(|gateway| gateway.request.is_none())
        else {
            return;
        };
        gateway.request = io
            .call(
                Purpose::Members(name.clone()),
                name,
                wire::MEMBERS,
                wire::encode(&gateway.read),
            )
            .ok();
        if gateway.request.is_none() {
            io.set(
                &mut gateway.alarm,
                Timer::Members(name.clone()),
                Some(io.after(RETRY.0)),
            );
        }
    }

    fn handle_gateway_due(&mut self, io: &mut Io, name: &AppId) {
        self.complete(io, name, None);
        self.request_page(io, name);
    }

    fn complete(&mut self, io: &mut Io, name: &AppId, retry_at: Option<Instant>) {
        if let Some(gateway) = self.gateways.get_mut(name) {
            gateway.is_complete = true;
            io.set(&mut gateway.alarm, Timer::Members(name.clone()), retry_at);
            self.changed.get_or_insert_default();
        }
    }

    fn handle_page(&mut self, io: &mut Io, name: &AppId, settlement: &Settlement) {
        let Some(gateway) = self.gateways.get_mut(name) else {
            return;
        };
        gateway.request = None;
        if let Some(page) = result_of(settlement).and_then(|payload| payload.decode::<Page>().ok())
        {
            (gateway.read, gateway.failures) = (page.read, 0);
            self.apply_page(io, name, page);
        } else if settlement.undelivered() == Some(Undelivered::SessionLost) {
            // The cursor belongs to another instance of the gateway.
            gateway.read = Seen::default();
        } else {
            tracing::debug!(gateway = %name, ?settlement, "a gateway did not list its members");
            let retry_at = io.after(backoff(&mut gateway.failures, RETRY));
            return self.complete(io, name, Some(retry_at));
        }
        self.request_page(io, name);
    }

    fn apply_page(&mut self, io: &mut Io, name: &AppId, page: Page) {
        let Some(gateway) = self.gateways.get_mut(name) else {
            return;
        };
        let mut changes = Vec::new();
        if page.is_reset {
            gateway.bytes = 0;
            changes.extend(
                std::mem::take(&mut gateway.members)
                    .into_iter()
                    .map(|(app, decl)| (app, Some(decl))),
            );
        }
        for entry in page
            .members
            .into_iter()
            .filter(|entry| entry.app != *io.node.app_id())
        {
            let before = gateway.replace(&entry.app, entry.decl);
            changes.push((entry.app, before));
        }
        for (app, before) in changes {
            self.record(io, &app, before);
        }
        if !page.has_more {
            self.complete(io, name, None);
        }
    }
}

impl Gateway {
    fn replace(&mut self, app: &AppId, decl: Option<Decl>) -> Option<Arc<Decl>> {
        let size = |decl: &Decl| app.as_str().len() + decl.encoded_len();
        let before = self.members.remove(app);
        self.bytes -= before.as_deref().map_or(0, size);
        match decl.map(|decl| (self.bytes + size(&decl), decl)) {
            Some((bytes, decl)) if bytes <= MAX_BYTES => {
                self.bytes = bytes;
                self.members.insert(app.clone(), Arc::new(decl));
            }
            Some(_) => {
                tracing::warn!(%app, "ignoring a member: the gateway's list exceeds 256 MiB")
            }
            None => {}
        }
        before
    }
}
