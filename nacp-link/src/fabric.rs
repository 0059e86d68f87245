//! A gateway's view of the other gateways in its fabric, and of their apps (specification, section 9).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_proto::{AppId, Decl, Instance, Payload};
use serde::{Deserialize, Serialize};

use crate::ids::{PeerId, sorted_ids};
use crate::timers::{Alarm, Timer};
use crate::{Members, Seen};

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
const GATHER: Duration = Duration::from_millis(20);

/// Lines of a page: a declaration has 64 KiB at most, and usually less than one.
const MOST: usize = 512;

/// Apps that have gone lately and are remembered.
const MAX_GONE: usize = 20_000;

/// A control message between gateways.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Word {
    pub(crate) by: [u8; 16],
    pub(crate) says: Says,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum Says {
    /// The sender's membership changes. Also serves as its heartbeat.
    Members(Page),
    /// A request to resend the changes after this cursor.
    Missed(Seen),
    /// Asks whether an app is still alive, because its id is registering at the sender.
    Probe(AppId),
    /// The response to a probe.
    Probed { app: AppId, is_alive: bool },
}

/// The changes at a gateway from one number to another.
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
    lines: Vec<Line>,
}

/// An app, and what it is; `None` if it has gone.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Line {
    pub(crate) app: AppId,
    pub(crate) member: Option<Member>,
}

/// An app at a gateway.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Member {
    /// Its present start; foreign apps tell none.
    pub(crate) instance: Option<[u8; 16]>,
    pub(crate) decl: Decl,
}

/// Another gateway.
#[derive(Debug)]
struct Other {
    /// Until when it is there without another word.
    lease: Option<Instant>,
    /// Its changes that are known here.
    seen: Seen,
    /// When missing changes were last requested from it.
    asked: Option<Instant>,
    apps: HashMap<AppId, Member>,
    /// During a full resynchronisation, the apps that it has not listed yet.
    unnamed: BTreeSet<AppId>,
}

/// Peers whose app is said to be elsewhere, until it is known whether it lives there.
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

/// What has to be done after a page was read.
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
    pub(crate) has_news: bool,
    /// The earliest time of the next broadcast.
    pub(crate) next_news: Option<Instant>,
    others: HashMap<Instance, Other>,
    /// Where the apps of the others are: an app with several connections where it came last.
    places: HashMap<AppId, Instance>,
    /// Apps that are nowhere now, and until when that may change unnoticed by those who write to them.
    gone: HashMap<AppId, Instant>,
    claims: HashMap<AppId, Claim>,
    /// Gateways that want to know whether an app here is alive.
    askers: HashMap<AppId, Vec<Instance>>,
    /// When all others must have been heard of.
    knows_all: Option<Instant>,
    pub(crate) next_beat: Option<Instant>,
    pub(crate) alarm: Alarm,
}

impl Fabric {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            members: Members::default(),
            told: Seen::default(),
            has_news: false,
            next_news: Some(now),
            others: HashMap::new(),
            places: HashMap::new(),
            gone: HashMap::new(),
            claims: HashMap::new(),
            askers: HashMap::new(),
            knows_all: now.checked_add(MISSED * BEAT),
            next_beat: Some(now),
            alarm: Alarm::of(Timer::Fabric),
        }
    }

    // ---- the apps here

    /// An app has come online here, has gone, or declares something else.
    pub(crate) fn changed_here(&mut self, app: &AppId, is_online: bool) {
        self.members.changed(app, is_online);
        self.has_news = true;
        if !is_online {
            // Whoever asks hears it now.
            self.askers.remove(app);
        }
    }

    /// The next page for everybody. Others follow as long as there is [news](Self::has_news).
    pub(crate) fn page_for_all(
        &mut self,
        now: Instant,
        line: impl Fn(AppId, bool) -> Line,
    ) -> Page {
        if self.has_news {
            self.next_news = now.checked_add(GATHER);
        }
        let mut page = self.page_since(self.told, line);
        self.told = Seen {
            up_to: page.up_to,
            began: page.began,
        };
        // Nobody needs to ask for it.
        self.has_news = std::mem::take(&mut page.has_more);
        page
    }

    pub(crate) fn page_since(&self, seen: Seen, line: impl Fn(AppId, bool) -> Line) -> Page {
        let page = self.members.since(seen, MOST);
        let lines = page.lines.into_iter();
        Page {
            every: u32::try_from(self.pause().as_millis()).unwrap_or(u32::MAX),
            from: seen.up_to,
            up_to: page.seen.up_to,
            began: page.seen.began,
            is_anew: page.is_anew,
            has_more: page.has_more,
            lines: lines.map(|(app, is_online)| line(app, is_online)).collect(),
        }
    }

    /// From one beat to the next.
    pub(crate) fn pause(&self) -> Duration {
        let more = self.others.len() / FEW;
        BEAT.saturating_mul(u32::try_from(more).unwrap_or(u32::MAX).max(1))
    }

    // ---- the apps of others

    pub(crate) fn place(&self, app: &AppId, now: Instant) -> Place {
        if let Some(gateway) = self.places.get(app) {
            return Place::At(*gateway);
        }
        let is_new = self.knows_all.is_none_or(|at| now < at);
        if is_new || self.gone.contains_key(app) {
            Place::Away
        } else {
            Place::Unknown
        }
    }

    /// Where an app is, and what it is there.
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
        let other = self.others.entry(by).or_insert_with(|| Other {
            lease: None,
            seen: Seen::default(),
            asked: None,
            apps: HashMap::new(),
            unnamed: BTreeSet::new(),
        });
        let lease = Duration::from_millis(page.every.into()).saturating_mul(MISSED);
        other.lease = now.checked_add(lease.min(LONGEST_LEASE));
        let mut read = Read::default();
        if page.up_to < other.seen.up_to && !page.is_anew {
            return read;
        }
        if page.from > other.seen.up_to && !page.is_anew {
            let is_asked = other.asked.is_some_and(|at| now < at + BEAT);
            if !is_asked {
                other.asked = Some(now);
                read.missed = Some(other.seen);
            }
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
        for Line { app, member } in page.lines {
            other.unnamed.remove(&app);
            match member {
                Some(member) => {
                    other.apps.insert(app.clone(), member);
                    self.places.insert(app.clone(), by);
                }
                None => drop(other.apps.remove(&app)),
            }
            read.changed.push(app);
        }
        if !page.has_more {
            for app in std::mem::take(&mut other.unnamed) {
                other.apps.remove(&app);
                read.changed.push(app);
            }
        }
        for app in &read.changed {
            self.look_after(app, until);
        }
        read
    }

    /// An app is not where it was said to be.
    pub(crate) fn forget(&mut self, by: Instance, app: &AppId, until: Option<Instant>) {
        if let Some(other) = self.others.get_mut(&by) {
            other.apps.remove(app);
        }
        self.look_after(app, until);
    }

    /// Sees to it that the place of an app is one where it is.
    fn look_after(&mut self, app: &AppId, until: Option<Instant>) {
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
        self.places.remove(app);
        if let Some(until) = until.filter(|_| self.gone.len() < MAX_GONE) {
            self.gone.insert(app.clone(), until);
        }
    }

    /// Gateways of which nothing was heard are gone; the apps that were there.
    pub(crate) fn end_leases(&mut self, now: Instant, until: Option<Instant>) -> Vec<AppId> {
        self.gone.retain(|_, until| *until > now);
        let mut gone = Vec::new();
        self.others.retain(|gateway, other| {
            let is_there = other.lease.is_none_or(|end| now < end);
            if !is_there {
                tracing::warn!(
                    ?gateway,
                    apps = other.apps.len(),
                    "lost contact with a gateway"
                );
                gone.extend(std::mem::take(&mut other.apps).into_keys());
            }
            is_there
        });
        // The maps' order is random, and outputs must be reproducible.
        gone.sort_unstable();
        for app in &gone {
            self.look_after(app, until);
        }
        gone
    }

    // ---- whose name it is

    pub(crate) fn claim(&mut self, app: &AppId, peer: PeerId, until: Option<Instant>) {
        let claim = self.claims.entry(app.clone()).or_default();
        claim.peers.push(peer);
        claim.until = claim.until.or(until);
    }

    pub(crate) fn take_claims(&mut self, app: &AppId) -> Vec<PeerId> {
        let claim = self.claims.remove(app);
        claim.map_or_else(Vec::new, |claim| claim.peers)
    }

    /// Apps whose gateways have not said whether they live, and are not there for that reason.
    pub(crate) fn give_up_silent(&mut self, now: Instant, until: Option<Instant>) -> Vec<AppId> {
        let is_over = |claim: &Claim| claim.until.is_some_and(|end| end <= now);
        let silent = sorted_ids(&self.claims, |_, claim| is_over(claim));
        for app in &silent {
            if let Some(gateway) = self.places.get(app).copied() {
                self.forget(gateway, app, until);
                if let Some(other) = self.others.get_mut(&gateway) {
                    // It is asked for all its apps with its next word: this one may be there after all.
                    other.seen = Seen::default();
                }
            }
        }
        silent
    }

    /// When it has to be looked after next.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        let claims = self.claims.values().filter_map(|claim| claim.until);
        claims.chain(self.next_beat).min()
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

impl Word {
    pub(crate) fn to_payload(&self) -> Payload {
        Payload::new(self).unwrap_or_default()
    }
}
