//! An output that ends ahead of its job's response (specification, 17.5.2).

use std::task::Poll;

use nacp_jobs::{Effect, StreamOwner, Streaming};
use nacp_link::{Answer, Event, Token};
use nacp_proto::{Payload, Signal};
use nacp_test_support::stream_peer::{BLOCKED, CANCEL, END, RESET, Segment, StreamPeer};

use super::hand::{FIVE, Job, connect, last_run, last_segment, request, response};

const INTERRUPTED: &str = "the job was interrupted before its streams were complete";

/// Starts a handler with this much credit, which writes one item and returns.
fn serve(peer: &mut StreamPeer, name: &str, credit: u64, answer: Answer) -> Token {
    let token = request(peer, &peer.opening(name, 1, credit));
    write_and_return(peer, answer);
    token
}

fn write_and_return(peer: &mut StreamPeer, answer: Answer) {
    let run = last_run(peer).unwrap();
    peer.endpoint.open_output(peer.now, run);
    let (owner, item) = (StreamOwner::Run(run), Payload::new(&5).unwrap());
    peer.endpoint.write_item(owner, &item).unwrap();
    peer.endpoint.drop_writer(peer.now, owner);
    peer.endpoint.handle_returned(peer.now, run, answer);
}

fn success() -> Answer {
    Answer::ok(Payload::null())
}

/// Returns the flags of the last segment that matter here, and its data.
fn last(peer: &StreamPeer) -> (u8, Vec<u8>) {
    let segment = last_segment(peer).unwrap();
    (segment.flags & (END | BLOCKED), segment.data)
}

fn abort(peer: &mut StreamPeer) {
    let job = peer.endpoint.jobs(peer.now).remove(0).id;
    let token = peer.token();
    peer.endpoint.control(peer.now, &job, Signal::Abort, token);
    peer.exchange();
}

#[test]
fn the_last_data_of_a_success_carries_the_end() {
    let peer = &mut connect();
    let token = serve(peer, "output", 100, success());
    peer.exchange();
    assert_eq!(
        (last(peer), response(peer, token)),
        ((END, FIVE.into()), None)
    );
}

#[test]
fn a_failure_sets_no_end() {
    let peer = &mut connect();
    let token = serve(peer, "output", 100, Answer::failed("no"));
    peer.exchange();
    assert_eq!(last(peer), (0, FIVE.into()));
    assert_eq!(response(peer, token).unwrap().error, "no");
}

#[test]
fn a_watch_sets_no_end() {
    let peer = &mut StreamPeer::new(|endpoint, now| {
        let handler = endpoint.add_handler(now, "watch".into(), None);
        endpoint.set_streaming(handler, Streaming::Watch);
    });
    let token = serve(peer, "watch", 100, success());
    peer.exchange();
    assert_eq!(
        (last(peer), response(peer, token)),
        ((0, FIVE.into()), None)
    );
}

#[test]
fn an_abort_after_the_end_leaves_the_success() {
    let peer = &mut connect();
    let token = serve(peer, "output", 100, success());
    peer.poll();
    abort(peer);
    assert_eq!(
        (last(peer), response(peer, token)),
        ((END, FIVE.into()), None)
    );
}

#[test]
fn a_cancel_in_the_same_read_as_the_last_ack_leaves_the_success() {
    let peer = &mut connect();
    let token = serve(peer, "output", 100, success());
    peer.poll();
    peer.deliver_to_node();
    let cancel = Segment {
        flags: CANCEL,
        id: 1,
        ..Segment::default()
    };
    peer.send(cancel.encode());
    peer.exchange();
    assert_eq!(response(peer, token), None);
}

#[test]
fn an_abort_fails_a_job_whose_last_part_is_not_consumed() {
    let peer = &mut connect();
    let token = request(peer, &peer.job("output", Payload::null()));
    write_and_return(peer, success());
    peer.exchange();
    abort(peer);
    assert_eq!(response(peer, token).unwrap().error, INTERRUPTED);
}

#[test]
fn an_abort_fails_an_output_whose_end_waits_for_credit() {
    let peer = &mut connect();
    let token = serve(peer, "output", 3, success());
    peer.exchange();
    abort(peer);
    assert_eq!(last(peer), (BLOCKED, FIVE[..3].into()));
    let error = response(peer, token).unwrap().error;
    assert_eq!(error, INTERRUPTED);
}

#[test]
fn a_caller_reads_the_end_only_after_all_earlier_bytes() {
    let peer = &mut connect();
    let job = Job::called(peer);
    job.send(peer, END, 5, FIVE);
    assert_eq!(job.read(peer), (vec![], Poll::Pending));
    job.send(peer, 0, 0, FIVE);
    assert_eq!(job.read(peer), (vec![5, 5], Poll::Ready(Ok(()))));
    assert!(
        !peer
            .effects
            .iter()
            .any(|it| matches!(it, Effect::Finished { .. }))
    );
    assert_eq!(job.succeed(peer), None);
}

#[test]
fn a_caller_ignores_a_reset() {
    let peer = &mut connect();
    let job = Job::called(peer);
    job.send(peer, END | RESET, 0, FIVE);
    assert_eq!(job.read(peer), (vec![5], Poll::Pending));
}

#[test]
fn dropping_a_job_aborts_it_only_before_the_end() {
    for (flags, aborts) in [(0, 1), (END, 0)] {
        let peer = &mut connect();
        let job = Job::called(peer);
        let StreamOwner::Call(call) = job.owner() else {
            unreachable!()
        };
        job.send(peer, flags, 0, FIVE);
        peer.endpoint.release(peer.now, call);
        peer.exchange();
        let is_abort = |event: &&Event| {
            matches!(
                event,
                Event::Signal {
                    signal: Signal::Abort,
                    ..
                }
            )
        };
        assert_eq!(peer.events.iter().filter(is_abort).count(), aborts);
        assert!(
            peer.events
                .iter()
                .filter_map(Segment::of)
                .all(|it| it.flags & CANCEL == 0)
        );
    }
}
