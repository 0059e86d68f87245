//! At a limit, a user pays for all its links (specification, 6.2 and 6.3.1).

use nacp_link::{Answer, Config, LinkState, Requested, Verdict};
use nacp_proto::Payload;
use nacp_test_support::link::users::{SERVER, Users};
use nacp_test_support::link::{DIALLER, Intake, app, quiet, secs};

const MIB: u64 = 1 << 20;

/// Eviction begins at 6 MiB, and requests are refused by what is free below 9 MiB.
fn small() -> Config {
    quiet("s").memory_max(12 * MIB)
}

fn linked(users: &Users) -> Vec<String> {
    let links = users.world.sites[SERVER].node.links();
    let mut apps = Vec::from_iter(links.map(|link| link.app.to_string()));
    apps.retain(|app| app != "g");
    apps.sort();
    apps
}

/// Connects a tab, and gives it a request that is never answered.
fn open_busy(users: &mut Users, name: &str, is_relayed: bool) {
    let tab = users.site_of(name);
    users.connect(tab, is_relayed);
    users.world.request(tab, "s", name);
    users.run();
}

#[test]
fn the_largest_link_of_the_largest_user_is_evicted() {
    let names = ["bob/1", "ann/1", "ann/2", "ann/3"];
    let mut users = Users::new(small(), &names);
    let mut held = Vec::new();
    for (name, tenths) in names.into_iter().zip([25, 11, 15, 12]) {
        open_busy(&mut users, name, false);
        let account = users
            .world
            .node(SERVER)
            .memory()
            .account_of(&app(name))
            .unwrap();
        held.push(account.charge(tenths * MIB / 10));
    }
    users.world.request(users.site_of("bob/1"), "s", "next");
    users.run();
    assert_eq!(linked(&users), ["ann/1", "ann/3", "bob/1"]);
}

#[test]
fn among_frozen_readers_the_largest_user_is_evicted() {
    let names = ["bob/1", "ann/1", "ann/2", "ann/3", "ann/4"];
    let mut users = Users::new(small(), &names);
    for name in names {
        let wire = users.connect(users.site_of(name), false);
        users.world.request(users.site_of(name), "s", name);
        users.run();
        users.world.set_intake(wire, 1 - DIALLER, Intake::Stalled);
    }
    for (name, tenths) in names.into_iter().zip([18, 10, 10, 11, 10]) {
        let result = Payload::byte_string(vec![0; (tenths * MIB / 10) as usize]);
        let answer = Answer::ok(result);
        users.world.answer_with(SERVER, name, answer);
    }
    users.world.advance(secs(2));
    let account = users
        .world
        .node(SERVER)
        .memory()
        .account_of(&app("g"))
        .unwrap();
    let _relayed = account.charge(MIB);
    let account = users
        .world
        .node(SERVER)
        .memory()
        .account_of(&app("bob/1"))
        .unwrap();
    let _received = account.charge(MIB / 5);
    users.world.request(users.site_of("bob/1"), "s", "next");
    users.run();
    assert_eq!(linked(&users), ["ann/1", "ann/2", "ann/4", "bob/1"]);
}

#[test]
fn a_crowding_user_loses_a_busy_link_only_to_a_user_with_fewer() {
    for is_relayed in [false, true] {
        let names = [
            "ann/1", "ann/2", "ann/3", "ann/4", "ann/5", "ann/6", "ann/7", "ann/8", "bob/1",
            "bob/2", "bob/3", "bob/4",
        ];
        // The gateway has one of the links.
        let mut users = Users::new(quiet("s").max_links(8), &names);
        let mut counts = Vec::new();
        for name in names {
            open_busy(&mut users, name, is_relayed);
            counts.push(["ann", "bob"].map(|user| users.links_of(user)));
        }
        assert_eq!(
            counts[6..],
            [[7, 0], [7, 0], [6, 1], [5, 2], [4, 3], [4, 3]]
        );
    }
}

#[test]
fn a_user_with_a_quarter_of_the_links_loses_none_that_is_busy() {
    let names = [
        "ann/1", "ann/2", "bob/1", "bob/2", "cay/1", "cay/2", "dee/1", "eve/1",
    ];
    let mut users = Users::new(quiet("s").max_links(8), &names);
    for name in names {
        open_busy(&mut users, name, false);
    }
    assert_eq!(linked(&users), names[..7]);
}

#[test]
fn a_crowding_user_makes_room_after_unused_links_and_before_the_idle_apps_of_others() {
    let names = [
        "ann/1", "ann/2", "bob/1", "cay/1", "dee/1", "eve/1", "fay/1",
    ];
    let mut users = Users::new(quiet("s").max_links(5), &names);
    for name in &names[..2] {
        open_busy(&mut users, name, false);
    }
    users.connect(users.site_of("bob/1"), false);
    let wire = users.connect(users.site_of("cay/1"), false);
    users.world.cut(wire);
    users.run();

    let mut counts = Vec::new();
    for name in &names[4..] {
        open_busy(&mut users, name, false);
        counts.push(["cay", "ann", "bob"].map(|user| users.links_of(user)));
    }
    assert_eq!(counts, [[0, 2, 1], [0, 1, 1], [0, 1, 0]]);
}

#[test]
fn a_policy_that_cannot_decide_refuses_an_introduction_for_now() {
    let mut users = Users::new(quiet("s"), &["ann/1"]);
    let ann = users.site_of("ann/1");
    users.world.sites[SERVER].verdict = Some(Verdict::Later);
    open_busy(&mut users, "ann/1", true);
    let why = users.world.node(ann).apps().refusal_by(&app("s"));
    assert_eq!(why.map(|why| why.as_str()), Some("limit-reached"));

    users.world.sites[SERVER].verdict = None;
    users.world.advance(secs(1));
    users.run();
    assert_eq!(users.world.handled(SERVER), ["ann/1"]);
}

#[test]
fn a_refusal_through_a_gateway_is_known_until_the_app_is_admitted_or_silent() {
    let mut users = Users::new(quiet("s"), &["eve/1"]);
    let eve = users.site_of("eve/1");
    let refusal = |users: &Users| {
        let why = users.world.sites[eve].node.apps().refusal_by(&app("s"));
        why.map(|why| why.as_str())
    };
    users.revoked.push("eve");
    open_busy(&mut users, "eve/1", true);
    assert_eq!(refusal(&users), Some("unauthorized"));

    // The introduction after 1 s gets no response, which the one after 3 s shows.
    users.world.advance(secs(3));
    assert_eq!(refusal(&users), None);
    users.run();
    assert_eq!(refusal(&users), Some("unauthorized"));

    users.revoked.clear();
    users.world.advance(secs(4));
    users.run();
    assert_eq!(refusal(&users), None);
    assert_eq!(users.world.handled(SERVER), ["eve/1"]);
}

#[test]
fn a_revoked_app_learns_of_its_refusal_although_the_server_introduces_itself() {
    let mut users = Users::new(quiet("s"), &["eve/1"]);
    let eve = users.site_of("eve/1");
    let wire = users.connect(eve, false);
    users.revoked.push("eve");
    users.world.cut(wire);
    users.connect(eve, true);
    users.world.request(eve, "s", "waits");
    for _ in 0..20 {
        users.world.advance(secs(1));
        users.run();
        let why = users.world.sites[eve].node.apps().refusal_by(&app("s"));
        assert_eq!(why.map(|why| why.as_str()), Some("unauthorized"));
        assert_eq!(users.world.state(eve, "s"), Some(LinkState::Offline));
    }
    assert_eq!(users.world.handled(SERVER), [""; 0]);

    users.revoked.clear();
    for _ in 0..10 {
        users.world.advance(secs(1));
        users.run();
    }
    assert_eq!(users.world.handled(SERVER), ["waits"]);
}

#[test]
fn a_refusal_is_forgotten_with_the_gateway() {
    let mut users = Users::new(quiet("s"), &["eve/1"]);
    let eve = users.site_of("eve/1");
    users.revoked.push("eve");
    let wire = users.connect(eve, true);
    users.world.request(eve, "s", "waits");
    users.run();
    assert!(users.world.node(eve).apps().refusal_by(&app("s")).is_some());
    users.world.cut(wire);
    assert_eq!(users.world.node(eve).apps().refusal_by(&app("s")), None);
}

#[test]
fn at_max_peers_only_a_crowding_user_loses_an_idle_connection() {
    let names = ["ann/1", "bob/1", "cay/1", "dee/1"];
    let mut users = Users::new(quiet("s").max_peers(4), &names);
    for name in names {
        users.connect(users.site_of(name), false);
    }
    assert_eq!(linked(&users), names[..3]);
}

#[test]
fn an_app_that_the_server_dials_makes_no_room_and_needs_none() {
    for config in [quiet("s").max_peers(4), quiet("s").max_links(4)] {
        let mut users = Users::new(config, &["ann/1", "ann/2", "bob/1", "db"]);
        let db = users.site_of("db");
        let wire = users.world.link(SERVER, db);
        for name in ["ann/1", "ann/2", "bob/1"] {
            open_busy(&mut users, name, false);
        }
        assert_eq!(["ann", "bob", "db"].map(|it| users.links_of(it)), [1, 1, 1]);
        users.world.cut(wire);
        users.connect(users.site_of("ann/2"), false);
        users.world.link(SERVER, db);
    }
}

#[test]
fn a_register_that_takes_the_freed_place_does_not_exceed_max_peers() {
    let names = ["ann/1", "ann/2", "ann/3", "bob/1", "x", "y", "z"];
    let mut users = Users::new(quiet("s").max_peers(4), &names);
    for name in &names[..3] {
        let wire = users.connect(users.site_of(name), false);
        users.world.request(users.site_of(name), "s", name);
        users.run();
        users.world.set_intake(wire, DIALLER, Intake::Stalled);
    }
    // Each tab's successor waits for the takeover probe.
    for (seed, (name, spare)) in (77..).zip(names[..3].iter().zip(&names[4..])) {
        let site = users.site_of(spare);
        users.world.restart(site, quiet(name), [seed; 32]);
        users.connect(site, false);
    }
    users.connect(users.site_of("bob/1"), false);
    let info = users.world.node(SERVER).info();
    assert_eq!(info.peers - info.unregistered_peers, 4);
    assert_eq!(users.links_of("bob"), 1);
}

/// Calls the server with 100 kB, and returns the request unless it is refused.
fn call_large(users: &mut Users, name: &str) -> Option<Requested> {
    let request = Users::request("work", 100_000);
    users.world.call(users.site_of(name), request);
    users.run();
    users.take_request()
}

#[test]
fn a_user_that_fills_both_kinds_of_memory_leaves_room_for_another() {
    let mut users = Users::new(small(), &["ann/1", "bob/1"]);
    users.connect(users.site_of("ann/1"), false);
    users.connect(users.site_of("bob/1"), false);
    let mut handlers = Vec::new();
    while let Some(mut request) = call_large(&mut users, "ann/1") {
        request.payload = Payload::empty();
        handlers.push(request);
    }
    assert_eq!(handlers.len(), 48);
    // As responses that she does not read, just below the eviction.
    let account = users
        .world
        .node(SERVER)
        .memory()
        .account_of(&app("ann/1"))
        .unwrap();
    let _unread = account.charge(11 * MIB / 2);
    assert!(call_large(&mut users, "bob/1").is_some());
}

#[test]
fn a_relayed_argument_that_a_handler_keeps_is_charged_to_its_link_only_until_the_response() {
    let mut users = Users::new(small(), &["ann/1"]);
    users.connect(users.site_of("ann/1"), true);
    let request = call_large(&mut users, "ann/1").unwrap();
    let held = |users: &mut Users| users.world.node(SERVER).info().memory / 100_000;
    assert_eq!(held(&mut users), 1);
    let (now, answer) = (users.world.now(), Answer::ok(Payload::empty()));
    (users.world.node(SERVER)).respond(now, &request.running, answer, None);
    assert_eq!(held(&mut users), 0);
}
