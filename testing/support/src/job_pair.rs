//! A caller and a worker with one slot, connected in memory, for measuring what a queued job costs.
#![expect(clippy::disallowed_methods, reason = "real time is what is measured")]

use std::assert_matches;
use std::time::{Duration, Instant};

use nacp_jobs::{Config, Effect, Endpoint, Outcome, Placement, RunId, Submission};
use nacp_link::{Answer, Node, Origin, PeerId, Request, Source, Transmit};
use nacp_proto::{
    Accepted, AppId, Decl, Encoded, Entry, Headers, Inbound, Message, Payload, RequestKind,
};

/// The encoded size of each job's argument.
pub const ARGUMENT_BYTES: usize = 100;

/// Where jobs wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Queue {
    Worker,
    Dispatcher,
}

/// Each queue, with whether its jobs have keys.
pub const CASES: [(&str, Queue, bool); 4] = [
    ("worker/keyed", Queue::Worker, true),
    ("worker/unkeyed", Queue::Worker, false),
    ("dispatcher/keyed", Queue::Dispatcher, true),
    ("dispatcher/unkeyed", Queue::Dispatcher, false),
];

pub struct Pair {
    pub caller: Side,
    pub worker: Side,
    queue: Queue,
    has_keys: bool,
    now: Instant,
    submitted: u64,
}

pub struct Side {
    pub endpoint: Endpoint,
    /// The real time spent in the endpoint, including the encoding and decoding of messages.
    busy: Duration,
    peer: PeerId,
    sent: Accepted,
    run: Option<RunId>,
    succeeded: u64,
}

impl Pair {
    /// Starts one job and queues `depth` more.
    pub fn new(queue: Queue, has_keys: bool, depth: usize) -> Self {
        let now = Instant::now();
        let entry = Entry {
            name: "render".into(),
            at_most: Some(1),
            ..Entry::default()
        };
        let mut worker = endpoint("worker", vec![entry], now);
        worker.add_handler(now, "render".into(), Some(1));
        worker.restore(now, Vec::new());
        let mut caller = endpoint("caller", Vec::new(), now);
        let dial = caller
            .node_mut()
            .connect(now, AppId::new("worker").ok(), None, None);
        let mut pair = Self {
            caller: Side::new(caller, now, Origin::Dialled(dial.unwrap())),
            worker: Side::new(worker, now, Origin::Accepted(Source::Unknown)),
            queue,
            has_keys,
            now,
            submitted: 0,
        };
        pair.wait(Duration::ZERO);
        pair.wait(Config::default().failover_delay);
        for _ in 0..=depth {
            pair.submit();
        }
        // The first cycle commits the whole queue, which takes seconds for a deep one.
        pair.cycle();
        pair
    }

    /// Submits one job and completes the oldest. Returns the time that this took at the endpoint with the queue.
    pub fn cycle(&mut self) -> Duration {
        let succeeded = self.caller.succeeded;
        (self.caller.busy, self.worker.busy) = Default::default();
        self.submit();
        let run = self.worker.run.take().unwrap();
        self.worker.timed(|side| {
            side.endpoint
                .handle_returned(self.now, run, Answer::ok(Payload::null()))
        });
        // Time passes, so that queue positions are refreshed and outcomes expire.
        self.wait(Duration::from_millis(1));
        assert_eq!(self.caller.succeeded, succeeded + 1);
        match self.queue {
            Queue::Worker => self.worker.busy,
            Queue::Dispatcher => self.caller.busy,
        }
    }

    /// Queues one more job.
    pub fn submit(&mut self) {
        self.submitted += 1;
        let submission = Submission::new(Request {
            to: self.worker.endpoint.node().app_id().clone(),
            kind: RequestKind::Event,
            target: "render".into(),
            payload: Payload::new(&"x".repeat(ARGUMENT_BYTES - 2)).unwrap(),
            limit: None,
            // Keys do not arrive in sorted order.
            key: self.has_keys.then(|| {
                format!(
                    "{:016x}",
                    self.submitted.wrapping_mul(0x9e37_79b9_7f4a_7c15)
                )
                .into()
            }),
            headers: Headers::default(),
        });
        self.caller.timed(|side| match self.queue {
            Queue::Worker => side.endpoint.submit(self.now, &submission).unwrap(),
            Queue::Dispatcher => side
                .endpoint
                .dispatch(self.now, submission, Placement::default()),
        });
        self.wait(Duration::ZERO);
    }

    /// Advances the clock, and exchanges messages until both sides are idle.
    pub fn wait(&mut self, time: Duration) {
        self.now += time;
        let mut wire = Vec::new();
        loop {
            for side in [&mut self.caller, &mut self.worker] {
                side.timed(|side| side.drive(self.now, &mut wire));
            }
            if wire.is_empty() {
                return;
            }
        }
    }
}

impl Side {
    fn new(mut endpoint: Endpoint, now: Instant, origin: Origin) -> Self {
        Self {
            peer: endpoint.node_mut().handle_connected(now, origin),
            endpoint,
            busy: Duration::ZERO,
            sent: Accepted::default(),
            run: None,
            succeeded: 0,
        }
    }

    fn timed<T>(&mut self, work: impl FnOnce(&mut Self) -> T) {
        let start = Instant::now();
        work(self);
        self.busy += start.elapsed();
    }

    /// Reads the messages on the wire, and replaces them with its own.
    fn drive(&mut self, now: Instant, wire: &mut Vec<Encoded>) {
        let endpoint = &mut self.endpoint;
        for bytes in wire.drain(..).map(|encoded| encoded.to_bytes()) {
            // As from a socket, so that the two sides share no buffer.
            let bytes = bytes.to_vec().into();
            let decoded = Message::decode(&bytes).unwrap();
            endpoint
                .node_mut()
                .handle_message(now, self.peer, Inbound { bytes, decoded });
        }
        if endpoint.poll_timeout().is_some_and(|at| at <= now) {
            endpoint.handle_timeout(now);
        }
        loop {
            while let Some(transmit) = endpoint.node_mut().poll_transmit() {
                if let Transmit::Send { lane, encoded, .. } = transmit {
                    wire.push(encoded);
                    self.sent.count(lane);
                    endpoint
                        .node_mut()
                        .handle_accepted(now, self.peer, self.sent);
                }
            }
            match endpoint.poll_effect(now) {
                Some(Effect::Write(_)) => endpoint.handle_written(now, Ok(())),
                Some(Effect::Start(start)) => self.run = Some(start.run),
                Some(Effect::Finished { call, outcome }) => {
                    assert_matches!(&outcome, Outcome::Response { outcome, .. } if outcome.is_ok());
                    self.succeeded += 1;
                    endpoint.release(now, call);
                }
                Some(_) => {}
                None => return,
            }
        }
    }
}

fn endpoint(name: &str, events: Vec<Entry>, now: Instant) -> Endpoint {
    let link = nacp_link::Config::new(AppId::new(name).unwrap())
        .decl(Decl {
            events,
            abilities: Vec::new(),
        })
        .heartbeat_interval(None)
        .max_requests(usize::MAX);
    let mut config = Config::default();
    (config.max_jobs, config.max_jobs_per_caller) = (usize::MAX, usize::MAX);
    config.keep_results = Duration::from_secs(1);
    Endpoint::new(
        Node::new(link, now, 0.0, [name.as_bytes()[0]; 32]).unwrap(),
        config,
        now,
        Duration::ZERO,
    )
}
