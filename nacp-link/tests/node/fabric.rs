//! Gateways that share their apps (specification, section 9).

use nacp_link::LinkState;
use nacp_test_support::link::{Serve, Stop, World, app, ms, quiet, secs};

/// Two gateways, and `a` and `b`, each at one of them: their wires.
fn start() -> (World, usize, usize) {
    let gateway = || quiet("g").is_gateway(true).has_fabric(true);
    let mut world = World::with([quiet("a"), quiet("b"), gateway(), gateway()]);
    world.sites[1].serve = Serve::Echo;
    let wires = (world.link(0, 2), world.link(1, 3));
    (world, wires.0, wires.1)
}

fn is_member(world: &World, site: usize, name: &str) -> bool {
    world.sites[site].node.member(&app(name)).is_some()
}

#[test]
fn apps_at_two_gateways_call_each_other() {
    let (mut world, ..) = start();
    let mark = world.mark();
    let token = world.request(0, "b", "q1");
    world.run();
    assert_eq!(world.outcome(0, token), "ok q1");
    let bytes = |wire: usize, from: usize| {
        let crossings = world.crossings_since(mark, wire, from);
        let bytes = crossings.map(|crossing| crossing.bytes.clone());
        bytes.collect::<Vec<_>>()
    };
    assert_eq!(bytes(0, 0), bytes(1, 1), "byte for byte");
    assert_eq!(bytes(1, 0), bytes(0, 1), "and back");
}

#[test]
fn an_app_that_loses_its_gateway_goes_on_by_another() {
    let (mut world, _, of_b) = start();
    let before = world.request(0, "b", "q1");
    world.run();
    assert_eq!(world.outcome(0, before), "ok q1");
    world.sites[1].serve = Serve::Keep;
    let running = world.request(0, "b", "q2");
    world.run();
    world.stop(3, Stop::Reset);
    world.run();
    // It goes nowhere now.
    let lost = world.request(0, "b", "q3");
    world.run();
    assert!(!world.wires[of_b].gone.contains(&false));
    world.link(1, 2);
    world.answer(1, "q2");
    world.answer(1, "q3");
    world.run();
    assert_eq!(world.outcomes(0, &[running, lost]), ["ok q2", "ok q3"]);
    assert_eq!(world.handled(1), ["q1", "q2", "q3"]);
    assert!(world.at() < ms(1), "nobody waits for a limit");
}

#[test]
fn an_app_is_unknown_when_every_gateway_has_had_the_time_to_tell_of_it() {
    let (mut world, ..) = start();
    let token = world.request(0, "z", "q1");
    world.advance_to(ms(3900));
    assert_eq!(world.outcome(0, token), "pending");
    world.advance_to(secs(8));
    assert_eq!(world.outcome(0, token), "no-route");
    let token = world.request(0, "z", "q2");
    world.run();
    assert_eq!(world.outcome(0, token), "no-route");
}

#[test]
fn the_apps_of_a_gateway_that_says_nothing_are_gone_and_may_come_back() {
    let (mut world, ..) = start();
    world.advance_to(secs(10));
    world.cut_off.insert(3);
    world.advance_to(ms(13_900));
    assert!(is_member(&world, 2, "b"));
    world.advance_to(secs(15));
    assert!(!is_member(&world, 2, "b") && !is_member(&world, 3, "a"));
    let token = world.request(0, "b", "q1");
    world.advance_to(secs(20));
    assert_eq!(world.outcome(0, token), "pending", "it may be on its way");
    world.cut_off.clear();
    world.advance_to(secs(31));
    assert_eq!(world.outcome(0, token), "ok q1");
}

#[test]
fn a_gateway_asks_for_what_it_has_missed() {
    let (mut world, ..) = start();
    world.advance_to(ms(1500));
    world.cut_off.insert(2);
    world.native(3, "c");
    world.advance_to(ms(1600));
    world.cut_off.clear();
    assert!(!is_member(&world, 2, "c"));
    world.advance_to(ms(2000));
    assert!(is_member(&world, 2, "c") && is_member(&world, 2, "b"));
}

#[test]
fn a_name_that_lives_at_another_gateway_is_in_use() {
    let (mut world, ..) = start();
    let thief = world.hand(2, "b");
    thief.register(&mut world);
    world.run();
    assert!(thief.registered(&world).is_none());
    assert_eq!(world.register_errors(2), [(0, "appId-in-use".to_owned())]);
    assert_eq!(world.state(3, "b"), Some(LinkState::Online));
}

#[test]
fn a_name_whose_connection_elsewhere_is_dead_is_taken_over() {
    let (mut world, _, of_b) = start();
    world.run();
    world.swallow(of_b);
    let next = world.hand(2, "b");
    next.register(&mut world);
    world.advance_to(ms(1900));
    assert!(next.registered(&world).is_none());
    world.advance_to(ms(2100));
    assert!(next.registered(&world).is_some());
    assert_eq!(world.state(3, "b"), Some(LinkState::Offline));
}

#[test]
fn a_name_at_a_gateway_that_does_not_answer_is_free() {
    let (mut world, ..) = start();
    world.advance_to(ms(100));
    world.sites[3].is_running = false;
    let next = world.hand(2, "b");
    next.register(&mut world);
    world.advance_to(secs(3));
    assert!(next.registered(&world).is_none());
    world.advance_to(ms(3200));
    assert!(next.registered(&world).is_some());
}

#[test]
fn one_of_two_that_came_in_while_their_gateways_were_parted_keeps_the_name() {
    let (mut world, ..) = start();
    world.run();
    world.cut_off.insert(2);
    world.advance_to(secs(6));
    let other = world.native(2, "b");
    other.ack_all(&mut world, true);
    world.advance_to(secs(10));
    world.cut_off.clear();
    world.advance_to(secs(11));
    other.answer_heartbeat(&mut world);
    world.advance_to(secs(12));
    let states = [2, 3].map(|site| world.state(site, "b"));
    let is_online = |state: &&Option<LinkState>| **state == Some(LinkState::Online);
    assert_eq!(states.iter().filter(is_online).count(), 1, "{states:?}");
}

#[test]
fn an_app_may_have_two_gateways_and_stays_reachable_by_the_other() {
    let (mut world, ..) = start();
    world.sites[1].serve = Serve::Echo;
    let second = world.native(2, "c");
    second.ack_all(&mut world, true);
    let first = world.native(3, "c");
    first.ack_all(&mut world, true);
    world.advance(ms(50));
    assert_eq!([2, 3].map(|site| world.register_errors(site)), [[], []]);
    first.hang_up(&mut world);
    world.advance(ms(50));
    assert!(is_member(&world, 2, "c") && is_member(&world, 3, "c"));
    second.hang_up(&mut world);
    world.advance(ms(50));
    assert!(!is_member(&world, 2, "c") && !is_member(&world, 3, "c"));
}

#[test]
fn a_gateway_that_joins_late_knows_at_once_who_is_there() {
    let (mut world, ..) = start();
    world.cut_off.insert(2);
    world.native(3, "c");
    world.run();
    world.cut_off.clear();
    assert!(!is_member(&world, 2, "c"));
    let now = world.now();
    world.node(2).handle_joined(now);
    world.run();
    assert!(is_member(&world, 2, "c"));
}
