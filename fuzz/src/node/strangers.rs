//! Hostile peers controlled by the fuzzer's input.

use std::time::Duration;

use bytes::Bytes;
use nacp_link::Answer;
use nacp_proto::{
    AppId, Body, Decoded, Headers, Message, MessageId, Outcome, Payload, RequestKind,
    RequestOptions, Response, Signal, Text, Version,
};
use nacp_test_support::link::{
    CLOSES, DIALLER, End, Hand, Intake, KILLS, World, ack, app, ms, payload,
};
use serde_json::json;

use crate::input::Input;

use super::pair::{GATEWAY, NAMES, is_ours};

const STRANGERS: [&str; 3] = ["x", "y", "z"];

/// The current connection of each hostile peer.
#[derive(Debug, Default)]
pub(super) struct Strangers([Option<Hand>; STRANGERS.len()]);

impl Strangers {
    /// One of them does something, or a node does something to it. How much time passes then.
    pub(super) fn act(&mut self, world: &mut World, input: &mut Input<'_>) -> Duration {
        let choice = input.byte();
        let place = usize::from(choice / 64) % STRANGERS.len();
        let name = STRANGERS[place];
        let mut hand = self.0[place].take().filter(|hand| hand.is_open(world));
        match (choice % 64, &hand) {
            (0..8, _) => use_node(world, name, input),
            // Also beside a connection that it has.
            (8..12, _) | (_, None) => hand = Some(come(world, name, input)),
            (12, Some(hand)) => hand.hang_up(world),
            (13, Some(hand)) => world.swallow(hand.wire),
            (14, Some(hand)) => {
                let intake = [Intake::Open, Intake::Stalled, Intake::Unreported];
                world.set_intake(hand.wire, 1 - hand.end, intake[input.below(3)]);
            }
            (15, Some(hand)) => hand.ack_all(world, input.below(2) == 0),
            (16..24, Some(hand)) => {
                let bytes = altered(world, input);
                say(world, hand, bytes);
            }
            (_, Some(hand)) => {
                let message = message(world, hand, input);
                say(world, hand, message.encode().to_bytes());
            }
        }
        self.0[place] = hand;
        ms([0, 0, 0, 1, 100, 600, 2_500, 11_000][input.below(8)])
    }
}

/// Closes the connections of all hostile peers.
pub(super) fn leave(world: &mut World) {
    for wire in 0..world.wires.len() {
        if world.wires[wire].ends.contains(&End::Hand) {
            world.cut(wire);
        }
    }
}

/// Connects and perhaps registers, or lets the gateway do so.
fn come(world: &mut World, name: &str, input: &mut Input<'_>) -> Hand {
    let choice = input.byte();
    let dial = (choice & 1 == 1)
        .then(|| world.next_dial(GATEWAY))
        .flatten();
    let mut hand = match dial {
        Some(dial) => world.dialled_for(GATEWAY, dial, name),
        None => world.hand(usize::from(choice >> 1) % NAMES.len(), name),
    };
    hand.is_gateway = choice & 8 != 0;
    if choice & 16 != 0 {
        hand.native = None;
    }
    if choice & 32 != 0 && hand.native.is_some() {
        hand.forget();
    }
    hand.ack_all(world, choice & 64 == 0);
    if choice & 128 == 0 {
        world.run();
        if hand.end == DIALLER {
            hand.register(world);
        } else if hand.heard(world).contains(&"register") {
            hand.admit(world);
        }
    }
    hand
}

/// Issues an application command that involves a hostile peer.
fn use_node(world: &mut World, stranger: &str, input: &mut Input<'_>) {
    let choice = input.byte();
    let site = usize::from(choice >> 4) % NAMES.len();
    let now = world.now();
    match choice % 16 {
        0 => drop(world.request(site, stranger, "call")),
        1 => drop(world.ask(site, stranger, "job", RequestKind::Event, None)),
        2 => drop(world.signal(site, stranger, "signal")),
        3 => drop(world.subscribe(site, stranger, "news")),
        4 => drop(world.disconnect(site, stranger)),
        5 => drop(world.emit(site, "events", "event")),
        6..10 => drop(
            world
                .node(GATEWAY)
                .connect(now, Some(app(stranger)), None, None),
        ),
        choice => {
            let running = &world.sites[site].running;
            let asked = running.iter().filter(|(_, (from, _))| !is_ours(from));
            let Some((label, (from, running))) = asked.min_by_key(|(label, _)| *label) else {
                return;
            };
            let (label, from, running) = (label.clone(), from.clone(), running.clone());
            if choice < 13 {
                world.process_for(site, &from, running, "item");
            } else {
                world.sites[site].running.remove(&label);
                let answer = Answer::ok(payload("done"));
                world.node(site).respond(now, &running, answer, None);
            }
        }
    }
}

/// Sends the bytes, unless they claim an honest app's id or would be a transport fault.
fn say(world: &mut World, hand: &Hand, bytes: Bytes) {
    if let Ok(Decoded::Message(message)) = Message::decode(&bytes) {
        let is_barred = match &message.body {
            Body::Register(_) => is_ours(&message.from),
            Body::Request { target, .. } => {
                [Some(KILLS), Some(CLOSES)].contains(&target.as_deref())
            }
            _ => false,
        };
        if is_barred {
            return;
        }
    }
    hand.say_bytes(world, bytes);
}

/// Returns a mutated copy of an earlier message.
fn altered(world: &World, input: &mut Input<'_>) -> Bytes {
    let back = usize::from(input.byte());
    let sent = world.log.iter().rev().nth(back);
    let mut bytes = sent.map_or_else(Vec::new, |sent| sent.bytes.to_vec());
    for _ in 0..input.below(4) {
        let (at, byte) = (usize::from(input.byte()), input.byte());
        if let Some(changed) = bytes.get_mut(at) {
            *changed = byte;
        }
    }
    bytes.into()
}

fn message(world: &mut World, hand: &Hand, input: &mut Input<'_>) -> Message {
    let body = body(world, hand, input);
    let id = any_id(world, hand, input);
    let (from, to) = (any_app(&hand.app, input), any_app(&hand.node, input));
    Message::new(id, from, to, body)
}

/// Mostly the usual one.
fn any_app(usual: &AppId, input: &mut Input<'_>) -> AppId {
    let names = [NAMES, STRANGERS].concat();
    match usize::from(input.byte()) {
        0 => AppId::any(),
        1 => app("nobody"),
        choice => names
            .get(choice - 2)
            .map_or_else(|| usual.clone(), |name| app(name)),
    }
}

/// Returns a new id, or that of an earlier message of this peer or any other.
fn any_id(world: &mut World, hand: &Hand, input: &mut Input<'_>) -> MessageId {
    let choice = usize::from(input.byte());
    let sent = match choice {
        0..64 => None,
        64..192 => {
            let mut own = world.log.iter().rev().filter(|sent| sent.wire == hand.wire);
            own.nth(choice - 64)
        }
        _ => world.log.iter().rev().nth(choice - 192),
    };
    let decoded = sent.and_then(|sent| sent.decoded.as_ref());
    let known = decoded.map(|decoded| decoded.envelope().id.clone());
    known.unwrap_or_else(|| world.fresh_id())
}

fn any_name(input: &mut Input<'_>) -> Text {
    let names = [
        "work",
        "news",
        "events",
        "*",
        "nacp:*:*",
        "NApp.heartbeat",
        "NApp.introduce",
        "NApp.part",
        "NApp.state",
        "NApp.jobs",
        "NApp.steer",
        "",
    ];
    names[input.below(names.len())].into()
}

fn any_payload(world: &mut World, hand: &Hand, input: &mut Input<'_>) -> Payload {
    match input.below(8) {
        0 => Payload::empty(),
        1 => hand.info().to_payload(),
        2 => hand.info().to_introduction(),
        3 => hand
            .native
            .map_or_else(Payload::undefined, |native| native.to_payload()),
        4 => {
            let id = any_id(world, hand, input).to_text();
            Payload::new(&json!({"targetSubId": id, "job": id, "kind": "abort"})).unwrap()
        }
        5 => Payload::new(&json!({"isAccepted": true, "place": input.byte()})).unwrap(),
        6 => Payload::array(&[payload("one"), payload("two")]),
        _ => payload("call"),
    }
}

fn body(world: &mut World, hand: &Hand, input: &mut Input<'_>) -> Body {
    let choice = input.byte();
    // Whatever may be left out or not.
    let flag = |bit: u8| choice & (16 << bit) != 0;
    let number = |input: &mut Input<'_>| u64::from(input.byte());
    match choice % 16 {
        0 => {
            let mut body = hand.register_body();
            if let Body::Register(register) = &mut body
                && flag(0)
            {
                register.version = Version {
                    major: number(input),
                    minor: 0,
                };
            }
            body
        }
        1 => Body::Unregister,
        2 => Body::Subscribe {
            target_sub_name: any_name(input),
        },
        3 => Body::Unsubscribe {
            target_sub_id: any_id(world, hand, input),
        },
        4..7 => Body::Request {
            kind: if flag(0) {
                RequestKind::Event
            } else {
                RequestKind::Ability
            },
            target: Some(any_name(input)),
            payload: any_payload(world, hand, input),
            options: flag(1).then(|| {
                Box::new(RequestOptions {
                    parent_id: flag(2).then(|| any_id(world, hand, input)),
                    key: flag(3).then(|| any_name(input)),
                    limit_ms: Some(number(input)),
                    headers: Headers::default(),
                })
            }),
        },
        7..10 => Body::Response(Response {
            parent_id: any_id(world, hand, input),
            outcome: if flag(0) {
                Outcome::NotOk {
                    why: Some(refusal(input)),
                }
            } else {
                Outcome::Ok
            },
            kind: flag(1).then_some(RequestKind::Event),
            payload: any_payload(world, hand, input),
            seq: flag(2).then(|| number(input)),
            is_joined: flag(3).then_some(true),
        }),
        10 | 11 => Body::Signal {
            parent_id: any_id(world, hand, input),
            signal: match choice >> 6 {
                0 => Signal::Pause,
                1 => Signal::Resume,
                2 => Signal::Abort,
                _ => Signal::Normal(any_payload(world, hand, input)),
            },
        },
        12 | 13 => {
            let payload = any_payload(world, hand, input);
            Body::Notify {
                parent_id: any_id(world, hand, input),
                target_sub_name: any_name(input),
                hit_sub_name: any_name(input),
                joined: flag(0).then(|| payload.items().count() as u64),
                payload,
                seq: flag(1).then(|| number(input)),
            }
        }
        _ => {
            let mut body = ack(any_id(world, hand, input));
            if let Body::Ack { more, .. } = &mut body {
                more.extend((0..choice >> 6).map(|_| any_id(world, hand, input)));
            }
            body
        }
    }
}

/// A reason to which a node has an answer of its own.
fn refusal(input: &mut Input<'_>) -> Text {
    let reasons = [
        "appId-in-use",
        "expect-mismatch",
        "no-route",
        "unknown-subscription",
        "unauthorized",
        "processor-failed",
    ];
    reasons[input.below(reasons.len())].into()
}
