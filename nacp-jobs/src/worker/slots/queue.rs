//! One handler's queue, in which the users take turns (specification, 15.6.7).

use std::collections::{BTreeMap, VecDeque};
use std::iter::from_fn;

use hashbrown::HashMap;
use nacp_proto::Text;

use crate::ids::JobId;
use crate::owner::positions::{FRONT, SWEEP};
use crate::owner::set::JobSet;

pub(super) type User = Option<Text>;

#[derive(Debug, Default)]
pub(super) struct Queue {
    turns: HashMap<User, u64>,
    /// Each user's jobs, by its turn. No set is empty.
    ring: BTreeMap<u64, JobSet>,
    len: usize,
    /// Whether positions have changed since the current sweep began.
    is_stale: bool,
    /// The jobs that the sweep has yet to visit, with their positions when it began.
    sweep: VecDeque<(JobId, u64)>,
    /// How many jobs have left the front since then.
    advance: u64,
}

impl Queue {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) fn turn_of(&self, user: &User) -> Option<u64> {
        self.turns.get(user).copied()
    }

    /// Returns the next job, with the turn of its user.
    pub(super) fn first(&self) -> Option<(u64, JobId)> {
        let (turn, jobs) = self.ring.first_key_value()?;
        Some((*turn, jobs.first()?))
    }

    /// Queues a job, and returns its position or an upper bound of it. A user without jobs here gets `turn`, which no other may have.
    pub(super) fn push(&mut self, user: User, turn: u64, job: JobId) -> u64 {
        let turn = *self.turns.entry(user).or_insert(turn);
        let jobs = self.ring.entry(turn).or_default();
        jobs.insert(job);
        self.len += 1;
        if jobs.iter().next_back() == Some(job) && self.ring.len() == 1 {
            return self.len as u64;
        }
        self.is_stale = true;
        let ahead = self.order().take(FRONT).position(|it| it == job);
        ahead.map_or(self.len, |ahead| ahead + 1) as u64
    }

    pub(super) fn remove(&mut self, user: &User, job: JobId) {
        self.advance += u64::from(self.first().is_some_and(|(_, first)| first == job));
        if let Some(turn) = self.turn_of(user)
            && let Some(jobs) = self.ring.get_mut(&turn)
        {
            self.len -= usize::from(jobs.remove(job));
            if jobs.is_empty() {
                self.ring.remove(&turn);
                self.turns.remove(user);
            }
        }
        self.is_stale = self.len > 0;
    }

    /// Gives a user a turn that no other has.
    pub(super) fn set_turn(&mut self, user: &User, turn: u64) {
        if let Some(own) = self.turns.get_mut(user)
            && let Some(jobs) = self.ring.remove(&std::mem::replace(own, turn))
        {
            self.ring.insert(turn, jobs);
            self.is_stale = true;
        }
    }

    /// Returns a bounded number of positions, or none if all are up to date. They are exact once the queue stands still.
    pub(super) fn refresh(&mut self) -> Vec<(JobId, u64)> {
        if self.sweep.is_empty() {
            if !std::mem::take(&mut self.is_stale) {
                return Vec::new();
            }
            // A position depends on all users' jobs, so they are counted once for each sweep.
            (self.sweep, self.advance) = (self.order().zip(1..).skip(FRONT).collect(), 0);
        }
        let mut places = Vec::from_iter(self.order().zip(1..).take(FRONT));
        let passed =
            (self.sweep).partition_point(|(_, place)| *place <= self.advance + FRONT as u64);
        let visited = self
            .sweep
            .drain(..self.sweep.len().min(passed + SWEEP))
            .skip(passed);
        let rest = visited.filter(|(job, _)| places.iter().all(|(known, _)| known != job));
        let rest = Vec::from_iter(rest.map(|(job, place)| (job, place - self.advance)));
        places.extend(rest);
        places
    }

    /// Returns the jobs in the order in which they would start.
    fn order(&self) -> impl Iterator<Item = JobId> {
        let (mut first, mut later) = (self.ring.values().map(JobSet::iter), VecDeque::new());
        from_fn(move || {
            loop {
                let mut jobs = first.next().or_else(|| later.pop_front())?;
                if let Some(job) = jobs.next() {
                    later.push_back(jobs);
                    return Some(job);
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

    use super::*;

    /// The rule as it is specified: the users in a ring, each with its jobs.
    #[derive(Default, Clone)]
    struct Model(Vec<(User, Vec<JobId>)>);

    impl Model {
        fn push(&mut self, user: User, job: JobId) {
            match self.0.iter_mut().find(|it| it.0 == user) {
                Some((_, jobs)) => jobs.push(job),
                None => self.0.push((user, vec![job])),
            }
        }

        fn remove(&mut self, user: usize, index: usize) -> (User, JobId) {
            let removed = (self.0[user].0.clone(), self.0[user].1.remove(index));
            self.0.retain(|it| !it.1.is_empty());
            removed
        }

        fn start(&mut self) -> Option<(User, JobId)> {
            let last = self.0.len().checked_sub(1)?;
            self.0.rotate_left(1);
            Some(self.remove(last, 0))
        }
    }

    #[test]
    fn users_take_turns_and_bounded_refreshes_end_with_exact_positions() {
        for seed in 0..30 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let mut below = |limit: usize| rng.next_u32() as usize % limit;
            let (mut queue, mut model) = (Queue::default(), Model::default());
            let mut known = BTreeMap::new();
            for step in 1..900 {
                match below(12) {
                    0..2 if let Some((user, job)) = model.start() => {
                        assert_eq!(queue.first().unwrap().1, job, "seed {seed}");
                        queue.remove(&user, job);
                        queue.set_turn(&user, step);
                    }
                    2 if !model.0.is_empty() => {
                        let user = below(model.0.len());
                        let (user, job) = model.remove(user, below(model.0[user].1.len()));
                        queue.remove(&user, job);
                    }
                    3 => {
                        let places = queue.refresh();
                        assert!(places.len() <= FRONT + SWEEP);
                        known.extend(places);
                    }
                    _ => {
                        let user = below(seed as usize + 1).min(below(seed as usize + 1));
                        let (user, job) = (Some(Text::new(user.to_string())), JobId(step));
                        model.push(user.clone(), job);
                        known.insert(job, queue.push(user, step, job));
                    }
                }
            }
            for _ in 0..12 {
                known.extend(queue.refresh());
            }
            assert_eq!(queue.refresh(), []);
            assert!(queue.len() > FRONT + SWEEP);
            let places = from_fn(|| model.start()).map(|(_, job)| known[&job]);
            assert!(places.eq(1..=queue.len() as u64), "seed {seed}");
        }
    }
}
