//! The callers and handlers of a host.

use std::time::Duration;

use nacp_jobs::StreamOwner::{Call, Run};
use nacp_jobs::{
    CallId, Effect, Endpoint, Failure, JobState, Placement, Start, StreamOwner, Submission,
};
use nacp_link::{Answer, Refused, Request};
use nacp_proto::{Headers, Payload, RequestKind, Signal};

use super::ends::{Ends, Half, Wait};
use super::host::{Host, Input, app_id, index_of};
use super::scenario::{Error, Handler, Returns};
use super::world::Env;

pub(super) fn answer(error: Option<Error>) -> Answer {
    let mut failure = Failure::new("the handler has failed");
    failure.is_unavailable = error == Some(Error::Unavailable);
    match error {
        None => Answer::ok(Payload::null()),
        Some(Error::NotFound) => failure.of_kind(Failure::NOT_FOUND).failed(),
        Some(_) => failure.failed(),
    }
}

impl Host {
    pub(super) fn submit(&mut self, env: &mut Env, job: usize) {
        let plan = &env.jobs[job].plan;
        let mut submission = Submission::new(Request {
            to: app_id(plan.worker.unwrap_or(self.index)),
            kind: RequestKind::Event,
            target: plan.handler.name().into(),
            payload: Payload::new(&job).unwrap(),
            limit: plan.timeout.map(Duration::from_millis),
            key: None,
            headers: Headers::default(),
        });
        if !plan.is_plain {
            submission.open_streams().unwrap();
        }
        let call = match plan.worker {
            Some(_) => self.endpoint.submit(env.now(), &submission),
            None => Ok(self
                .endpoint
                .dispatch(env.now(), submission, Placement::default())),
        };
        match call {
            Ok(call) => {
                env.jobs[job].seen.sent_to = plan.worker;
                self.ends
                    .insert(Call(call), Ends::new(env, self.index, Call(call), job));
            }
            Err(Refused::Full) if !env.are_stalls_over => {
                env.wake(50, self.index, Input::Submit(job))
            }
            Err(_) => {}
        }
    }

    fn call_of(&mut self, job: usize) -> Option<(CallId, &mut Ends, &mut Endpoint)> {
        let (call, ends) = self.ends.iter_mut().find_map(|(owner, ends)| match owner {
            Call(call) if ends.job == job && !ends.is_released => Some((*call, ends)),
            _ => None,
        })?;
        Some((call, ends, &mut self.endpoint))
    }

    pub(super) fn signal(&mut self, env: &mut Env, job: usize, signal: Signal) {
        let token = self.token();
        if let Some((call, _, endpoint)) = self.call_of(job) {
            env.jobs[job].seen.is_given_up |= signal == Signal::Abort;
            endpoint.signal(env.now(), call, signal, token);
        }
    }

    pub(super) fn release(&mut self, env: &mut Env, job: usize) {
        if let Some((call, ends, endpoint)) = self.call_of(job) {
            let record = &mut env.jobs[job];
            (record.seen.is_given_up, record.output.has_reader_left) = (true, true);
            (ends.reader, ends.writer, ends.is_released) = (Wait::Done, Wait::Done, true);
            endpoint.release(env.now(), call);
            self.conclude(env, Call(call));
        }
    }

    fn start(&mut self, env: &mut Env, start: Start) {
        let (job, owner) = (start.argument.decode::<usize>().unwrap(), Run(start.run));
        let record = &mut env.jobs[job];
        let is_repeat = std::mem::replace(&mut record.seen.has_started, true);
        // A plain request is replayed to a new instance, like any other. The deduplication window ends with its session (6.1.9).
        let may_return = record.plan.is_plain || record.seen.has_late_copy;
        if may_return && is_repeat && record.seen.has_lost_link {
            return self.endpoint.handle_returned(
                env.now(),
                start.run,
                answer(Some(Error::Ordinary)),
            );
        }
        assert!(!is_repeat, "17.1.3 a job runs twice: {record:?}");
        record.input.has_reader_left = record.plan.handler == Handler::Output;
        self.endpoint.open_output(env.now(), start.run);
        self.ends
            .insert(owner, Ends::new(env, self.index, owner, job));
    }

    /// Returns `None` if the effect concerns no end.
    pub(super) fn observe_job(&mut self, env: &mut Env, effect: Effect) -> Option<()> {
        match effect {
            Effect::Start(start) => self.start(env, *start),
            Effect::Writable(owner) => {
                self.ends
                    .get_mut(&owner)?
                    .wake(env, Half::Writer, Wait::Effect)
            }
            Effect::Readable(owner) => {
                self.ends
                    .get_mut(&owner)?
                    .wake(env, Half::Reader, Wait::Effect)
            }
            Effect::Sent {
                call,
                worker,
                request,
            } => {
                let seen = &mut env.jobs[self.ends[&Call(call)].job].seen;
                (seen.sent_to, seen.request) = (Some(index_of(&worker)), Some(request));
                seen.crosses_unregister = env.leaving.contains(&(index_of(&worker), self.index));
            }
            Effect::Status { call, state, .. } => {
                let seen = &mut env.jobs[self.ends[&Call(call)].job].seen;
                seen.was_queued |= matches!(state, JobState::Waits { .. });
                seen.was_paused |= state == JobState::Paused && seen.has_started;
            }
            Effect::Signal {
                request,
                run,
                signal,
                ..
            } => {
                // The operator resumes it, because a caller's signal could overtake the pause.
                if signal == Signal::Pause {
                    let delay = env.rng.pick(&[0, 30, 500]);
                    env.wake(delay, self.index, Input::Resume(request));
                }
                self.ends.get_mut(&Run(run?))?.is_paused = signal == Signal::Pause;
            }
            Effect::Interrupt { run, reason } => {
                let job = &mut env.jobs[self.ends.get(&Run(run))?.job];
                if job.seen.interrupted.replace(reason).is_none() {
                    job.seen.is_interrupted_late =
                        job.seen.has_returned && job.output.written.is_whole && !job.plan.is_plain;
                }
            }
            Effect::Part {
                call,
                part,
                receipt,
            } => {
                self.ends
                    .get_mut(&Call(call))?
                    .push_part(env, part.payload, receipt);
            }
            Effect::Finished { call, outcome } => {
                let ends = self.ends.get_mut(&Call(call)).unwrap();
                let record = &mut env.jobs[ends.job];
                assert!(
                    record.seen.outcome.replace(outcome).is_none(),
                    "a call finishes twice"
                );
                record.seen.finished_at = Some(env.at);
                record.seen.has_ended_early = record.output.read_end == Some(Ok(()));
                if record.plan.is_plain {
                    ends.wake(env, Half::Reader, Wait::Effect);
                }
                self.conclude(env, Call(call));
            }
            _ => return None,
        }
        Some(())
    }

    pub(super) fn continue_end(&mut self, env: &mut Env, owner: StreamOwner, half: Half) {
        if let Some(ends) = self.ends.get_mut(&owner) {
            ends.run(env, &mut self.endpoint, half);
            self.conclude(env, owner);
        }
    }

    /// Returns from a handler or releases a call, if it is time to.
    fn conclude(&mut self, env: &mut Env, owner: StreamOwner) {
        let (now, ends) = (env.now(), self.ends.get_mut(&owner).unwrap());
        let record = &mut env.jobs[ends.job];
        let returns = match record.plan.returns {
            Returns::Last => ends.are_done(),
            Returns::AfterWriting => ends.writer == Wait::Done,
            Returns::AfterReading => ends.reader == Wait::Done,
        };
        match owner {
            Run(run) if returns && !record.seen.has_returned => {
                if ends.reader != Wait::Done {
                    (ends.reader, record.input.has_reader_left) = (Wait::Done, true);
                    self.endpoint.drop_reader(now, owner);
                }
                // It ignores the errors of its streams, so the endpoint alone must keep the job from succeeding.
                record.seen.has_returned = true;
                self.endpoint
                    .handle_returned(now, run, answer(record.plan.error));
            }
            Call(_) if record.seen.outcome.is_none() => return,
            Call(call) if ends.are_done() && !ends.is_released => self.endpoint.release(now, call),
            _ => {}
        }
        if ends.are_done() {
            self.ends.remove(&owner);
        }
    }
}
