//! A hostile peer that is admitted under its own id and tries to harm the others.

use std::collections::HashSet;
use std::time::Duration;

use nacp_proto::{Body, Message, MessageId, RequestKind, Response, Signal};
use nacp_test_support::link::{Dice, Hand, World, app, id, ms, payload};
use serde_json::json;

use super::plan::{Host, name};

const NAME: &str = "mallory";

#[derive(Debug)]
pub(crate) struct Neighbour {
    dice: Dice,
    visits: Host,
    hand: Option<Hand>,
}

impl Neighbour {
    pub(crate) const fn new(seed: u64, visits: Host) -> Self {
        Self {
            dice: Dice::new(seed ^ 0xbad),
            visits,
            hand: None,
        }
    }

    /// Does some harm. How long it rests then.
    pub(crate) fn act(&mut self, world: &mut World, hosts: usize) -> Duration {
        let rest = ms(self.dice.pick(&[100, 2_000, 15_000]));
        if world.sites[self.visits].is_dead {
            return rest;
        }
        let open = self.hand.take().filter(|hand| hand.is_open(world));
        let hand = open.unwrap_or_else(|| self.come(world, hosts));
        let to = app(name(self.dice.roll(hosts)));
        let honest = app(name(self.dice.roll(hosts)));
        let say = |world: &mut World, from, body| {
            let fresh = world.fresh_id();
            hand.say_as(world, fresh, from, &to, body);
        };
        match self.dice.roll(9) {
            0 => (0..120).for_each(|_| say(world, &hand.app, request())),
            1 => (0..25).for_each(|_| say(world, &hand.app, subscribe())),
            2 => (0..10).for_each(|_| say(world, &hand.app, hand.register_body())),
            // In another's name.
            3 => [request(), subscribe(), Body::Unregister]
                .into_iter()
                .for_each(|body| say(world, &honest, body)),
            // Answers and acknowledgements of what it was never sent.
            4 => (0..10).for_each(|number| {
                let guess = MessageId::sequenced(number, 0);
                let answer = Response::ok(guess.clone(), payload("forged"));
                say(world, &hand.app, Body::Response(answer));
                let (parent_id, more) = (guess, Vec::new());
                say(world, &hand.app, Body::Ack { parent_id, more });
            }),
            5 => {
                let kind = self.dice.pick(&["request", "signal", "notify", "novelty"]);
                hand.say_json(world, json!({"type": kind, "to": to.as_str(), "meta": 7}));
            }
            6 => say(world, &hand.app, signal()),
            7 => hand.say_bytes(world, vec![0xff; 40].into()),
            _ => hand.hang_up(world),
        }
        self.hand = Some(hand);
        rest
    }

    /// Connects: as itself, as a gateway, or in an honest name.
    fn come(&mut self, world: &mut World, hosts: usize) -> Hand {
        let mut hand = world.hand(self.visits, NAME);
        hand.is_gateway = self.dice.one_in(3);
        if self.dice.one_in(2) {
            hand.native = None;
        }
        if self.dice.one_in(4) {
            hand.app = app(name(self.dice.roll(hosts)));
            hand.auth = Some(payload("a guess"));
        }
        hand.register(world);
        hand
    }

    pub(crate) fn leave(&mut self, world: &mut World) {
        if let Some(hand) = self.hand.take().filter(|hand| hand.is_open(world)) {
            hand.hang_up(world);
        }
    }
}

/// The neighbour's messages that a gateway has relayed, and that a working connection has not taken yet.
#[derive(Debug, Default)]
pub(crate) struct Floods {
    /// Counts them, and the other messages ahead of them.
    pub(crate) queued: usize,
    pub(crate) has_repeat: bool,
}

impl Floods {
    pub(crate) fn of(world: &World, dead: &HashSet<(usize, usize)>) -> Self {
        let (mut floods, mut ids) = (Self::default(), HashSet::new());
        let ways = (0..world.wires.len()).flat_map(|wire| [(wire, 0), (wire, 1)]);
        for (wire, end) in ways.filter(|way| !dead.contains(way)) {
            let wire = &world.wires[wire];
            if wire.gone[end] {
                continue;
            }
            let mut last = 0;
            for (place, bytes) in (1..).zip(wire.ways[end].outbox.iter().flatten()) {
                if let Ok(decoded) = Message::decode(bytes)
                    && decoded.envelope().from.as_str() == NAME
                {
                    floods.has_repeat |= !ids.insert(decoded.envelope().id.clone());
                    last = place;
                }
            }
            floods.queued += last;
        }
        floods
    }
}

fn request() -> Body {
    Body::Request {
        kind: RequestKind::Event,
        target: Some("work".into()),
        payload: payload("flood"),
        options: None,
    }
}

fn subscribe() -> Body {
    Body::Subscribe {
        target_sub_name: "x".into(),
    }
}

fn signal() -> Body {
    Body::Signal {
        parent_id: id("some-run"),
        signal: Signal::Normal(payload("flood")),
    }
}
