//! An app with many handlers can be reached, or learns why not (specification, 6.3.3).

use std::time::Instant;

use nacp_link::{Config, ConfigError, DialError, Node, Settlement};
use nacp_proto::{Decl, Entry};
use nacp_test_support::link::users::Users;
use nacp_test_support::link::{World, app, quiet};

fn methods(count: usize, description: &str) -> Decl {
    let method = |number| Entry {
        name: format!("Inventory.method_number_{number}").into(),
        description: description.into(),
        ..Entry::default()
    };
    Decl {
        abilities: (0..count).map(method).collect(),
        events: Vec::new(),
    }
}

#[expect(clippy::disallowed_methods, reason = "any instant will do")]
fn start(config: Config) -> Result<(), ConfigError> {
    Node::new(config, Instant::now(), 0.0, [0; 32]).map(drop)
}

#[test]
fn descriptions_that_would_exceed_the_default_limit_are_returned_only_by_a_query() {
    let summary = "x".repeat(80);
    for (count, registered) in [(400, summary.as_str()), (600, "")] {
        let decl = methods(count, &summary);
        let server = quiet("s").decl(decl.clone());
        let mut world = World::with([server, quiet("g").is_gateway(true), quiet("a"), quiet("b")]);
        for (from, to) in [(0, 1), (2, 0), (3, 1)] {
            world.link(from, to);
        }
        for site in [2, 3] {
            let query = world.call(site, Users::request("NApp.introduce", 0));
            world.run();
            let link = world.node(site).link(&app("s")).unwrap();
            assert_eq!(link.decl, methods(count, registered));
            let (_, Settlement::Answered(answered)) = &world.sites[site].settled[&query] else {
                panic!("{}", world.outcome(site, query));
            };
            assert_eq!(answered.response.payload, decl.to_payload());
        }
    }
}

#[test]
fn handlers_that_are_added_later_lose_their_descriptions_too() {
    let mut world = World::with([quiet("s"), quiet("a")]);
    world.node(0).set_decl(methods(600, &"x".repeat(80)));
    world.link(1, 0);
    assert_eq!(
        world.node(1).link(&app("s")).unwrap().decl,
        methods(600, "")
    );
}

#[test]
fn a_node_whose_names_alone_exceed_the_limit_does_not_start() {
    let decl = methods(2_000, "");
    let (bytes, limit) = (decl.encoded_len(), 64 << 10);
    let error = ConfigError::LargeDeclarations { bytes, limit };
    assert_eq!(start(quiet("s").decl(decl.clone())), Err(error));
    assert_eq!(start(quiet("s").decl(decl).max_decl_bytes(bytes)), Ok(()));
    // A lower limit for its peers says nothing of theirs.
    let strict = quiet("s").decl(methods(600, "")).max_decl_bytes(100);
    assert_eq!(start(strict), Ok(()));
}

#[test]
fn a_dialler_names_the_limit_that_an_app_exceeds() {
    let decl = methods(10, "");
    let (bytes, limit) = (decl.encoded_len(), 100);
    let mut world = World::with([quiet("s").decl(decl), quiet("a").max_decl_bytes(limit)]);
    let (_, attempt) = world.dial(1, 0);
    world.run();
    let error = DialError::LargeDeclarations { bytes, limit };
    assert_eq!(
        error.to_string(),
        "limit-reached: the app declares 480 bytes of handlers, but max_decl_bytes is 100"
    );
    assert_eq!(
        world.sites[1].settled[&attempt].1,
        Settlement::DialFailed(error)
    );
}
