//! The order of one name's queued jobs, and its concurrency limits (specification, 16.7.4 and 16.7.5).
//!
//! Jobs with equal needs share a lane, so those that no free worker suits are passed in one step. Only a key's first job without
//! needs competes, first with the others of its [user](super::users), and only while the key has room, so a saturated key costs nothing. The jobs with needs, which have had an
//! attempt, do not wait for a turn: a key can be in thousands of lanes, and no start may have to rank them all again.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hashbrown::HashMap;
use nacp_jobs::ids::JobId;
use nacp_proto::{AppId, Text};

use super::pace::Pace;
use super::users::{User, Users};
use crate::config::HubJob;

/// Where a job may start.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Needs {
    pub(crate) is_suspect: bool,
    /// Whether it is a suspect whose next loss is its last.
    pub(crate) is_solitary: bool,
    pub(crate) failed_on: BTreeSet<AppId>,
}

static NO_NEEDS: Needs = Needs {
    is_suspect: false,
    is_solitary: false,
    failed_on: BTreeSet::new(),
};

/// What decides a queued job's place.
#[derive(Debug, Clone)]
pub(crate) struct Ticket {
    pub(crate) id: JobId,
    pub(crate) priority: i32,
    pub(crate) key: Option<Text>,
    pub(crate) user: Option<Text>,
}

impl Ticket {
    fn key_name(&self) -> KeyName {
        (self.key.clone()).map_or_else(|| KeyName::Keyless(self.user.clone()), KeyName::Key)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum KeyName {
    Key(Text),
    /// One user's jobs without a key.
    Keyless(Option<Text>),
}

impl KeyName {
    const fn key(&self) -> Option<&Text> {
        match self {
            Self::Key(key) => Some(key),
            Self::Keyless(_) => None,
        }
    }
}

/// `None` for the many jobs without needs.
type Lane = Option<Arc<Needs>>;

/// The priority, the turn of the key or the user, and the job.
pub(super) type Rank = (Reverse<i32>, u64, JobId);

/// The key's number, the class, the priority and the job.
type Entry = (u64, Class, Reverse<i32>, JobId);

/// Solitary jobs precede all others, which may be what has killed them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Solitary,
    WithNeeds,
    Plain,
}

/// How many jobs with needs compete for one key that has a limit, and so is often saturated.
const MAX_COMPETING: usize = 8;

/// A concurrency key that has queued or running jobs.
#[derive(Debug, Clone, Copy)]
struct Key {
    number: u64,
    turn: u64,
    queued: u64,
    running: u32,
    /// Whether it waits for its rate.
    is_paced: bool,
    /// Its first job without needs, which saves a search of a deep queue at every change.
    first: Option<(Reverse<i32>, JobId)>,
}

impl Key {
    fn has_room(&self, limit: Option<u32>) -> bool {
        !self.is_paced && limit.is_none_or(|limit| self.running < limit)
    }

    /// Returns the rank with which its first job without needs competes.
    fn rank(&self, limit: Option<u32>) -> Option<Rank> {
        let (priority, id) = self.first.filter(|_| self.has_room(limit))?;
        Some((priority, self.turn, id))
    }

    /// Returns the lowest entry of a class.
    const fn start(&self, class: Class) -> Entry {
        (self.number, class, Reverse(i32::MAX), JobId(0))
    }
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) is_paused: bool,
    limit: Option<u32>,
    limit_per_key: Option<u32>,
    running: u32,
    entries: BTreeSet<Entry>,
    /// The lanes of the queued jobs that have needs.
    lanes: BTreeMap<JobId, Arc<Needs>>,
    /// Each with the user whose turns it takes.
    keys: HashMap<KeyName, (Key, Option<Text>)>,
    users: Users,
    turns: u64,
    ready: Ready,
    pace: Pace,
}

/// The jobs that compete for a slot.
#[derive(Debug, Default)]
struct Ready {
    lanes: BTreeMap<Lane, BTreeSet<Rank>>,
    /// The first of each lane, by whether it is solitary.
    heads: BTreeMap<(Reverse<bool>, Rank), Lane>,
}

impl Ready {
    fn set(&mut self, lane: &Lane, rank: Rank, is_ready: bool) {
        let ranks = self.lanes.entry(lane.clone()).or_default();
        let before = ranks.first().copied();
        match is_ready {
            true => ranks.insert(rank),
            false => ranks.remove(&rank),
        };
        let after = ranks.first().copied();
        if before != after {
            let class = Reverse(lane.as_ref().is_some_and(|needs| needs.is_solitary));
            before.and_then(|rank| self.heads.remove(&(class, rank)));
            self.heads
                .extend(after.map(|rank| ((class, rank), lane.clone())));
        }
        if after.is_none() && lane.is_some() {
            self.lanes.remove(lane);
        }
    }
}

impl Queue {
    /// A limit of 0 counts as 1.
    fn set_limits(&mut self, limit: Option<u32>, limit_per_key: Option<u32>) {
        [self.limit, self.limit_per_key] = [limit, limit_per_key].map(|it| Some(it?.max(1)));
    }

    /// Replaces the limits and the rates, and ranks all keys again.
    pub(super) fn configure(&mut self, policy: Option<&HubJob>) {
        let limits = policy.map(|it| (it.concurrency, it.concurrency_per_key));
        let rates = policy.map(|it| (it.rate, it.rate_per_key));
        let ((limit, limit_per_key), (rate, rate_per_key)) =
            (limits.unwrap_or_default(), rates.unwrap_or_default());
        self.set_limits(limit, limit_per_key);
        self.pace.set_rates(rate, rate_per_key);
        self.ready = Ready::default();
        for (_, user) in self.keys.values() {
            self.users.change(user, false, |user| user.ranks.clear());
        }
        for (name, (key, user)) in self.keys.clone() {
            let limit = self.limit_of(name.key());
            self.change_user(&user, false, |user| user.ranks.extend(key.rank(limit)));
            self.rank_limited(key, limit, true);
            if limit.is_none() {
                self.rank_with_needs(key, usize::MAX, true);
            }
        }
    }

    pub(super) const fn pace(&self) -> &Pace {
        &self.pace
    }

    /// Changes the limiters of the name and of one key.
    pub(super) fn change_pace<T>(
        &mut self,
        key: &Option<Text>,
        change: impl FnOnce(&mut Pace) -> T,
    ) -> T {
        let result = change(&mut self.pace);
        self.update_paced(key);
        result
    }

    /// Lets the keys compete again whose intervals have passed.
    pub(super) fn expire_pace(&mut self, now: i64) {
        while let Some(key) = self.pace.expire(now) {
            self.update_paced(&key);
        }
    }

    fn update_paced(&mut self, name: &Option<Text>) {
        let is_paced = self.pace.holds(name.as_ref());
        if self.key(name).is_some_and(|key| key.is_paced != is_paced)
            && let Some(name) = name.clone()
        {
            self.change(KeyName::Key(name), &None, |_, key| key.is_paced = is_paced);
        }
    }

    fn key(&self, name: &Option<Text>) -> Option<&Key> {
        Some(&self.keys.get(&KeyName::Key(name.clone()?))?.0)
    }

    /// Returns whether a limit keeps the jobs of a key from starting.
    pub(super) fn is_at_limit(&self, name: &Option<Text>) -> bool {
        let of_key = self.key(name).zip(self.limit_of(name.as_ref()));
        self.limit.is_some_and(|limit| self.running >= limit)
            || of_key.is_some_and(|(key, limit)| key.running >= limit)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the first job of each lane that may start, in order.
    pub(super) fn heads(&self) -> impl Iterator<Item = (JobId, &Needs)> {
        let is_open = !self.is_paused && self.limit.is_none_or(|limit| self.running < limit);
        let heads = self.ready.heads.iter().take_while(move |_| is_open);
        heads.map(|((_, (.., id)), lane)| (*id, lane.as_deref().unwrap_or(&NO_NEEDS)))
    }

    /// Returns whether nothing but the workers' slots holds its jobs back.
    pub(super) const fn is_unrestricted(&self) -> bool {
        let has_rate = self.pace.applies_to(None) || self.pace.limits_keys();
        !self.is_paused && self.limit.is_none() && self.limit_per_key.is_none() && !has_rate
    }

    /// Returns the first jobs without needs in the order in which they would start, if no key ran out of room.
    pub(super) fn upcoming(
        &self,
        count: usize,
        ticket_of: &impl Fn(JobId) -> Option<Ticket>,
    ) -> Vec<JobId> {
        let key_of = |rank: &Rank| self.keys.get(&ticket_of(rank.2)?.key_name());
        // A user gets no more turns than are left after its first.
        let jobs_of = |user, turns| {
            let keys = self.users.ranks_of(user).take(turns);
            let keys =
                keys.filter_map(|rank| Some((*rank, self.jobs_after(&key_of(rank)?.0, rank))));
            in_turns(keys.collect(), self.turns + 1).skip(1)
        };
        let firsts = self
            .ready
            .lanes
            .get(&None)
            .into_iter()
            .flatten()
            .take(count);
        let firsts = firsts.zip((1..=count).rev());
        let users =
            firsts.filter_map(|(rank, turns)| Some((*rank, jobs_of(&key_of(rank)?.1, turns))));
        let starts = in_turns(users.collect(), self.users.next_turn());
        starts.map(|(_, id)| id).take(count).collect()
    }

    /// Returns a key's jobs without needs that follow its first.
    fn jobs_after(
        &self,
        key: &Key,
        (priority, _, id): &Rank,
    ) -> impl Iterator<Item = (Reverse<i32>, JobId)> + use<'_> {
        let (number, entries) = (key.number, &self.entries);
        let later = entries
            .range((number, Class::Plain, *priority, *id)..)
            .skip(1);
        later.map_while(move |(own, _, priority, id)| (*own == number).then_some((*priority, *id)))
    }

    pub(super) fn push(&mut self, ticket: Ticket, needs: Needs) {
        let lane = (needs != NO_NEEDS).then(|| Arc::new(needs));
        self.change(ticket.key_name(), &ticket.user, |queue, key| {
            queue
                .lanes
                .extend(lane.clone().map(|needs| (ticket.id, needs)));
            key.queued += u64::from(queue.entries.insert(entry(key, &ticket, &lane)));
            let plain = lane
                .is_none()
                .then_some((Reverse(ticket.priority), ticket.id));
            key.first = key.first.into_iter().chain(plain).min();
            queue.rank_unlimited(&ticket, &lane, true);
        });
    }

    pub(super) fn remove(&mut self, ticket: Ticket) {
        self.change(ticket.key_name(), &ticket.user, |queue, key| {
            let lane = queue.lanes.remove(&ticket.id);
            key.queued -= u64::from(queue.entries.remove(&entry(key, &ticket, &lane)));
            if key.first.is_some_and(|(_, id)| id == ticket.id) {
                let next = queue.entries.range(key.start(Class::Plain)..).next();
                let next = next.filter(|(number, ..)| *number == key.number);
                key.first = next.map(|(.., priority, id)| (*priority, *id));
            }
            queue.rank_unlimited(&ticket, &lane, false);
        });
    }

    /// Counts an attempt, and sends its key and its user to the back.
    pub(super) fn start(&mut self, ticket: &Ticket) {
        self.running += 1;
        self.change(ticket.key_name(), &ticket.user, |queue, key| {
            queue.turns += 1;
            (key.turn, key.running) = (queue.turns, key.running + 1);
        });
    }

    pub(super) fn finish(&mut self, ticket: &Ticket) {
        self.running -= 1;
        self.change(ticket.key_name(), &ticket.user, |_, key| key.running -= 1);
    }

    /// A key with a rate can lack room too, so it counts as limited.
    fn limit_of(&self, key: Option<&Text>) -> Option<u32> {
        let for_rate = self.pace.limits_keys().then_some(u32::MAX);
        self.limit_per_key.or(for_rate).filter(|_| key.is_some())
    }

    /// Changes a key, and ranks the jobs again whose rank depends on it. A new key is that of `user`.
    fn change(
        &mut self,
        name: KeyName,
        user: &Option<Text>,
        change: impl FnOnce(&mut Self, &mut Key),
    ) {
        let known = self.keys.remove(&name);
        let is_new = known.is_none();
        let (mut key, user) = known.unwrap_or_else(|| {
            self.turns += 1;
            let key = Key {
                number: self.turns,
                turn: self.turns,
                queued: 0,
                running: 0,
                is_paced: self.pace.holds(name.key()),
                first: None,
            };
            (key, user.clone())
        });
        let limit = self.limit_of(name.key());
        let (before, turn) = (key.rank(limit), key.turn);
        self.rank_limited(key, limit, false);
        change(self, &mut key);
        self.rank_limited(key, limit, true);
        let is_idle = key.queued == 0 && key.running == 0;
        self.change_user(&user, key.turn != turn, |user| {
            user.keys = user.keys + usize::from(is_new) - usize::from(is_idle);
            if before != key.rank(limit) {
                before.map(|rank| user.ranks.remove(&rank));
                user.ranks.extend(key.rank(limit));
            }
        });
        if !is_idle {
            self.keys.insert(name, (key, user));
        }
    }

    fn change_user(
        &mut self,
        name: &Option<Text>,
        has_started: bool,
        change: impl FnOnce(&mut User),
    ) {
        let [before, after] = self.users.change(name, has_started, change);
        for (rank, is_ready) in [(before, false), (after, true)] {
            if let Some(rank) = rank.filter(|_| before != after) {
                self.ready.set(&None, rank, is_ready);
            }
        }
    }

    /// The first jobs with needs of a key that has a limit compete while it has room.
    fn rank_limited(&mut self, key: Key, limit: Option<u32>, is_ready: bool) {
        if limit.is_some() && key.has_room(limit) && !self.lanes.is_empty() {
            self.rank_with_needs(key, MAX_COMPETING, is_ready);
        }
    }

    fn rank_with_needs(&mut self, key: Key, most: usize, is_ready: bool) {
        let with_needs = self
            .entries
            .range(key.start(Class::Solitary)..key.start(Class::Plain));
        for (.., priority, id) in with_needs.take(most) {
            self.ready
                .set(&self.lanes.get(id).cloned(), (*priority, 0, *id), is_ready);
        }
    }

    /// A job with needs whose key has no limit competes for as long as it is queued.
    fn rank_unlimited(&mut self, ticket: &Ticket, lane: &Lane, is_ready: bool) {
        if lane.is_some() && self.limit_of(ticket.key.as_ref()).is_none() {
            self.ready
                .set(lane, (Reverse(ticket.priority), 0, ticket.id), is_ready);
        }
    }
}

/// Merges sequences of jobs that take turns, each given by the rank of its first job and the jobs that follow.
fn in_turns<I: Iterator<Item = (Reverse<i32>, JobId)>>(
    mut heads: BTreeMap<Rank, I>,
    next_turn: u64,
) -> impl Iterator<Item = (Reverse<i32>, JobId)> {
    (next_turn..).map_while(move |turn| {
        let ((priority, _, id), mut rest) = heads.pop_first()?;
        heads.extend(
            rest.next()
                .map(|(priority, id)| ((priority, turn, id), rest)),
        );
        Some((priority, id))
    })
}

fn entry(key: &Key, ticket: &Ticket, lane: &Lane) -> Entry {
    let class = match lane {
        Some(needs) if needs.is_solitary => Class::Solitary,
        Some(_) => Class::WithNeeds,
        None => Class::Plain,
    };
    (key.number, class, Reverse(ticket.priority), ticket.id)
}

#[cfg(test)]
mod tests;
