//! The user code of a worker. Each result and error names the run that produced it.

use std::collections::VecDeque;

use nacp_jobs::{Failure, HandlerId, Interrupted, RunId, Start};
use nacp_link::{Answer, Requested};
use nacp_proto::{MessageId, Payload, Signal};

use super::Env;
use super::calls::{argument, call_of, large};
use super::disk::MAX_VALUE;
use super::process::{Input, Process, Waiter};
use crate::history::{End, Fact};
use crate::scenario::{ABILITY, Quirk, Work};

#[derive(Debug)]
pub(super) struct Run {
    name: usize,
    handler: HandlerId,
    work: Work,
    program: VecDeque<Operation>,
    current: Option<Operation>,
    is_interrupted: bool,
    wants_pause: bool,
    is_paused: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Compute,
    PausePoint,
    Progress(u64),
    Part(u64),
    Checkpoint(u64),
    Respond,
    Return(End),
    Crash,
}

fn program(work: &Work, first_step: u64, earlier_runs: usize) -> VecDeque<Operation> {
    match work.quirk {
        Some(Quirk::DeclinesOnce) if earlier_runs == 0 => {
            return [Operation::Compute, Operation::Return(End::Declined)].into();
        }
        Some(Quirk::DeclinesAlways) => return [Operation::Return(End::Declined)].into(),
        Some(Quirk::Poison) => return [Operation::Compute, Operation::Crash].into(),
        _ => {}
    }
    let mut program = VecDeque::new();
    for step in first_step..work.steps {
        program.extend([Operation::Compute, Operation::PausePoint]);
        program.extend((step == 1).then_some(Operation::Progress(step)));
        program.extend(work.has_parts.then_some(Operation::Part(step)));
        program.extend(
            (step + 1)
                .is_multiple_of(work.checkpoint_every)
                .then_some(Operation::Checkpoint(step + 1)),
        );
    }
    if earlier_runs < work.failures {
        program.push_back(Operation::Return(End::Failed));
    } else if work.quirk == Some(Quirk::RespondsEarly) {
        program.extend([
            Operation::Respond,
            Operation::Compute,
            Operation::Return(End::Stopped),
        ]);
    } else {
        program.push_back(Operation::Return(End::Succeeded));
    }
    program
}

fn number(value: u64) -> Payload {
    Payload::new(&value).unwrap()
}

fn answer(run: usize, end: End) -> Answer {
    let failure = Failure::new(run.to_string());
    match end {
        End::Succeeded => Answer::ok(number(run as u64)),
        End::Failed | End::Stopped => failure.failed(),
        End::Declined => failure.rejected(),
        End::Undecodable => failure.of_kind(Failure::BAD_ARGUMENT).rejected(),
    }
}

impl Process {
    /// Serves the ability, and requests for jobs that have no handler.
    pub(super) fn serve(&mut self, env: &mut Env, request: &Requested) {
        let answer = if request.target.as_deref() == Some(ABILITY) {
            let (run, call) = (
                env.history.len(),
                call_of(&request.options.as_ref().unwrap().headers),
            );
            env.record(
                self.host,
                Fact::Started {
                    run,
                    call,
                    request: request.id.clone(),
                    step: 0,
                },
            );
            env.record(
                self.host,
                Fact::Ended {
                    run,
                    end: End::Succeeded,
                },
            );
            answer(run, End::Succeeded)
        } else {
            Failure::new("no such handler")
                .of_kind(Failure::NOT_FOUND)
                .failed()
        };
        self.endpoint
            .node_mut()
            .respond(env.now(), &request.running, answer, None);
    }

    pub(super) fn start_run(&mut self, env: &mut Env, mut start: Start) {
        let attempt = self.attempt(env, env.history.len(), &start);
        let (name, call, calls) = (
            env.history.len(),
            call_of(&start.headers),
            &env.scenario.calls,
        );
        let (index, work) = (calls[call].work, env.scenario.works[calls[call].work]);
        // A hub generates missing keys, and a plain worker sees the attempt key.
        let has_other_key = matches!(attempt, Some(Fact::Attempt { is_plain, .. }) if is_plain || work.key.is_none());
        assert_eq!(
            (
                if has_other_key {
                    work.key
                } else {
                    start.key.as_deref()
                },
                &start.argument
            ),
            (work.key, &argument(&env.scenario, call)),
            "15.7.10 a job starts with wrong data"
        );
        let busy = self
            .runs
            .values()
            .filter(|run| run.handler == start.handler)
            .count();
        assert!(
            env.scenario.cluster.slots.is_none_or(|slots| busy < slots),
            "15.7.4 a job starts without a free slot"
        );

        let step = start.checkpoint.map_or(0, |checkpoint| {
            checkpoint
                .items()
                .next()
                .unwrap_or_else(|| checkpoint.clone())
                .decode()
                .unwrap()
        });
        let earlier = env.history.iter().filter(
            |entry| matches!(entry.fact, Fact::Started { call, .. } if calls[call].work == index),
        );
        let hub = env.scenario.cluster.hub.as_ref();
        let program = match self.is_bad_release {
            true => [Operation::Return(End::Undecodable)].into(),
            false if hub.is_some_and(|hub| hub.broken == Some(self.host)) => {
                [Operation::Return(End::Failed)].into()
            }
            false => program(&work, step, earlier.count()),
        };
        if self.is_bad_release && step > 0 {
            self.endpoint
                .handle_bad_checkpoint(start.run, "unknown field");
        }
        env.record(
            self.host,
            Fact::Started {
                run: name,
                call,
                request: start.request,
                step,
            },
        );
        if let Some(attempt) = attempt {
            env.record(self.host, attempt);
        }
        self.runs.insert(
            start.run,
            Run {
                name,
                handler: start.handler,
                work,
                program,
                current: None,
                is_interrupted: false,
                wants_pause: false,
                is_paused: false,
            },
        );
        while let Some(signal) = start.mailbox.pop() {
            self.signal_run(env, start.run, signal);
        }
        env.wake(0, self.host, Input::Continue(start.run));
    }

    pub(super) fn continue_run(&mut self, env: &mut Env, id: RunId) {
        let (now, run) = (env.now(), self.runs.get_mut(&id).unwrap());
        let (name, operation) = (
            run.name,
            *run.current.insert(run.program.pop_front().unwrap()),
        );
        if env.scenario.cluster.hub.is_some()
            && operation != Operation::PausePoint
            && run.work.quirk != Some(Quirk::Silent)
        {
            if run.work.quirk == Some(Quirk::Chatty) {
                let line = format!("{name} {} {}\n", run.program.len(), ".".repeat(1500));
                self.endpoint.log(now, id, &line);
            }
            self.endpoint.log(
                now,
                id,
                &format!("{name} {} {operation:?}\n", run.program.len()),
            );
        }
        match operation {
            Operation::Compute => env.wake(run.work.step_time, self.host, Input::Continue(id)),
            Operation::PausePoint if run.wants_pause && !run.is_interrupted => {
                run.is_paused = true;
                run.program.push_front(operation);
                self.endpoint.handle_paused(now, id);
            }
            Operation::PausePoint => {
                let proceeds =
                    !run.is_interrupted || run.work.quirk == Some(Quirk::IgnoresInterrupts);
                self.complete_operation(env, id, proceeds);
            }
            Operation::Progress(step) => {
                let token = self.token(Waiter::Run(id));
                self.endpoint.send_progress(now, id, number(step), token);
            }
            Operation::Part(step) => {
                let token = self.token(Waiter::Run(id));
                self.endpoint.send_part(now, id, number(step), token);
            }
            Operation::Checkpoint(step) => {
                let token = self.token(Waiter::Run(id));
                // The hub's oracle needs to know which run wrote a checkpoint.
                let state = match env.scenario.cluster.hub {
                    Some(_) => Payload::new(&(step, name)).unwrap(),
                    None => number(step),
                };
                self.endpoint.checkpoint(now, id, state, token);
            }
            Operation::Respond => {
                env.record(
                    self.host,
                    Fact::Ended {
                        run: name,
                        end: End::Succeeded,
                    },
                );
                let token = self.token(Waiter::Run(id));
                self.endpoint.respond(now, id, number(name as u64), token);
            }
            Operation::Return(end) => {
                let answer = match self.runs.remove(&id).unwrap().work.quirk {
                    Some(Quirk::Oversized) => {
                        Answer::ok(Payload::new(&"x".repeat(MAX_VALUE)).unwrap())
                    }
                    Some(Quirk::Large) if end == End::Succeeded => Answer::ok(large(name)),
                    _ => answer(name, end),
                };
                env.record(self.host, Fact::Ended { run: name, end });
                self.endpoint.handle_returned(now, id, answer);
            }
            Operation::Crash => self.exit = Some((100, None)),
        }
    }

    pub(super) fn complete_operation(&mut self, env: &mut Env, id: RunId, is_ok: bool) {
        let run = self.runs.get_mut(&id).unwrap();
        if !is_ok {
            run.program = [Operation::Return(End::Stopped)].into();
        } else if let Some(Operation::Checkpoint(step)) = run.current {
            env.record(
                self.host,
                Fact::Checkpointed {
                    run: run.name,
                    step,
                },
            );
        }
        env.wake(0, self.host, Input::Continue(id));
    }

    pub(super) fn signal_job(
        &mut self,
        env: &mut Env,
        request: MessageId,
        run: Option<RunId>,
        signal: Signal,
    ) {
        if signal == Signal::Abort {
            env.record(self.host, Fact::Aborted(request));
        }
        if let Some(run) = run {
            self.signal_run(env, run, signal);
        }
    }

    fn signal_run(&mut self, env: &mut Env, id: RunId, signal: Signal) {
        let run = self.runs.get_mut(&id).unwrap();
        match signal {
            Signal::Normal(input) => {
                let (call, number) = input.decode().unwrap();
                env.record(
                    self.host,
                    Fact::Input {
                        run: run.name,
                        call,
                        number,
                    },
                );
            }
            Signal::Pause | Signal::Resume => run.wants_pause = signal == Signal::Pause,
            Signal::Abort => {}
        }
        if std::mem::take(&mut run.is_paused) {
            env.wake(0, self.host, Input::Continue(id));
        }
    }

    pub(super) fn interrupt_run(&mut self, env: &mut Env, id: RunId, reason: Interrupted) {
        let run = self.runs.get_mut(&id).unwrap();
        run.is_interrupted = true;
        env.record(
            self.host,
            Fact::Interrupted {
                run: run.name,
                reason,
            },
        );
        if std::mem::take(&mut run.is_paused) {
            env.wake(0, self.host, Input::Continue(id));
        }
    }
}
