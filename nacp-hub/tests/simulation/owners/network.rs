//! A server, its gateway, its worker and its apps, whose connections and stores respond at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ciborium::Value;
use nacp_hub::{HubConfig, HubEndpoint as _};
use nacp_jobs::{
    CallId, Effect, Endpoint, Failure, JobInfo, JobOptions, Outcome, RunId, Submission,
};
use nacp_link::{
    Admittance, Answer, Config, Event, Node, Origin, PeerId, Request, Role, Settlement, Source,
    Terms, Token, Transmit, Verdict, Wish,
};
use nacp_proto::{Accepted, AppId, Decl, Entry, Headers, Inbound, Message, Payload, RequestKind};
use serde::de::DeserializeOwned;

use super::model::Credential;
use crate::stored::{Entries, SCOPE, commit, load_hub};

pub(super) const APPS: [&str; 4] = ["kiosk", "meter", "team/1", "team/2"];
pub(super) const SECRET: &str = "postgres://secret";
pub(super) const ERROR_ID: &str = "e1";

const SERVER: usize = APPS.len();
const GATEWAY: usize = SERVER + 1;
const WORKER: usize = SERVER + 2;
const JOB: &str = "render";
const NUMBER: &str = "number";

pub(super) struct Network {
    pub(super) is_hub: bool,
    /// Whether the server evicts every outcome, from its next start.
    pub(super) evicts: bool,
    /// Whether it has rights and no policy, so that every app is the local user.
    pub(super) is_local: bool,
    has_gateway: bool,
    is_upgraded: bool,
    hosts: BTreeMap<usize, Host>,
    store: Entries,
    now: Instant,
    date: Duration,
    boots: u64,
    runs: BTreeMap<u64, RunId>,
    starts: Vec<u64>,
    outcomes: Vec<(u64, Result<u64, String>)>,
    answer: Option<Settlement>,
}

struct Host {
    endpoint: Endpoint,
    /// The host that it dials.
    target: usize,
    /// The other end of each connection.
    sockets: BTreeMap<PeerId, (usize, PeerId, Accepted)>,
    calls: BTreeMap<CallId, u64>,
}

fn app_id(host: usize) -> AppId {
    let mut names = APPS.iter().chain(&["server", "gateway", "worker"]);
    names.nth(host).unwrap().parse().unwrap()
}

fn terms_of(app: &AppId, credential: Credential) -> Terms {
    let mut terms = Terms::default();
    match credential {
        Credential::Principal(number) => terms.principal = Some(number.to_string().into()),
        Credential::Operator => terms.principal = Some("root".into()),
        Credential::Id => terms.owner = app.kind(),
        Credential::None => terms.role = Role::Stranger,
    }
    terms
}

impl Network {
    #[expect(clippy::disallowed_methods, reason = "any instant will do")]
    pub(super) fn new(is_hub: bool, has_gateway: bool) -> Self {
        Self {
            is_hub,
            evicts: false,
            is_local: false,
            has_gateway,
            is_upgraded: false,
            hosts: BTreeMap::new(),
            store: Entries::new(),
            now: Instant::now(),
            date: Duration::from_secs(1_800_000_000),
            boots: 0,
            runs: BTreeMap::new(),
            starts: Vec::new(),
            outcomes: Vec::new(),
            answer: None,
        }
    }

    /// Gives all stored jobs a scope of 0.2.7, and authenticates from the next restart.
    pub(super) fn upgrade(&mut self, scope: Option<&str>) {
        self.is_upgraded = true;
        let unscoped = std::mem::take(&mut self.store)
            .into_iter()
            .map(|(mut key, mut value)| {
                if !self.is_hub {
                    key.truncate(key.iter().position(|it| *it == SCOPE).unwrap_or(key.len()));
                    key.extend(
                        scope
                            .iter()
                            .flat_map(|it| [SCOPE].into_iter().chain(it.bytes())),
                    );
                } else if let Ok(Value::Map(mut fields)) = ciborium::from_reader(&value[..]) {
                    fields.retain(|(name, _)| name.as_text() != Some("scope"));
                    fields.extend(scope.map(|it| ("scope".into(), it.into())));
                    value = Payload::new(&Value::Map(fields))
                        .unwrap()
                        .as_cbor()
                        .to_vec();
                }
                (key, value)
            });
        self.store = unscoped.collect();
    }

    /// Kills a host's process, and starts another.
    fn boot(&mut self, host: usize, config: impl FnOnce(Config) -> Config) -> &mut Endpoint {
        for (other, peer, _) in self
            .hosts
            .remove(&host)
            .into_iter()
            .flat_map(|it| it.sockets.into_values())
        {
            self.close(other, peer);
        }
        self.boots += 1;
        let seed = crate::rng::Rng::new(self.boots).bytes();
        let node = Node::new(
            config(Config::new(app_id(host))),
            self.now,
            self.date.as_millis() as f64,
            seed,
        )
        .unwrap();
        let mut jobs = nacp_jobs::Config::default();
        if self.evicts {
            jobs.max_results = 0;
        }
        let process = Host {
            endpoint: Endpoint::new(node, jobs, self.now, self.date),
            target: host,
            sockets: BTreeMap::new(),
            calls: BTreeMap::new(),
        };
        &mut self.hosts.entry(host).or_insert(process).endpoint
    }

    fn close(&mut self, host: usize, peer: PeerId) {
        if let Some(host) = self.hosts.get_mut(&host) {
            host.sockets.remove(&peer);
            host.endpoint
                .node_mut()
                .handle_disconnected(self.now, peer, None);
        }
    }

    fn connect(&mut self, from: usize, to: usize, credential: Credential) {
        let host = self.hosts.get_mut(&from).unwrap();
        host.target = to;
        let auth = Payload::new(&credential).ok();
        host.endpoint
            .node_mut()
            .connect(self.now, Some(app_id(to)), auth, None);
        self.run();
    }

    /// Restarts every process, and leaves the apps to log in.
    pub(super) fn restart_server(&mut self) {
        (self.hosts, self.runs) = Default::default();
        let (now, date, store) = (self.now, self.date, self.store.clone());
        let admittance = if self.is_upgraded && !self.is_local {
            Admittance::Ask
        } else {
            Admittance::All
        };
        let (is_hub, has_gateway, is_upgraded) = (self.is_hub, self.has_gateway, self.is_upgraded);
        let evicts = self.evicts;
        let rights = |user: &AppId, wish: Wish<'_>| {
            !matches!(wish, Wish::Steer(_)) || user.as_str() == "user:root"
        };
        let server = self.boot(SERVER, |config| {
            let config = config.rights(is_upgraded.then(|| Arc::new(rights) as _));
            if has_gateway {
                config
            } else {
                config.admittance(admittance)
            }
        });
        if is_hub {
            let (mut index, _) = load_hub(&store);
            if is_upgraded {
                // A key's lookup then has to wait for a read.
                index.archive_eagerly(2, u64::MAX);
            }
            let mut config = HubConfig::new([JOB]);
            (config.lease, config.max_losses) = (Duration::from_millis(400), u32::MAX);
            if evicts {
                config.max_results = 0;
            }
            server.start_hub(now, date, config, index);
            let events = vec![Entry {
                name: JOB.into(),
                at_most: Some(100),
                ..Entry::default()
            }];
            let worker = self.boot(WORKER, |it| {
                it.decl(Decl {
                    events,
                    ..Decl::default()
                })
            });
            worker.add_handler(now, JOB.into(), None);
            self.connect(SERVER, WORKER, Credential::Id);
        } else {
            server.add_handler(now, JOB.into(), None);
            server.restore(now, store.into_iter().collect());
        }
        if has_gateway {
            self.boot(GATEWAY, |config| {
                config.is_gateway(true).admittance(admittance)
            });
            self.connect(SERVER, GATEWAY, Credential::Id);
        }
        self.run();
    }

    pub(super) fn log_in(&mut self, app: usize, credential: Credential) {
        self.boot(app, |config| config);
        self.connect(
            app,
            if self.has_gateway { GATEWAY } else { SERVER },
            credential,
        );
    }

    fn request(kind: RequestKind, target: &'static str, payload: Payload) -> Request {
        Request {
            to: app_id(SERVER),
            kind,
            target: target.into(),
            payload,
            limit: None,
            key: None,
            headers: Headers::default(),
        }
    }

    pub(super) fn submit(&mut self, app: usize, number: u64, key: &str) {
        self.submit_with(app, number, key, None);
    }

    pub(super) fn submit_with(
        &mut self,
        app: usize,
        number: u64,
        key: &str,
        options: Option<JobOptions>,
    ) {
        let mut request = Self::request(RequestKind::Event, JOB, Payload::null());
        request.key = Some(key.to_owned().into());
        request.headers = Headers::from([(NUMBER.to_owned(), number.to_string())]);
        let host = self.hosts.get_mut(&app).unwrap();
        let mut submission = Submission::new(request);
        submission.options = options.map(Into::into);
        let call = host.endpoint.submit(self.now, &submission).unwrap();
        host.calls.insert(call, number);
        self.run();
    }

    /// Returns `None` if the server responds with an error.
    pub(super) fn call<T: DeserializeOwned>(
        &mut self,
        app: usize,
        ability: &'static str,
        argument: Payload,
    ) -> Option<T> {
        let request = Self::request(RequestKind::Ability, ability, argument);
        let node = self.hosts.get_mut(&app).unwrap().endpoint.node_mut();
        node.request(self.now, &request, Token(1)).unwrap();
        self.run();
        let Some(Settlement::Answered(answered)) = self.answer.take() else {
            panic!("no response to {ability}");
        };
        let response = &answered.response;
        response
            .outcome
            .is_ok()
            .then(|| response.payload.decode().unwrap())
    }

    pub(super) fn all_jobs(&mut self) -> Vec<JobInfo> {
        self.hosts.get_mut(&SERVER).unwrap().endpoint.jobs(self.now)
    }

    /// Returns the number of a running job, counting around from the oldest.
    pub(super) fn running(&self, nth: usize) -> Option<u64> {
        self.runs.keys().nth(nth % self.runs.len().max(1)).copied()
    }

    pub(super) fn finish(&mut self, number: u64, fails: bool) {
        let mut failure = Failure::new(SECRET).of_kind(Failure::PERMANENT);
        failure.error_id = Some(ERROR_ID.into());
        let answer = match fails {
            true => failure.failed(),
            false => Answer::ok(Payload::new(&number).unwrap()),
        };
        self.end(number, answer);
    }

    pub(super) fn end(&mut self, number: u64, answer: Answer) {
        let host = self
            .hosts
            .get_mut(if self.is_hub { &WORKER } else { &SERVER })
            .unwrap();
        host.endpoint
            .handle_returned(self.now, self.runs.remove(&number).unwrap(), answer);
        self.run();
    }

    pub(super) fn take_starts(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.starts)
    }

    pub(super) fn take_outcomes(&mut self) -> Vec<(u64, Result<u64, String>)> {
        std::mem::take(&mut self.outcomes)
    }

    /// Runs for long enough that writes which linger are committed, and an introduction is retried.
    fn run(&mut self) {
        for pause in [0, 5, 5, 1100].map(Duration::from_millis) {
            (self.now, self.date) = (self.now + pause, self.date + pause);
            let hosts = Vec::from_iter(self.hosts.keys().copied());
            while hosts
                .iter()
                .fold(false, |is_busy, host| self.drive(*host) | is_busy)
            {}
        }
    }

    /// Returns whether the host has done anything.
    fn drive(&mut self, host: usize) -> bool {
        let mut is_busy = false;
        self.hosts
            .get_mut(&host)
            .unwrap()
            .endpoint
            .handle_timeout(self.now);
        loop {
            let endpoint = &mut self.hosts.get_mut(&host).unwrap().endpoint;
            if let Some(effect) = endpoint.poll_effect(self.now) {
                self.apply(host, effect);
            } else if let Some(transmit) = endpoint.node_mut().poll_transmit() {
                self.transmit(host, transmit);
            } else {
                return is_busy;
            }
            is_busy = true;
        }
    }

    fn transmit(&mut self, from: usize, transmit: Transmit) {
        let host = self.hosts.get_mut(&from).unwrap();
        match transmit {
            Transmit::Send {
                peer,
                lane,
                encoded,
                ..
            } if let Some((to, far, sent)) = host.sockets.get_mut(&peer) => {
                sent.count(lane);
                host.endpoint
                    .node_mut()
                    .handle_accepted(self.now, peer, *sent);
                let (to, far, bytes) = (*to, *far, encoded.to_bytes());
                let decoded = Message::decode(&bytes).unwrap();
                let node = self.hosts.get_mut(&to).unwrap().endpoint.node_mut();
                node.handle_message(self.now, far, Inbound { bytes, decoded });
            }
            Transmit::Close { peer, .. } if let Some((to, far, _)) = host.sockets.remove(&peer) => {
                self.close(to, far)
            }
            _ => {}
        }
    }

    fn apply(&mut self, index: usize, effect: Effect) {
        let (now, host) = (self.now, self.hosts.get_mut(&index).unwrap());
        match effect {
            Effect::Node(Event::Dial(dial)) => {
                let (target, near) = (
                    host.target,
                    host.endpoint
                        .node_mut()
                        .handle_connected(now, Origin::Dialled(dial)),
                );
                let other = self.hosts.get_mut(&target).unwrap();
                let far = other
                    .endpoint
                    .node_mut()
                    .handle_connected(now, Origin::Accepted(Source::Unknown));
                other
                    .sockets
                    .insert(far, (index, near, Accepted::default()));
                self.hosts
                    .get_mut(&index)
                    .unwrap()
                    .sockets
                    .insert(near, (target, far, Accepted::default()));
            }
            Effect::Node(Event::Authorize(it)) => {
                let terms = terms_of(&it.app, it.auth.unwrap().decode().unwrap());
                host.endpoint
                    .node_mut()
                    .handle_admitted(now, it.id, Verdict::Admit, terms);
            }
            Effect::Node(Event::Settled {
                token: Token(1),
                settlement,
            }) => self.answer = Some(settlement),
            Effect::Write(changes) => {
                commit(&mut self.store, &changes);
                host.endpoint.handle_written(now, Ok(()));
            }
            Effect::HubWrite(changes) => {
                commit(&mut self.store, &changes);
                host.endpoint.handle_hub_written(now, Ok(()));
            }
            Effect::HubRead(keys) => {
                let values = keys.iter().map(|key| self.store.get(key).cloned());
                host.endpoint.handle_hub_read(now, Ok(values.collect()));
            }
            Effect::Start(start) => {
                let number = start.headers[NUMBER].parse().unwrap();
                self.runs.insert(number, start.run);
                self.starts.push(number);
                // A checkpoint keeps the restarts from counting as the job's crashes.
                host.endpoint
                    .checkpoint(now, start.run, Payload::null(), Token(2));
            }
            Effect::Finished { call, outcome } => {
                let outcome = match outcome {
                    Outcome::Response {
                        outcome, payload, ..
                    } if outcome.is_ok() => Ok(payload.decode().unwrap()),
                    Outcome::Response { payload, .. } => {
                        Err(payload.decode::<Failure>().unwrap_or_default().error)
                    }
                    other => Err(format!("{other:?}")),
                };
                self.outcomes
                    .push((host.calls.remove(&call).unwrap(), outcome));
                host.endpoint.release(now, call);
            }
            _ => {}
        }
    }
}
