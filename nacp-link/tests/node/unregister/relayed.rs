//! Leaving through a gateway that loses and delays messages (specification, 4.9.5, 4.9.6, 9.2.13 and 9.2.14).

use nacp_proto::{Instance, Message, Native, RequestKind};
use nacp_test_support::link::{UNIX_MS, ack, app, payload};

use super::*;

/// The hand is the node's gateway, and speaks as `z`, which has introduced itself.
fn half_open() -> (World, Hand) {
    let mut world = World::with([quiet("a")]);
    world.node(0).calling().report_evidence();
    let mut z = world.chosen(0, "g", true);
    (z.app, z.is_gateway) = (app("z"), false);
    introduce(&mut world, &z);
    (world, z)
}

fn online(keys: &Value) -> (World, Hand) {
    let (mut world, z) = half_open();
    answer(&mut world, &z, keys);
    (world, z)
}

fn request(target: &str, payload: Payload) -> Body {
    Body::Request {
        kind: RequestKind::Ability,
        target: Some(target.into()),
        payload,
        options: None,
    }
}

/// Returns the keys of 9.2.13 in the node's response.
fn introduce(world: &mut World, z: &Hand) -> Value {
    z.say(
        world,
        request("NApp.introduce", z.native.unwrap().to_payload()),
    );
    world.run();
    keys_of(world, z, "answer introduce")
}

fn keys_of(world: &World, z: &Hand, line: &str) -> Value {
    let payload = z.last(world, line).body.payload().unwrap();
    let ciborium::Value::Map(mut keys) = ciborium::from_reader(payload.as_cbor()).unwrap() else {
        panic!("not a map");
    };
    keys.retain(|(key, _)| matches!(key.as_text(), Some("since" | "until" | "open")));
    let mut keys = json!(ciborium::Value::Map(keys));
    for value in keys.as_object_mut().unwrap().values_mut() {
        if let Some(time) = value.as_f64() {
            *value = json!((time - UNIX_MS) as u64);
        }
    }
    keys
}

/// Answers the node's introduction, with these additional keys.
fn answer(world: &mut World, z: &Hand, keys: &Value) {
    let response = Response::ok(
        z.last_id(world, "introduce"),
        with_keys(&z.info().to_introduction(), keys),
    );
    z.say(world, Body::Response(response));
    world.run();
    assert_eq!(world.state(0, "z"), Some(LinkState::Online));
}

fn with_keys(info: &Payload, keys: &Value) -> Payload {
    let keys = Payload::new(keys).unwrap();
    let mut map = [info.as_cbor(), &keys.as_cbor()[1..]].concat();
    map[0] += keys.as_cbor()[0] - 0xa0;
    Payload::from_cbor(map).unwrap()
}

fn id_at(time: u64) -> MessageId {
    MessageId::sequenced(time, 0)
}

/// Sends requests with each `t` from 1 to 5, and returns those that start.
fn started(world: &mut World, z: &Hand) -> String {
    for time in 1..=5 {
        let body = request("work", payload(&time.to_string()));
        let mut message = Message::new(id_at(time), z.app.clone(), z.node.clone(), body);
        message.time = Some(time as f64);
        z.say_bytes(world, message.encode().to_bytes());
    }
    world.run();
    world.handled(0).concat()
}

/// Sends a request 1 ms later.
fn send(world: &mut World) -> MessageId {
    world.advance(ms(1));
    let token = world.request_idempotent(0, "z", "q");
    world.run();
    world.sites[0].requests[&token].clone()
}

fn unregisters(world: &World, z: &Hand) -> Vec<u128> {
    let said = world.timed(z.wire, 1 - z.end).into_iter();
    said.filter_map(|(at, line)| (line == "unregister").then_some(at))
        .collect()
}

#[test]
fn a_half_open_link_is_left_with_one_empty_list() {
    let (mut world, z) = half_open();
    let ours = Native::from_payload(z.last(&world, "introduce").body.payload().unwrap()).unwrap();
    assert_eq!(started(&mut world, &z), "");
    let token = world.disconnect(0, "z");
    world.advance(secs(20));
    assert_eq!(world.settled_at(0, token), Some(ms(0)));
    assert_eq!(unregisters(&world, &z), [0]);
    assert_eq!(
        farewell(&world, &z),
        json!({"link": hex(ours.link), "started": []})
    );
}

#[test]
fn a_relayed_unregister_is_repeated_every_second_until_its_ack() {
    let (mut world, z) = online(&json!({}));
    world.disconnect(0, "z");
    world.run();
    let first = (z.last_id(&world, "unregister"), farewell(&world, &z));
    world.advance(ms(2500));
    z.ack_line(&mut world, "unregister");
    world.advance(secs(20));
    assert_eq!(unregisters(&world, &z), [0, 1000, 2000]);
    assert_eq!(
        (z.last_id(&world, "unregister"), farewell(&world, &z)),
        first
    );
}

#[test]
fn the_response_to_an_introduction_names_the_requests_in_the_outbox() {
    let (mut world, z) = online(&json!({}));
    world.advance(ms(10));
    assert_eq!(introduce(&mut world, &z), json!({"since": 10}));
    let ids = [(); 3].map(|()| send(&mut world));
    z.ack(&mut world, &ids[1]);
    world.advance_to(ms(20));
    assert_eq!(
        introduce(&mut world, &z),
        json!({"since": 11, "until": 20, "open": [ids[0], ids[2]]})
    );
}

#[test]
fn the_list_of_open_requests_ends_at_256_or_at_the_size_limit() {
    for (max_message_bytes, count) in [(1 << 20, 256), (4096, 79)] {
        let (mut world, mut z) = online(&json!({}));
        let ids = [(); 260].map(|()| send(&mut world));
        z.restart();
        z.native.as_mut().unwrap().max_message_bytes = max_message_bytes;
        assert_eq!(
            introduce(&mut world, &z),
            json!({"since": 1, "until": count + 1, "open": ids[..count]})
        );
    }
}

#[test]
fn only_requests_that_the_app_may_still_send_start() {
    for (keys, expected) in [
        (json!({}), "12345"),
        (json!({"since": 3}), "345"),
        (
            json!({"since": 2, "until": 5, "open": [id_at(2), id_at(4)]}),
            "245",
        ),
        (json!({"since": 1e300}), ""),
        (json!({"since": -1}), "12345"),
        (json!({"since": "3"}), "12345"),
        (json!({"since": 2, "until": 5}), "2345"),
        (json!({"since": 2, "until": 5, "open": [7]}), "2345"),
        (
            json!({"since": 2, "until": 5, "open": vec![id_at(2); 257]}),
            "2345",
        ),
    ] {
        let (mut world, z) = online(&keys);
        assert_eq!(started(&mut world, &z), expected, "{keys}");
    }
}

#[test]
fn the_introduction_after_a_timeout_omits_cancelled_requests_and_stays_small() {
    let (mut world, z) = online(&json!({}));
    assert_eq!(keys_of(&world, &z, "introduce"), json!({}));
    let ids = [(); 40].map(|()| send(&mut world));
    let now = world.now();
    for id in [&ids[0], &ids[2]] {
        world.node(0).abandon(now, &z.app, id);
    }
    world.advance(secs(10));
    let open = [&ids[1..2], &ids[3..30]].concat();
    assert_eq!(
        keys_of(&world, &z, "introduce"),
        json!({"since": 2, "until": 31, "open": open})
    );
}

#[test]
fn only_an_introduction_that_resumes_the_session_excludes_requests() {
    for (resumes, expected) in [(true, "245"), (false, "12345")] {
        let (mut world, mut z) = online(&json!({}));
        let known = z.native;
        if !resumes {
            z.restart();
        }
        let keys = json!({"since": 2, "until": 5, "open": [id_at(2), id_at(4)]});
        let payload = with_keys(&z.native.unwrap().to_payload(), &keys);
        z.say(&mut world, request("NApp.introduce", payload));
        world.run();
        z.native = known;
        if !resumes {
            answer(&mut world, &z, &json!({}));
        }
        assert_eq!(started(&mut world, &z), expected);
    }
}

fn tag_of(instance: Instance) -> u64 {
    (u128::from_be_bytes(instance.0) >> 96) as u64
}

/// Sends a message whose id ends with `tag`, and whose `t` is ahead of every clock.
fn say_tagged(world: &mut World, z: &Hand, sequence: u64, tag: u64, body: Body) {
    let id = MessageId::sequenced(sequence, tag);
    let mut message = Message::new(id, z.app.clone(), z.node.clone(), body);
    message.time = Some(UNIX_MS * 2.0);
    z.say_bytes(world, message.encode().to_bytes());
    world.run();
}

/// Replays a request to a new instance, whose response has its tag or not. Returns the request's id and that tag.
fn replayed(is_tagged: bool) -> (World, Hand, MessageId, u64) {
    let (mut world, mut z) = online(&json!({}));
    let request = send(&mut world);
    z.restart();
    introduce(&mut world, &z);
    let tag = tag_of(z.native.unwrap().instance);
    let response = Response::ok(z.last_id(&world, "introduce"), z.info().to_introduction());
    say_tagged(
        &mut world,
        &z,
        7,
        tag + u64::from(!is_tagged),
        Body::Response(response),
    );
    z.ack_line(&mut world, "answer introduce");
    (world, z, request, tag)
}

/// Whether the instance tags its ids, the difference of a message's tag from its own, and whether the message counts.
const TAGS: [(bool, u64, bool); 3] = [(true, 0, true), (true, 2, false), (false, 2, true)];

#[test]
fn a_late_ack_of_a_predecessor_does_not_settle_a_replay() {
    for (is_tagged, offset, counts) in TAGS {
        let (mut world, z, request, tag) = replayed(is_tagged);
        say_tagged(&mut world, &z, 9, tag + offset, ack(request));
        // Only a replay that still awaits its ACK times out.
        world.advance(secs(10));
        let state = match counts {
            true => LinkState::Online,
            false => LinkState::Offline,
        };
        assert_eq!(world.state(0, "z"), Some(state), "{is_tagged} {offset}");
    }
}

#[test]
fn a_late_refusal_of_a_predecessor_does_not_fail_a_replay() {
    for (is_tagged, offset, counts) in TAGS {
        let (mut world, z, request, tag) = replayed(is_tagged);
        let refusal = Response::not_ok(request, "processor-rejected");
        say_tagged(&mut world, &z, 9, tag + offset, Body::Response(refusal));
        assert_eq!(
            world.node(0).info().calls,
            usize::from(!counts),
            "{is_tagged} {offset}"
        );
    }
}

#[test]
fn acks_and_responses_end_with_the_start_of_the_instance() {
    let (mut world, z) = online(&json!({}));
    let tag = format!("{:08x}", tag_of(world.node(0).instance()));
    world.run();
    for line in ["answer introduce", "ack introduce"] {
        assert_eq!(z.last_id(&world, line).to_string()[28..], tag, "{line}");
    }
}

#[test]
fn a_new_instance_may_have_an_earlier_clock() {
    let (mut world, mut z) = online(&json!({"since": 8, "until": 9, "open": [id_at(8)]}));
    z.restart();
    introduce(&mut world, &z);
    answer(&mut world, &z, &json!({"since": 2}));
    assert_eq!(started(&mut world, &z), "2345");
}

#[test]
fn a_request_that_was_given_back_is_older_than_the_next_link() {
    let (mut world, mut z) = online(&json!({}));
    send(&mut world);
    unregister(&mut world, &z, &json!({"link": link_of(&z), "started": []}));
    z.restart();
    assert_eq!(introduce(&mut world, &z), json!({"since": 2}));
}

#[test]
fn a_late_copy_of_a_refused_request_does_not_start_behind_an_older_open_one() {
    let mut world = World::with([quiet("a"), quiet("z"), quiet("g").is_gateway(true)]);
    world.node(0).calling().report_evidence();
    let wire = world.link(0, 2);
    let mut old = world.native(2, "z");
    old.node = app("a");
    world.request_idempotent(0, "z", "open");
    world.run();
    answer(&mut world, &old, &json!({}));
    let moved = send(&mut world);
    let copy = world
        .log
        .iter()
        .find(|it| it.message().id == moved)
        .unwrap()
        .bytes
        .clone();
    refuse(
        &mut world,
        &old,
        moved,
        "processor-rejected",
        &json!({"isUnavailable": true}),
    );
    assert_eq!(unstarted(&world).len(), 1);
    old.hang_up(&mut world);
    world.advance(ms(10));
    world.link(1, 2);
    world.advance(secs(30));
    Hand { wire, ..old }.say_bytes(&mut world, copy);
    world.run();
    assert_eq!(world.handled(1), ["open"]);
}

#[test]
fn a_successor_is_not_told_of_a_request_that_will_fail_with_the_session() {
    let (mut world, mut z) = online(&json!({}));
    let (once, repeatable) = (send(&mut world), send(&mut world));
    world.node(0).calling().set_at_most_once(&app("z"), &once);
    assert_eq!(introduce(&mut world, &z)["open"], json!([once, repeatable]));
    world.advance(ms(1));
    z.restart();
    assert_eq!(
        introduce(&mut world, &z),
        json!({"since": 2, "until": 3, "open": [repeatable]})
    );
}

#[test]
fn a_late_response_of_the_predecessor_does_not_end_the_session_of_its_successor() {
    let (mut world, mut z) = half_open();
    let late = Response::ok(z.last_id(&world, "introduce"), z.info().to_introduction());
    world.advance(secs(1));
    z.restart();
    answer(&mut world, &z, &json!({}));
    let token = world.request(0, "z", "q1");
    world.run();
    let request = world.sites[0].requests[&token].clone();
    z.ack(&mut world, &request);
    z.say(&mut world, Body::Response(late));
    z.say(
        &mut world,
        Body::Response(Response::ok(request, payload("q1"))),
    );
    world.run();
    assert_eq!(world.outcome(0, token), "ok q1");
}
