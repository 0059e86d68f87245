//! A status or a part whose request or response an overflow policy has evicted (specification, 15.2.2).

use std::time::Duration;

use nacp_jobs::{Effect, RunId};
use nacp_link::{Answer, Event, Tell};
use nacp_proto::Payload;
use nacp_test_support::stream_peer::StreamPeer;

/// The default grace period and response timeout.
const LIMIT: Duration = Duration::from_secs(120 + 10);
const MOMENT: Duration = Duration::from_millis(1);

/// Returns a caller that has acknowledged the first status of its job, and never responds to it.
fn unanswered() -> StreamPeer {
    let mut peer = StreamPeer::new(|_, _| {});
    let (mut job, token) = (peer.job("plain", Payload::null()), peer.token());
    job.key = Some("key".into());
    peer.node.request(peer.now, &job, token).unwrap();
    peer.exchange();
    peer.wait(Duration::from_secs(1));
    peer.wait(LIMIT - Duration::from_secs(1) - MOMENT);
    peer
}

fn run_of(peer: &StreamPeer) -> RunId {
    let run = peer.effects.iter().find_map(|effect| match effect {
        Effect::Start(start) => Some(start.run),
        _ => None,
    });
    run.unwrap()
}

fn statuses(peer: &StreamPeer) -> usize {
    let is_status =
        |event: &&Event| matches!(event, Event::Told { what, .. } if *what == Tell::State);
    peer.events.iter().filter(is_status).count()
}

#[test]
fn an_unanswered_status_is_repeated_while_its_job_runs() {
    let mut peer = unanswered();
    assert_eq!(statuses(&peer), 1);
    peer.wait(MOMENT);
    peer.wait(Duration::from_millis(100));
    assert_eq!(statuses(&peer), 2);
}

#[test]
fn an_unanswered_status_is_forgotten_after_its_job() {
    let mut peer = unanswered();
    let (run, result) = (run_of(&peer), Answer::ok(Payload::null()));
    peer.endpoint.handle_returned(peer.now, run, result);
    peer.exchange();
    assert_eq!(peer.endpoint.node().info().calls, 1);
    peer.wait(MOMENT);
    assert_eq!(peer.endpoint.node().info().calls, 0);
    assert_eq!(statuses(&peer), 1);
}

#[test]
fn an_unanswered_part_is_forgotten_only_after_its_job() {
    let mut peer = StreamPeer::new(|_, _| {});
    let (job, token) = (peer.job("plain", Payload::null()), peer.token());
    peer.node.request(peer.now, &job, token).unwrap();
    peer.exchange();
    let (run, token) = (run_of(&peer), peer.token());
    peer.endpoint
        .send_part(peer.now, run, Payload::null(), token);
    peer.exchange();
    peer.wait(Duration::from_secs(1));
    peer.wait(LIMIT);
    assert_eq!(peer.endpoint.node().info().calls, 1);

    peer.endpoint
        .handle_returned(peer.now, run, Answer::failed("gave up"));
    peer.exchange();
    peer.wait(Duration::from_secs(1));
    assert_eq!(peer.endpoint.node().info().calls, 1);
    peer.wait(LIMIT);
    assert_eq!(peer.endpoint.node().info().calls, 0);
}
