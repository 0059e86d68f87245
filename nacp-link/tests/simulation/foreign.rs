//! Calls to a foreign app that behaves as NASDK does: it blocks, never replays what it has sent through a gateway, and knows none of our
//! limits (specification, 3.2.4, 4.3.5 and 9.1.6).

use std::collections::HashSet;
use std::time::Duration;

use nacp_link::{Config, LinkState};
use nacp_proto::{Body, Decl, Message, MessageId, Payload, Response};
use nacp_test_support::link::{
    ACCEPTOR, Dice, Hand, Intake, World, ack, app, ms, payload, secs, text_of,
};
use nacp_test_support::seeds::Sweep;

const FULL_SEEDS: u64 = 200;

const CALLER: usize = 0;
const GATEWAY: usize = 1;

/// The text that stands for a payload that nests too deep.
const DEEP: &str = "<deep>";

/// The foreign app. A request's label is its number, the milliseconds for which its handler blocks, and the size of its answer.
struct Foreign {
    hand: Hand,
    /// How many messages it has taken from its connection.
    taken: usize,
    seen: HashSet<MessageId>,
    runs: Vec<String>,
    /// What it sends, and when, once the handler that blocks it has returned.
    blocked: Option<(Duration, Message, Payload)>,
}

impl Foreign {
    fn work(&mut self, world: &mut World) {
        loop {
            if let Some((_, request, result)) = self.blocked.take_if(|it| it.0 <= world.at()) {
                self.send(world, &request, ack(request.id.clone()));
                let response = Response::ok(request.id.clone(), result);
                self.send(world, &request, Body::Response(response));
            }
            let next = world
                .crossings_since(0, self.hand.wire, ACCEPTOR)
                .nth(self.taken);
            let next = next.map(|it| it.message().clone());
            let Some(message) = next.filter(|_| self.blocked.is_none()) else {
                return;
            };
            self.taken += 1;
            self.handle(world, message);
        }
    }

    fn handle(&mut self, world: &mut World, message: Message) {
        let (time, result) = match &message.body {
            Body::Ack { .. } | Body::Notify { .. } => return,
            body if matches!(body, Body::Response(_)) || !self.seen.insert(message.id.clone()) => {
                return self.send(world, &message, ack(message.id.clone()));
            }
            Body::Request {
                target,
                payload: argument,
                ..
            } => match target.as_deref() {
                Some("NApp.introduce") => (0, Decl::default().to_payload()),
                Some("NApp.heartbeat") => (0, Payload::new(&true).unwrap()),
                _ => {
                    let label = text_of(argument);
                    let words = Vec::from_iter(label.split(' '));
                    let plan = (words[1].parse().unwrap(), payload(&answer_to(words[2])));
                    self.runs.push(label);
                    plan
                }
            },
            _ => (0, Payload::empty()),
        };
        self.blocked = Some((world.at() + ms(time), message, result));
    }

    fn send(&self, world: &mut World, cause: &Message, body: Body) {
        let message = Message::new(world.fresh_id(), app("b"), cause.from.clone(), body);
        let mut bytes = message.encode().to_bytes().to_vec();
        let marker = payload(DEEP);
        if let Some(at) = bytes
            .windows(marker.len())
            .position(|it| it == marker.as_cbor())
        {
            bytes.splice(at..at, [0x81; 200]);
        }
        self.hand.say_bytes(world, bytes.into());
    }
}

fn answer_to(size: &str) -> String {
    size.parse()
        .map_or_else(|_| DEEP.to_owned(), |size| "x".repeat(size))
}

fn pass(world: &mut World, foreign: &mut Foreign, time: Duration) {
    let end = world.at() + time;
    while world.at() < end {
        foreign.work(world);
        world.advance(ms(250));
    }
}

/// Returns whether the caller's link went offline.
fn run(seed: u64) -> bool {
    let mut dice = Dice::new(seed);
    let gateway = Config::new(app("g"))
        .is_gateway(true)
        .relay_max_bytes(20_000);
    let mut world = World::with([Config::new(app("a")), gateway]);
    let mut wire = dice.one_in(2).then(|| world.link(CALLER, GATEWAY));
    let mut foreign = Foreign {
        hand: world.foreign(wire.map_or(CALLER, |_| GATEWAY), "b"),
        taken: 0,
        seen: HashSet::new(),
        runs: Vec::new(),
        blocked: None,
    };
    let mut calls = Vec::new();
    for round in 0..6 {
        // What the gateway holds during an outage must fit its share, and the handlers must return within the grace period.
        let has_outage = wire.is_some() && dice.one_in(3);
        let sizes: &[_] = match has_outage {
            true => &["1", "2000", "deep"],
            false => &["1", "15000", "15000", "deep"],
        };
        for number in 0..=dice.roll(4) {
            let (time, size) = (
                dice.pick(&[0, 0, 500, 3_000, 12_000, 25_000]),
                dice.pick(sizes),
            );
            let label = format!("{round}.{number} {time} {size}");
            calls.push((world.request(CALLER, "b", &label), label, size));
        }
        pass(
            &mut world,
            &mut foreign,
            ms(dice.pick(&[250, 1_000, 5_000])),
        );
        if let Some(wire) = &mut wire {
            let time = ms(dice.pick(&[500, 2_000, 6_000]));
            if has_outage {
                world.cut(*wire);
                pass(&mut world, &mut foreign, time);
            } else {
                world.set_intake(*wire, ACCEPTOR, Intake::Stalled);
                pass(&mut world, &mut foreign, time);
                world.set_intake(*wire, ACCEPTOR, Intake::Open);
            }
            // A stall during the first introduction also costs the connection, and this caller does not redial by itself.
            if world.state(CALLER, "g") != Some(LinkState::Online) {
                assert!(
                    has_outage || (round, time) == (0, secs(6)),
                    "a stall of {time:?} in round {round} costs the connection"
                );
                *wire = world.link(CALLER, GATEWAY);
            }
        }
        pass(&mut world, &mut foreign, secs(130));
    }

    for (token, label, size) in &calls {
        let expected = match *size {
            "deep" => "not ok: processor-rejected".to_owned(),
            size => format!("ok {}", answer_to(size)),
        };
        let outcome = world.outcome(CALLER, *token);
        assert!(outcome == expected, "{label} ends as {outcome:.40}");
    }
    let mut labels = Vec::from_iter(calls.into_iter().map(|(_, label, _)| label));
    labels.sort_unstable();
    foreign.runs.sort_unstable();
    assert_eq!(foreign.runs, labels, "each call runs once");
    assert!(foreign.hand.is_open(&world), "the connection lasts");
    (world.changes(CALLER, "b").iter()).any(|(_, state)| *state == "offline")
}

#[test]
fn every_seed_gets_each_answer_of_a_foreign_app() {
    let mut sweep = Sweep::new(FULL_SEEDS, &[]);
    let mut has_timed_out = false;
    for seed in sweep.seeds() {
        sweep.run(seed, || has_timed_out |= run(seed));
    }
    sweep.assert_passed();
    assert!(has_timed_out || !sweep.is_full());
}
