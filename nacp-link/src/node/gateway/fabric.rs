//! A gateway's view of the other gateways in its fabric, and of their apps (specification, section 9).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_proto::{AppId, Decl, Instance};
use serde::{Deserialize, Serialize};

use crate::ids::{PeerId, sorted_ids};
use crate::out::Out;
use crate::timers::{Alarm, Timer};
use crate::{Members, Seen, User};

/// The heartbeat interval in a fabric of up to [`FEW`] gateways.
const BEAT: Duration = Duration::from_secs(1);

/// In a larger fabric the interval grows, so that each gateway receives at most this many
/// heartbeats per second.
const FEW: usize = 100;

/// After this many missed heartbeats, a gateway and its apps are considered gone.
const MISSED: u32 = 4;

/// The upper bound on a lease, regardless of the interval that a gateway announces.
const LONGEST_LEASE: Duration = Duration::from_secs(120);

/// The window for batching membership changes. Relaying a message flushes them early.
const BATCH_WINDOW: Duration = Duration::from_millis(20);

/// The entries per page. A declaration has at most 64 KiB, and usually less than one.
const PAGE_SIZE: usize = 512;

/// The most departed apps that are remembered.
const MAX_GONE: usize = 20_000;

/// A control message between gateways.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Gossip {
    pub(crate) by: [u8; 16],
    pub(crate) says: Control,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum Control {
    /// The sender's membership changes. Also serves as its heartbeat.
    Members(Page),
    /// A request to resend the changes after this cursor.
    Missed(Seen),
    /// Asks whether an app is still alive, because its id is registering at the sender.
    Probe(AppId),
    /// The response to a probe.
    Probed { app: AppId, is_alive: bool },
}

/// A gateway's membership changes between two sequence numbers.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Page {
    /// When the next one comes at the latest, in milliseconds.
    every: u32,
    from: u64,
    up_to: u64,
    began: u64,
    is_anew: bool,
    has_more: bool,
    lines: Vec<Entry>,
}

/// Returns the number of the latest change that a reader has heard of. Within a list, that is beyond its cursor.
fn latest_known(seen: Seen) -> u64 {
    seen.up_to.max(seen.began)
}

impl Page {
    /// Whether it is newer than what a reader at `seen` has applied.
    fn is_newer_than(&self, seen: Seen) -> bool {
        if self.is_anew {
            // The first page of a full list may end before the reader's cursor, so its age decides.
            return self.began > latest_known(seen);
        }
        // A broadcast from before a list must not pass for that list's last page.
        self.up_to > seen.up_to && (self.has_more || self.up_to >= seen.began)
    }
}

/// An app's membership; `None` if it has left.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) app: AppId,
    pub(crate) member: Option<Member>,
}

/// An app at a gateway.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Member {
    /// `None` for a foreign app.
    pub(crate) instance: Option<[u8; 16]>,
    pub(crate) decl: Decl,
    #[serde(default)]
    pub(crate) user: Option<User>,
}

/// Another gateway.
#[derive(Debug)]
struct Remote {
    /// When it expires without another heartbeat.
    lease: Option<Instant>,
    /// Its changes that are known here.
    seen: Seen,
    /// When missing changes were last requested from it.
    asked: Option<Instant>,
    apps: HashMap<AppId, Member>,
    /// During a full resynchronisation, the apps that it has not listed yet.
    unnamed: BTreeSet<AppId>,
}

impl Remote {
    /// Returns the cursor from which to request its changes, unless a recent request is unanswered.
    fn request_changes(&mut self, now: Instant) -> Option<Seen> {
        if self.asked.is_some_and(|at| now < at + BEAT) {
            return None;
        }
        self.asked = Some(now);
        Some(self.seen)
    }

    /// Makes its next heartbeat trigger a full resynchronisation, by a list that is at least as recent as what is known.
    fn resynchronise(&mut self) {
        self.seen = Seen {
            up_to: 0,
            began: latest_known(self.seen).saturating_sub(1),
        };
    }
}

/// The connections that wait for another gateway to probe the holder of their id.
#[derive(Debug, Default)]
struct Claim {
    peers: Vec<PeerId>,
    /// Until when the gateway there must have answered.
    until: Option<Instant>,
}

/// Where a message for an app goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// To this gateway.
    At(Instance),
    /// Nowhere now, but the app has been there lately, or this gateway does not know all others yet.
    Away,
    Unknown,
}

/// The result of applying a page.
#[derive(Debug, Default)]
pub(crate) struct Read {
    /// Apps that have come or gone.
    pub(crate) changed: Vec<AppId>,
    /// What is to be asked for, since something is missing.
    pub(crate) missed: Option<Seen>,
}

#[derive(Debug)]
pub(crate) struct Fabric {
    /// The apps that are online here.
    members: Members,
    /// The cursor of the last broadcast.
    told: Seen,
    /// Whether there are changes to broadcast.
    has_changes: bool,
    /// The earliest time of the next broadcast.
    next_broadcast: Option<Instant>,
    others: HashMap<Instance, Remote>,
    /// Where the apps of the others are: an app with several connections where it came last.
    places: HashMap<AppId, Instance>,
    /// Departed apps, with their last gateways and the end of their grace periods.
    gone: HashMap<AppId, (Instance, Instant)>,
    claims: HashMap<AppId, Claim>,
    /// Gateways that want to know whether an app here is alive.
    askers: HashMap<AppId, Vec<Instance>>,
    /// When all others must have been heard of.
    knows_all: Option<Instant>,
    next_beat: Option<Instant>,
    alarm: Alarm,
}

impl Fabric {
    pub(crate) fn new(out: &mut Out) -> Self {
        let (now, mut alarm) = (out.now(), Alarm::of(Timer::Fabric));
        out.timers.set(&mut alarm, Some(now));
        Self {
            members: Members::default(),
            told: Seen::default(),
            has_changes: false,
            next_broadcast: Some(now),
            others: HashMap::new(),
            places: HashMap::new(),
            gone: HashMap::new(),
            claims: HashMap::new(),
            askers: HashMap::new(),
            knows_all: now.checked_add(MISSED * BEAT),
            next_beat: Some(now),
            alarm,
        }
    }

    /// Handles the alarm. Returns whether a heartbeat is due, and then schedules the next.
    pub(crate) fn handle_timeout(&mut self, out: &mut Out) -> bool {
        self.clear_alarm(out);
        let is_due = self.next_beat.is_some_and(|at| at <= out.now());
        if is_due {
            self.next_beat = out.after(self.interval());
        }
        is_due
    }

    pub(crate) fn set_alarm(&mut self, out: &mut Out) {
        let claims = self.claims.values().filter_map(|claim| claim.until);
        let next = claims.chain(self.next_beat).min();
        out.timers.set(&mut self.alarm, next);
    }

    pub(crate) fn clear_alarm(&mut self, out: &mut Out) {
        out.timers.clear(&mut self.alarm);
    }

    pub(crate) const fn has_changes(&self) -> bool {
        self.has_changes
    }

    pub(crate) fn may_broadcast(&self, now: Instant) -> bool {
        self.next_broadcast.is_some_and(|at| at <= now)
    }

    // ---- the apps here

    /// Schedules the broadcast of a change to a local app.
    pub(crate) fn changed_here(&mut self, app: &AppId, is_online: bool, out: &mut Out) {
        out.timers.set(&mut self.alarm, self.next_broadcast);
        self.members.changed(app, is_online);
        self.has_changes = true;
        if !is_online {
            // The broadcast answers their probes.
            self.askers.remove(app);
        }
    }

    /// Returns the next page to broadcast.
    pub(crate) fn page_for_all(
        &mut self,
        now: Instant,
        entry: impl Fn(AppId, bool) -> Entry,
    ) -> Page {
        if self.has_changes {
            self.next_broadcast = now.checked_add(BATCH_WINDOW);
        }
        let mut page = self.page_since(self.told, entry);
        self.told = Seen {
            up_to: page.up_to,
            began: page.began,
        };
        // Nobody needs to ask for it.
        self.has_changes = std::mem::take(&mut page.has_more);
        page
    }

    pub(crate) fn page_since(&self, seen: Seen, entry: impl Fn(AppId, bool) -> Entry) -> Page {
        let page = self.members.since(seen, PAGE_SIZE);
        let lines = page.lines.into_iter();
        Page {
            every: u32::try_from(self.interval().as_millis()).unwrap_or(u32::MAX),
            from: seen.up_to,
            up_to: page.seen.up_to,
            began: page.seen.began,
            is_anew: page.is_anew,
            has_more: page.has_more,
            lines: lines
                .map(|(app, is_online)| entry(app, is_online))
                .collect(),
        }
    }

    fn interval(&self) -> Duration {
        let more = self.others.len() / FEW;
        BEAT.saturating_mul(u32::try_from(more).unwrap_or(u32::MAX).max(1))
    }

    // ---- the apps of others

    pub(crate) fn place(&self, app: &AppId, now: Instant) -> Place {
        if let Some(gateway) = self.places.get(app) {
            return Place::At(*gateway);
        }
        if self.is_new(now) || self.gone.contains_key(app) {
            Place::Away
        } else {
            Place::Unknown
        }
    }

    /// Returns the gateway that has an app, or else the one that may still have its offline link.
    pub(crate) fn last_place(&self, app: &AppId) -> Option<Instance> {
        let gone = || self.gone.get(app).map(|(gateway, _)| gateway);
        let gateway = self.places.get(app).or_else(gone);
        gateway.copied().filter(|it| self.others.contains_key(it))
    }

    /// Returns whether some gateway may not have listed its apps yet.
    pub(crate) fn is_new(&self, now: Instant) -> bool {
        self.knows_all.is_none_or(|at| now < at)
    }

    pub(crate) fn find(&self, app: &AppId) -> Option<(Instance, &Member)> {
        let gateway = *self.places.get(app)?;
        Some((gateway, self.others.get(&gateway)?.apps.get(app)?))
    }

    /// Applies another gateway's membership page. Departed apps are remembered until `until`.
    pub(crate) fn read(
        &mut self,
        by: Instance,
        page: Page,
        now: Instant,
        until: Option<Instant>,
    ) -> Read {
        let other = self.others.entry(by).or_insert_with(|| Remote {
            lease: None,
            seen: Seen::default(),
            asked: None,
            apps: HashMap::new(),
            unnamed: BTreeSet::new(),
        });
        let lease = Duration::from_millis(page.every.into()).saturating_mul(MISSED);
        other.lease = now.checked_add(lease.min(LONGEST_LEASE));
        let mut read = Read::default();
        if !page.is_newer_than(other.seen) {
            if page.up_to == other.seen.up_to {
                // Nothing was missing.
                other.asked = None;
            }
            return read;
        }
        if page.from > other.seen.up_to && !page.is_anew {
            read.missed = other.request_changes(now);
            return read;
        }
        other.asked = None;
        other.seen = Seen {
            up_to: page.up_to,
            began: page.began,
        };
        read.missed = page.has_more.then_some(other.seen);
        if page.is_anew {
            other.unnamed = other.apps.keys().cloned().collect();
        }
        for Entry { app, member } in page.lines {
            other.unnamed.remove(&app);
            match member {
                Some(member) => {
                    other.apps.insert(app.clone(), member);
                    self.places.insert(app.clone(), by);
                }
                None => drop(other.apps.remove(&app)),
            }
            // Even an entry that equals the known one can stand for a reconnect or a new schema.
            read.changed.push(app);
        }
        if !page.has_more {
            for app in std::mem::take(&mut other.unnamed) {
                other.apps.remove(&app);
                read.changed.push(app);
            }
        }
        for app in &read.changed {
            self.relocate(app, until);
        }
        read
    }

    /// Handles a gateway's response that it no longer has an app. Returns the cursor from which to request its changes.
    ///
    /// The response has no number, so it does not remove the app, which may have returned since.
    pub(crate) fn handle_absent(
        &mut self,
        by: Instance,
        app: &AppId,
        now: Instant,
    ) -> Option<Seen> {
        let other = self.others.get_mut(&by)?;
        if other.apps.contains_key(app) {
            other.request_changes(now)
        } else {
            None
        }
    }

    /// Moves an app to another of its gateways if it has left the recorded one.
    fn relocate(&mut self, app: &AppId, until: Option<Instant>) {
        let has = |gateway: &Instance| {
            let other = self.others.get(gateway);
            other.is_some_and(|other| other.apps.contains_key(app))
        };
        let Some(place) = self.places.get(app) else {
            return;
        };
        if has(place) {
            self.gone.remove(app);
            return;
        }
        if let Some(other) = self.others.keys().copied().find(has) {
            self.places.insert(app.clone(), other);
            return;
        }
        let last = self.places.remove(app).zip(until);
        if let Some(last) = last.filter(|_| self.gone.len() < MAX_GONE) {
            self.gone.insert(app.clone(), last);
        }
    }

    /// Removes the gateways whose leases have expired, and returns their apps.
    pub(crate) fn expire_leases(&mut self, now: Instant, until: Option<Instant>) -> Vec<AppId> {
        self.gone.retain(|_, (_, until)| *until > now);
        let mut gone = Vec::new();
        self.others.retain(|gateway, other| {
            let is_there = other.lease.is_none_or(|end| now < end);
            if !is_there {
                let apps = other.apps.len();
                tracing::warn!(target: "nacp_link::fabric", ?gateway, apps, "lost contact with a gateway");
                gone.extend(std::mem::take(&mut other.apps).into_keys());
            }
            is_there
        });
        // The maps' order is random, and outputs must be reproducible.
        gone.sort_unstable();
        for app in &gone {
            self.relocate(app, until);
        }
        gone
    }

    // ---- takeover

    pub(crate) fn claim(&mut self, app: &AppId, peer: PeerId, timeout: Duration, out: &mut Out) {
        let until = out.after(timeout);
        out.timers.set(&mut self.alarm, until);
        let claim = self.claims.entry(app.clone()).or_default();
        claim.peers.push(peer);
        claim.until = claim.until.or(until);
    }

    pub(crate) fn take_claims(&mut self, app: &AppId) -> Vec<PeerId> {
        let claim = self.claims.remove(app);
        claim.map_or_else(Vec::new, |claim| claim.peers)
    }

    /// Removes and returns the apps whose gateways have not answered a probe in time.
    pub(crate) fn expire_probes(&mut self, now: Instant, until: Option<Instant>) -> Vec<AppId> {
        let is_over = |claim: &Claim| claim.until.is_some_and(|end| end <= now);
        let silent = sorted_ids(&self.claims, |_, claim| is_over(claim));
        for app in &silent {
            let gateway = self.places.get(app);
            if let Some(other) = gateway.and_then(|gateway| self.others.get_mut(gateway)) {
                other.apps.remove(app);
                // The app may still be there.
                other.resynchronise();
            }
            self.relocate(app, until);
        }
        silent
    }

    pub(crate) fn ask(&mut self, app: &AppId, asker: Instance) {
        let askers = self.askers.entry(app.clone()).or_default();
        if !askers.contains(&asker) {
            askers.push(asker);
        }
    }

    pub(crate) fn take_askers(&mut self, app: &AppId) -> Vec<Instance> {
        self.askers.remove(app).unwrap_or_default()
    }
}
