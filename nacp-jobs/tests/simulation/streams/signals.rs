//! Confirmed signals reach a job that has moved, also if its caller stops waiting (specification, 15.3.10 and 18.2.6).

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use nacp_jobs::{CallId, Effect, HoldId, Outcome, Submission};
use nacp_link::{Answer, Event, Request, RunningId, Settlement, Token, Undelivered};
use nacp_proto::{Payload, Signal};
use nacp_test_support::stream_peer::{StreamPeer, job};

use crate::leaks;

const TIMEOUT: Duration = Duration::from_secs(5);

/// How many signals the first request confirms. The link takes two messages at a time.
const CONFIRMED: u32 = 40;

/// A job whose second request the worker has just received, with the first of its signals.
struct Moved {
    peer: StreamPeer,
    call: CallId,
    running: RunningId,
}

impl Moved {
    fn new() -> Self {
        Self::with(|_| {})
    }

    fn keyed() -> Self {
        Self::with(|request| request.key = Some("key".into()))
    }

    fn with(change: impl FnOnce(&mut Request)) -> Self {
        let mut moved = Self::refused(change);
        moved.pass(Duration::from_millis(100));
        moved.peer.deliver_to_node();
        moved.running = last_request(&moved.peer);
        assert_eq!(moved.received(), [0]);
        moved
    }

    /// Returns the job before it moves: the worker has confirmed its signals, and then refused it.
    fn refused(change: impl FnOnce(&mut Request)) -> Self {
        let mut peer = StreamPeer::with_config(|config| config.queue_max_count(2));
        let mut request = job(&peer.node, "plain", Payload::null());
        request.limit = Some(TIMEOUT);
        change(&mut request);
        peer.endpoint.hold(peer.now, HoldId(1), Some(&request.to));
        let call = peer.endpoint.submit(peer.now, &Submission::new(request));
        peer.exchange();
        let mut moved = Self {
            call: call.unwrap(),
            running: last_request(&peer),
            peer,
        };
        for number in 0..CONFIRMED {
            let token = moved.signal(number);
            moved.peer.exchange();
            assert_eq!(moved.settlement(token), Some(&Settlement::Delivered));
        }
        let refusal = Payload::new(&BTreeMap::from([("isUnavailable", true)])).unwrap();
        let (peer, refusal) = (
            &mut moved.peer,
            Answer::not_ok("processor-rejected", refusal),
        );
        peer.node.respond(peer.now, &moved.running, refusal, None);
        peer.exchange();
        peer.events.clear();
        moved
    }

    fn signal(&mut self, number: u32) -> Token {
        let (token, peer) = (self.peer.token(), &mut self.peer);
        let signal = Signal::Normal(Payload::new(&number).unwrap());
        assert!(peer.endpoint.signal(peer.now, self.call, signal, token));
        token
    }

    fn settlement(&self, of: Token) -> Option<&Settlement> {
        self.peer.effects.iter().find_map(|effect| match effect {
            Effect::Node(Event::Settled { token, settlement }) if *token == of => Some(settlement),
            _ => None,
        })
    }

    /// Lets time pass at the caller, and delivers nothing.
    fn pass(&mut self, time: Duration) {
        self.peer.now += time;
        self.peer.endpoint.handle_timeout(self.peer.now);
        self.peer.poll();
    }

    fn time_out(&mut self) {
        self.pass(TIMEOUT);
        let timed_out = Outcome::Unanswered(Undelivered::Timeout);
        assert!(self.peer.effects.iter().any(
            |effect| matches!(effect, Effect::Finished { outcome, .. } if *outcome == timed_out)
        ));
    }

    fn received(&self) -> Vec<u32> {
        let numbers = self.peer.events.iter().filter_map(|event| match event {
            Event::Signal {
                running,
                signal: Signal::Normal(number),
                ..
            } if *running == self.running => Some(number.decode().unwrap()),
            _ => None,
        });
        numbers.collect()
    }

    /// Checks that the job gets these signals in order, and that the caller retains nothing.
    #[track_caller]
    fn assert_receives(mut self, numbers: impl IntoIterator<Item = u32>) {
        self.peer.endpoint.release(self.peer.now, self.call);
        self.peer.exchange();
        assert_eq!(self.received(), Vec::from_iter(numbers));
        // The holder keeps a refused request's room for 2 s (18.2.4).
        self.peer.wait(Duration::from_secs(2));
        assert_eq!(leaks::find(&self.peer.endpoint), None);
    }
}

fn last_request(peer: &StreamPeer) -> RunningId {
    let mut requests = peer.events.iter().filter_map(|event| match event {
        Event::Request(request) => Some(request.running.clone()),
        _ => None,
    });
    requests.next_back().expect("no request has arrived")
}

#[test]
fn confirmed_signals_outlast_the_timeout() {
    for mut moved in [Moved::new(), Moved::keyed()] {
        moved.time_out();
        moved.assert_receives(0..CONFIRMED);
    }
}

#[test]
fn confirmed_signals_outlast_a_timeout_during_an_outage() {
    let mut moved = Moved::new();
    moved.peer.deliver_to_endpoint();
    moved.peer.disconnect();
    moved.time_out();
    moved.peer.reconnect();
    moved.assert_receives(0..CONFIRMED);
}

#[test]
fn confirmed_signals_outlast_a_cancellation() {
    let mut moved = Moved::new();
    moved.peer.endpoint.cancel(moved.peer.now, moved.call);
    moved.assert_receives(0..CONFIRMED);
}

#[test]
fn confirmed_signals_outlast_the_handle_and_then_the_timeout() {
    let mut moved = Moved::new();
    moved.peer.endpoint.release(moved.peer.now, moved.call);
    moved.pass(TIMEOUT);
    moved.assert_receives(0..CONFIRMED);
}

#[test]
fn a_shutdown_waits_for_confirmed_signals() {
    for has_timed_out in [false, true] {
        let mut moved = Moved::keyed();
        if has_timed_out {
            moved.time_out();
        }
        moved.peer.endpoint.terminate(moved.peer.now, None);
        moved.peer.exchange();
        assert_eq!(moved.received(), Vec::from_iter(0..CONFIRMED));
        let caller = moved.peer.endpoint.node().app_id();
        assert_eq!(moved.peer.node.link_state(caller), None);
    }
}

#[test]
fn a_shutdown_gives_up_on_confirmed_signals_after_two_seconds() {
    let mut moved = Moved::keyed();
    moved.time_out();
    moved.peer.endpoint.release(moved.peer.now, moved.call);
    moved.peer.endpoint.terminate(moved.peer.now, None);
    moved.pass(Duration::from_secs(2));
    moved.pass(Duration::from_secs(10));
    let is_end = |it: &Effect| matches!(it, Effect::Node(Event::Terminated));
    assert!(moved.peer.effects.iter().any(is_end));
    assert_eq!(leaks::find(&moved.peer.endpoint), None);
}

#[test]
fn a_confirmed_signal_that_is_evicted_unsent_is_sent_again() {
    let mut moved = Moved::new();
    moved.peer.deliver_to_endpoint();
    moved.peer.deliver_to_node();
    moved.time_out();
    moved.peer.disconnect();
    let peer = &mut moved.peer;
    let other = job(&peer.node, "other", Payload::null());
    for _ in 0..4 {
        let token = peer.token();
        (peer.endpoint.node_mut().request(peer.now, &other, token)).unwrap();
    }
    peer.poll();
    peer.reconnect();
    moved.assert_receives(0..CONFIRMED);
}

#[test]
fn an_unconfirmed_signal_still_fails_at_the_timeout() {
    let mut moved = Moved::new();
    let token = moved.signal(CONFIRMED);
    moved.time_out();
    let failure = Settlement::Undelivered(Undelivered::Timeout);
    assert_eq!(moved.settlement(token), Some(&failure));
    moved.assert_receives(0..CONFIRMED);
}

#[test]
fn a_signal_after_the_timeout_follows_the_confirmed_ones_unless_it_is_cancelled() {
    for mut moved in [Moved::new(), Moved::keyed()] {
        moved.time_out();
        let [cancelled, token] = [99, CONFIRMED].map(|number| moved.signal(number));
        let peer = &mut moved.peer;
        peer.endpoint.cancel_signal(peer.now, moved.call, cancelled);
        peer.exchange();
        assert_eq!(moved.settlement(token), Some(&Settlement::Delivered));
        moved.assert_receives(0..=CONFIRMED);
    }
}

#[test]
fn an_abort_follows_the_confirmed_signals() {
    for has_timed_out in [false, true] {
        let mut moved = Moved::new();
        if has_timed_out {
            moved.time_out();
        }
        let (token, peer) = (moved.peer.token(), &mut moved.peer);
        assert!(
            peer.endpoint
                .signal(peer.now, moved.call, Signal::Abort, token)
        );
        peer.exchange();
        let last = moved.peer.events.last();
        assert_matches!(last, Some(Event::Signal { signal, .. }) if *signal == Signal::Abort);
        assert_eq!(moved.received(), Vec::from_iter(0..CONFIRMED));
    }
}

#[test]
fn a_join_is_abandoned_only_after_its_confirmed_signals() {
    let mut moved = Moved::with(|request| {
        (request.target, request.key) = ("NApp.join".into(), Some("key".into()));
        request.payload = Payload::new("plain").unwrap();
    });
    moved.time_out();
    moved.peer.exchange();
    let last = moved.peer.events.last();
    assert_matches!(last, Some(Event::Abandoned { .. }));
    moved.assert_receives(0..CONFIRMED);
}

#[test]
fn confirmed_signals_end_with_the_session_of_their_request() {
    let mut moved = Moved::new();
    moved.time_out();
    let token = moved.signal(CONFIRMED);
    moved.peer.restart_node();
    moved.peer.exchange();
    let failure = Settlement::Undelivered(Undelivered::SessionLost);
    assert_eq!(moved.settlement(token), Some(&failure));
    moved.assert_receives([0]);
}

#[test]
fn confirmed_signals_end_with_the_link() {
    let mut moved = Moved::new();
    moved.time_out();
    let token = moved.signal(CONFIRMED);
    moved.peer.disconnect();
    moved.pass(Duration::from_secs(3600));
    let failure = Settlement::Undelivered(Undelivered::PeerGone);
    assert_eq!(moved.settlement(token), Some(&failure));
    moved.assert_receives([0]);
}

#[test]
fn the_signals_of_a_job_that_is_never_sent_again_are_discarded() {
    let mut moved = Moved::refused(|_| {});
    moved.peer.disconnect();
    moved.pass(TIMEOUT);
    moved.peer.endpoint.release(moved.peer.now, moved.call);
    assert_eq!(leaks::find(&moved.peer.endpoint), None);
}
