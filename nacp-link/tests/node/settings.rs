//! Boundary values of limits and timeouts (specification, section 4.6).

use std::time::Duration;

use nacp_link::{Config, ConfigError, Node};
use nacp_proto::AppId;
use nacp_test_support::link::{World, app, ms, quiet, secs};

fn refusal(config: Config) -> Option<ConfigError> {
    let world = World::with([]);
    Node::new(config, world.now(), 0.0, [0; 32]).err()
}

#[test]
fn duration_max_is_never() {
    let config = quiet("b")
        .ack_timeout(Duration::MAX)
        .reconnect_grace(Duration::MAX)
        .heartbeat_interval(Some(Duration::MAX))
        .connect_timeout(Duration::MAX)
        .response_timeout(Duration::MAX)
        .handshake_timeout(Duration::MAX)
        .takeover_probe(Duration::MAX);
    let mut world = World::with([config]);
    world.hand(0, "stranger");
    let hand = world.native(0, "a");
    let tokens = [world.signal(0, "a", "m1"), world.subscribe(0, "a", "x").0];
    world.run();
    world.hand(0, "a").register(&mut world);
    world.advance_to(secs(10_000_000));
    assert_eq!(world.outcomes(0, &tokens), ["pending"; 2]);
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
    hand.hang_up(&mut world);
    world.run();
    let (_, dial) = world.dialled_by(0, "z");
    world.advance_to(secs(20_000_000));
    assert_eq!(world.outcome(0, dial), "pending");
    assert_eq!(world.peer_errors(0), []);
}

#[test]
fn a_zero_that_makes_no_sense_is_refused_by_name() {
    let zero = Duration::ZERO;
    let zeros = [
        ("ack_timeout", quiet("b").ack_timeout(zero)),
        ("reconnect_grace", quiet("b").reconnect_grace(zero)),
        (
            "heartbeat_interval",
            quiet("b").heartbeat_interval(Some(zero)),
        ),
        ("connect_timeout", quiet("b").connect_timeout(zero)),
        ("response_timeout", quiet("b").response_timeout(zero)),
        ("handshake_timeout", quiet("b").handshake_timeout(zero)),
        ("queue_max_count", quiet("b").queue_max_count(0)),
        ("queue_max_bytes", quiet("b").queue_max_bytes(0)),
        ("max_message_bytes", quiet("b").max_message_bytes(0)),
        ("relay_max_bytes", quiet("b").relay_max_bytes(0)),
        ("max_peers", quiet("b").max_peers(0)),
        (
            "max_unregistered_peers",
            quiet("b").max_unregistered_peers(0),
        ),
        ("max_links", quiet("b").max_links(0)),
        ("max_subscriptions", quiet("b").max_subscriptions(0)),
        ("max_pattern_bytes", quiet("b").max_pattern_bytes(0)),
        ("max_decl_bytes", quiet("b").max_decl_bytes(0)),
        ("max_requests", quiet("b").max_requests(0)),
    ];
    for (option, config) in zeros {
        assert_eq!(refusal(config), Some(ConfigError::Zero { option }));
    }
}

#[test]
fn a_raised_heartbeat_interval_must_not_outlast_the_grace_period() {
    let config = |interval, grace| {
        let config = quiet("b").heartbeat_interval(Some(secs(interval)));
        config.reconnect_grace(secs(grace))
    };
    assert_eq!(refusal(config(120, 120)), None);
    assert_eq!(refusal(config(60, 1)), None);
    let short = ConfigError::ShortGrace {
        heartbeat_interval: secs(121),
        reconnect_grace: secs(120),
    };
    assert_eq!(refusal(config(121, 120)), Some(short));
}

#[test]
fn a_node_cannot_be_named_as_the_wildcard() {
    let config = Config::new(AppId::any());
    assert_eq!(refusal(config), Some(ConfigError::WildcardApp));
}

#[test]
fn caps_of_one_work() {
    let one = |name| {
        quiet(name)
            .queue_max_count(1)
            .max_peers(1)
            .max_unregistered_peers(1)
            .max_links(1)
            .max_requests(1)
            .max_subscriptions(1)
    };
    let mut world = World::with([one("a"), one("b")]);
    world.link(0, 1);
    for number in 0..10 {
        let token = world.request(0, "b", &format!("r{number}"));
        world.run();
        world.answer(1, &format!("r{number}"));
        world.advance(ms(1));
        assert_eq!(world.outcome(0, token), format!("ok r{number}"));
    }
    world.assert_at_rest(0);
    world.assert_at_rest(1);
}

#[test]
fn the_largest_numbers_are_no_limit() {
    let vast = |name| {
        Config::new(app(name))
            .queue_max_count(usize::MAX)
            .queue_max_bytes(u64::MAX)
            .max_message_bytes(u64::MAX)
            .relay_max_bytes(u64::MAX)
            .max_peers(usize::MAX)
            .max_unregistered_peers(usize::MAX)
            .max_links(usize::MAX)
            .max_requests(usize::MAX)
            .max_subscriptions(usize::MAX)
            .max_pattern_bytes(usize::MAX)
            .max_decl_bytes(usize::MAX)
    };
    let mut world = World::with([vast("a"), vast("b")]);
    let wire = world.link(0, 1);
    world.cut(wire);
    world.run();
    let tokens = world.signals(0, "b", 1..=3000);
    world.link(0, 1);
    assert_eq!(world.outcomes(0, &tokens), vec!["delivered"; 3000]);
}
