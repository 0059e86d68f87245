//! Simulation of one server with honest and hostile peers that compete for its memory (specification, 17.7).
//!
//! A seed gives each [`peer`] a [`plan`]. They exchange messages with the [`server`] in rounds, and the [`oracle`] checks each round.

mod oracle;
mod peer;
mod plan;
mod server;

use std::time::{Duration, Instant};

use nacp_test_support::seeds::{Sweep, replayed_seed};

use crate::rng::Rng;
use oracle::Oracle;
use peer::Peer;
use plan::{Conduct, Plan};
use server::Server;

/// A seed moves megabytes, so there are fewer than in the other simulations.
const FULL_SEEDS: u64 = 100;
const ROUND: Duration = Duration::from_millis(25);
const MAX_ROUNDS: u64 = 4800;

struct Crowd {
    server: Server,
    peers: Vec<Peer>,
    oracle: Oracle,
    rng: Rng,
    now: Instant,
    round: u64,
    is_traced: bool,
}

impl Crowd {
    #[expect(clippy::disallowed_methods, reason = "virtual time needs an origin")]
    fn new(rng: Rng, memory_max: u64, plans: Vec<Plan>) -> Self {
        let now = Instant::now();
        let mut server = Server::new(now, memory_max);
        let peers = plans.into_iter().enumerate();
        Self {
            peers: peers
                .map(|(index, plan)| Peer::new(now, index, plan, &mut server))
                .collect(),
            server,
            oracle: Oracle::default(),
            rng,
            now,
            round: 0,
            is_traced: false,
        }
    }

    fn step(&mut self) {
        (self.now, self.round) = (self.now + ROUND, self.round + 1);
        self.server.advance(self.now);
        for peer in &mut self.peers {
            peer.step(self.now, self.round, &mut self.rng, &mut self.server);
        }
        if self.is_traced {
            let node = self.server.endpoint.node();
            let charges = self.peers.iter().map(|it| {
                node.memory()
                    .account_of(it.node.app_id())
                    .map_or(0, |it| it.used() >> 10)
            });
            println!(
                "round {}: {} KiB, {:?}",
                self.round,
                node.memory().used() >> 10,
                Vec::from_iter(charges)
            );
        }
        self.oracle
            .check_round(&self.server, &self.peers, self.round);
    }

    /// Returns the round in which the last honest peer finished.
    fn finish_honest_jobs(&mut self) -> u64 {
        while let Some(peer) = self.peers.iter().find(|it| it.is_unfinished()) {
            assert!(
                self.round < MAX_ROUNDS,
                "17.7 an honest stream never ends: {:?}",
                peer.plan
            );
            self.step();
        }
        self.round
    }

    fn run(&mut self) {
        self.finish_honest_jobs();
        self.peers.iter_mut().for_each(Peer::fall_silent);
        (0..4).for_each(|_| self.step());
        oracle::check_items(&self.server, &self.peers);
        oracle::check_idle(&mut self.server, &self.peers, self.now);
        oracle::check_leaks(&mut self.server);
    }
}

#[test]
fn every_seed_spares_the_bystanders_of_hostile_peers() {
    let is_traced = replayed_seed().is_some();
    let mut sweep = Sweep::new(FULL_SEEDS, &[]);
    let mut longest_wait = 0;
    for seed in sweep.seeds() {
        let mut rng = Rng::new(seed);
        let (memory_max, plans) = plan::generate(&mut rng);
        if is_traced {
            println!("memory_max {memory_max}: {plans:?}");
        }
        let mut crowd = Crowd::new(rng, memory_max, plans);
        crowd.is_traced = is_traced;
        sweep.run(seed, || crowd.run());
        longest_wait = longest_wait.max(crowd.oracle.longest_wait);
    }
    sweep.assert_passed();
    assert!(
        !sweep.is_full() || ROUND * longest_wait > Duration::from_secs(1),
        "no seed has an item wait for a reservation to lapse"
    );
}

const MIB: u64 = 1 << 20;

/// Returns the rounds of an upload that starts after the other peers have settled.
fn upload_beside(memory_max: u64, mut others: Vec<Plan>, items: Vec<u64>) -> u64 {
    others.push(Plan {
        starts_at: 100,
        ..Plan::new(Conduct::Honest, 1, items)
    });
    Crowd::new(Rng::new(0), memory_max, others).finish_honest_jobs() - 100
}

#[test]
fn an_app_keeps_its_share_of_credit_when_others_leave_all_the_rest_unused() {
    let hostile = vec![
        Plan {
            head: 60_000,
            ..Plan::new(Conduct::Promise, 24, vec![MIB])
        };
        7
    ];
    let rounds =
        [Vec::new(), hostile].map(|others| upload_beside(256 * MIB, others, vec![1000; 1000]));
    assert_eq!(rounds, [5, 8]);
}

/// Returns the rounds of an upload of the largest item, while a peer may have a reservation.
fn upload_behind(conduct: Conduct, size: u64, starts_at: u64) -> u64 {
    // These streams take a quarter of the memory.
    let idle = Plan::new(Conduct::Idle, 340, Vec::new());
    let holder = Plan {
        starts_at,
        head: 1000,
        bytes_per_round: 100,
        ..Plan::new(conduct, 1, vec![size])
    };
    upload_beside(4 * MIB, vec![idle, holder], vec![MIB / 2])
}

#[test]
fn an_unused_reservation_lapses_after_a_second() {
    let rounds = [20, 99].map(|at| upload_behind(Conduct::Promise, MIB / 2, at));
    assert_eq!(rounds, [13, 52]);
}

#[test]
fn a_trickle_for_a_small_item_keeps_a_large_one_waiting_for_only_a_second() {
    assert_eq!(upload_behind(Conduct::Trickle, 60_000, 20), 41);
}

#[test]
fn a_busy_app_does_not_overtake_an_item_that_its_own_bytes_keep_out() {
    let idle = Plan::new(Conduct::Idle, 400, Vec::new());
    let [busy, late] = [(5, 2, 3), (12, 1, 1)].map(|(starts_at, streams, items)| Plan {
        starts_at,
        ..Plan::new(Conduct::Honest, streams, vec![MIB / 2; items])
    });
    let mut crowd = Crowd::new(Rng::new(0), 4 * MIB, vec![idle, busy, late]);
    while crowd.server.complete.is_empty() {
        crowd.step();
    }
    assert_eq!(crowd.server.complete, [[MIB / 2]]);
}

#[test]
fn small_items_pass_peers_that_stay_just_below_eviction() {
    let others = vec![Plan::new(Conduct::Idle, 310, Vec::new()); 4];
    assert_eq!(upload_beside(8 * MIB, others, vec![20_000; 4]), 9);
}
