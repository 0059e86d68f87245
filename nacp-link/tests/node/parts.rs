//! Acknowledged partial results and status updates (specification, section 15).

use nacp_link::{Answer, Event, RunningId, Tell};
use nacp_proto::{Body, RequestKind, RequestOptions};
use nacp_test_support::link::{ACCEPTOR, World, id, payload, quiet, text_of};

use crate::streams::ask;

/// `b` runs the job `e1` for `a`.
fn at_work() -> (World, usize) {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let wire = world.link(0, 1);
    world.start(0, "b", "e1");
    world.run();
    (world, wire)
}

/// What jobs have told a site, with the names to answer it by.
fn told(world: &World, site: usize) -> Vec<(String, RunningId)> {
    let events = world.sites[site].events.iter();
    events
        .filter_map(|(_, event)| match event {
            Event::Told {
                running,
                what: Tell::Part,
                payload,
                ..
            } => Some((text_of(payload), running.clone())),
            _ => None,
        })
        .collect()
}

#[test]
fn a_part_settles_when_it_is_taken_however_often_the_line_breaks_before() {
    let (mut world, wire) = at_work();
    world.swallow(wire);
    let token = world.part(1, "e1", "p1");
    world.run();
    world.cut(wire);
    let again = world.link(0, 1);
    world.run();
    world.cut(again);
    world.link(0, 1);
    world.run();
    let told = told(&world, 0);
    assert_eq!(told.len(), 1);
    assert_eq!(told[0].0, "p1");
    assert_eq!(world.outcome(1, token), "pending");
    let now = world.now();
    let taken = Answer::ok(payload("taken"));
    world.node(0).respond(now, &told[0].1, taken, None);
    world.run();
    assert_eq!(world.outcome(1, token), "ok taken");
}

#[test]
fn a_part_keeps_its_place_among_the_reports_of_its_job() {
    let (mut world, _) = at_work();
    world.progress(1, "e1", "i1");
    world.part(1, "e1", "p1");
    world.progress(1, "e1", "i2");
    world.run();
    let events = world.sites[0].events.iter();
    let labels: Vec<_> = events
        .filter_map(|(_, event)| match event {
            Event::Told { payload, .. } | Event::Process { payload, .. } => Some(text_of(payload)),
            _ => None,
        })
        .collect();
    assert_eq!(labels, ["i1", "p1", "i2"]);
}

#[test]
fn a_part_of_a_job_that_nobody_has_asked_for_has_no_consumer() {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    let options = RequestOptions {
        parent_id: Some(id("unknown")),
        ..RequestOptions::default()
    };
    hand.say(
        &mut world,
        Body::Request {
            kind: RequestKind::Ability,
            target: Some("NApp.part".into()),
            payload: payload("p1"),
            options: Some(Box::new(options)),
        },
    );
    world.run();
    assert_eq!(told(&world, 0), []);
    let refusal = "answer p1: has-no-consumer";
    assert_eq!(hand.heard(&world).last(), Some(&refusal));
}

#[test]
fn a_foreign_app_gets_a_part_as_a_report() {
    let mut world = World::with([quiet("b")]);
    let hand = world.foreign(0, "a");
    hand.ack_all(&mut world, true);
    ask(&mut world, &hand, "q1");
    let token = world.part(0, "q1", "p1");
    world.run();
    assert_eq!(world.outcome(0, token), "delivered");
    assert!(world.said(hand.wire, ACCEPTOR).contains(&"notify p1"));
}
