//! An unregister that arrives (specification, section 4.5).

use nacp_link::LinkState;
use nacp_proto::Body;
use nacp_test_support::link::{ACCEPTOR, Intake, World, ms, quiet, secs};

#[test]
fn an_answer_to_an_unregister_that_is_not_accepted_is_waited_for_one_second() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    hand.say(&mut world, Body::Unregister);
    world.advance_to(ms(999));
    assert_eq!(world.state(0, "a"), Some(LinkState::Online));
    world.advance_to(secs(1));
    assert_eq!(world.changes(0, "a"), [(0, "online"), (1_000, "dropped")]);
}

#[test]
fn from_an_unregister_on_nothing_more_of_that_peer_is_handled() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.signal(&mut world, "m1");
    hand.say(&mut world, Body::Unregister);
    hand.signal(&mut world, "m2");
    hand.register(&mut world);
    world.run();
    assert_eq!(world.handled(0), ["m1"]);
    assert_eq!(world.state(0, "a"), None);
    assert_eq!(world.app_reports(0, "a").len(), 2);
}
