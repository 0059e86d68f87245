//! How long a node waits for the response to a status (specification, 15.2.2).

use nacp_link::Tell;
use nacp_test_support::link::{ACCEPTOR, World, payload, quiet, secs};

#[test]
fn a_status_that_is_still_in_the_outbox_does_not_time_out() {
    let mut world = World::with(["a", "b"].map(|name| quiet(name).ack_timeout(secs(1000))));
    let wire = world.link(0, 1);
    world.start(0, "b", "job");
    world.run();
    world.hold(wire, ACCEPTOR);
    let (now, token) = (world.now(), world.token());
    let (_, job) = world.sites[1].running["job"].clone();
    let status = (Tell::State, &payload("queued"));
    world
        .node(1)
        .jobs()
        .tell(now, &job, status, Some(token))
        .unwrap();
    world.advance(secs(300));
    assert_eq!(world.outcome(1, token), "pending");
}
