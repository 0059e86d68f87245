//! A gateway names the user of each sender (specification, 20.4).

use nacp_link::{Admittance, LinkState, Role, Verdict};
use nacp_proto::{Body, MessageId, Payload, RequestKind, Response, Signal};
use nacp_test_support::link::{Hand, World, app, id, payload, quiet, secs};
use serde_json::json;

const SERVER: usize = 0;
const GATEWAY: usize = 1;
const CLIENT: usize = 2;

/// Returns the server's wire too.
fn start(admittance: Admittance) -> (World, usize) {
    let gateway = quiet("g").is_gateway(true).admittance(admittance);
    let mut world = World::with([quiet("s"), gateway, quiet("c")]);
    world.sites[GATEWAY].verdict = Some(Verdict::Admit);
    let wire = world.link(SERVER, GATEWAY);
    (world, wire)
}

fn user_of(world: &World, name: &str) -> Option<(Role, String)> {
    let user = world.sites[SERVER].node.users().user_of(&app(name))?;
    Some((user.role(), user.subject().to_string()))
}

fn signal(label: &str) -> Body {
    Body::Signal {
        parent_id: id("run"),
        signal: Signal::Normal(payload(label)),
    }
}

fn say_as_client(world: &mut World, hand: &Hand, body: Body) {
    let id = world.fresh_id();
    hand.say_as(world, id, &app("c"), &app("s"), body);
    world.run();
}

fn notify(world: &mut World, from: &Hand, principal: &str) {
    let user = json!({ "role": "verified", "name": principal, "isAddressable": true });
    let body = Body::Notify {
        parent_id: id("notice"),
        target_sub_name: "NApp.sender".into(),
        hit_sub_name: "NApp.sender".into(),
        payload: Payload::new(&json!({ "app": "c", "user": user })).unwrap(),
        seq: None,
        joined: None,
    };
    from.say(world, body);
    world.run();
}

/// Brings `c` online through a hand-made gateway, after `prepare`.
fn introduce(prepare: impl FnOnce(&mut World, &Hand)) -> (World, Hand) {
    let mut world = World::with([quiet("s")]);
    let (gateway, client) = (world.chosen(SERVER, "g", true), world.hand(SERVER, "c"));
    world.signal(SERVER, "c", "hello");
    world.run();
    prepare(&mut world, &gateway);
    let response = Response::ok(
        gateway.last_id(&world, "introduce"),
        client.info().to_introduction(),
    );
    say_as_client(&mut world, &gateway, Body::Response(response));
    assert_eq!(world.state(SERVER, "c"), Some(LinkState::Online));
    (world, gateway)
}

#[test]
fn an_app_without_a_policy_takes_the_user_that_its_gateway_has_admitted() {
    for (admittance, role) in [
        (Admittance::All, Role::Local),
        (Admittance::Ask, Role::Verified),
        (Admittance::Strangers, Role::Stranger),
    ] {
        let (mut world, _) = start(admittance);
        world.link(CLIENT, GATEWAY);
        world.signal(CLIENT, "s", "native");
        let foreign = world.foreign(GATEWAY, "f");
        foreign.say_as(&mut world, id("1"), &app("f"), &app("s"), signal("foreign"));
        world.advance(secs(1));
        let users = ["c", "f"].map(|name| user_of(&world, name));
        assert_eq!(users, ["c", "f"].map(|name| Some((role, name.into()))));
    }
}

#[test]
fn a_native_sender_is_named_only_while_it_introduces_itself() {
    let (mut world, wire) = start(Admittance::Ask);
    world.link(CLIENT, GATEWAY);
    let foreign = world.foreign(GATEWAY, "f");
    world.signal(CLIENT, "s", "first");
    world.advance(secs(1));
    foreign.say_as(&mut world, id("1"), &app("f"), &app("s"), signal("between"));
    world.run();
    let mark = world.mark();
    world.signal(CLIENT, "s", "second");
    world.run();
    assert_eq!(world.crossings_since(mark, wire, 1).count(), 1);
    assert_eq!(world.handled(SERVER), ["first", "between", "second"]);
}

#[test]
fn behind_a_gateway_that_names_no_user_an_app_is_a_stranger() {
    let (world, _) = introduce(|_, _| {});
    assert_eq!(user_of(&world, "c"), Some((Role::Stranger, "c".into())));
}

#[test]
fn a_notice_counts_only_from_a_gateway() {
    let (world, _) = introduce(|world, _| {
        let other = world.native(SERVER, "o");
        notify(world, &other, "user:root");
    });
    assert_eq!(user_of(&world, "c"), Some((Role::Stranger, "c".into())));
}

#[test]
fn what_follows_the_notice_of_another_user_is_not_handled_on_the_previous_ones_link() {
    let (mut world, gateway) = introduce(|world, gateway| notify(world, gateway, "user:ann"));
    notify(&mut world, &gateway, "user:ann");
    say_as_client(&mut world, &gateway, signal("as ann"));
    notify(&mut world, &gateway, "user:bob");
    let native = MessageId::sequenced(1, 1);
    gateway.say_as(&mut world, native, &app("c"), &app("s"), signal("as bob"));
    world.run();
    assert_eq!(world.handled(SERVER), ["as ann"]);
    assert_eq!(
        user_of(&world, "c"),
        Some((Role::Verified, "user:ann".into()))
    );
    // A foreign app never replays, so its message gets a new link.
    say_as_client(&mut world, &gateway, signal("foreign"));
    assert_eq!(world.handled(SERVER), ["as ann", "foreign"]);
    assert_eq!(
        user_of(&world, "c"),
        Some((Role::Verified, "user:bob".into()))
    );
}

#[test]
fn a_gateway_relays_nothing_of_a_session_to_the_next_holder_of_the_id() {
    let mut world = World::with([quiet("g").is_gateway(true)]);
    let (server, first) = (world.native(0, "s"), world.native(0, "c"));
    let say = |world: &mut World, id, body| {
        server.say_as(world, id, &app("s"), &app("c"), body);
        world.run();
    };
    let introduce = |world: &mut World| {
        let introduction = Body::Request {
            kind: RequestKind::Ability,
            target: Some("NApp.introduce".into()),
            payload: server.info().to_introduction(),
            options: None,
        };
        let id = world.fresh_id();
        say(world, id, introduction);
    };
    let signals = |world: &World, hand: &Hand| {
        let heard = hand.heard(world).into_iter();
        heard.filter(|it| it.starts_with("signal")).count()
    };
    introduce(&mut world);
    say(&mut world, MessageId::sequenced(1, 1), signal("progress"));
    assert_eq!(signals(&world, &first), 1);

    first.hang_up(&mut world);
    let second = world.native(0, "c");
    say(&mut world, MessageId::sequenced(1, 2), signal("result"));
    assert_eq!(signals(&world, &second), 0);
    introduce(&mut world);
    say(
        &mut world,
        MessageId::sequenced(2, 1),
        signal("for the second"),
    );
    assert_eq!(signals(&world, &second), 1);
}

#[test]
fn a_web_page_behind_a_gateway_is_an_outsider_with_and_without_a_policy() {
    for admittance in [Admittance::All, Admittance::Ask] {
        for is_page in [false, true] {
            let gateway = quiet("g").is_gateway(true).admittance(Admittance::Ask);
            let mut world = World::with([quiet("s").admittance(admittance), gateway, quiet("c")]);
            world.sites[SERVER].verdict = Some(Verdict::Admit);
            world.sites[GATEWAY].verdict = Some(Verdict::Admit);
            world.link(SERVER, GATEWAY);
            let (wire, _) = world.dial(CLIENT, GATEWAY);
            if is_page {
                let peer = world.wires[wire].peer(nacp_test_support::link::ACCEPTOR);
                world.node(GATEWAY).users_mut().set_page(peer);
            }
            world.run();
            world.signal(CLIENT, "s", "hello");
            world.advance(secs(1));
            let node = &world.sites[SERVER].node;
            assert_eq!(
                node.users()
                    .is_outsider(node.users().user_of(&app("c")).unwrap()),
                is_page
            );
        }
    }
}
