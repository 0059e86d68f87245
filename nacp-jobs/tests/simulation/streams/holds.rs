//! What a hold keeps through refusals and crashes (specification, 18.2 and 18.4).

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use nacp_jobs::{Effect, HoldId, Submission};
use nacp_link::{Answer, Event, Reason};
use nacp_proto::Payload;
use nacp_test_support::stream_peer::StreamPeer;

use super::hand::connect;

fn subscribed() -> StreamPeer {
    let mut peer = connect();
    let (now, app, token) = (peer.now, peer.node.app_id().clone(), peer.token());
    peer.endpoint.hold(now, HoldId(1), Some(&app));
    let sent = peer
        .endpoint
        .subscribe(now, now, &app, &"tick".into(), token);
    sent.unwrap();
    peer.exchange();
    assert_eq!(subscriptions(&peer), 1);
    peer
}

/// Ends the link. While that lasts, it renews its subscriptions under new ids, which collect no strikes.
fn leave(peer: &mut StreamPeer) {
    peer.exchange();
    let app = peer.endpoint.node().app_id().clone();
    peer.node.disconnect(peer.now, &app, None);
    peer.exchange();
}

fn subscriptions(peer: &StreamPeer) -> usize {
    let link = peer.node.link(peer.endpoint.node().app_id());
    link.unwrap().subscriptions
}

/// Has the publisher crash before each ACK, until the renewal counts as poison.
fn poison(peer: &mut StreamPeer) {
    let count = |peer: &StreamPeer| peer.endpoint.node().totals().count_of(Reason::Poisoned);
    let before = count(peer);
    for _ in 0..10 {
        peer.restart_node();
        if count(peer) > before {
            return;
        }
    }
    panic!("the renewal is never taken for poison");
}

/// Returns the milliseconds until the publisher has the renewal, whose ACK is still under way then.
fn await_renewal(peer: &mut StreamPeer) -> u64 {
    peer.exchange();
    for millis in (100..=100_000).step_by(100) {
        peer.now += Duration::from_millis(100);
        peer.endpoint.handle_timeout(peer.now);
        peer.poll();
        peer.deliver_to_node();
        if subscriptions(peer) == 1 {
            return millis;
        }
        peer.exchange();
    }
    panic!("the subscription is not renewed");
}

#[test]
fn a_poisoned_renewal_is_repeated_with_a_backoff_that_a_success_resets() {
    let mut peer = subscribed();
    leave(&mut peer);
    let delays = [(); 8].map(|()| {
        poison(&mut peer);
        await_renewal(&mut peer) / 1000
    });
    assert_eq!(delays, [1, 2, 4, 8, 16, 32, 60, 60]);

    leave(&mut peer);
    poison(&mut peer);
    assert_eq!(await_renewal(&mut peer), 1000);
    let is_end = |it: &Effect| matches!(it, Effect::Node(Event::StreamEnded { .. }));
    assert_eq!(peer.effects.iter().position(is_end), None);
}

#[test]
fn a_disconnect_ends_a_subscription_during_its_backoff() {
    let mut peer = subscribed();
    leave(&mut peer);
    poison(&mut peer);
    let (now, app) = (peer.now, peer.node.app_id().clone());
    peer.endpoint.disconnect(now, &app, None);
    peer.exchange();
    let is_end = |it: &&Effect| matches!(it, Effect::Node(Event::StreamEnded { .. }));
    assert_eq!(peer.effects.iter().filter(is_end).count(), 1);
}

#[test]
fn a_refusal_as_unavailable_needs_no_text() {
    let mut peer = connect();
    let mut job = peer.job("plain", Payload::null());
    job.to = peer.node.app_id().clone();
    peer.endpoint.hold(peer.now, HoldId(1), Some(&job.to));
    let submitted = peer.endpoint.submit(peer.now, &Submission::new(job));
    submitted.unwrap();
    peer.exchange();
    let Some(Event::Request(first)) = peer.events.pop() else {
        panic!("no request has arrived");
    };
    let refusal = Payload::new(&BTreeMap::from([("isUnavailable", true)])).unwrap();
    let refusal = Answer::not_ok("processor-rejected", refusal);
    peer.node.respond(peer.now, &first.running, refusal, None);
    peer.exchange();
    peer.wait(Duration::from_millis(100));
    assert_matches!(peer.events.pop(), Some(Event::Request(_)));
}
