//! Callers that leave and return while their handlers run, and handlers that respond early (specification, 6.1.10).

use nacp_link::{Answer, Config, HandlerCharge, RunningId};
use nacp_proto::{Headers, Payload};
use nacp_test_support::link::users::{SERVER, Users, user_of};
use nacp_test_support::link::{Dice, quiet, secs};
use nacp_test_support::seeds::Sweep;

const FULL_SEEDS: u64 = 400;
const MAX_REQUESTS: usize = 4;
const TABS: [&str; 3] = ["ann/1", "ann/2", "bob/1"];

struct Handler {
    tab: &'static str,
    request: RunningId,
    /// Set once its request has ended.
    charge: Option<HandlerCharge>,
}

struct Server {
    users: Users,
    handlers: Vec<Handler>,
}

impl Server {
    fn new(config: Config) -> Self {
        let mut users = Users::new(config, &TABS);
        for tab in TABS {
            users.connect(users.site_of(tab), false);
        }
        let handlers = Vec::new();
        Self { users, handlers }
    }

    /// Returns whether the call has started a handler.
    fn call(&mut self, tab: &'static str) -> bool {
        let site = self.users.site_of(tab);
        self.users.world.call(site, Users::request("work", 10));
        self.users.run();
        let handler = self.users.take_request().map(|it| Handler {
            tab,
            request: it.running,
            charge: None,
        });
        handler.map(|it| self.handlers.push(it)).is_some()
    }

    fn respond(&mut self, request: &RunningId) {
        let (now, answer) = (self.users.world.now(), Answer::ok(Payload::empty()));
        self.users
            .world
            .node(SERVER)
            .respond(now, request, answer, None);
        self.users.world.advance(secs(1));
    }

    fn charge(&mut self, index: usize) {
        let (node, handler) = (self.users.world.node(SERVER), &mut self.handlers[index]);
        if handler.charge.is_none() {
            handler.charge = Some(
                node.charge_handler(&handler.request, &Headers::default())
                    .unwrap(),
            );
        }
    }

    fn reconnect(&mut self, tab: &str) {
        for index in 0..self.handlers.len() {
            if self.handlers[index].tab == tab {
                self.charge(index);
            }
        }
        let site = self.users.site_of(tab);
        self.users.world.disconnect(site, "s");
        self.users.run();
        self.users.connect(site, false);
    }

    fn counted_against(&self, tab: &str) -> usize {
        let counts = |it: &&Handler| match it.charge {
            Some(_) => user_of(it.tab) == user_of(tab),
            None => it.tab == tab,
        };
        self.handlers.iter().filter(counts).count()
    }
}

/// Returns how many calls were refused.
fn run(seed: u64) -> usize {
    let (mut dice, mut refused) = (Dice::new(seed), 0);
    let mut server = Server::new(quiet("s").max_requests(MAX_REQUESTS));
    for _ in 0..60 {
        let (tab, index) = (dice.pick(&TABS), dice.roll(server.handlers.len().max(1)));
        match dice.roll(7) {
            0 => server.reconnect(tab),
            1 if index < server.handlers.len() => {
                server.charge(index);
                server.respond(&server.handlers[index].request.clone());
            }
            2 if index < server.handlers.len() => {
                let handler = server.handlers.swap_remove(index);
                server.respond(&handler.request);
            }
            _ => {
                let has_room = server.counted_against(tab) < MAX_REQUESTS;
                assert_eq!(server.call(tab), has_room, "a handler counts until it ends");
                refused += usize::from(!has_room);
            }
        }
    }
    refused
}

#[test]
fn every_seed_counts_each_handler_until_it_ends() {
    let (mut sweep, mut refused) = (Sweep::new(FULL_SEEDS, &[]), 0);
    for seed in sweep.seeds() {
        sweep.run(seed, || refused += run(seed));
    }
    sweep.assert_passed();
    assert!(refused > 0);
}

#[test]
fn lingering_handlers_count_for_the_memory_of_their_own_user() {
    let mut server = Server::new(quiet("s").memory_max(4 << 20));
    assert!(server.call("ann/1"));
    let (node, request) = (server.users.world.node(SERVER), &server.handlers[0].request);
    let before = node.info().memory;
    let charges =
        Vec::from_iter((0..4096).map(|_| node.charge_handler(request, &Headers::default())));
    assert_eq!(node.info().memory - before, 2 << 20);
    assert_eq!(TABS.map(|tab| server.call(tab)), [false, false, true]);
    drop(charges);
    assert_eq!(TABS.map(|tab| server.call(tab)), [true; 3]);
}
