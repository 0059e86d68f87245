//! Simulation of HTTP requests at a server that isolates its users, stores its jobs, crashes and drains (specification, section 21).
//!
//! Each step lets one thing happen: a client or the [`server`]'s disk makes progress, a handler acts, or time passes. All users share a
//! few keys, and the requests of each share a [`link`]. The [`oracle`] checks each start of a handler, and each response.

mod link;
mod oracle;
mod server;

use std::time::Duration;

use nacp_jobs::http::{Content, Head, Verb};
use nacp_proto::Text;
use nacp_test_support::seeds::Sweep;

use crate::FULL_SEEDS;
use crate::rng::Rng;
use oracle::Counts;
use server::Server;

const STEPS: usize = 300;
const CALL: &str = "ask";
const JOB: &str = "work";
const DOWNLOAD: &str = "list";

/// What a client sends.
#[derive(Debug, Clone)]
struct Wish {
    user: u64,
    head: Head,
    key: Option<Text>,
    argument: u64,
}

impl Wish {
    fn new(rng: &mut Rng) -> Self {
        let key = Some(Text::new(rng.range(0..=3).to_string()));
        let (name, verb, key) = match rng.index(11) {
            0 => (CALL, Verb::Post, None),
            1 => (JOB, Verb::Post, None),
            2 => (DOWNLOAD, Verb::Post, None),
            3..8 => (JOB, Verb::Post, key),
            8 | 9 => (JOB, Verb::Get, key),
            _ => (JOB, Verb::Delete, key),
        };
        let mut wish = Self::of(rng.range(0..=1), name, verb, key);
        wish.argument = rng.one_in(6).into();
        wish.head.is_async = wish.head.key.is_some() && rng.one_in(2);
        wish.head.wait = rng.one_in(5).then_some(Duration::from_secs(1));
        wish.head.accepts_events = rng.one_in(6);
        wish
    }

    fn of(user: u64, name: &str, verb: Verb, key: Option<Text>) -> Self {
        let mut head = Head {
            name: Text::new(name),
            verb,
            content: Content::Json,
            ..Head::default()
        };
        match &key {
            Some(key) if verb != Verb::Post => head.query = format!("key={key}"),
            key => head.key.clone_from(key),
        }
        Self {
            user,
            head,
            key,
            argument: 0,
        }
    }

    /// Returns the keyed job that it concerns.
    fn job(&self) -> Option<(u64, Text)> {
        Some((self.user, self.key.clone()?))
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
            12..38 => server.advance_client(choice),
            38..59 => server.advance_link(choice),
            59 => server.close_link(choice),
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
    let (mut sweep, mut counts) = (Sweep::new(FULL_SEEDS, &[2986]), Counts::default());
    for seed in sweep.seeds() {
        sweep.run(seed, || run(seed, &mut counts));
    }
    println!("{counts:?}");
    sweep.assert_passed();
    if sweep.is_full() {
        counts.check();
    }
}
