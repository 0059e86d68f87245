//! A job between an endpoint and a peer that is driven by hand, with the endpoint at either side.

use std::task::Poll;

use super::{END, Opening, Segment, StreamPeer, WINDOW, WORKER};
use nacp_jobs::{CallId, Effect, Failure, Outcome, RunId, StreamFailure, StreamOwner};
use nacp_link::{Answer, Event, Request, RunningId, Settlement, Token};
use nacp_proto::Payload;

/// The item 5, with its length.
pub const FIVE: &[u8] = &[0, 0, 0, 1, 5];

pub type Open = fn(&mut StreamPeer) -> Job;
pub const BOTH_SIDES: [Open; 2] = [Job::served, Job::called];

pub struct Job {
    pub id: u64,
    side: Side,
}

enum Side {
    Worker(RunId, Token),
    Caller(CallId, RunningId),
}

pub fn connect() -> StreamPeer {
    StreamPeer::new(|_, _| {})
}

pub fn request(peer: &mut StreamPeer, request: &Request) -> Token {
    let token = peer.token();
    peer.node.request(peer.now, request, token).unwrap();
    peer.exchange();
    token
}

/// Returns the failure in the response to one of the peer's requests, or `None` for a success.
pub fn response(peer: &StreamPeer, request: Token) -> Option<Failure> {
    let response = peer.events.iter().find_map(|event| match event {
        Event::Settled {
            token,
            settlement: Settlement::Answered(it),
        } if *token == request => Some(&it.response),
        _ => None,
    });
    let response = response.expect("there is no response");
    (!response.outcome.is_ok()).then(|| response.payload.decode().unwrap())
}

pub fn last_run(peer: &StreamPeer) -> Option<RunId> {
    peer.effects.iter().rev().find_map(|effect| match effect {
        Effect::Start(start) => Some(start.run),
        _ => None,
    })
}

pub fn last_segment(peer: &StreamPeer) -> Option<Segment> {
    peer.events.iter().rev().find_map(Segment::of)
}

impl Job {
    pub fn served(peer: &mut StreamPeer) -> Self {
        let id = peer.token().0;
        Self::served_as(peer, id)
    }

    pub fn served_as(peer: &mut StreamPeer, id: u64) -> Self {
        let token = request(peer, &peer.opening("duplex", id, WINDOW));
        Self {
            id,
            side: Side::Worker(last_run(peer).unwrap(), token),
        }
    }

    pub fn called(peer: &mut StreamPeer) -> Self {
        let call = peer.submit().unwrap();
        peer.exchange();
        let Some(Event::Request(request)) = peer.events.pop() else {
            panic!("no request has arrived");
        };
        let id = Opening::of(&request).id;
        Self {
            id,
            side: Side::Caller(call, request.running),
        }
    }

    pub const fn owner(&self) -> StreamOwner {
        match self.side {
            Side::Worker(run, _) => StreamOwner::Run(run),
            Side::Caller(call, _) => StreamOwner::Call(call),
        }
    }

    pub fn segment(&self, flags: u8, offset: u64, data: &[u8]) -> Segment {
        let side = if matches!(self.side, Side::Caller(..)) {
            WORKER
        } else {
            0
        };
        Segment {
            flags: flags | side,
            id: self.id,
            credit: WINDOW,
            offset,
            data: data.into(),
        }
    }

    pub fn send(&self, peer: &mut StreamPeer, flags: u8, offset: u64, data: &[u8]) {
        assert!(peer.send(self.segment(flags, offset, data).encode()));
        peer.exchange();
    }

    /// Returns the items that the endpoint has, and what follows them.
    pub fn read(&self, peer: &mut StreamPeer) -> (Vec<u8>, Poll<Result<(), StreamFailure>>) {
        let mut values = Vec::new();
        loop {
            let items = match peer.endpoint.poll_items(peer.now, self.owner()) {
                Poll::Ready(Ok(Some(items))) => items,
                end => return (values, end.map_ok(drop)),
            };
            for item in items {
                if let Err(StreamFailure::Violation(violation)) = item {
                    peer.endpoint.reject_item(peer.now, self.owner(), violation);
                    break;
                }
                values.push(item.unwrap().decode().unwrap());
            }
            peer.exchange();
        }
    }

    /// Has the handler return. Gives the failure that the caller sees, or `None` for a success.
    pub fn finish(&self, peer: &mut StreamPeer, answer: Answer) -> Option<Failure> {
        let (id, running) = match &self.side {
            Side::Worker(run, token) => {
                peer.endpoint.handle_returned(peer.now, *run, answer);
                peer.exchange();
                return response(peer, *token);
            }
            Side::Caller(id, running) => (id, running),
        };
        peer.node.respond(peer.now, running, answer, None);
        peer.exchange();
        let failure = peer.effects.iter().find_map(|effect| match effect {
            Effect::Finished {
                call,
                outcome:
                    Outcome::Response {
                        outcome, payload, ..
                    },
            } if call == id => Some((!outcome.is_ok()).then(|| payload.decode().unwrap())),
            _ => None,
        });
        failure.expect("there is no response")
    }

    pub fn succeed(&self, peer: &mut StreamPeer) -> Option<Failure> {
        self.finish(peer, Answer::ok(Payload::null()))
    }

    /// Checks that a job which has received nothing still works.
    pub fn assert_completes(&self, peer: &mut StreamPeer) {
        self.send(peer, END, 0, FIVE);
        assert_eq!(self.read(peer).0, [5]);
        assert_eq!(self.succeed(peer), None);
    }
}

#[track_caller]
pub fn assert_refused(peer: &mut StreamPeer, refused: &Request, kind: &str) -> Failure {
    let token = request(peer, refused);
    let failure = response(peer, token).unwrap();
    assert_eq!(failure.kind.as_deref(), Some(kind), "{refused:?}");
    assert_eq!((last_run(peer), last_segment(peer)), (None, None));
    failure
}
