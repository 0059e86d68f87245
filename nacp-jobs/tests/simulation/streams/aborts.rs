//! Aborts that race with a dispatch, a restart or a drain (specification, 8.5.3 and 17.9.3).

use std::collections::BTreeMap;

use nacp_jobs::{Effect, Endpoint, Failure, Placement, StreamOwner, Streaming, Submission};
use nacp_link::{Answer, Event, Tell};
use nacp_proto::{Payload, Signal};
use nacp_test_support::stream_peer::{StreamPeer, WINDOW};

use super::hand::{connect, last_run, request, response};

#[test]
fn an_aborted_watch_neither_delays_a_drain_nor_is_reopened() {
    for drain in [Endpoint::drain, Endpoint::stop_accepting] {
        let mut peer = StreamPeer::new(|endpoint, now| {
            let handler = endpoint.add_handler(now, "watch".into(), None);
            endpoint.set_streaming(handler, Streaming::Watch);
        });
        let opening = peer.opening("watch", 1, WINDOW);
        let watch = request(&mut peer, &opening);
        let (now, run) = (peer.now, last_run(&peer).unwrap());
        let [abort, idle] = [peer.token(), peer.token()];

        // Nothing is exchanged, so the value stays unacknowledged.
        let endpoint = &mut peer.endpoint;
        endpoint.open_output(now, run);
        endpoint
            .write_item(StreamOwner::Run(run), &Payload::null())
            .unwrap();
        let job = endpoint.jobs(now).remove(0);
        endpoint.control(now, &job.id, Signal::Abort, abort);
        peer.poll();
        peer.endpoint
            .handle_returned(now, run, Answer::failed("cancelled"));
        peer.poll();
        drain(&mut peer.endpoint, now);
        peer.endpoint.wait_idle(now, idle);
        peer.poll();
        let is_idle = |it: &Effect| matches!(it, Effect::Node(Event::Settled { token, .. }) if *token == idle);
        assert!(peer.effects.iter().any(is_idle));

        peer.exchange();
        let failure = response(&peer, watch).unwrap();
        assert_eq!(
            (failure.kind.as_deref(), failure.is_unavailable),
            (Some(Failure::ABORTED), false)
        );
    }
}

#[test]
fn the_first_status_of_a_dropped_cancellable_job_gets_an_abort() {
    let mut peer = connect();
    let mut job = peer.job("plain", Payload::null());
    job.to = peer.node.app_id().clone();
    let call = peer
        .endpoint
        .submit(peer.now, &Submission::new(job))
        .unwrap();
    peer.endpoint.release(peer.now, call);
    peer.exchange();
    let Some(Event::Request(job)) = peer.events.pop() else {
        panic!("no request has arrived");
    };
    let status = Payload::new(&BTreeMap::from([("isCancellable", true)])).unwrap();
    for _ in 0..2 {
        let token = peer.token();
        peer.node
            .jobs()
            .tell(peer.now, &job.running, (Tell::State, &status), Some(token))
            .unwrap();
        peer.exchange();
        let is_abort = |it: &&Event| {
            matches!(
                it,
                Event::Signal {
                    signal: Signal::Abort,
                    ..
                }
            )
        };
        assert_eq!(peer.events.iter().filter(is_abort).count(), 1);
    }
}

#[test]
fn a_job_that_aborts_on_drop_stops_waiting_for_a_worker() {
    for aborts_on_drop in [false, true] {
        let mut peer = connect();
        let mut submission = Submission::new(peer.job("undeclared", Payload::null()));
        submission.aborts_on_drop = aborts_on_drop;
        let call = peer
            .endpoint
            .dispatch(peer.now, submission, Placement::default());
        peer.endpoint.handle_dropped(peer.now, call);
        peer.exchange();
        let has_finished = peer
            .effects
            .iter()
            .any(|it| matches!(it, Effect::Finished { .. }));
        assert_eq!(has_finished, aborts_on_drop);
    }
}
