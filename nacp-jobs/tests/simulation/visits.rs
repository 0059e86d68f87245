//! Simulation of HTTP requests at a server that isolates its users, stores its jobs, crashes and drains (specification, section 21).
//!
//! Each step lets one thing happen: a client or the [`server`]'s disk makes progress, a handler acts, or time passes. All users share a
//! few keys. The [`oracle`] checks each start of a handler, and each response.

mod oracle;
mod server;

use nacp_jobs::http::Verb;
use nacp_proto::Text;
use nacp_test_support::seeds::Sweep;

use crate::FULL_SEEDS;
use crate::rng::Rng;
use oracle::Counts;
use server::Server;

const STEPS: usize = 300;
const CALL: &str = "ask";
const JOB: &str = "work";

/// What a client sends.
#[derive(Debug, Clone)]
struct Wish {
    user: u64,
    name: &'static str,
    verb: Verb,
    argument: u64,
}

impl Wish {
    fn new(rng: &mut Rng) -> Self {
        let post = |key, is_async| Verb::Post { key, is_async };
        let key = Some(Text::new(rng.range(0..=3).to_string()));
        let (name, verb) = match rng.index(10) {
            0 => (CALL, post(None, false)),
            1 => (JOB, post(None, false)),
            2..7 => (JOB, post(key, rng.one_in(2))),
            7 | 8 => (JOB, Verb::Get(key)),
            _ => (JOB, Verb::Delete(key)),
        };
        Self {
            user: rng.range(0..=1),
            name,
            verb,
            argument: rng.one_in(6).into(),
        }
    }

    /// Returns the keyed job that it concerns.
    fn job(&self) -> Option<(u64, Text)> {
        match &self.verb {
            Verb::Post { key, .. } | Verb::Get(key) | Verb::Delete(key) => {
                Some((self.user, key.clone()?))
            }
            Verb::Other => None,
        }
    }
}

fn run(seed: u64, counts: &mut Counts) {
    let mut rng = Rng::new(seed);
    let mut server = Server::new(Rng::new(!seed));
    let has_restarts = !seed.is_multiple_of(4);
    for _ in 0..STEPS {
        let choice = rng.range(0..=1000) as usize;
        match rng.index(100) {
            0..12 => server.arrive(Wish::new(&mut rng)),
            12..60 => server.advance_client(choice),
            60..63 => server.leave(choice),
            63..77 => server.complete_write(),
            77..92 => server.advance_handler(choice),
            92 if has_restarts => server.restart(),
            93 if has_restarts => server.drain(),
            _ => server.wait(rng.pick(&[1, 20, 500])),
        }
        server.apply_effects();
    }
    server.finish(counts);
}

#[test]
fn every_seed_gives_each_key_one_outcome_and_each_status_its_meaning() {
    let (mut sweep, mut counts) = (Sweep::new(FULL_SEEDS, &[1393, 39046]), Counts::default());
    for seed in sweep.seeds() {
        sweep.run(seed, || run(seed, &mut counts));
    }
    println!("{counts:?}");
    sweep.assert_passed();
    if sweep.is_full() {
        counts.check();
    }
}
