//! The order of one name's queued jobs, and its concurrency limits (specification, 16.7.4 and 16.7.5).
//!
//! Jobs with equal needs share a lane, so those that no free worker suits are passed in one step. Only a key's first job without
//! needs competes, and only while the key has room, so a saturated key costs nothing. The jobs with needs, which have had an
//! attempt, do not wait for a turn: a key can be in thousands of lanes, and no start may have to rank them all again.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hashbrown::HashMap;
use nacp_jobs::ids::JobId;
use nacp_proto::{AppId, Text};

use super::pace::Pace;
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
}

/// `None` for the many jobs without needs.
type Lane = Option<Arc<Needs>>;

/// The priority, the key's turn and the job.
type Rank = (Reverse<i32>, u64, JobId);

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
    keys: HashMap<Option<Text>, Key>,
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
        for (name, key) in self.keys.clone() {
            let limit = self.limit_of(&name);
            if let Some(rank) = key.rank(limit) {
                self.ready.set(&None, rank, true);
            }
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
        if self
            .keys
            .get(name)
            .is_some_and(|key| key.is_paced != is_paced)
        {
            self.change(name, |_, key| key.is_paced = is_paced);
        }
    }

    /// Returns whether a limit keeps the jobs of a key from starting.
    pub(super) fn is_at_limit(&self, name: &Option<Text>) -> bool {
        let of_key = self.keys.get(name).zip(self.limit_of(name));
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
        key_of: impl Fn(JobId) -> Option<Text>,
    ) -> Vec<JobId> {
        let firsts = self.ready.lanes.get(&None).into_iter().flatten();
        let mut ranks: BTreeMap<Rank, u64> = firsts
            .take(count)
            .filter_map(|rank| Some((*rank, self.keys.get(&key_of(rank.2))?.number)))
            .collect();
        let starts = (self.turns + 1..).map_while(|turn| {
            let ((priority, _, id), key) = ranks.pop_first()?;
            let next = self
                .entries
                .range((key, Class::Plain, priority, id)..)
                .nth(1);
            let next = next.filter(|(number, ..)| *number == key);
            ranks.extend(next.map(|(.., priority, id)| ((*priority, turn, *id), key)));
            Some(id)
        });
        starts.take(count).collect()
    }

    pub(super) fn push(&mut self, ticket: Ticket, needs: Needs) {
        let lane = (needs != NO_NEEDS).then(|| Arc::new(needs));
        self.change(&ticket.key, |queue, key| {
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
        self.change(&ticket.key, |queue, key| {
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

    /// Counts an attempt, and sends its key to the back.
    pub(super) fn start(&mut self, key: &Option<Text>) {
        self.running += 1;
        self.change(key, |queue, key| {
            queue.turns += 1;
            (key.turn, key.running) = (queue.turns, key.running + 1);
        });
    }

    pub(super) fn finish(&mut self, key: &Option<Text>) {
        self.running -= 1;
        self.change(key, |_, key| key.running -= 1);
    }

    /// A key with a rate can lack room too, so it counts as limited.
    fn limit_of(&self, key: &Option<Text>) -> Option<u32> {
        let for_rate = self.pace.limits_keys().then_some(u32::MAX);
        self.limit_per_key.or(for_rate).filter(|_| key.is_some())
    }

    /// Changes a key, and ranks the jobs again whose rank depends on it.
    fn change(&mut self, name: &Option<Text>, change: impl FnOnce(&mut Self, &mut Key)) {
        let mut key = self.keys.get(name).copied().unwrap_or_else(|| {
            self.turns += 1;
            Key {
                number: self.turns,
                turn: self.turns,
                queued: 0,
                running: 0,
                is_paced: self.pace.holds(name.as_ref()),
                first: None,
            }
        });
        let limit = self.limit_of(name);
        let before = key.rank(limit);
        self.rank_limited(key, limit, false);
        change(self, &mut key);
        self.rank_limited(key, limit, true);
        if before != key.rank(limit) {
            for (rank, is_ready) in [(before, false), (key.rank(limit), true)] {
                if let Some(rank) = rank {
                    self.ready.set(&None, rank, is_ready);
                }
            }
        }
        if key.queued == 0 && key.running == 0 {
            self.keys.remove(name);
        } else {
            self.keys.insert(name.clone(), key);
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
        if lane.is_some() && self.limit_of(&ticket.key).is_none() {
            self.ready
                .set(lane, (Reverse(ticket.priority), 0, ticket.id), is_ready);
        }
    }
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
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

    use super::*;

    /// The rule as it is specified, without indexes.
    #[derive(Default)]
    struct Model {
        queued: Vec<(Ticket, Needs)>,
        running: Vec<Option<Text>>,
        ring: Vec<Option<Text>>,
    }

    impl Model {
        fn next(&self, suits: impl Fn(&Needs) -> bool) -> Option<JobId> {
            let load = |key| self.running.iter().filter(|it| *it == key).count();
            let order = |(ticket, needs): &(Ticket, Needs)| {
                let turn = self.ring.iter().position(|key| *key == ticket.key);
                let turn = turn.filter(|_| *needs == NO_NEEDS);
                (
                    !needs.is_solitary,
                    Reverse(ticket.priority),
                    turn,
                    ticket.id,
                )
            };
            let open = self.queued.iter().filter(|job| {
                let (key, needs) = (&job.0.key, &job.1);
                let ahead = self.queued.iter().filter(|other| {
                    other.0.key == *key && other.1 != NO_NEEDS && order(other) < order(job)
                });
                let competes = *needs == NO_NEEDS || ahead.count() < MAX_COMPETING;
                self.running.len() < 6
                    && (key.is_none() || (load(key) < 2 && competes))
                    && suits(needs)
            });
            let first = open.min_by_key(|job| order(job));
            first.map(|(ticket, _)| ticket.id)
        }

        fn forget_idle_keys(&mut self) {
            self.ring.retain(|key| {
                self.running.contains(key) || self.queued.iter().any(|(it, _)| it.key == *key)
            });
        }
    }

    #[test]
    fn a_start_ranks_a_bounded_number_of_jobs_however_many_lanes_there_are() {
        let (mut queue, key) = (Queue::default(), Some(Text::new("a")));
        queue.set_limits(None, Some(1));
        for (id, key) in (0..200).zip([None, key.clone()].iter().cycle()) {
            let needs = Needs {
                failed_on: BTreeSet::from_iter([AppId::new(format!("worker/{id}")).unwrap()]),
                ..Needs::default()
            };
            let (id, key) = (JobId(id), key.clone());
            queue.push(
                Ticket {
                    id,
                    priority: 0,
                    key,
                },
                needs,
            );
        }
        let before = queue.ready.heads.clone();
        assert_eq!(before.len(), 100 + MAX_COMPETING);
        queue.start(&None);
        assert_eq!(queue.ready.heads, before);
        queue.start(&key);
        assert_eq!(queue.heads().count(), 100);
    }

    #[test]
    fn the_upcoming_jobs_are_those_that_then_start() {
        for seed in 0..40 {
            let (mut rng, mut queue) = (ChaCha8Rng::seed_from_u64(seed), Queue::default());
            let tickets: Vec<_> = (0..60)
                .map(|id| Ticket {
                    id: JobId(id),
                    priority: (rng.next_u32() % 5) as i32,
                    key: Some((rng.next_u64() % (seed + 1)).to_string().into()),
                })
                .collect();
            for ticket in &tickets {
                queue.push(ticket.clone(), Needs::default());
            }
            for left in [60, 44, 28, 12] {
                let upcoming = queue.upcoming(16, |id| tickets[id.0 as usize].key.clone());
                assert_eq!(upcoming.len(), left.min(16));
                for id in upcoming {
                    assert_eq!(queue.heads().next().unwrap().0, id, "seed {seed}");
                    queue.start(&tickets[id.0 as usize].key);
                    queue.remove(tickets[id.0 as usize].clone());
                }
            }
        }
    }

    #[test]
    fn the_order_is_priority_then_turns_then_submission_within_the_limits() {
        let mut started = 0;
        for seed in 0..40 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let mut below = |limit: usize| rng.next_u32() as usize % limit;
            let (mut queue, mut model) = (Queue::default(), Model::default());
            queue.set_limits(Some(6), Some(2));
            for id in (1..300).map(JobId) {
                match below(8) {
                    0..3 => {
                        let ticket = Ticket {
                            id,
                            priority: [i32::MIN, 0, 0, 5, i32::MAX][below(5)],
                            key: [None, Some("a"), Some("b"), Some("c")][below(4)].map(Text::new),
                        };
                        let needs = Needs {
                            is_suspect: below(4) == 0,
                            is_solitary: below(16) == 0,
                            ..Needs::default()
                        };
                        if !model.ring.contains(&ticket.key) {
                            model.ring.push(ticket.key.clone());
                        }
                        model.queued.push((ticket.clone(), needs.clone()));
                        queue.push(ticket, needs);
                    }
                    3 if !model.queued.is_empty() => {
                        queue.remove(model.queued.remove(below(model.queued.len())).0);
                    }
                    4 | 5 if !model.running.is_empty() => {
                        queue.finish(&model.running.remove(below(model.running.len())));
                    }
                    _ => {
                        let takes_suspects = below(2) == 0;
                        let suits = |needs: &Needs| takes_suspects || !needs.is_suspect;
                        let next = queue.heads().find(|(_, needs)| suits(needs));
                        let next = next.map(|(id, _)| id);
                        assert_eq!(next, model.next(suits), "seed {seed}");
                        for (ticket, _) in model.queued.extract_if(.., |it| Some(it.0.id) == next) {
                            model.ring.retain(|key| *key != ticket.key);
                            model.ring.push(ticket.key.clone());
                            model.running.push(ticket.key.clone());
                            queue.start(&ticket.key);
                            queue.remove(ticket);
                            started += 1;
                        }
                    }
                }
                model.forget_idle_keys();
                assert_eq!(queue.keys.len(), model.ring.len(), "seed {seed}");
            }
        }
        assert!(started > 2000, "{started}");
    }
}
