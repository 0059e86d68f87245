//! A link that began with an admission needs another to continue through a gateway (specification, 10.2).

use nacp_link::{Admittance, Event, LinkState, Terms, Verdict};
use nacp_proto::{Body, Decl, Payload, RequestKind, Response, Signal};
use nacp_test_support::link::{Hand, World, app, id, ms, payload, quiet, secs};

const SERVER: usize = 0;
const CLIENT: usize = 1;
const GATEWAY: usize = 2;

fn start() -> World {
    let server = quiet("s").admittance(Admittance::Ask);
    let mut world = World::with([server, quiet("c"), quiet("g").is_gateway(true)]);
    set_verdict(&mut world, Verdict::Admit);
    world
}

fn set_verdict(world: &mut World, verdict: Verdict) {
    world.sites[SERVER].verdict = Some(verdict);
}

/// Sends a message of `c` with a foreign id.
fn relay(world: &mut World, gateway: &Hand, body: Body) {
    let id = id(&format!("foreign-{}", world.fresh_id()));
    gateway.say_as(world, id, &app("c"), &app("s"), body);
    world.run();
}

fn answer_introduction(world: &mut World, gateway: &Hand, answer: Payload) {
    let response = Response::ok(gateway.last_id(world, "introduce"), answer);
    relay(world, gateway, Body::Response(response));
}

fn introduce(world: &mut World, gateway: &Hand, client: &Hand) {
    let session = client.info().native.unwrap().to_payload();
    relay(world, gateway, call("NApp.introduce", session));
}

fn call(target: &str, payload: Payload) -> Body {
    Body::Request {
        kind: RequestKind::Ability,
        target: Some(target.into()),
        payload,
        options: None,
    }
}

fn signal(label: &str) -> Body {
    Body::Signal {
        parent_id: id("run"),
        signal: Signal::Normal(payload(label)),
    }
}

/// Returns a gateway, and a client that was admitted and has lost its connection.
fn lose_client(world: &mut World) -> (Hand, Hand) {
    let (gateway, client) = (world.chosen(SERVER, "g", true), world.native(SERVER, "c"));
    client.hang_up(world);
    world.advance(ms(1));
    (gateway, client)
}

#[test]
fn neither_a_revoked_app_nor_its_namesake_resumes_until_it_is_admitted() {
    for case in 0..4 {
        let [is_direct, is_namesake] = [1, 2].map(|bit| case & bit != 0);
        let mut world = start();
        world.link(SERVER, GATEWAY);
        let wire = world.link(CLIENT, if is_direct { SERVER } else { GATEWAY });
        world.signal(CLIENT, "s", "early");
        world.run();
        set_verdict(&mut world, Verdict::Refuse);
        world.cut(wire);
        world.run();
        world.signal(SERVER, "c", "private");
        if is_namesake {
            world.restart(CLIENT, quiet("c"), [9; 32]);
        }
        world.link(CLIENT, GATEWAY);
        world.signal(CLIENT, "s", "late");
        world.advance(secs(20));
        assert_eq!(world.handled(CLIENT), [""; 0], "{case}");
        assert_eq!(world.handled(SERVER), ["early"], "{case}");
        set_verdict(&mut world, Verdict::Admit);
        world.advance(secs(20));
        assert_eq!(world.handled(CLIENT), ["private"], "{case}");
        assert_eq!(world.handled(SERVER), ["early", "late"], "{case}");
    }
}

#[test]
fn an_app_that_we_addressed_first_needs_no_admission_to_receive() {
    let mut world = start();
    set_verdict(&mut world, Verdict::Refuse);
    world.link(SERVER, GATEWAY);
    world.link(CLIENT, GATEWAY);
    let token = world.signal(SERVER, "c", "first");
    world.advance(secs(2));
    assert_eq!(world.outcome(SERVER, token), "delivered");
}

#[test]
fn a_refused_app_that_we_addressed_first_is_served_once_the_policy_admits_it() {
    let mut world = start();
    set_verdict(&mut world, Verdict::Refuse);
    world.link(SERVER, GATEWAY);
    world.link(CLIENT, GATEWAY);
    world.signal(SERVER, "c", "first");
    world.advance(secs(2));
    let refused = world.request(CLIENT, "s", "refused");
    world.advance(secs(2));
    assert_eq!(world.outcome(CLIENT, refused), "not ok: forbidden");
    set_verdict(&mut world, Verdict::Admit);
    world.request(CLIENT, "s", "admitted");
    world.advance(secs(2));
    assert_eq!(world.handled(SERVER), ["admitted"]);
}

#[test]
fn an_admitted_app_resumes_through_a_gateway_without_the_policy_only_if_we_dial_it() {
    for (is_dialled, outcome) in [(true, "delivered"), (false, "pending")] {
        let mut world = start();
        world.link(SERVER, GATEWAY);
        world.link(CLIENT, GATEWAY);
        world.signal(SERVER, "c", "first");
        world.run();
        let wire = world.link(CLIENT, SERVER);
        if is_dialled {
            let now = world.now();
            world.node(SERVER).connect(now, Some(app("c")), None, None);
        }
        set_verdict(&mut world, Verdict::Refuse);
        world.cut(wire);
        let token = world.signal(SERVER, "c", "second");
        world.advance(secs(2));
        assert_eq!(world.outcome(SERVER, token), outcome);
    }
}

#[test]
fn an_app_that_answers_as_a_foreign_one_is_put_to_the_policy() {
    for (verdict, handled) in [(Verdict::Refuse, &[][..]), (Verdict::Admit, &["after"])] {
        let mut world = start();
        let (gateway, _) = lose_client(&mut world);
        set_verdict(&mut world, verdict);
        relay(&mut world, &gateway, signal("before"));
        // The first makes the server ask, and the second replaces the link, whose user was verified.
        for _ in 0..3 {
            answer_introduction(&mut world, &gateway, Decl::default().to_payload());
        }
        relay(&mut world, &gateway, signal("after"));
        assert_eq!(world.handled(SERVER), handled);
    }
}

#[test]
fn the_link_that_replaces_a_displaced_one_needs_admission_too() {
    let mut world = start();
    let (gateway, first) = lose_client(&mut world);
    let mut second = world.hand(SERVER, "c");
    second.restart();
    second.come(&mut world);
    second.hang_up(&mut world);
    world.advance(ms(1));
    for _ in 0..4 {
        answer_introduction(&mut world, &gateway, first.info().to_introduction());
        set_verdict(&mut world, Verdict::Refuse);
    }
    assert_eq!(world.state(SERVER, "c"), Some(LinkState::Offline));
}

#[test]
fn a_refused_introduction_on_the_links_route_takes_it_offline() {
    let mut world = start();
    let (gateway, mut client) = lose_client(&mut world);
    answer_introduction(&mut world, &gateway, client.info().to_introduction());
    answer_introduction(&mut world, &gateway, client.info().to_introduction());
    relay(&mut world, &gateway, signal("admitted"));
    set_verdict(&mut world, Verdict::Refuse);
    client.restart();
    introduce(&mut world, &gateway, &client);
    relay(&mut world, &gateway, signal("refused"));
    assert_eq!(world.handled(SERVER), ["admitted"]);
}

#[test]
fn a_verdict_about_one_gateway_does_not_apply_to_another() {
    let mut world = start();
    world.sites[SERVER].verdict = None;
    let client = world.hand(SERVER, "c");
    for name in ["g", "h"] {
        let gateway = world.chosen(SERVER, name, true);
        introduce(&mut world, &gateway, &client);
    }
    let events = world.sites[SERVER].events.iter();
    let asked = events.filter(|(_, event)| matches!(event, Event::Authorize(_)));
    assert_eq!(asked.count(), 2);
}

#[test]
fn an_app_that_is_not_admitted_cannot_fail_a_call_with_no_route() {
    let mut world = start();
    let gateway = world.chosen(SERVER, "g", true);
    let wire = world.link(CLIENT, SERVER);
    let token = world.request(SERVER, "c", "open");
    world.run();
    world.cut(wire);
    let request = world.sites[SERVER].requests[&token].clone();
    let response = Response::not_ok(request, "no-route");
    relay(&mut world, &gateway, Body::Response(response));
    assert_eq!(world.outcome(SERVER, token), "pending");
}

#[test]
fn an_app_is_asked_once_to_replay_what_it_has_sent_while_the_policy_decided() {
    let mut world = start();
    let (gateway, client) = lose_client(&mut world);
    world.sites[SERVER].verdict = None;
    let earlier = world.sites[SERVER].events.len();
    introduce(&mut world, &gateway, &client);
    answer_introduction(&mut world, &gateway, client.info().to_introduction());
    let events = world.sites[SERVER].events.split_off(earlier);
    let mut heard = Vec::new();
    for (_, event) in events {
        if let Event::Authorize(asked) = event {
            let (mark, now) = (world.mark(), world.now());
            let node = world.node(SERVER);
            node.handle_admitted(now, asked.id, Verdict::Admit, Terms::default());
            world.run();
            assert_eq!(world.state(SERVER, "c"), Some(LinkState::Online));
            heard.push(gateway.heard_since(&world, mark).contains(&"introduce"));
        }
    }
    assert_eq!(heard, [false, true]);
    answer_introduction(&mut world, &gateway, client.info().to_introduction());
    // The disregarded response has caused a probe of the gateway.
    gateway.answer_heartbeat(&mut world);
    world.run();
    let mark = world.mark();
    world.advance(secs(30));
    assert_eq!(world.state(SERVER, "c"), Some(LinkState::Online));
    assert_eq!(gateway.heard_since(&world, mark), [""; 0]);
}

#[test]
fn a_session_that_began_for_another_user_starts_nothing() {
    let handled = [
        "ack late",
        "ack subscribe news",
        "answer subscribe news: forbidden",
    ];
    for (tag, expected) in [("00", handled.as_slice()), ("ff", &[])] {
        for is_introduction in [true, false] {
            let mut world = start();
            world.node(SERVER).users_mut().tag_users(|_| [0; 16]);
            let (gateway, client) = lose_client(&mut world);
            let mut session: serde_json::Value = client.info().to_introduction().decode().unwrap();
            session["knownAs"] = tag.repeat(16).into();
            let session = Payload::new(&session).unwrap();
            if is_introduction {
                relay(&mut world, &gateway, call("NApp.introduce", session));
            } else {
                // The first response only makes the server ask its policy.
                answer_introduction(&mut world, &gateway, session.clone());
                answer_introduction(&mut world, &gateway, session);
            }
            world.advance(secs(1));
            assert_eq!(world.state(SERVER, "c"), Some(LinkState::Online));
            let mark = world.mark();
            relay(&mut world, &gateway, call("late", payload("late")));
            let target_sub_name = "news".into();
            relay(&mut world, &gateway, Body::Subscribe { target_sub_name });
            assert_eq!(gateway.heard_since(&world, mark), expected, "{tag}");
        }
    }
}

#[test]
fn no_message_overtakes_one_that_was_dropped_while_the_policy_decided() {
    let mut world = start();
    let (gateway, client) = lose_client(&mut world);
    world.sites[SERVER].verdict = None;
    introduce(&mut world, &gateway, &client);
    let Some((_, Event::Authorize(asked))) = world.sites[SERVER].events.pop() else {
        panic!("the policy is asked");
    };
    relay(&mut world, &gateway, signal("first"));
    let now = world.now();
    (world.node(SERVER)).handle_admitted(now, asked.id, Verdict::Admit, Terms::default());
    relay(&mut world, &gateway, signal("second"));
    answer_introduction(&mut world, &gateway, client.info().to_introduction());
    for label in ["first", "second"] {
        relay(&mut world, &gateway, signal(label));
    }
    assert_eq!(world.handled(SERVER), ["first", "second"]);
}
