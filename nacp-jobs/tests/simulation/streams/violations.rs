//! A peer that breaks the rules of segments, comes close to it, or disappears (specification, 17.2 and 17.3).

use std::task::Poll;

use nacp_jobs::{StreamFailure, StreamOwner};
use nacp_link::Answer;
use nacp_proto::{Payload, Signal};
use nacp_test_support::stream_peer::{CANCEL, END, MAX_ITEM, RESET, Segment, WINDOW, WORKER};

use super::hand::{BOTH_SIDES, FIVE, Job, Open, connect, last_run, last_segment};

/// Sends one item and then these flags, offsets and data. Only the last may be the violation, and it must cost only its own job.
#[track_caller]
fn assert_violation(open: Open, segments: &[(u8, u64, &[u8])], violation: &'static str) {
    let peer = &mut connect();
    let (neighbour, job) = (open(peer), open(peer));
    job.send(peer, 0, 0, FIVE);
    let ((flags, offset, data), valid) = segments.split_last().unwrap();
    for (flags, offset, data) in valid {
        job.send(peer, *flags, *offset, data);
    }
    let mut values = Vec::new();
    if !valid.is_empty() {
        let end;
        (values, end) = job.read(peer);
        assert_eq!(end, Poll::Pending);
    }
    job.send(peer, *flags, *offset, data);
    let (rest, end) = job.read(peer);
    assert_eq!([values, rest].concat(), [5]);
    assert_eq!(end, Poll::Ready(Err(StreamFailure::Violation(violation))));
    if let StreamOwner::Call(_) = job.owner() {
        assert_eq!(
            last_segment(peer).map(|it| (it.id, it.flags)),
            Some((job.id, CANCEL))
        );
    }
    assert_eq!(job.succeed(peer).unwrap().error, violation);
    neighbour.assert_completes(peer);
}

#[test]
fn data_beyond_the_credit_fails_its_job() {
    for open in BOTH_SIDES {
        let violation = "the data exceeds its credit";
        assert_violation(open, &[(0, WINDOW - 1, &[0]), (0, WINDOW, &[0])], violation);
        assert_violation(open, &[(0, (1 << 53) - 1, FIVE)], violation);
    }
}

#[test]
fn data_beyond_the_end_fails_its_job_in_either_order() {
    let (end, data) = ((END, 10, &[][..]), (0, 10, FIVE));
    assert_violation(Job::served, &[end, data], "data follows the end");
    assert_violation(Job::served, &[data, end], "data follows the end");
    assert_violation(Job::served, &[(END, 0, &[])], "data follows the end");
}

#[test]
fn two_different_ends_fail_their_job() {
    let end = (END, 10, &[][..]);
    for other in [(END, 15, &[][..]), (RESET, 10, &[])] {
        assert_violation(
            Job::served,
            &[end, end, other],
            "the stream has two different ends",
        );
    }
}

#[test]
fn an_end_within_an_item_fails_its_job() {
    for len in 1..FIVE.len() {
        assert_violation(
            Job::served,
            &[(END, 5, &FIVE[..len])],
            "the stream ends before all its data",
        );
    }
}

#[test]
fn a_success_within_an_item_or_after_a_gap_fails_the_output() {
    for (offset, data) in [(5, &FIVE[..4]), (10, FIVE)] {
        let peer = &mut connect();
        let job = Job::called(peer);
        job.send(peer, 0, 0, FIVE);
        job.send(peer, 0, offset, data);
        job.succeed(peer);
        let failure = StreamFailure::Violation("the stream ends before all its data");
        assert_eq!(job.read(peer), (vec![5], Poll::Ready(Err(failure))));
    }
}

#[test]
fn an_item_above_the_limit_fails_its_job() {
    for open in BOTH_SIDES {
        for len in [MAX_ITEM + 1, u32::MAX] {
            assert_violation(
                open,
                &[(0, 5, &len.to_be_bytes())],
                "an item exceeds the size limit",
            );
        }
    }
}

#[test]
fn more_than_4096_gaps_fail_their_job() {
    let segments: Vec<_> = (0..=4096).map(|n| (0, 6 + 2 * n, &[0][..])).collect();
    for open in BOTH_SIDES {
        assert_violation(open, &segments, "the data has too many gaps");
    }
}

#[test]
fn an_item_that_is_not_one_cbor_value_fails_its_job_even_if_the_end_has_arrived() {
    for open in BOTH_SIDES {
        for item in [&[0, 0, 0, 0][..], &[0, 0, 0, 1, 0xff], &[0, 0, 0, 2, 5, 5]] {
            for flags in [0, END] {
                assert_violation(
                    open,
                    &[(flags, 5, &[item, FIVE].concat())],
                    "an item is not one CBOR value",
                );
            }
        }
    }
}

#[test]
fn a_worker_cannot_end_reset_or_cancel_with_a_flag() {
    let peer = &mut connect();
    let job = Job::called(peer);
    job.send(peer, END | RESET | CANCEL, 0, &[]);
    assert_eq!(job.read(peer), (vec![], Poll::Pending));
    job.assert_completes(peer);
}

#[test]
fn a_reset_overrides_an_end_and_may_cut_an_item() {
    let peer = &mut connect();
    let job = Job::served(peer);
    job.send(peer, END | RESET, 0, &[FIVE, &[0]].concat());
    assert_eq!(
        job.read(peer),
        (vec![5], Poll::Ready(Err(StreamFailure::Reset)))
    );
}

#[test]
fn a_payload_that_is_no_segment_is_ignored() {
    for open in BOTH_SIDES {
        let peer = &mut connect();
        let job = open(peer);
        let segment = job.segment(RESET, 0, &[0, 0, 0, 1, 6]);
        let payloads = [
            Payload::null(),
            Payload::byte_string(segment.encode().as_byte_string().unwrap().slice(..24)),
            Segment {
                credit: 1 << 53,
                ..segment.clone()
            }
            .encode(),
            Segment {
                offset: u64::MAX,
                ..segment
            }
            .encode(),
        ];
        assert!(payloads.into_iter().all(|payload| peer.send(payload)));
        job.assert_completes(peer);
    }
}

#[test]
fn a_segment_may_have_tag_64_and_unknown_flags() {
    for open in BOTH_SIDES {
        let peer = &mut connect();
        let job = open(peer);
        let tagged = [&[0xd8, 64], job.segment(0xe0, 0, FIVE).encode().as_cbor()].concat();
        peer.send(Payload::from_received(tagged).unwrap());
        peer.exchange();
        assert_eq!(job.read(peer), (vec![5], Poll::Pending));
    }
}

#[test]
fn only_a_caller_responds_to_an_unknown_id() {
    for (flags, response) in [(0, None), (WORKER, Some((7, CANCEL)))] {
        let peer = &mut connect();
        peer.send(
            Segment {
                flags,
                id: 7,
                ..Segment::default()
            }
            .encode(),
        );
        peer.exchange();
        assert_eq!(last_segment(peer).map(|it| (it.id, it.flags)), response);
    }
}

#[test]
fn an_aborted_job_stops_waiting_for_its_acks_when_its_link_is_dropped() {
    let peer = &mut connect();
    let job = Job::served(peer);
    let (run, request) = (
        last_run(peer).unwrap(),
        peer.endpoint.jobs(peer.now).remove(0).id,
    );
    peer.endpoint.open_output(peer.now, run);
    peer.endpoint
        .write_item(job.owner(), &Payload::null())
        .unwrap();
    let token = peer.token();
    peer.endpoint
        .control(peer.now, &request, Signal::Abort, token);
    peer.poll();
    peer.endpoint
        .handle_returned(peer.now, run, Answer::failed("aborted"));
    peer.poll();
    assert_eq!(peer.endpoint.jobs(peer.now).len(), 1);
    assert!(format!("{:?}", peer.endpoint).contains("RunId"));
    peer.endpoint.node_mut().terminate_now(peer.now);
    peer.poll();
    assert!(!format!("{:?}", peer.endpoint).contains("RunId"));
}

#[test]
fn a_dropped_link_leaves_only_a_pair_and_its_complete_items_charged() {
    for open in BOTH_SIDES {
        let peer = &mut connect();
        let job = open(peer);
        job.send(peer, 0, 0, &[FIVE, &[0, 0, 1, 0, 0x58]].concat());
        job.send(peer, 0, 100, FIVE);
        peer.endpoint.node_mut().terminate_now(peer.now);
        peer.exchange();
        assert_eq!(
            peer.endpoint.node().memory().used(),
            1536 + FIVE.len() as u64
        );
    }
}
