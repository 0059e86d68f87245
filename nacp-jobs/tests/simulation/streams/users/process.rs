//! The driver of one endpoint, from its start to its exit.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use nacp_jobs::{CallId, Effect, Endpoint, HoldId, Outcome, Placement, RunId, Submission};
use nacp_link::{
    Admittance, Answer, Authorize, Config, Event, LinkState, Login, Node, Refused, Request, Terms,
    Token, Undelivered, UserId, Verdict, Wish,
};
use nacp_proto::{AppId, Decl, Entry, Headers, Payload, RequestKind, Text};

use super::{Action, CLIENTS, GRACE, Kind, SERVERS, Scene};
use crate::streams::fleet::{Agenda, Program, dial_targets};
use crate::streams::host::{Host, Input, app_id, index_of};
use crate::streams::scenario::GATEWAY;
use crate::streams::world::Env;

const HANDLER: &str = "work";
const NUMBER: &str = "number";

pub(super) struct Process {
    host: Host,
    /// The requests that the endpoint has refused as full.
    waiting: Vec<Made>,
    calls: BTreeMap<CallId, usize>,
    running: VecDeque<(RunId, Answer)>,
    downtime: Option<u64>,
}

#[derive(Clone, Copy)]
struct Made {
    number: usize,
    kind: Kind,
    server: Option<usize>,
    login: Login,
}

fn endpoint(env: &mut Env, index: usize) -> Endpoint {
    let mut config = Config::new(app_id(index))
        .is_gateway(index == GATEWAY)
        .ack_timeout(Duration::from_secs(1))
        .heartbeat_interval(Some(Duration::from_secs(20)))
        .reconnect_grace(Duration::from_millis(GRACE));
    if SERVERS.contains(&index) {
        let rights = |_: &AppId, wish: Wish<'_>| !matches!(wish, Wish::Steer(_) | Wish::BuiltIn(_));
        let events = vec![Entry {
            name: HANDLER.into(),
            ..Entry::default()
        }];
        config = config
            .admittance(Admittance::Ask)
            .rights(Some(std::sync::Arc::new(rights)))
            .decl(Decl {
                events,
                ..Decl::default()
            });
    }
    let mut node = Node::new(config, env.now(), env.at as f64, env.rng.bytes()).unwrap();
    node.enable_fast_path();
    let mut endpoint = Endpoint::new(
        node,
        nacp_jobs::Config::default(),
        env.now(),
        Duration::from_millis(env.at),
    );
    if SERVERS.contains(&index) {
        endpoint.add_handler(env.now(), HANDLER.into(), None);
    }
    endpoint
}

impl Program for Process {
    type Scene = Scene;
    type Action = Action;

    fn parts(scene: &mut Scene) -> (&mut Env, &mut Agenda<Action>) {
        (&mut scene.env, &mut scene.agenda)
    }

    fn is_timer(action: &Action) -> bool {
        matches!(action, Action::Return)
    }

    fn boot(Scene { env, oracle, .. }: &mut Scene, index: usize) -> Self {
        let mut host = Host::of(index, endpoint(env, index));
        for target in dial_targets(env, index, &SERVERS) {
            env.wake(1, index, Input::Dial(target));
            // The other client does without `forever`.
            if index == CLIENTS.start {
                host.endpoint
                    .hold(env.now(), HoldId(target as u64), Some(&app_id(target)));
            }
        }
        if CLIENTS.contains(&index) {
            host.auth = Payload::new(&oracle.user_of(index)).ok();
        }
        Self {
            host,
            waiting: Vec::new(),
            calls: BTreeMap::new(),
            running: VecDeque::new(),
            downtime: None,
        }
    }

    fn host(&mut self) -> &mut Host {
        &mut self.host
    }

    fn act(&mut self, scene: &mut Scene, action: Action) {
        let (now, host) = (scene.env.now(), &mut self.host);
        match action {
            Action::LogIn(user) => {
                scene.oracle.log_in(host.index, user);
                host.auth = Payload::new(&user).ok();
                if scene.oracle.is_announced {
                    host.endpoint.node_mut().reauthenticate(now);
                }
            }
            Action::Send(kind, server) => {
                let (number, login) = (
                    scene.oracle.begin(host.index),
                    host.endpoint.node().users().login(),
                );
                scene
                    .env
                    .trace(host.index, format_args!("request {number}"));
                self.waiting.push(Made {
                    number,
                    kind,
                    server,
                    login,
                });
            }
            Action::Cut(time) => scene.env.cut(host.index, time),
            Action::Crash(time) => self.downtime = Some(time),
            Action::Return => {
                let (run, answer) = self.running.pop_front().unwrap();
                host.endpoint.handle_returned(now, run, answer);
            }
        }
    }

    fn handle(&mut self, scene: &mut Scene, input: Input) {
        self.host.handle(&mut scene.env, input);
    }

    fn drive(&mut self, scene: &mut Scene) -> Option<u64> {
        self.apply_effects(scene);
        for made in std::mem::take(&mut self.waiting) {
            match self.send(&scene.env, made) {
                Ok(()) => {}
                Err(Refused::Full) => self.waiting.push(made),
                Err(Refused::Undelivered(reason)) => scene.oracle.end(made.number, Some(reason)),
            }
        }
        self.apply_effects(scene);
        self.host.rest(&scene.env);
        self.downtime
    }
}

impl Process {
    fn apply_effects(&mut self, scene: &mut Scene) {
        while let Some(effect) = self.host.next_effect(&mut scene.env) {
            match CLIENTS.contains(&self.host.index) {
                true => self.observe(scene, effect),
                false => self.serve(scene, effect),
            }
        }
    }

    fn send(
        &mut self,
        env: &Env,
        Made {
            number,
            kind,
            server,
            login,
        }: Made,
    ) -> Result<(), Refused> {
        let (now, endpoint, token) = (env.now(), &mut self.host.endpoint, Token(number as u64));
        let mut request = Request {
            to: app_id(server.unwrap_or(self.host.index)),
            kind: RequestKind::Ability,
            target: HANDLER.into(),
            payload: Payload::null(),
            limit: None,
            key: None,
            headers: Headers::from([(NUMBER.to_owned(), number.to_string())]),
        };
        match kind {
            Kind::Call => {
                return endpoint
                    .request_as(now, now, login.into(), &request, token)
                    .map(drop);
            }
            Kind::Subscription => {
                let pattern = Text::new(number.to_string());
                return endpoint
                    .subscribe_as(now, now, login, &request.to, &pattern, token)
                    .map(drop);
            }
            Kind::Keyed(key) => request.key = Some(Text::new(key.to_string())),
            Kind::Job => {}
        }
        request.kind = RequestKind::Event;
        let mut submission = Submission::new(request);
        submission.login = Some(login);
        let call = match server {
            Some(_) => endpoint.submit(now, &submission)?,
            None => endpoint.dispatch(now, submission, Placement::default()),
        };
        self.calls.insert(call, number);
        Ok(())
    }

    fn observe(&mut self, Scene { env, oracle, .. }: &mut Scene, effect: Effect) {
        match effect {
            Effect::Node(Event::Link(change)) if change.state == LinkState::Online => {
                oracle.meet(self.host.index, index_of(&change.app))
            }
            Effect::Node(Event::Settled { token, settlement }) => {
                oracle.end(token.0 as usize, settlement.undelivered())
            }
            Effect::Finished { call, outcome } => {
                let number = self.calls.remove(&call).unwrap();
                let failure = match outcome {
                    Outcome::Response {
                        outcome, payload, ..
                    } if outcome.is_ok() => {
                        oracle.check_result(number, payload.decode().unwrap());
                        None
                    }
                    Outcome::Unanswered(reason) => Some(reason),
                    _ => Some(Undelivered::Refused),
                };
                oracle.end(number, failure);
                self.host.endpoint.release(env.now(), call);
            }
            _ => {}
        }
    }

    fn serve(&mut self, scene: &mut Scene, effect: Effect) {
        let (now, index, node) = (
            scene.env.now(),
            self.host.index,
            self.host.endpoint.node_mut(),
        );
        let start = |number: &str, user: &UserId| {
            let user: u64 = user.principal().unwrap().parse().unwrap();
            scene
                .oracle
                .check_start(number.parse().unwrap(), index, user);
            Answer::ok(Payload::new(&(index, user)).unwrap())
        };
        match effect {
            Effect::Node(Event::Authorize(it)) => {
                node.handle_admitted(now, it.id, Verdict::Admit, terms_of(scene, &it))
            }
            Effect::Node(Event::Subscribed { app, pattern, .. }) => drop(
                node.users()
                    .user_of(&app)
                    .map(|user| start(&pattern, &user.id().unwrap())),
            ),
            Effect::Node(Event::Request(it)) => {
                let user = node
                    .users()
                    .requesting_user(&it.running)
                    .unwrap()
                    .id()
                    .unwrap();
                let answer = start(&it.options.unwrap().headers[NUMBER], &user);
                node.respond(now, &it.running, answer, None);
            }
            Effect::Start(it) => {
                self.running.push_back((
                    it.run,
                    start(&it.headers[NUMBER], it.user.as_ref().unwrap()),
                ));
                let end = scene.env.at + scene.env.rng.pick(&[0, 100, 5000]);
                scene.agenda.schedule(end, index, Action::Return);
            }
            _ => {}
        }
    }
}

/// Behind a gateway there is no credential, so the policy looks up who has the device now.
fn terms_of(scene: &Scene, authorize: &Authorize) -> Terms {
    let user = match &authorize.auth {
        Some(credential) => credential.decode().unwrap(),
        None => scene.oracle.user_of(index_of(&authorize.app)),
    };
    let mut terms = Terms::default();
    terms.principal = Some(Text::new(user.to_string()));
    terms
}
