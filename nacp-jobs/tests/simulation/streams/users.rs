//! Simulation of clients whose users change, at servers that isolate them (specification, section 20).
//!
//! Each [`process`] is a client, a server or the gateway. A handler returns its user, and all users share a few keys. The [`oracle`]
//! checks as whom each request runs, whose result it gets, and why it fails.

mod oracle;
mod process;

use std::ops::Range;

use nacp_test_support::seeds::{Sweep, replayed_seed};

use super::fleet::{Agenda, Fleet};
use super::scenario::{GATEWAY, Setup};
use super::world::Env;
use crate::FULL_SEEDS;
use crate::rng::Rng;
use oracle::{Counts, Oracle};
use process::Process;

const CLIENTS: Range<usize> = 0..2;
const SERVERS: Range<usize> = GATEWAY + 1..GATEWAY + 3;
const GRACE: u64 = 3000;
const STEPS: usize = 40;

/// Everything outside the processes.
struct Scene {
    env: Env,
    agenda: Agenda<Action>,
    oracle: Oracle,
}

#[derive(Debug, Clone, Copy)]
enum Action {
    LogIn(u64),
    /// To a server, or to any.
    Send(Kind, Option<usize>),
    Cut(u64),
    Crash(u64),
    /// The oldest running handler returns.
    Return,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Call,
    Job,
    Keyed(u64),
    Subscription,
}

fn plan(rng: &mut Rng) -> (usize, Action) {
    let (client, server) = (
        rng.index(CLIENTS.len()),
        SERVERS.start + rng.index(SERVERS.len()),
    );
    let outage = rng.pick(&[0, 200, 2 * GRACE]);
    let keyed = Kind::Keyed(rng.range(0..=2));
    match rng.index(12) {
        0..3 => (client, Action::LogIn(rng.range(0..=4))),
        3 | 4 => (rng.pick(&[client, client, server]), Action::Cut(outage)),
        5 => (server, Action::Crash(outage)),
        6 => (client, Action::Send(rng.pick(&[Kind::Job, keyed]), None)),
        _ => {
            let kind = rng.pick(&[Kind::Call, Kind::Job, keyed, Kind::Subscription]);
            (client, Action::Send(kind, Some(server)))
        }
    }
}

fn run(seed: u64, counts: &mut Counts) {
    let mut rng = Rng::new(seed);
    let mut setup = Setup::new(&mut rng);
    (setup.latency, setup.bandwidth) = (rng.pick(&[2, 30]), u64::MAX);
    setup.has_gateway = seed % 4 >= 2;
    setup.mishaps = rng.pick(&[None, Some(20)]).filter(|_| setup.has_gateway);
    let mut scene = Scene {
        env: Env::new(setup, rng, replayed_seed().is_some()),
        agenda: Agenda::new(),
        oracle: Oracle::new(seed.is_multiple_of(2)),
    };
    for host in CLIENTS.chain(SERVERS).chain([GATEWAY]) {
        scene.agenda.boot(&mut scene.env, 0, host);
    }
    let mut at = 0;
    for _ in 0..STEPS {
        at += scene.env.rng.pick(&[0, 0, 5, 50, 500, 2000]);
        let (host, action) = plan(&mut scene.env.rng);
        scene.agenda.schedule(at, host, action);
    }
    Fleet::<Process>::new().run_until(&mut scene, at + 90_000);
    scene.oracle.finish(counts);
}

#[test]
fn every_seed_keeps_each_request_with_its_user() {
    let (mut sweep, mut counts) = (Sweep::new(FULL_SEEDS, &[1194, 1899]), Counts::default());
    for seed in sweep.seeds() {
        sweep.run(seed, || run(seed, &mut counts));
    }
    println!("{counts:?}");
    sweep.assert_passed();
    if sweep.is_full() {
        counts.check();
    }
}
