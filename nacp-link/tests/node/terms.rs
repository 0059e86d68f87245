//! The principal, expiry and value of an admission (specification, section 10.1).

use std::time::Duration;

use nacp_link::{Admittance, Event, MessageReport, PolicyValue, Terms, Verdict};
use nacp_proto::{Body, Close, Response, Signal};
use nacp_test_support::link::{
    ACCEPTOR, DIALLER, Intake, World, app, id, ms, payload, quiet, secs,
};

const SERVER: usize = 0;
const CLIENT: usize = 1;
const GATEWAY: usize = 2;

fn start() -> World {
    let server = quiet("s").admittance(Admittance::Ask);
    World::with([server, quiet("c"), quiet("g").is_gateway(true)])
}

fn user(name: Option<&'static str>) -> Terms {
    let mut terms = Terms::default();
    (terms.principal, terms.value) = (name.map(Into::into), name.map(PolicyValue::new));
    terms.is_id_verified = true;
    terms
}

fn expiring(world: &World, lifetime: Duration) -> Terms {
    let mut terms = user(Some("ann"));
    terms.expiry = Some(world.now() + lifetime);
    terms
}

/// Answers every open question to the policy, and those that follow from it.
fn decide(world: &mut World, verdict: Verdict, terms: &Terms) {
    world.run();
    let mut next = 0;
    while let Some((_, event)) = world.sites[SERVER].events.get(next) {
        next += 1;
        if let Event::Authorize(asked) = event {
            let (now, id) = (world.now(), asked.id);
            world
                .node(SERVER)
                .handle_admitted(now, id, verdict, terms.clone());
            world.run();
        }
    }
}

fn connect(world: &mut World, terms: &Terms) -> usize {
    let (wire, _) = world.dial(CLIENT, SERVER);
    decide(world, Verdict::Admit, terms);
    wire
}

fn connect_for(world: &mut World, lifetime: Duration) -> usize {
    let terms = expiring(world, lifetime);
    connect(world, &terms)
}

fn causes(world: &World) -> Vec<&'static str> {
    let changes = world.sites[SERVER].links.iter().map(|(_, change)| change);
    changes
        .filter(|it| it.app == app("c"))
        .map(|it| it.cause.as_str())
        .collect()
}

fn value(world: &World, label: &str) -> Option<&'static str> {
    let site = &world.sites[SERVER];
    site.node
        .policy_value(&site.running[label].1)?
        .get()
        .copied()
}

const RETURNS: [(Option<&str>, Option<&str>, &str); 5] = [
    (Some("ann"), Some("ann"), "delivered"),
    (None, None, "delivered"),
    (Some("ann"), Some("bob"), "peer-gone"),
    (Some("ann"), None, "peer-gone"),
    (None, Some("bob"), "peer-gone"),
];

#[test]
fn only_the_same_principal_gets_the_backlog() {
    for (first, second, outcome) in RETURNS {
        let mut world = start();
        let wire = connect(&mut world, &user(first));
        world.request(CLIENT, "s", "old");
        world.run();
        world.cut(wire);
        let token = world.signal(SERVER, "c", "private");
        connect(&mut world, &user(second));
        world.request(CLIENT, "s", "new");
        world.run();
        assert_eq!(world.outcome(SERVER, token), outcome);
        assert_eq!(value(&world, "old"), first.filter(|_| first == second));
        assert_eq!(value(&world, "new"), second);
    }
}

#[test]
fn only_the_same_principal_gets_the_backlog_behind_a_gateway() {
    for restarts in [false, true] {
        for (first, second, outcome) in RETURNS {
            let mut world = start();
            world.link(SERVER, GATEWAY);
            let wire = world.link(CLIENT, GATEWAY);
            world.request(CLIENT, "s", "old");
            decide(&mut world, Verdict::Admit, &user(first));
            assert_eq!(value(&world, "old"), first);
            world.cut(wire);
            world.run();
            let token = world.signal(SERVER, "c", "private");
            if restarts {
                world.restart(CLIENT, quiet("c"), [9; 32]);
            }
            world.link(CLIENT, GATEWAY);
            decide(&mut world, Verdict::Admit, &user(second));
            world.advance(secs(1));
            decide(&mut world, Verdict::Admit, &user(second));
            world.request(CLIENT, "s", "new");
            world.run();
            assert_eq!(world.outcome(SERVER, token), outcome);
            assert_eq!(world.handled(CLIENT).contains(&"private"), first == second);
            assert_eq!(value(&world, "new"), second);
        }
    }
}

#[test]
fn an_app_that_only_answers_our_introduction_is_put_to_the_policy() {
    for (name, cause) in [("ann", "registered"), ("bob", "principal-changed")] {
        let mut world = start();
        let gateway = world.chosen(SERVER, "g", true);
        let client = world.hand(SERVER, "c");
        client.register(&mut world);
        decide(&mut world, Verdict::Admit, &user(Some("ann")));
        client.hang_up(&mut world);
        world.advance(ms(1));
        for _ in 0..2 {
            assert_eq!(causes(&world), ["registered", "disconnected"]);
            let response = Response::ok(
                gateway.last_id(&world, "introduce"),
                client.info().to_introduction(),
            );
            let id = world.fresh_id();
            gateway.say_as(
                &mut world,
                id,
                &app("c"),
                &app("s"),
                Body::Response(response),
            );
            decide(&mut world, Verdict::Admit, &user(Some(name)));
        }
        assert_eq!(causes(&world), ["registered", "disconnected", cause]);
    }
}

#[test]
fn a_refused_app_does_not_regain_its_link_through_a_gateway() {
    let mut world = start();
    world.link(SERVER, GATEWAY);
    world.link(CLIENT, GATEWAY);
    connect_for(&mut world, secs(1));
    world.advance(secs(1));
    let tokens = (
        world.signal(SERVER, "c", "private"),
        world.signal(CLIENT, "s", "late"),
    );
    for _ in 0..5 {
        decide(&mut world, Verdict::Refuse, &Terms::default());
        world.advance(secs(1));
    }
    assert_eq!(causes(&world), ["registered", "expired"]);
    assert_eq!(world.outcome(SERVER, tokens.0), "pending");
    assert_eq!(world.outcome(CLIENT, tokens.1), "pending");
}

#[test]
fn an_app_that_we_address_first_gets_its_terms_or_can_only_respond() {
    for (verdict, expected) in [(Verdict::Admit, Some("ann")), (Verdict::Refuse, None)] {
        let mut world = start();
        world.link(SERVER, GATEWAY);
        world.link(CLIENT, GATEWAY);
        let token = world.signal(SERVER, "c", "hello");
        decide(&mut world, verdict, &user(Some("ann")));
        world.request(CLIENT, "s", "reply");
        world.run();
        assert_eq!(world.outcome(SERVER, token), "delivered");
        let is_handled = world.handled(SERVER) == ["reply"];
        assert_eq!(
            is_handled.then(|| value(&world, "reply")),
            expected.map(Some)
        );
    }
}

#[test]
fn a_foreign_message_through_a_gateway_cannot_use_a_principals_link() {
    let mut world = start();
    let gateway = world.chosen(SERVER, "g", true);
    let wire = connect(&mut world, &user(Some("ann")));
    world.cut(wire);
    let body = Body::Signal {
        parent_id: id("run"),
        signal: Signal::Normal(payload("forged")),
    };
    gateway.say_as(&mut world, id("foreign"), &app("c"), &app("s"), body);
    world.run();
    assert_eq!(world.handled(SERVER), [""; 0]);
}

#[test]
fn a_connection_that_we_dial_has_no_principal() {
    let mut world = start();
    let wire = connect(&mut world, &user(Some("ann")));
    world.cut(wire);
    let token = world.signal(SERVER, "c", "private");
    world.dial(SERVER, CLIENT);
    world.run();
    assert_eq!(world.outcome(SERVER, token), "peer-gone");
}

#[test]
fn another_principal_does_not_displace_a_live_app() {
    let mut world = start();
    connect(&mut world, &user(Some("ann")));
    let other = world.hand(SERVER, "c");
    other.register(&mut world);
    decide(&mut world, Verdict::Admit, &user(Some("bob")));
    world.request(CLIENT, "s", "after");
    world.run();
    assert_eq!(
        other.heard(&world),
        ["ack register", "answer register: appId-in-use"]
    );
    assert_eq!(causes(&world), ["registered"]);
    assert_eq!(value(&world, "after"), Some("ann"));
}

#[test]
fn a_displaced_instance_that_returns_as_another_principal_is_reported_as_that() {
    let mut world = start();
    for (is_first_instance, name) in [(true, "ann"), (false, "ann"), (true, "bob")] {
        let mut hand = world.hand(SERVER, "c");
        if !is_first_instance {
            hand.restart();
        }
        hand.register(&mut world);
        decide(&mut world, Verdict::Admit, &user(Some(name)));
        hand.hang_up(&mut world);
        world.run();
    }
    let causes = causes(&world);
    assert_eq!(causes[causes.len() - 3], "principal-changed", "{causes:?}");
}

#[test]
fn a_revision_replaces_the_expiry_or_drops_another_principals_link() {
    let mut world = start();
    let revise = |world: &mut World, wire: usize, terms| {
        let (now, peer) = (world.now(), world.wires[wire].peer(ACCEPTOR));
        world.node(SERVER).revise_terms(now, peer, terms)
    };
    let wire = connect_for(&mut world, secs(1));
    let longer = expiring(&world, secs(3));
    assert!(revise(&mut world, wire, longer));
    world.advance(secs(4));
    assert_eq!(world.closed(SERVER, wire), [(3000, Close::Flush)]);
    let wire = connect_for(&mut world, secs(1));
    assert!(!revise(&mut world, wire, user(Some("bob"))));
    world.run();
    assert_eq!(
        causes(&world),
        ["registered", "expired", "registered", "principal-changed"]
    );
}

#[test]
fn an_app_that_does_not_read_cannot_outlast_its_expiry() {
    let mut world = start();
    let wire = connect_for(&mut world, secs(2));
    world.set_intake(wire, ACCEPTOR, Intake::Stalled);
    world.signal(SERVER, "c", "unread");
    world.advance(secs(2));
    world.request(CLIENT, "s", "late");
    world.run();
    assert_eq!(world.closed(SERVER, wire), [(2000, Close::Flush)]);
    assert_eq!(causes(&world), ["registered", "expired"]);
    assert_eq!(world.handled(SERVER), [""; 0]);
}

#[test]
fn an_expiry_is_no_poison_strike_on_either_side() {
    let mut world = start();
    connect_for(&mut world, ms(100));
    world.advance(ms(100));
    let tokens = (
        world.signal(CLIENT, "s", "up"),
        world.signal(SERVER, "c", "down"),
    );
    for _ in 0..20 {
        let (wire, _) = world.dial(CLIENT, SERVER);
        world.run();
        // Neither the client's message nor its ACK arrives in time.
        world.hold(wire, DIALLER);
        let terms = expiring(&world, ms(100));
        decide(&mut world, Verdict::Admit, &terms);
        world.advance(ms(100));
    }
    connect_for(&mut world, ms(100));
    assert_eq!(world.outcome(CLIENT, tokens.0), "delivered");
    assert_eq!(world.outcome(SERVER, tokens.1), "delivered");
    assert_eq!(world.handled(CLIENT), ["down"]);
    assert_eq!(world.reported(CLIENT, MessageReport::AckError), []);
}

#[test]
fn an_admission_that_has_expired_is_asked_to_retry_and_changes_no_link() {
    let mut world = start();
    let wire = connect(&mut world, &user(Some("bob")));
    world.cut(wire);
    connect_for(&mut world, Duration::ZERO);
    assert_eq!(
        world.register_errors(CLIENT),
        [(0, "limit-reached".to_owned())]
    );
    assert_eq!(causes(&world), ["registered", "disconnected"]);
}
