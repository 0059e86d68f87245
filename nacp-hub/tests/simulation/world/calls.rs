//! The user code of a caller.

use std::time::{Duration, UNIX_EPOCH};

use nacp_jobs::{CallId, Effect, JobOptions, Outcome, Submission, wire};
use nacp_link::Request;
use nacp_proto::{AppId, Headers, Payload, RequestKind, Signal};

use super::process::{Input, Process, Waiter};
use super::{EPOCH, Env};
use crate::history::{Fact, Reply};
use crate::scenario::{ABILITY, Action, Command, Options, Quirk, Scenario};

/// Returns the call that a request belongs to.
pub(super) fn call_of(headers: &Headers) -> usize {
    headers["call"].parse().unwrap()
}

/// Pads a value to the size of [`Quirk::Large`].
pub(super) fn large(value: usize) -> Payload {
    Payload::new(&(value, "x".repeat(60_000))).unwrap()
}

/// Encodes `{w: work, f: 30}` in one of three equivalent ways.
pub(super) fn argument(scenario: &Scenario, call: usize) -> Payload {
    let work = scenario.calls[call].work;
    if scenario.works[work].quirk == Some(Quirk::Large) {
        return large(work);
    }
    let cbor = match call % 3 {
        0 => format!("a2617718{work:02x}6166181e"),
        1 => format!("a26166f94f80617718{work:02x}"),
        _ => format!("bf617719{work:04x}6166c2411eff"),
    };
    Payload::from_received(hex::decode(cbor).unwrap()).unwrap()
}

fn submission(scenario: &Scenario, index: usize) -> Submission {
    let call = scenario.calls[index];
    let work = scenario.works[call.work];
    let (target, payload) = match call.is_join {
        true => (wire::JOIN, Payload::new(work.name).unwrap()),
        false => (work.name, argument(scenario, index)),
    };
    let mut submission = Submission::new(Request {
        to: AppId::new(call.worker.unwrap_or(call.caller)).unwrap(),
        kind: if work.name == ABILITY {
            RequestKind::Ability
        } else {
            RequestKind::Event
        },
        target: target.into(),
        payload,
        limit: call.timeout.map(Duration::from_millis),
        key: work.key.map(Into::into),
        headers: Headers::from_iter([("call".to_owned(), index.to_string())]),
    });
    submission.is_idempotent = call.is_idempotent;
    submission.retries = call.retries;
    submission.retry_delay = Duration::from_millis(call.retry_delay);
    submission.resumes = call.resumes;
    submission.skips_repeats = call.skips_repeats;
    submission.max_away = call.max_away.map(Duration::from_millis);
    submission.options = job_options(call.options);
    submission
}

fn job_options(wanted: Options) -> Option<Box<JobOptions>> {
    let mut options = JobOptions::default();
    if wanted.priority != 0 {
        options = options.priority(wanted.priority);
    }
    let start = |at| UNIX_EPOCH + Duration::from_millis(EPOCH * 1000 + at);
    let options = wanted
        .delay
        .map(Duration::from_millis)
        .into_iter()
        .fold(options, JobOptions::delay);
    let options = wanted
        .start_at
        .map(start)
        .into_iter()
        .fold(options, JobOptions::start_at);
    let options = wanted
        .key
        .into_iter()
        .fold(options, JobOptions::concurrency_key);
    let options = wanted.batch.into_iter().fold(options, JobOptions::batch);
    let options = match wanted.after {
        Some((batch, true)) => options.after_any(batch),
        Some((batch, false)) => options.after(batch),
        None => options,
    };
    (options != JobOptions::default()).then(|| Box::new(options))
}

impl Process {
    /// Runs a command, and records it unless it is refused.
    pub(super) fn command(&mut self, env: &mut Env, call: usize, command: Command) {
        let id = self
            .calls
            .iter()
            .find(|(_, (index, _))| *index == call)
            .map(|(id, _)| *id);
        let is_done = match (command, id) {
            (Command::Submit, _) => self.submit(env, call),
            (_, None) => false,
            (Command::Abort, Some(id)) => self.signal(env, id, Signal::Abort, Waiter::Abort(call)),
            (Command::Pause, Some(id)) => self.signal(env, id, Signal::Pause, Waiter::Signal),
            (Command::Resume, Some(id)) => self.signal(env, id, Signal::Resume, Waiter::Signal),
            (Command::Input, Some(id)) => {
                let input = Payload::new(&(call, env.history.len())).unwrap();
                self.signal(env, id, Signal::Normal(input), Waiter::Signal)
            }
            (Command::Release, Some(id)) => {
                self.endpoint.release(env.now(), id);
                self.calls.remove(&id).is_some()
            }
            (Command::Cancel, Some(id)) => {
                self.endpoint.cancel(env.now(), id);
                self.calls.remove(&id).is_some()
            }
        };
        if is_done {
            env.record(self.host, Fact::Did(Action::Call(call, command)));
        }
    }

    fn submit(&mut self, env: &Env, index: usize) -> bool {
        let (call, submission) = (env.scenario.calls[index], submission(&env.scenario, index));
        let id = match call.worker {
            Some(_) => self.endpoint.submit(env.now(), &submission).ok(),
            None => Some(
                self.endpoint
                    .dispatch(env.now(), submission, call.placement),
            ),
        };
        self.calls.extend(id.map(|id| (id, (index, false))));
        id.is_some()
    }

    fn signal(&mut self, env: &Env, id: CallId, signal: Signal, waiter: Waiter) -> bool {
        let token = self.token(waiter);
        let is_taken = self.endpoint.signal(env.now(), id, signal, token);
        if !is_taken {
            self.waiters.remove(&token.0);
        }
        is_taken
    }

    pub(super) fn observe_call(&mut self, env: &mut Env, effect: Effect) {
        let index = |id| {
            self.calls
                .get(&id)
                .filter(|(_, is_finished)| !is_finished)
                .expect("a finished or released call is reported on")
                .0
        };
        let fact = match effect {
            Effect::Sent { call, worker, .. } => Fact::Sent {
                call: index(call),
                worker: env.host(worker.as_str()),
            },
            Effect::Status {
                call,
                is_accepted: true,
                ..
            } => Fact::Accepted { call: index(call) },
            Effect::Created { call, is_created } => Fact::Created {
                call: index(call),
                is_created,
            },
            Effect::Part {
                call,
                part,
                receipt,
            } => {
                let call = index(call);
                env.wake(
                    env.scenario.calls[call].read_time,
                    self.host,
                    Input::Consume(receipt),
                );
                Fact::Part {
                    call,
                    step: part.payload.decode().unwrap(),
                    number: part.number,
                    missed: part.missed,
                    is_repeat: part.is_repeat,
                }
            }
            Effect::Finished { call: id, outcome } => {
                let call = index(id);
                self.calls.insert(id, (call, true));
                let missed_parts = if let Outcome::Response { missed_parts, .. } = outcome {
                    missed_parts
                } else {
                    None
                };
                Fact::Finished {
                    call,
                    reply: Reply::of(&outcome),
                    missed_parts,
                }
            }
            _ => return,
        };
        env.record(self.host, fact);
    }
}
