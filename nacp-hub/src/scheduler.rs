//! Which job starts next, and on which worker (specification, 16.2.7 and 16.7). It sees ids, not records.

mod health;
mod pace;
mod queue;
mod rates;
mod users;

use std::collections::{BTreeMap, BTreeSet};

use nacp_jobs::WorkerInfo;
use nacp_jobs::ids::JobId;
use nacp_jobs::membership::Membership;
use nacp_jobs::wire::Shared;
use nacp_proto::{AppId, Text};

use crate::config::HubJob;
pub(crate) use health::Evidence;
use health::Streak;
use queue::Queue;
pub(crate) use queue::{Needs, Ticket};
pub(crate) use rates::Limiter;
use rates::Rates;

/// A worker that has yet to receive so many bytes of its attempts gets no more.
const WINDOW: u64 = 8 << 20;

/// How long a healthy worker is waited for after it has gone, in milliseconds. It outlasts the longest reconnect delay.
const RETURN_PERIOD: u64 = 5000;
/// The same after the hub's start, when a worker may first spend a whole connection attempt on a frozen predecessor.
const RETURN_PERIOD_AT_START: u64 = 10_000 + RETURN_PERIOD;
/// The most idle such workers remembered for one name. One is enough to hold a retry back.
const MAX_EXPECTED: usize = 16;

/// The most groups of shared slots that are taken from one worker. It enforces any others itself.
const MAX_GROUPS: usize = 64;

/// The longest wait for another attempt to end, in milliseconds. That attempt may itself be waiting for the queued job.
pub(crate) const MAX_WAIT: u64 = 600_000;

/// How far a worker can be given attempts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Presence {
    /// It is unreachable or draining.
    #[default]
    Absent,
    /// It has yet to list its attempts.
    Syncing,
    Ready,
}

/// Whether a job has failed on a worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Familiarity {
    Untried,
    /// It may be such a worker under a new id.
    Doubtful,
    Tried,
}

/// What an attempt occupies at its worker, beside a slot.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claim {
    pub(crate) is_suspect: bool,
    /// Whether its worker gets no other attempt, so that the next loss is certainly its own.
    pub(crate) is_solitary: bool,
    /// Whether its job has lost its previous worker. Unlike suspicion, a checkpoint does not end that.
    pub(crate) is_survivor: bool,
    /// The bytes of its inputs, until the worker has received them.
    pub(crate) in_transit: u64,
}

#[derive(Debug, Default)]
struct Member {
    presence: Presence,
    /// When it last became present.
    since: u64,
    suspects: u32,
    solitary: u32,
    survivors: u32,
    in_transit: u64,
    slots: BTreeMap<Text, Slots>,
    groups: Vec<Group>,
}

/// Slots that several of a worker's names share.
#[derive(Debug, Clone, Copy)]
struct Group {
    limit: u64,
    load: u64,
}

/// One worker's part in one name.
#[derive(Debug, Default)]
struct Slots {
    limit: u64,
    used: u64,
    /// Superseded attempts that are still running.
    stale: u64,
    /// An index into its member's groups.
    group: Option<usize>,
    /// Whether it has refused an attempt since the last tick, and whether it has started none since.
    has_refused: bool,
    is_refusing: bool,
    streak: Streak,
    /// The load under which it is listed as free.
    listed: Option<u64>,
}

#[derive(Debug, Default)]
struct Name {
    queue: Queue,
    /// The workers with a free slot, by load.
    free: BTreeSet<(u64, AppId)>,
    /// The workers that are worth waiting for, and those of them that do not seem broken.
    able: BTreeSet<AppId>,
    healthy: BTreeSet<AppId>,
    /// Healthy workers that may be about to reconnect, and until when. A broken one must not gain by reconnecting first.
    expected: BTreeMap<AppId, u64>,
    /// When a worker last left in a streak.
    failing_left_at: Option<u64>,
    /// The scheduler's count of turns when it last took a shared slot.
    turn: u64,
    /// When its next limiter expires.
    expiry: Option<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Scheduler {
    names: BTreeMap<Text, Name>,
    members: BTreeMap<AppId, Member>,
    /// The names for which a job may be able to start, by their last turn.
    changed: BTreeSet<(u64, Text)>,
    turns: u64,
    rates: Rates,
    in_transit: u64,
    /// The names whose next job waits until fewer bytes are in transit.
    starved: BTreeSet<Text>,
}

impl Member {
    fn count_shared(&mut self) {
        for (index, group) in self.groups.iter_mut().enumerate() {
            let sharing = self.slots.values().filter(|it| it.group == Some(index));
            group.load = sharing.map(Slots::load).sum();
        }
    }
}

impl Slots {
    const fn load(&self) -> u64 {
        self.used + self.stale
    }

    /// Returns the load by which the worker competes for this name's jobs, unless it can take none.
    fn load_if_free(&self, group: Option<Group>) -> Option<u64> {
        let is_free = self.load() < self.limit && group.is_none_or(|it| it.load < it.limit);
        (is_free && !self.has_refused).then(|| group.map_or_else(|| self.load(), |it| it.load))
    }
}

impl Name {
    fn healthy(&self, now: u64) -> impl Iterator<Item = &AppId> {
        let expected = self.expected.iter().filter(move |(_, until)| **until > now);
        self.healthy.iter().chain(expected.map(|(app, _)| app))
    }

    fn await_return(&mut self, app: &AppId, now: u64, period: u64, is_busy: bool) {
        if self.expected.len() >= MAX_EXPECTED {
            self.expected.retain(|_, until| *until > now);
        }
        if self.expected.len() < MAX_EXPECTED || is_busy {
            let until = self.expected.entry(app.clone()).or_default();
            *until = now.saturating_add(period).max(*until);
        }
    }
}

impl Scheduler {
    /// Replaces the limits and the rates. A name that is not listed has none.
    pub(crate) fn set_policies(&mut self, policies: &[HubJob]) {
        let known = self.names.keys().map(|name| (name.clone(), None));
        let listed = policies.iter().map(|it| (Text::new(&it.name), Some(it)));
        for (name, policy) in known.chain(listed).collect::<BTreeMap<_, _>>() {
            self.queue(&name).configure(policy);
            self.collect_pace(&name);
        }
    }

    /// Returns a name's queue to change.
    fn queue(&mut self, name: &Text) -> &mut Queue {
        let entry = self.names.entry(name.clone()).or_default();
        self.changed.insert((entry.turn, name.clone()));
        &mut entry.queue
    }

    pub(crate) fn push(&mut self, name: &Text, ticket: Ticket, needs: Needs) {
        self.queue(name).push(ticket, needs);
    }

    pub(crate) fn remove(&mut self, name: &Text, ticket: Ticket) {
        self.queue(name).remove(ticket);
    }

    pub(crate) fn set_paused(&mut self, name: &Text, is_paused: bool) {
        self.queue(name).is_paused = is_paused;
    }

    pub(crate) fn poll_changed(&mut self) -> Option<Text> {
        self.changed.pop_first().map(|(_, name)| name)
    }

    /// Moves a name behind the others if it is about to take a shared slot of this worker. Returns whether it is.
    pub(crate) fn take_turn(&mut self, app: &AppId, name: &Text) -> bool {
        let slots = self.members.get(app).and_then(|it| it.slots.get(name));
        let is_shared = slots.is_some_and(|slots| slots.group.is_some());
        if is_shared && let Some(entry) = self.names.get_mut(name) {
            self.changed.remove(&(entry.turn, name.clone()));
            self.turns += 1;
            entry.turn = self.turns;
        }
        is_shared
    }

    /// Returns the first job that can start, and its worker. `now` is in milliseconds.
    pub(crate) fn next(&self, name: &Text, now: u64) -> Option<(JobId, AppId)> {
        let entry = self.names.get(name).filter(|name| !name.free.is_empty())?;
        let is_open = entry.queue.pace().is_open(rates::micros(now));
        let mut heads = entry.queue.heads().take_while(|_| is_open);
        heads.find_map(|(id, needs)| Some((id, self.place(name, entry, needs, now)?.clone())))
    }

    /// Returns up to `count` jobs that will probably start next, unless the name has a limit or a rate.
    pub(crate) fn upcoming(
        &self,
        name: &Text,
        count: usize,
        ticket_of: impl Fn(JobId) -> Option<Ticket>,
    ) -> Vec<JobId> {
        let entry = self.names.get(name).filter(|it| it.queue.is_unrestricted());
        entry.map_or_else(Vec::new, |it| it.queue.upcoming(count, &ticket_of))
    }

    pub(crate) fn is_unrestricted(&self, name: &Text) -> bool {
        self.names
            .get(name)
            .is_some_and(|it| it.queue.is_unrestricted())
    }

    /// Returns why a queued job has not started.
    pub(crate) fn wait_reason(&self, name: &str, key: &Option<Text>, now: u64) -> &'static str {
        let Some(Name { queue, able, .. }) = self.names.get(name) else {
            return "no-worker";
        };
        let pace = queue.pace();
        if queue.is_paused {
            "paused-queue"
        } else if able.is_empty() {
            "no-worker"
        } else if queue.is_at_limit(key) {
            "limit"
        } else if !pace.is_open(rates::micros(now)) || pace.holds(key.as_ref()) {
            "rate"
        } else {
            "busy-workers"
        }
    }

    fn place<'a>(
        &self,
        name: &Text,
        entry: &'a Name,
        needs: &Needs,
        now: u64,
    ) -> Option<&'a AppId> {
        let has_left = needs.failed_on.iter().any(|app| !entry.able.contains(app));
        let familiarity = |app| match needs.failed_on.contains(app) {
            true => Familiarity::Tried,
            false if has_left && self.may_be_renamed(app, name, entry) => Familiarity::Doubtful,
            false => Familiarity::Untried,
        };
        let has_healthy = entry.healthy(now).next().is_some();
        let has_better = |than| match has_healthy {
            true => entry.healthy(now).any(|app| familiarity(app) < than),
            false => entry.able.iter().any(|app| familiarity(app) < than),
        };
        let [has_untried, has_other] = [Familiarity::Doubtful, Familiarity::Tried]
            .map(|than| !needs.failed_on.is_empty() && has_better(than));
        let (mut doubtful, mut tried) = (None, None);
        for (_, app) in &entry.free {
            let member = self.members.get(app)?;
            let streak = &member.slots.get(name)?.streak;
            // Its occasional job shows whether it has recovered. That must not be one that has retries to lose.
            let is_resting = has_healthy
                && streak.is_long()
                && (!streak.is_probe_due(now) || !needs.failed_on.is_empty());
            let is_crowded = (needs.is_suspect && member.suspects > 0)
                || (needs.is_solitary && member.survivors > 0);
            if is_resting || is_crowded {
                continue;
            }
            let has_waited =
                !streak.is_long() && now >= member.since.max(streak.failed_at()) + MAX_WAIT;
            match familiarity(app) {
                Familiarity::Untried => return Some(app),
                Familiarity::Doubtful if !has_untried || has_waited => {
                    doubtful = doubtful.or(Some(app));
                }
                Familiarity::Tried if streak.is_proven() || !has_other || has_waited => {
                    tried = tried.or(Some(app));
                }
                Familiarity::Doubtful | Familiarity::Tried => {}
            }
        }
        doubtful.or(tried)
    }

    /// Returns whether a worker came soon after a failing one had left, and has yet to succeed.
    fn may_be_renamed(&self, app: &AppId, name: &Text, entry: &Name) -> bool {
        let Some((member, left_at)) = self.members.get(app).zip(entry.failing_left_at) else {
            return false;
        };
        let slots = member.slots.get(name);
        (left_at..left_at + MAX_WAIT).contains(&member.since)
            && slots.is_some_and(|slots| !slots.streak.has_succeeded())
    }

    /// Returns the bytes of inputs that no worker has received yet.
    pub(crate) const fn in_transit(&self) -> u64 {
        self.in_transit
    }

    pub(crate) fn wait_for_memory(&mut self, name: &Text) {
        self.starved.insert(name.clone());
    }

    /// Takes a slot for an attempt.
    pub(crate) fn occupy(
        &mut self,
        (app, name): (&AppId, &Text),
        ticket: &Ticket,
        claim: Claim,
        now: u64,
    ) {
        self.queue(name).start(ticket);
        let is_probe = self
            .names
            .get(name)
            .is_some_and(|name| name.healthy(now).next().is_some());
        self.in_transit += claim.in_transit;
        self.change(app, |member| {
            member.suspects += u32::from(claim.is_suspect);
            member.solitary += u32::from(claim.is_solitary);
            member.survivors += u32::from(claim.is_survivor);
            member.in_transit += claim.in_transit;
            let slots = member.slots.entry(name.clone()).or_default();
            slots.used += 1;
            if is_probe {
                slots.streak.note_probe(now);
            }
        });
    }

    /// Notes that the worker has an attempt, or needs no more memory for it here.
    pub(crate) fn deliver(&mut self, app: &AppId, claim: &mut Claim) {
        let bytes = std::mem::take(&mut claim.in_transit);
        if bytes > 0 {
            self.in_transit -= bytes;
            for name in std::mem::take(&mut self.starved) {
                self.queue(&name);
            }
            self.change(app, |member| member.in_transit -= bytes);
        }
    }

    /// Lets any other job join an attempt at its worker.
    pub(crate) fn end_isolation(&mut self, app: &AppId, claim: &mut Claim) {
        self.acquit(app, claim);
        if std::mem::take(&mut claim.is_survivor) {
            self.change(app, |member| member.survivors -= 1);
        }
    }

    /// Notes that an attempt's job is no longer a suspect.
    pub(crate) fn acquit(&mut self, app: &AppId, claim: &mut Claim) {
        if std::mem::take(&mut claim.is_suspect) {
            let was_solitary = std::mem::take(&mut claim.is_solitary);
            self.change(app, |member| {
                member.suspects -= 1;
                member.solitary -= u32::from(was_solitary);
            });
        }
    }

    /// Frees the slot of an attempt that has ended.
    pub(crate) fn vacate(
        &mut self,
        (app, name): (&AppId, &Text),
        (ticket, mut claim): (Ticket, Claim),
        evidence: Evidence,
        now: u64,
    ) {
        self.queue(name).finish(&ticket);
        self.deliver(app, &mut claim);
        self.end_isolation(app, &mut claim);
        self.change(app, |member| {
            let slots = member.slots.entry(name.clone()).or_default();
            slots.used -= 1;
            slots.is_refusing &= evidence == Evidence::None;
            if slots.streak.note(ticket.id, evidence, now) {
                tracing::warn!(worker = %app, job = %name, "this worker keeps failing; it gets few jobs while another one works");
            }
        });
    }

    /// Gives the worker no attempt of this name until the next tick. One that is only full stays worth waiting for.
    pub(crate) fn note_refusal(&mut self, app: &AppId, name: &Text, is_full: bool) {
        self.change(app, |member| {
            if let Some(slots) = member.slots.get_mut(name) {
                (slots.has_refused, slots.is_refusing) = (true, !is_full);
            }
        });
    }

    pub(crate) fn handle_tick(&mut self, app: &AppId) {
        self.change(app, |member| {
            for slots in member.slots.values_mut() {
                slots.has_refused = false;
            }
        });
    }

    /// Replaces a worker's names, each with its number of slots.
    pub(crate) fn set_offers(&mut self, app: &AppId, offers: impl Iterator<Item = (Text, u64)>) {
        self.change(app, |member| {
            for slots in member.slots.values_mut() {
                (slots.limit, slots.has_refused) = (0, false);
            }
            for (name, limit) in offers {
                member.slots.entry(name).or_default().limit = limit;
            }
        });
    }

    /// Replaces the slots that a worker's names share. A name belongs to the first group that lists it.
    pub(crate) fn set_shared(&mut self, app: &AppId, shared: &[Shared]) {
        let has_groups = |member: &Member| !member.groups.is_empty();
        if shared.is_empty() && !self.members.get(app).is_some_and(has_groups) {
            return;
        }
        self.change(app, |member| {
            let shared = &shared[..shared.len().min(MAX_GROUPS)];
            let groups = shared.iter().map(|it| Group {
                limit: it.slots.max(1),
                load: 0,
            });
            member.groups = groups.collect();
            for (name, slots) in member.slots.iter_mut() {
                slots.group = shared.iter().position(|it| it.names.contains(name));
            }
        });
    }

    /// Replaces the names of a worker's superseded attempts that are still running.
    pub(crate) fn set_stale(&mut self, app: &AppId, names: &[Text]) {
        self.change(app, |member| {
            for (name, slots) in member.slots.iter_mut() {
                slots.stale = names.iter().filter(|stale| *stale == name).count() as u64;
            }
        });
    }

    /// Waits for a worker that served this name before the hub's start: briefly, or `at_least` so many milliseconds.
    pub(crate) fn await_return(&mut self, app: &AppId, name: &Text, now: u64, at_least: u64) {
        self.names.entry(name.clone()).or_default().await_return(
            app,
            now,
            RETURN_PERIOD_AT_START.max(at_least),
            at_least > 0,
        );
    }

    pub(crate) fn set_presence(&mut self, app: &AppId, presence: Presence, now: u64) {
        if presence == Presence::Absent {
            let names = self.names.values_mut();
            for name in names.filter(|name| name.healthy.contains(app)) {
                name.await_return(app, now, RETURN_PERIOD, false);
            }
        }
        if self
            .members
            .get(app)
            .is_none_or(|member| member.presence != presence)
        {
            self.change(app, |member| {
                if std::mem::replace(&mut member.presence, presence) == Presence::Absent {
                    member.since = now;
                }
            });
            let absent = self
                .members
                .get(app)
                .filter(|_| presence == Presence::Absent);
            for (name, slots) in absent.iter().flat_map(|member| &member.slots) {
                if let Some(entry) = self
                    .names
                    .get_mut(name)
                    .filter(|_| !slots.streak.is_empty())
                {
                    entry.failing_left_at = Some(now);
                }
            }
        }
    }

    /// Forgets a worker that has no attempts.
    pub(crate) fn forget(&mut self, app: &AppId, now: u64) {
        self.set_presence(app, Presence::Absent, now);
        self.members.remove(app);
    }

    /// Changes a worker, and brings the lists of its names up to date.
    fn change(&mut self, app: &AppId, change: impl FnOnce(&mut Member)) {
        let member = self.members.entry(app.clone()).or_default();
        change(member);
        member.count_shared();
        let has_room = member.presence == Presence::Ready
            && member.in_transit < WINDOW
            && member.solitary == 0;
        for (name, slots) in member.slots.iter_mut() {
            let entry = self.names.entry(name.clone()).or_default();
            let group = slots.group.map(|index| member.groups[index]);
            let load = slots.load_if_free(group).filter(|_| has_room);
            if load != slots.listed {
                if let Some(before) = std::mem::replace(&mut slots.listed, load) {
                    entry.free.remove(&(before, app.clone()));
                }
                entry.free.extend(load.map(|load| (load, app.clone())));
            }
            let is_able =
                member.presence != Presence::Absent && slots.limit > 0 && !slots.is_refusing;
            entry.able.set(app.clone(), is_able);
            if is_able {
                entry.expected.remove(app);
            }
            let is_healthy = is_able && !slots.streak.is_long();
            entry.healthy.set(app.clone(), is_healthy);
            if !entry.queue.is_empty() {
                self.changed.insert((entry.turn, name.clone()));
            }
        }
    }

    pub(crate) fn is_offered(&self, app: &AppId, name: &str) -> bool {
        self.slots(app, name) > 0
    }

    pub(crate) fn slots(&self, app: &AppId, name: &str) -> u64 {
        let slots = self.members.get(app).and_then(|it| it.slots.get(name));
        slots.map_or(0, |slots| slots.limit)
    }

    pub(crate) fn describe(
        &self,
        name: &str,
        is_unreachable: impl Fn(&AppId) -> bool,
    ) -> Vec<WorkerInfo> {
        let workers = self.members.iter().filter_map(|(app, member)| {
            let slots = member.slots.get(name)?;
            let is_present = member.presence != Presence::Absent;
            Some(WorkerInfo {
                app: app.clone(),
                running: slots.load(),
                slots: if is_present { slots.limit } else { 0 },
                is_unreachable: is_unreachable(app),
                _more: (),
            })
        });
        workers
            .filter(|worker| worker.running + worker.slots > 0)
            .collect()
    }
}
