//! New links and new instances (specification, section 11).

use nacp_link::Answer;
use nacp_proto::{Body, PeerInfo, Response, Signal};
use nacp_test_support::link::{World, app, id, payload, quiet, secs};

use crate::streams::ask;

#[test]
fn only_a_link_that_was_kept_is_resumed() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    for pause in [1, 121, 0] {
        let wire = world.link(0, 1);
        world.cut(wire);
        world.advance(secs(pause));
    }
    for site in &world.sites {
        let resumed = site.links.iter().filter_map(|(_, change)| change.resumed);
        assert_eq!(resumed.collect::<Vec<_>>(), [false, true, false]);
    }
}

#[test]
fn a_new_instance_may_reuse_ids_and_gets_no_response_of_the_old_handler() {
    for link in [0, 1] {
        let mut world = World::with([quiet("b")]);
        let old = world.native(0, "a");
        ask(&mut world, &old, "q1");
        let (_, cancelled) = world.sites[0].running["q1"].clone();
        old.hang_up(&mut world);
        world.run();
        let mut new = world.hand(0, "a");
        new.restart();
        new.native.as_mut().unwrap().link.0[15] = link;
        new.come(&mut world);
        ask(&mut world, &new, "q1");
        assert_eq!(world.handled(0), ["q1", "q1"]);
        let now = world.now();
        world
            .node(0)
            .respond(now, &cancelled, Answer::ok(payload("stale")), None);
        world.answer(0, "q1");
        world.run();
        assert_eq!(
            new.last(&world, "answer q1").body.payload(),
            Some(&payload("q1"))
        );
    }
}

#[test]
fn an_instance_that_returns_after_another_is_given_a_new_link_id() {
    let mut world = World::with([quiet("b")]);
    let ids = [1, 2, 1, 1].map(|instance| {
        let mut hand = world.hand(0, "a");
        hand.native.as_mut().unwrap().instance.0[15] = instance;
        hand.come(&mut world);
        let id = hand.registered(&world).unwrap().native.unwrap().link;
        hand.hang_up(&mut world);
        world.run();
        id
    });
    assert_eq!(ids.map(|id| id == ids[0]), [true, true, false, false]);
    assert_eq!(ids[2], ids[3]);
}

#[test]
fn an_instance_that_is_dialled_again_after_another_must_answer_a_new_link_id() {
    let mut world = World::with([quiet("b")]);
    let mut unfinished = None;
    let kept = [1, 2, 1, 1].map(|instance| {
        let dial = unfinished.unwrap_or_else(|| world.connect(0, Some(app("a"))).0);
        let mut hand = world.dialled_for(0, dial, "a");
        hand.native.as_mut().unwrap().instance.0[15] = instance;
        world.run();
        hand.admit(&mut world);
        world.run();
        let is_kept = hand.is_open(&world);
        if is_kept {
            hand.hang_up(&mut world);
        } else {
            unfinished = Some(dial);
        }
        world.run();
        is_kept
    });
    assert_eq!(kept, [true, true, false, true]);
}

#[test]
fn a_new_instance_behind_a_gateway_may_reuse_ids() {
    let mut world = World::with([quiet("a")]);
    for instance in [1, 2] {
        let mut z = world.chosen(0, "g", true);
        z.app = app("z");
        z.native.as_mut().unwrap().instance.0[15] = instance;
        world.signal(0, "z", "hello");
        world.run();
        let answer = Response::ok(
            z.last_id(&world, "introduce"),
            PeerInfo::to_introduction(&z.info()),
        );
        z.say_with(&mut world, id("1"), Body::Response(answer));
        z.say_with(
            &mut world,
            id("2"),
            Body::Signal {
                parent_id: id("job"),
                signal: Signal::Pause,
            },
        );
        z.hang_up(&mut world);
        world.run();
    }
    assert_eq!(world.handled(0), ["pause", "pause"]);
}
