//! A hub whose store and worker respond at once, for tests of what it retains.

use std::time::{Duration, Instant};

use nacp_hub::{HubConfig, HubEndpoint as _};
use nacp_jobs::{
    BatchInfo, BulkAction, Change, Config, Effect, Endpoint, JobOptions, JobPage, JobQuery,
    JobSelection, RunId, wire,
};
use nacp_link::{Answer, Node, Origin, PeerId, Source, Token, Transmit};
use nacp_proto::{Accepted, AppId, Decl, Entry, Inbound, Message, Payload};
use serde::Serialize;

use crate::stored::{Entries, commit, load_hub};

/// How long a write that only accepts jobs may wait.
pub(super) const LINGER: Duration = Duration::from_millis(2);

pub(super) struct Hub {
    pub(super) endpoint: Endpoint,
    pub(super) config: HubConfig,
    archive: Option<(usize, u64)>,
    pub(super) store: Entries,
    pub(super) now: Instant,
    date: Duration,
    boots: u8,
    /// The records that the last start has scanned, and those read since.
    pub(super) scanned: usize,
    pub(super) fetched: usize,
    /// The store's bytes. It frees space only after a commit, and always takes a write that deletes and stores only counts.
    pub(super) capacity: Option<usize>,
    /// After how many more commits it has no capacity left.
    pub(super) full_after: Option<u64>,
    /// After how many more commits the hub crashes, and its worker with it.
    pub(super) crash_after: Option<u64>,
    pub(super) failed_writes: usize,
    pub(super) commits: Vec<Vec<Change>>,
    /// Whether it has crashed between two tries of a failing write.
    pub(super) has_crashed_in_purge: bool,
    worker: Option<Worker>,
}

struct Worker {
    endpoint: Endpoint,
    /// Its end of the connection, and the hub's.
    sockets: [(PeerId, Accepted); 2],
    runs: Vec<RunId>,
}

fn endpoint(name: &str, now: Instant, date: Duration, seed: u8) -> Endpoint {
    let config = nacp_link::Config::new(AppId::new(name).unwrap());
    let node = Node::new(config, now, 0.0, [seed; 32]).unwrap();
    Endpoint::new(node, Config::default(), now, date)
}

pub(super) fn encode(value: &(impl Serialize + ?Sized)) -> Payload {
    Payload::new(value).unwrap()
}

pub(super) fn add(name: &str, options: JobOptions, keys: impl Iterator<Item = u64>) -> Payload {
    add_with(name, options, keys, &encode(&0))
}

pub(super) fn add_with(
    name: &str,
    options: JobOptions,
    keys: impl Iterator<Item = u64>,
    argument: &Payload,
) -> Payload {
    #[derive(Serialize)]
    struct Add<'a> {
        name: &'a str,
        options: JobOptions,
    }
    let mut items = vec![encode(&Add { name, options })];
    items.extend(keys.flat_map(|key| [encode(&key.to_string()), argument.clone()]));
    Payload::array(&items)
}

impl Hub {
    #[expect(clippy::disallowed_methods, reason = "any instant will do")]
    pub(super) fn new(config: HubConfig, archive: Option<(usize, u64)>) -> Self {
        let (now, date) = (Instant::now(), Duration::from_secs(1_800_000_000));
        let mut hub = Self {
            endpoint: endpoint("hub", now, date, 0),
            config,
            archive,
            store: Entries::new(),
            now,
            date,
            boots: 0,
            scanned: 0,
            fetched: 0,
            capacity: None,
            full_after: None,
            crash_after: None,
            failed_writes: 0,
            commits: Vec::new(),
            has_crashed_in_purge: false,
            worker: None,
        };
        hub.restart();
        hub
    }

    pub(super) fn restart(&mut self) {
        let (mut index, scanned) = load_hub(&self.store);
        (self.boots, self.scanned, self.fetched) = (self.boots + 1, scanned, 0);
        if let Some((segment_jobs, hash_mask)) = self.archive {
            index.archive_eagerly(segment_jobs, hash_mask);
        }
        self.endpoint = endpoint("hub", self.now, self.date, self.boots);
        self.endpoint
            .start_hub(self.now, self.date, self.config.clone(), index);
        self.worker = self.worker.take().map(|_| Worker::connect(self));
        self.run();
    }

    /// Connects a worker for `render`, whose attempts last until they are [finished](Self::finish).
    pub(super) fn with_worker(mut self) -> Self {
        self.worker = Some(Worker::connect(&mut self));
        self.run();
        self
    }

    /// Ends one attempt, counting around from the oldest. Returns whether there was any.
    pub(super) fn finish(&mut self, nth: usize, answer: Answer) -> bool {
        let Some(worker) = self.worker.as_mut().filter(|it| !it.runs.is_empty()) else {
            return false;
        };
        let run = worker.runs.remove(nth % worker.runs.len());
        worker.endpoint.handle_returned(self.now, run, answer);
        self.run();
        true
    }

    pub(super) fn wait(&mut self, time: Duration, setback: Duration) {
        (self.now, self.date) = (self.now + time, self.date + time - setback);
        self.endpoint.set_hub_clock(self.now, self.date);
        self.endpoint.handle_timeout(self.now);
        self.run();
    }

    pub(super) fn call(&mut self, ability: &str, argument: &Payload) -> Answer {
        self.try_call(ability, argument).unwrap_or_else(|| {
            (self.now, self.date) = (self.now + LINGER, self.date + LINGER);
            self.run().unwrap()
        })
    }

    /// Returns `None` if the answer waits for a full store, or the hub crashes.
    pub(super) fn try_call(&mut self, ability: &str, argument: &Payload) -> Option<Answer> {
        self.endpoint
            .call_hub(self.now, ability, argument, Token(1));
        self.run()
    }

    pub(super) fn apply(&mut self, query: &JobQuery, action: BulkAction) -> [u64; 2] {
        let selection = self.complete(JobSelection::new(query, action));
        [selection.applied(), selection.skipped()]
    }

    /// Takes all steps of a selection.
    pub(super) fn complete(&mut self, mut selection: JobSelection) -> JobSelection {
        while let Some(request) = selection.next_request() {
            let answer = self.call(wire::SELECT, &request);
            selection.handle_response(answer.result().unwrap()).unwrap();
        }
        selection
    }

    pub(super) fn history(&mut self) -> JobPage {
        let mut query = JobQuery::default();
        query.limit = Some(1000);
        self.call(wire::FIND, &encode(&query))
            .result()
            .unwrap()
            .decode()
            .unwrap()
    }

    /// Executes all effects, and returns the answer to the last call.
    pub(super) fn run(&mut self) -> Option<Answer> {
        let mut answered = None;
        while let Some(effect) = self.poll_effect() {
            match effect {
                Effect::HubWrite(changes) if !self.fits(&changes) => {
                    self.failed_writes += 1;
                    self.endpoint.handle_hub_written(self.now, Err("disk full"))
                }
                Effect::HubWrite(changes) => {
                    commit(&mut self.store, &changes);
                    self.commits.push(changes);
                    self.full_after = self.full_after.map(|commits| commits - 1);
                    if self.full_after.take_if(|commits| *commits == 0).is_some() {
                        self.capacity = Some(0);
                    }
                    self.crash_after = self.crash_after.map(|commits| commits - 1);
                    if self.crash_after.take_if(|commits| *commits == 0).is_some() {
                        self.has_crashed_in_purge = self.endpoint.health().store_error.is_some();
                        self.restart();
                        return None;
                    }
                    self.endpoint.handle_hub_written(self.now, Ok(()));
                }
                Effect::HubRead(keys) => {
                    self.fetched += keys.iter().filter(|key| key.starts_with(b"HR")).count();
                    let values = keys.iter().map(|key| self.store.get(key).cloned());
                    self.endpoint
                        .handle_hub_read(self.now, Ok(values.collect()));
                }
                Effect::HubRewound => return Some(Answer::rejected("rewound")),
                Effect::Controlled { answer, .. } => answered = Some(answer),
                _ => {}
            }
        }
        answered
    }

    fn poll_effect(&mut self) -> Option<Effect> {
        loop {
            let effect = self.endpoint.poll_effect(self.now);
            if effect.is_some() {
                return effect;
            }
            if self
                .endpoint
                .poll_timeout()
                .is_some_and(|at| at <= self.now)
            {
                self.endpoint.handle_timeout(self.now);
            } else if !self.worker.as_mut()?.exchange(&mut self.endpoint, self.now) {
                return None;
            }
        }
    }

    fn fits(&self, changes: &[Change]) -> bool {
        let sizes = changes
            .iter()
            .filter_map(|(key, value)| Some(key.len() + value.as_ref()?.len()));
        let (new, old) = (
            sizes.sum::<usize>(),
            self.store
                .iter()
                .map(|(key, value)| key.len() + value.len()),
        );
        let mut values = changes.iter().map(|(_, value)| value);
        let is_freeing =
            values.clone().flatten().all(|it| it.len() <= 64) && values.any(Option::is_none);
        is_freeing
            || self
                .capacity
                .is_none_or(|capacity| new + old.sum::<usize>() <= capacity)
    }

    pub(super) fn batch(&mut self, batch: &str) -> Option<BatchInfo> {
        let answer = self.call(wire::BATCHES, &wire::batches(Some(batch)));
        answer.result().unwrap().decode::<Vec<_>>().unwrap().pop()
    }

    pub(super) fn keys(&self, prefix: &[u8]) -> Vec<Vec<u8>> {
        let keys = self.store.keys().filter(|key| key.starts_with(prefix));
        keys.cloned().collect()
    }
}

impl Worker {
    fn connect(hub: &mut Hub) -> Self {
        let (now, name) = (hub.now, "render");
        let mut endpoint = endpoint("worker", now, hub.date, !hub.boots);
        endpoint.add_handler(now, name.into(), None);
        let events = vec![Entry {
            name: name.into(),
            ..Entry::default()
        }];
        endpoint.declare(
            now,
            Decl {
                events,
                abilities: Vec::new(),
            },
        );
        let node = endpoint.node_mut();
        let dial = node
            .connect(now, AppId::new("hub").ok(), None, None)
            .unwrap();
        let peers = [
            node.handle_connected(now, Origin::Dialled(dial)),
            hub.endpoint
                .node_mut()
                .handle_connected(now, Origin::Accepted(Source::Unknown)),
        ];
        Self {
            endpoint,
            sockets: peers.map(|it| (it, Accepted::default())),
            runs: Vec::new(),
        }
    }

    /// Returns whether a message has passed in either direction.
    fn exchange(&mut self, hub: &mut Endpoint, now: Instant) -> bool {
        self.endpoint.handle_timeout(now);
        while let Some(effect) = self.endpoint.poll_effect(now) {
            if let Effect::Start(start) = effect {
                self.runs.push(start.run);
            }
        }
        let (nodes, mut has_sent) = ([self.endpoint.node_mut(), hub.node_mut()], false);
        for (from, to) in [(0, 1), (1, 0)] {
            while let Some(transmit) = nodes[from].poll_transmit() {
                if let Transmit::Send { lane, encoded, .. } = transmit {
                    let (peer, sent) = &mut self.sockets[from];
                    sent.count(lane);
                    nodes[from].handle_accepted(now, *peer, *sent);
                    let bytes = encoded.to_bytes();
                    let decoded = Message::decode(&bytes).unwrap();
                    nodes[to].handle_message(now, self.sockets[to].0, Inbound { bytes, decoded });
                    has_sent = true;
                }
            }
        }
        has_sent
    }
}
