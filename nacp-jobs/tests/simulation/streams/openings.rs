//! Requests that cannot open streams (specification, 17.1).

use std::assert_matches;
use std::task::Poll;

use nacp_jobs::{Failure, Outcome, Placement, StreamFailure, StreamOwner, Submission};
use nacp_link::{Answer, OPEN_STREAMS, Request};
use nacp_proto::Payload;
use nacp_test_support::stream_peer::{MEMORY_MAX, job};

use super::hand::{Job, assert_refused, connect, last_segment};

#[test]
fn a_malformed_opening_is_refused() {
    let peer = &mut connect();
    for opening in [
        peer.job(OPEN_STREAMS, Payload::null()),
        peer.job(OPEN_STREAMS, Payload::array(&[])),
        peer.job(
            OPEN_STREAMS,
            Payload::array(&[Payload::empty(), Payload::null()]),
        ),
        peer.opening("duplex", 1 << 53, 0),
        peer.opening("duplex", 0, 1 << 53),
    ] {
        assert_refused(peer, &opening, Failure::BAD_ARGUMENT);
    }
    Job::served_as(peer, (1 << 53) - 1).assert_completes(peer);
}

#[test]
fn a_request_that_disagrees_with_its_handler_is_unsupported() {
    let peer = &mut connect();
    let keyed = |request| Request {
        key: Some("key".into()),
        ..request
    };
    for request in [
        peer.opening("plain", 1, 0),
        keyed(peer.opening("duplex", 2, 0)),
        keyed(peer.job("output", Payload::null())),
        peer.job("duplex", Payload::null()),
    ] {
        assert_refused(peer, &request, Failure::UNSUPPORTED);
    }
}

#[test]
fn a_peer_without_the_extension_is_reported_as_unsupported() {
    for refusal in [
        Answer::not_ok("no-processor", Payload::empty()),
        Answer::not_ok("forbidden", Payload::empty()),
        Failure::new("no such job")
            .of_kind(Failure::NOT_FOUND)
            .failed(),
    ] {
        let peer = &mut connect();
        let job = Job::called(peer);
        let failure = job.finish(peer, refusal).unwrap();
        assert_eq!(failure.kind.as_deref(), Some(Failure::UNSUPPORTED));
        assert_matches!(job.read(peer).1, Poll::Ready(Err(StreamFailure::Job(_))));
        assert_eq!(last_segment(peer), None);
    }
}

#[test]
fn an_unknown_name_is_not_taken_for_a_missing_extension() {
    let peer = &mut connect();
    let refusal = assert_refused(peer, &peer.opening("unknown", 1, 0), Failure::NOT_FOUND);
    assert_eq!(
        Job::called(peer).finish(peer, refusal.failed()),
        Some(refusal)
    );
}

#[test]
fn a_duplicate_id_fails_only_the_later_job() {
    let (peer, violation) = (&mut connect(), "another job has the same stream id");
    let [first, second] = [7, 7].map(|id| Job::served_as(peer, id));
    assert_eq!(
        second.read(peer).1,
        Poll::Ready(Err(StreamFailure::Violation(violation)))
    );
    assert_eq!(second.succeed(peer).unwrap().error, violation);
    first.assert_completes(peer);
}

#[test]
fn the_two_apps_may_choose_the_same_id() {
    let peer = &mut connect();
    let called = Job::called(peer);
    Job::served_as(peer, called.id).assert_completes(peer);
    called.assert_completes(peer);
}

#[test]
fn a_caller_without_memory_refuses_the_next_streams_and_keeps_the_others() {
    for is_dispatched in [false, true] {
        let peer = &mut connect();
        // Up to 73 calls take so little that they are never refused.
        let open = [(); 73].map(|()| Job::called(peer));
        let node = peer.endpoint.node();
        // Each open pair may still take 1 KiB, and each further one 3.5 KiB.
        let bytes = MEMORY_MAX / 32 * 15 - node.memory().used() - 73 * 1024 - 2 * 3584;
        let _held = node
            .memory()
            .account_of(peer.node.app_id())
            .unwrap()
            .charge(bytes);
        let mut submission = Submission::new(job(&peer.node, "duplex", Payload::null()));
        submission.open_streams().unwrap();
        let calls = [(); 3].map(|()| {
            peer.exchange();
            match is_dispatched {
                true => peer
                    .endpoint
                    .dispatch(peer.now, submission.clone(), Placement::default()),
                false => peer.endpoint.submit(peer.now, &submission).unwrap(),
            }
        });
        peer.exchange();
        let errors = calls.map(|call| {
            if let Poll::Ready(Err(StreamFailure::Job(outcome))) =
                peer.endpoint.poll_items(peer.now, StreamOwner::Call(call))
                && let Outcome::Response { payload, .. } = *outcome
            {
                return payload.decode::<Failure>().ok();
            }
            None
        });
        let mut refusal = Failure::new(
            "this app has no memory for another stream: close some or raise its memory_max",
        );
        refusal.is_unavailable = true;
        assert_eq!(errors, [None, None, Some(refusal)]);
        open[0].assert_completes(peer);
    }
}
