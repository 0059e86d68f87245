//! A stranger and the id of an app that the node dials (specification, 20.1.3).

use nacp_link::{Admittance, LinkState};
use nacp_test_support::link::{World, app, quiet, secs};

fn start() -> World {
    World::with(["a", "b"].map(|name| quiet(name).admittance(Admittance::Strangers)))
}

#[test]
fn a_stranger_cannot_take_the_id_of_an_app_that_is_dialled() {
    let mut world = start();
    let now = world.now();
    world.node(0).connect(now, Some(app("hub")), None, None);
    let stranger = world.hand(0, "hub");
    stranger.register(&mut world);
    world.run();
    assert_eq!(
        stranger.heard(&world),
        ["ack register", "answer register: appId-in-use"]
    );
}

#[test]
fn two_apps_that_admit_everybody_can_dial_each_other() {
    let mut world = start();
    world.dial(0, 1);
    world.dial(1, 0);
    world.advance(secs(1));
    let dial = world.next_dial(0).unwrap();
    world.lay(0, dial, 1);
    world.run();
    let states = [world.state(0, "b"), world.state(1, "a")];
    assert_eq!(states, [Some(LinkState::Online); 2]);
}
