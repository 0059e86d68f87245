//! Gateways that share their apps (specification, section 9).

use nacp_link::{Event, LinkState};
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
    world.sites[site].node.apps().member(&app(name)).is_some()
}

/// The apps whose changes at other gateways a site has reported, in order.
fn reported_changes(world: &World, site: usize) -> Vec<&str> {
    let events = world.sites[site].events.iter();
    let changes = events.filter_map(|(_, event)| match event {
        Event::Elsewhere(app) => Some(app.as_str()),
        _ => None,
    });
    changes.collect()
}

/// Makes changes whose broadcasts do not reach a gateway.
fn unheard_by(world: &mut World, site: usize, change: impl FnOnce(&mut World)) {
    world.cut_off.insert(site);
    change(world);
    world.advance(ms(50));
    world.cut_off.clear();
}

/// Has a gateway request the full member lists of the others.
fn join(world: &mut World, site: usize) {
    let now = world.now();
    world.node(site).handle_joined(now);
    world.run();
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
        let is_notice = |bytes: &[u8]| bytes.windows(11).any(|it| it == b"NApp.sender");
        bytes.filter(|it| !is_notice(it)).collect::<Vec<_>>()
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
    join(&mut world, 2);
    assert!(is_member(&world, 2, "c"));
}

#[test]
fn a_list_of_known_members_reports_no_change() {
    let (mut world, ..) = start();
    world.foreign(3, "c");
    world.advance(ms(50));
    assert_eq!(reported_changes(&world, 2), ["b", "c"]);
    join(&mut world, 2);
    assert_eq!(reported_changes(&world, 2), ["b", "c"]);
}

#[test]
fn a_late_list_does_not_undo_later_changes() {
    let (mut world, ..) = start();
    let leaving = world.native(3, "c");
    world.advance(ms(50));
    join(&mut world, 2);
    leaving.hang_up(&mut world);
    world.native(3, "d");
    world.advance(ms(50));
    for index in 0..world.gossip.len() {
        world.deliver_late([index]);
        let members = ["b", "c", "d"].map(|name| is_member(&world, 2, name));
        assert_eq!(members, [true, false, true], "after message {index}");
    }
    assert_eq!(reported_changes(&world, 2), ["b", "c", "c", "d"]);
}

#[test]
fn a_late_response_to_a_probe_does_not_remove_an_app_that_has_returned() {
    let (mut world, ..) = start();
    let first = world.native(3, "c");
    world.advance(ms(50));
    unheard_by(&mut world, 2, |world| first.hang_up(world));
    let before_probe = world.gossip.len();
    let mut second = world.hand(2, "c");
    second.restart();
    second.register(&mut world);
    world.run();
    assert!(second.registered(&world).is_some(), "the name is free");
    let probing = before_probe..world.gossip.len();

    second.hang_up(&mut world);
    world.advance(ms(50));
    world.native(3, "c");
    world.advance(ms(50));
    for index in probing {
        world.deliver_late([index]);
        assert!(is_member(&world, 2, "c"), "after message {index}");
    }

    // The request that the response has caused does not hold up the next one.
    unheard_by(&mut world, 2, |world| {
        world.native(3, "d");
    });
    world.native(3, "e");
    world.run();
    assert!(is_member(&world, 2, "d") && is_member(&world, 2, "e"));
}

#[test]
fn an_instance_at_two_gateways_yields_at_both_after_a_partition() {
    let gateway = || quiet("g").is_gateway(true).has_fabric(true);
    let mut world = World::with([gateway(), gateway(), gateway()]);
    let mut sites = [0, 1, 2];
    sites.sort_by_key(|site| world.sites[*site].node.instance().0);
    world.cut_off.extend(sites);
    let mut hands = sites.map(|site| world.hand(site, "c"));
    hands[0].restart();
    for hand in &hands {
        hand.come(&mut world);
        world.advance(ms(50));
    }
    world.cut_off.clear();
    // Each of the two learns of the rival first, and then of its own instance elsewhere.
    world.deliver_late(0..world.gossip.len());
    for hand in hands.iter().rev() {
        hand.answer_heartbeat(&mut world);
    }
    // The first departure has the remaining holder probed again.
    world.advance(ms(50));
    hands[0].answer_heartbeat(&mut world);
    world.advance(secs(5));
    let is_online = sites.map(|site| world.state(site, "c") == Some(LinkState::Online));
    assert_eq!(is_online, [true, false, false]);
}

#[test]
fn a_reconnect_that_leaves_its_entry_equal_has_the_connection_here_checked() {
    let (mut world, ..) = start();
    let there = world.native(3, "c");
    world.advance(ms(50));
    unheard_by(&mut world, 2, |world| {
        there.hang_up(world);
        // It never answers here again, and returns to the other gateway.
        world.native(2, "c");
        world.native(3, "c");
    });
    join(&mut world, 2);
    world.advance(ms(2100));
    assert_eq!(world.state(2, "c"), Some(LinkState::Offline));
}

#[test]
fn after_an_unanswered_probe_only_a_current_list_restores_the_app() {
    let (mut world, ..) = start();
    world.advance(ms(50));
    join(&mut world, 2);
    world.native(3, "c");
    world.advance_to(ms(1100));
    let earlier = 0..world.gossip.len();
    world.cut_off.insert(2);
    let claimant = world.hand(2, "b");
    claimant.register(&mut world);
    world.advance_to(ms(4200));
    assert!(claimant.registered(&world).is_some());
    claimant.hang_up(&mut world);
    world.cut_off.clear();
    for index in earlier {
        world.deliver_late([index]);
        assert!(is_member(&world, 2, "c"), "after message {index}");
    }
    world.advance_to(secs(6));
    assert!(is_member(&world, 2, "b") && is_member(&world, 2, "c"));
}

#[test]
fn late_pages_do_not_disturb_a_list_of_several_pages() {
    let (mut world, ..) = start();
    let names: Vec<_> = (0..600).map(|n| format!("app-{n}")).collect();
    for (n, name) in names.iter().enumerate() {
        world.native(3, name).ack_all(&mut world, true);
        if n % 40 == 0 {
            world.advance(ms(20));
        }
    }
    world.advance(ms(20));
    let broadcasts = 0..world.gossip.len();
    unheard_by(&mut world, 2, |world| {
        world.native(3, "last");
    });

    // The copies arrive between the first page and the second.
    let first_page = world.gossip.len() + 1;
    let now = world.now();
    world.node(2).handle_joined(now);
    world.run_until_published(first_page);
    world.deliver_late(broadcasts.chain([first_page]));
    let known = format!("b {}", names.join(" "));
    let reported = reported_changes(&world, 2).join(" ");
    assert_eq!(reported, format!("{known} {known} last"));
}
