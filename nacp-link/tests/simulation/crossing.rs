//! Two apps introduce themselves through two gateways whose delays differ by seconds (specification, 9.2).
//!
//! Each of the four ways keeps its order and loses nothing. The seed decides when a way delivers, and when a policy admits.

use std::collections::VecDeque;
use std::fmt::Arguments;

use bytes::Bytes;
use nacp_link::{Admittance, AuthorizeId, Event, Verdict};
use nacp_proto::{AppId, Body, Payload, Response};
use nacp_test_support::link::{Dice, Hand, World, app, ms, quiet, secs};
use nacp_test_support::seeds::{Sweep, replayed_seed};

const APPS: [&str; 2] = ["a", "b"];
const FULL_SEEDS: u64 = 2000;

/// An app's connection to a gateway, and what the gateway has yet to relay from it.
struct Way {
    hand: Hand,
    mark: usize,
    queue: VecDeque<(String, Bytes)>,
}

struct Run {
    world: World,
    /// From `a` and from `b` through one gateway, and then through the other.
    ways: [Way; 4],
    questions: VecDeque<(usize, AuthorizeId)>,
    sent: [Vec<String>; 2],
    is_traced: bool,
}

impl Run {
    /// Each app has no policy, a plain one, or one with terms.
    fn new(dice: &mut Dice) -> Self {
        let policies = [dice.roll(3), dice.roll(3)];
        let mut world = World::with([0, 1].map(|site| match policies[site] {
            0 => quiet(APPS[site]),
            _ => quiet(APPS[site]).admittance(Admittance::Ask),
        }));
        let ways = [(0, "g"), (1, "g"), (0, "h"), (1, "h")].map(|(site, gateway)| {
            let hand = world.chosen(site, gateway, true);
            hand.ack_all(&mut world, false);
            let (mark, queue) = (world.mark(), VecDeque::new());
            Way { hand, mark, queue }
        });
        Self {
            world,
            ways,
            questions: VecDeque::new(),
            sent: Default::default(),
            is_traced: replayed_seed().is_some(),
        }
    }

    /// Queues what the apps have sent and asked. The gateways answer their own heartbeats at once.
    fn collect(&mut self) {
        self.world.run();
        for Way { hand, mark, queue } in &mut self.ways {
            let said = self.world.crossings_since(*mark, hand.wire, 1 - hand.end);
            let said = Vec::from_iter(
                said.map(|it| (it.message().clone(), (it.line.clone(), it.bytes.clone()))),
            );
            *mark = self.world.mark();
            for (message, relayed) in said {
                if message.to != hand.app {
                    queue.push_back(relayed);
                } else if matches!(message.body, Body::Request { .. }) {
                    let response = Response::ok(message.id, Payload::default());
                    hand.say(&mut self.world, Body::Response(response));
                }
            }
        }
        for site in 0..2 {
            for (_, event) in self.world.sites[site].events.drain(..) {
                if let Event::Authorize(asked) = event {
                    self.questions.push_back((site, asked.id));
                }
            }
        }
    }

    fn deliver(&mut self, way: usize, most: usize) {
        for _ in 0..most.min(self.ways[way].queue.len()) {
            let (line, bytes) = self.ways[way].queue.pop_front().unwrap();
            self.ways[way ^ 1].hand.say_bytes(&mut self.world, bytes);
            self.collect();
            self.trace(format_args!(
                "{} by {}: {line}",
                APPS[way % 2],
                self.ways[way].hand.app
            ));
        }
    }

    fn admit(&mut self) {
        if let Some((site, id)) = self.questions.pop_front() {
            let now = self.world.now();
            let node = self.world.node(site);
            node.handle_authorized(now, id, Verdict::Admit);
            self.collect();
            self.trace(format_args!("{} admits", APPS[site]));
        }
    }

    fn send(&mut self, from: usize) {
        let label = format!("m{}", self.sent[from].len());
        self.world.signal(from, APPS[1 - from], &label);
        self.sent[from].push(label);
        self.collect();
    }

    /// Lets so many tenths of a second pass without any delay on the ways.
    fn flow(&mut self, tenths: u32) {
        for _ in 0..tenths {
            let mut rounds = 0;
            while !self.questions.is_empty() || self.ways.iter().any(|way| !way.queue.is_empty()) {
                rounds += 1;
                assert!(rounds < 100, "introductions never end");
                self.admit();
                (0..4).for_each(|way| self.deliver(way, usize::MAX));
            }
            self.world.advance(ms(100));
            self.collect();
        }
    }

    fn step(&mut self, dice: &mut Dice) {
        match dice.roll(11) {
            0..=2 => self.deliver(dice.roll(4), usize::MAX),
            3 | 4 => self.deliver(dice.roll(4), 1),
            5 | 6 => self.send(dice.roll(2)),
            7 | 8 => self.admit(),
            _ => self.wait(1),
        }
    }

    fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.world.advance(secs(1));
            self.collect();
        }
    }

    /// The gateway through which each app sees the other online.
    fn routes(&self) -> [Option<AppId>; 2] {
        [0, 1].map(|site| {
            self.world.sites[site]
                .node
                .link(&app(APPS[1 - site]))?
                .gateway
        })
    }

    fn trace(&self, text: Arguments<'_>) {
        if self.is_traced {
            println!("{:?} {text} {:?}", self.world.at(), self.routes());
        }
    }

    fn check(&self) {
        for from in 0..2 {
            let handled = self.world.handled(1 - from);
            assert!(
                handled == self.sent[from],
                "not handled once and in order: {handled:?}"
            );
        }
    }
}

#[test]
fn every_seed_keeps_the_order_across_gateways() {
    let mut sweep = Sweep::new(FULL_SEEDS, &[]);
    for seed in sweep.seeds() {
        sweep.run(seed, || {
            let dice = &mut Dice::new(seed);
            let mut run = Run::new(dice);
            run.send(dice.roll(2));
            if !dice.one_in(4) {
                // An established link times out on one side or both.
                run.flow(1);
                run.send(dice.roll(2));
                run.send(dice.roll(2));
                run.wait(10);
            }
            (0..40).for_each(|_| run.step(dice));
            run.flow(1);
            if let [Some(a), Some(b)] = run.routes() {
                assert!(a == b, "the routes differ: {a}, {b}");
            }
            (0..2).for_each(|from| run.send(from));
            run.flow(300);
            run.check();
        });
    }
    sweep.assert_passed();
}
