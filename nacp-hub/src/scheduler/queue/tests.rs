//! Compares the queue with its rule.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use super::*;

/// The rule as it is specified, without indexes.
#[derive(Default)]
struct Model {
    queued: Vec<(Ticket, Needs)>,
    running: Vec<Ticket>,
    /// The keys with their users, and the users, in the order of their turns.
    keys: Vec<(KeyName, Option<Text>)>,
    users: Vec<Option<Text>>,
}

impl Model {
    fn turn_of(&self, ticket: &Ticket) -> (usize, usize) {
        let key = self
            .keys
            .iter()
            .position(|it| it.0 == ticket.key_name())
            .unwrap();
        (
            self.users
                .iter()
                .position(|it| *it == self.keys[key].1)
                .unwrap(),
            key,
        )
    }

    fn next(&self, suits: impl Fn(&Needs) -> bool) -> Option<JobId> {
        let load = |key| self.running.iter().filter(|it| &it.key == key).count();
        let order = |(ticket, needs): &(Ticket, Needs)| {
            let turn = (*needs == NO_NEEDS).then(|| self.turn_of(ticket));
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
            self.running.len() < 6 && (key.is_none() || (load(key) < 2 && competes)) && suits(needs)
        });
        let first = open.min_by_key(|job| order(job));
        first.map(|(ticket, _)| ticket.id)
    }

    fn push(&mut self, ticket: Ticket, needs: Needs) {
        if !self.keys.iter().any(|it| it.0 == ticket.key_name()) {
            self.keys.push((ticket.key_name(), ticket.user.clone()));
            if !self.users.contains(&ticket.user) {
                self.users.push(ticket.user.clone());
            }
        }
        self.queued.push((ticket, needs));
    }

    fn start(&mut self, id: JobId) -> Ticket {
        let (ticket, _) = self
            .queued
            .extract_if(.., |it| it.0.id == id)
            .next()
            .unwrap();
        let (user, key) = self.turn_of(&ticket);
        self.users[user..].rotate_left(1);
        self.keys[key..].rotate_left(1);
        self.running.push(ticket.clone());
        ticket
    }

    fn forget_the_idle(&mut self) {
        let tickets = self
            .running
            .iter()
            .chain(self.queued.iter().map(|it| &it.0));
        self.keys
            .retain(|(key, _)| tickets.clone().any(|it| it.key_name() == *key));
        self.users
            .retain(|user| self.keys.iter().any(|it| it.1 == *user));
    }
}

fn ticket(id: u64, priority: i32, key: Option<Text>, user: impl ToString) -> Ticket {
    let (id, user) = (JobId(id), Some(Text::new(user.to_string())));
    Ticket {
        id,
        priority,
        key,
        user,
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
        queue.push(ticket(id, 0, key.clone(), 0), needs);
    }
    let before = queue.ready.heads.clone();
    assert_eq!(before.len(), 100 + MAX_COMPETING);
    queue.start(&ticket(200, 0, None, 0));
    assert_eq!(queue.ready.heads, before);
    queue.start(&ticket(201, 0, key, 0));
    assert_eq!(queue.heads().count(), 100);
}

#[test]
fn the_upcoming_jobs_are_those_that_then_start() {
    for seed in 0..40 {
        let (mut rng, mut queue) = (ChaCha8Rng::seed_from_u64(seed), Queue::default());
        let tickets: Vec<_> = (0..60)
            .map(|id| {
                let key = (rng.next_u64() % (seed + 1))
                    .checked_sub(1)
                    .map(|it| it.to_string().into());
                ticket(
                    id,
                    (rng.next_u32() % 5) as i32,
                    key,
                    rng.next_u64() % (seed % 4 + 1),
                )
            })
            .collect();
        for ticket in &tickets {
            queue.push(ticket.clone(), Needs::default());
        }
        for left in [60, 44, 28, 12] {
            let upcoming = queue.upcoming(16, &|id| Some(tickets[id.0 as usize].clone()));
            assert_eq!(upcoming.len(), left.min(16));
            for id in upcoming {
                assert_eq!(queue.heads().next().unwrap().0, id, "seed {seed}");
                queue.start(&tickets[id.0 as usize]);
                queue.remove(tickets[id.0 as usize].clone());
            }
        }
    }
}

#[test]
fn the_order_is_priority_then_users_and_keys_in_turn_then_submission_within_the_limits() {
    let mut started = 0;
    for seed in 0..40 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |limit: usize| rng.next_u32() as usize % limit;
        let (mut queue, mut model) = (Queue::default(), Model::default());
        let mut limits = HubJob::new("a");
        (limits.concurrency, limits.concurrency_per_key) = (Some(6), Some(2));
        queue.configure(Some(&limits));
        for id in 1..300 {
            match below(9) {
                8 => queue.configure(Some(&limits)),
                0..3 => {
                    let priority = [i32::MIN, 0, 0, 5, i32::MAX][below(5)];
                    let key = [None, Some("a"), Some("b"), Some("c")][below(4)].map(Text::new);
                    let ticket = ticket(id, priority, key, below(seed as usize % 3 + 1));
                    let needs = Needs {
                        is_suspect: below(4) == 0,
                        is_solitary: below(16) == 0,
                        ..Needs::default()
                    };
                    model.push(ticket.clone(), needs.clone());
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
                    if let Some(id) = next {
                        let ticket = model.start(id);
                        queue.start(&ticket);
                        queue.remove(ticket);
                        started += 1;
                    }
                }
            }
            model.forget_the_idle();
            assert_eq!(queue.keys.len(), model.keys.len(), "seed {seed}");
        }
    }
    assert!(started > 2000, "{started}");
}
