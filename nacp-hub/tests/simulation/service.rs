//! Simulation of a service's replicas and their hub (specification, 16.9).
//!
//! Clients of two users submit, abort and list jobs under a few keys, each through whichever replica it has dialled last. Meanwhile
//! connections break, replicas crash or drain, and the hub crashes.

mod network;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nacp_jobs::{CallId, Effect, Failure, JobInfo, Outcome, RunId, Start, Submission, wire};
use nacp_link::{Answer, Event, Request, Settlement, Token};
use nacp_proto::{Headers, Payload, RequestKind, Signal};
use nacp_test_support::seeds::Sweep;

use crate::rng::Rng;
use network::{CLIENTS, HUB, JOB, Network, REPLICAS, user_of};

const FULL_SEEDS: u64 = 200;
const STEPS: u64 = 1500;
const TICK: Duration = Duration::from_millis(2);
const KEYS: u64 = 6;
const PARTS: u64 = 4;

/// Longer than a lease and the wait for a lost caller, and shorter than the grace period of a client's old link.
const SETTLING: Duration = Duration::from_secs(20);

const LIST: Token = Token(1);
const IGNORED: Token = Token(2);

/// A user and a key.
type Name = (String, String);

#[derive(Default)]
struct Job {
    calls: usize,
    is_aborted: bool,
    /// The run whose result a client has received.
    winner: Option<u64>,
}

struct Call {
    name: Name,
    parts: BTreeSet<u64>,
}

struct Handler {
    name: Name,
    number: u64,
    /// Twice the parts that it has sent, and one more once it has saved the last.
    step: u64,
    awaited: Option<Token>,
    is_stopped: bool,
}

struct Run {
    rng: Rng,
    network: Network,
    jobs: BTreeMap<Name, Job>,
    calls: BTreeMap<(usize, CallId), Call>,
    handlers: BTreeMap<(usize, RunId), Handler>,
    serial: u64,
    reached: BTreeSet<&'static str>,
}

fn request(kind: RequestKind, target: &'static str, key: Option<&str>) -> Request {
    Request {
        to: "api".parse().unwrap(),
        kind,
        target: target.into(),
        payload: Payload::new(&key).unwrap(),
        limit: None,
        key: key.map(Into::into),
        headers: Headers::default(),
    }
}

impl Run {
    fn act(&mut self) {
        let (client, now) = (self.rng.pick(&CLIENTS), self.network.now);
        let replica = self.rng.pick(&REPLICAS);
        match self.rng.range(0..=999) {
            0..8 => self.submit(client),
            8 if let Some((&(client, id), call)) = self.calls.iter().next_back() => {
                self.jobs.get_mut(&call.name).unwrap().is_aborted = true;
                (self.network.endpoint(client)).signal(now, id, Signal::Abort, IGNORED);
            }
            9..14 => {
                let list = request(RequestKind::Ability, wire::JOBS, None);
                let _ = (self.network.endpoint(client).node_mut()).request(now, &list, LIST);
            }
            14..22 => self.network.cut(client),
            22..24 => self.network.cut_hub(replica),
            24 => self.restart(replica),
            25 => self.network.drain(replica),
            26 => self.network.boot(HUB),
            _ => {}
        }
    }

    fn restart(&mut self, replica: usize) {
        self.handlers.retain(|(host, _), _| *host != replica);
        self.network.boot(replica);
    }

    fn submit(&mut self, client: usize) {
        let (key, now) = (self.rng.range(1..=KEYS).to_string(), self.network.now);
        let submission = Submission::new(request(RequestKind::Event, JOB, Some(&key)));
        if let Ok(call) = self.network.endpoint(client).submit(now, &submission) {
            let (name, parts) = ((user_of(client).to_owned(), key), BTreeSet::new());
            self.jobs.entry(name.clone()).or_default().calls += 1;
            self.calls.insert((client, call), Call { name, parts });
        }
    }

    /// Lets each handler that waits for nothing send a part, save a checkpoint or return.
    fn work(&mut self) {
        let now = self.network.now;
        self.handlers.retain(|&(host, run), handler| {
            if handler.awaited.is_some() || !self.rng.one_in(10) {
                return true;
            }
            let endpoint = self.network.endpoint(host);
            if handler.is_stopped || handler.step == 2 * PARTS {
                let result = Payload::new(&(&handler.name, handler.number)).unwrap();
                let answer = match handler.is_stopped {
                    true => Answer::failed("stopped"),
                    false => Answer::ok(result),
                };
                endpoint.handle_returned(now, run, answer);
                return false;
            }
            self.serial += 1;
            let token = *handler.awaited.insert(Token(self.serial));
            handler.step += 1;
            let value = Payload::new(&(handler.step / 2)).unwrap();
            match handler.step % 2 {
                1 => endpoint.send_part(now, run, value, token),
                _ => endpoint.checkpoint(now, run, value, token),
            }
            true
        });
    }

    fn step(&mut self, time: Duration) {
        self.work();
        self.network.advance(time, &mut self.rng);
        while let Some((host, effect)) = self.network.poll(&mut self.rng) {
            self.handle(host, effect);
        }
    }

    fn handle(&mut self, host: usize, effect: Effect) {
        let now = self.network.now;
        match effect {
            Effect::Start(start) => self.start(host, &start),
            Effect::Interrupt { run, .. }
            | Effect::Signal {
                run: Some(run),
                signal: Signal::Abort,
                ..
            } if let Some(handler) = self.handlers.get_mut(&(host, run)) => {
                handler.is_stopped = true
            }
            Effect::Node(Event::Terminated) => {
                self.reached.insert("a drain");
                self.restart(host);
            }
            Effect::Node(Event::Settled {
                token: LIST,
                settlement,
            }) => self.check_list(host, &settlement),
            Effect::Node(Event::Settled { token, settlement }) => {
                for handler in self
                    .handlers
                    .values_mut()
                    .filter(|it| it.awaited == Some(token))
                {
                    handler.awaited = None;
                    handler.is_stopped |= settlement != Settlement::Delivered;
                }
            }
            Effect::Part {
                call,
                part,
                receipt,
            } => {
                let value: u64 = part.payload.decode().unwrap();
                assert_eq!(
                    part.number,
                    Some(value),
                    "15.2.5 a part has another's number"
                );
                self.calls
                    .get_mut(&(host, call))
                    .unwrap()
                    .parts
                    .insert(value);
                self.network.endpoint(host).consume_part(now, &receipt);
            }
            Effect::Finished { call, outcome } => {
                self.network.endpoint(host).release(now, call);
                let call = self.calls.remove(&(host, call)).unwrap();
                self.finish(&call, outcome);
            }
            _ => {}
        }
    }

    fn start(&mut self, host: usize, start: &Start) {
        let user = start.user.as_ref().and_then(|it| it.principal()).unwrap();
        let name = (user.to_owned(), start.key.as_deref().unwrap().to_owned());
        assert_eq!(start.name, JOB, "16.9.1 a handler sees the hub's name");
        assert!(
            start.from.as_str().starts_with(user),
            "16.9.8 an attempt has another caller"
        );
        assert_eq!(
            self.jobs[&name].winner, None,
            "15.7.6 a job starts after its success"
        );
        let saved: u64 = start
            .checkpoint
            .as_ref()
            .map_or(0, |it| it.decode().unwrap());
        self.reached.extend((saved > 0).then_some("a resumed job"));
        self.serial += 1;
        let handler = Handler {
            name,
            number: self.serial,
            step: 2 * saved,
            awaited: None,
            is_stopped: start.mailbox.front() == Some(&Signal::Abort),
        };
        self.handlers.insert((host, start.run), handler);
    }

    fn finish(&mut self, call: &Call, outcome: Outcome) {
        let job = self.jobs.get_mut(&call.name).unwrap();
        let Outcome::Response {
            outcome, payload, ..
        } = outcome
        else {
            panic!("16.9.5 a client loses its job: {outcome:?}");
        };
        if !outcome.is_ok() {
            let failure: Failure = payload.decode().unwrap();
            assert!(
                job.is_aborted && failure.is(Failure::ABORTED),
                "16.9.5 a job fails: {failure:?}"
            );
            self.reached.insert("an abort");
            return;
        }
        let (name, run): (Name, u64) = payload.decode().unwrap();
        assert_eq!(name, call.name, "16.9.2 a client gets another's result");
        assert_eq!(
            *job.winner.get_or_insert(run),
            run,
            "16.6.2 a key has two results"
        );
        self.reached
            .extend((job.calls > 1).then_some("a shared result"));
        // With several callers, a part needs only one of them.
        if job.calls == 1 {
            assert_eq!(
                call.parts,
                (0..PARTS).collect(),
                "16.9.6 an only caller misses a part"
            );
            self.reached.insert("an only caller");
        }
    }

    fn check_list(&mut self, client: usize, settlement: &Settlement) {
        let jobs = nacp_jobs::io::result_of(settlement).map(Payload::decode::<Vec<JobInfo>>);
        for job in jobs.map(Result::unwrap).unwrap_or_default() {
            let user = format!("user:{}", user_of(client));
            assert_eq!(
                (&*job.name, job.user),
                (JOB, Some(user)),
                "16.9.7 a list has another's job"
            );
            self.reached.insert("a listed job");
        }
    }
}

fn simulate(seed: u64) -> BTreeSet<&'static str> {
    let mut run = Run {
        rng: Rng::new(seed),
        network: Network::new(seed),
        jobs: BTreeMap::new(),
        calls: BTreeMap::new(),
        handlers: BTreeMap::new(),
        serial: IGNORED.0,
        reached: BTreeSet::new(),
    };
    for _ in 0..STEPS {
        run.act();
        run.step(TICK);
    }
    let end = run.network.now + SETTLING;
    while !run.calls.is_empty() && run.network.now < end {
        run.step(4 * TICK);
    }
    let open = Vec::from_iter(run.calls.values().map(|call| &call.name));
    assert!(open.is_empty(), "16.9.6 a job stalls: {open:?}");
    run.reached
}

#[test]
fn every_seed_gives_each_key_of_a_service_one_outcome_through_any_replica() {
    let (mut sweep, mut reached) = (Sweep::new(FULL_SEEDS, &[]), BTreeSet::new());
    for seed in sweep.seeds() {
        sweep.run(seed, || reached.extend(simulate(seed)));
    }
    sweep.assert_passed();
    assert!(
        !sweep.is_full() || reached.len() == 6,
        "the seeds reach only {reached:?}"
    );
}
