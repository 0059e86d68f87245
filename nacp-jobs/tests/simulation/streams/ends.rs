//! The writer and the reader of one side of a job. After `Pending`, each polls again only when an effect says so.

use std::collections::VecDeque;
use std::sync::LazyLock;
use std::task::{Poll, ready};

use bytes::Bytes;
use nacp_jobs::{Endpoint, StreamFailure, StreamOwner};
use nacp_link::RunningId;
use nacp_proto::Payload;

use super::host::Input;
use super::oracle;
use super::record::{Record, Stream};
use super::scenario::{Ending, Handler};
use super::world::Env;
use crate::rng::Rng;

pub(super) static CONTENT: LazyLock<Bytes> = LazyLock::new(|| {
    let mut rng = Rng::new(0);
    (0..4096).flat_map(|_| rng.bytes()).collect()
});

#[derive(Debug)]
pub(super) struct Ends {
    pub(super) job: usize,
    pub(super) writer: Wait,
    pub(super) reader: Wait,
    pub(super) is_paused: bool,
    pub(super) is_released: bool,
    host: usize,
    owner: StreamOwner,
    next_item: usize,
    is_writable: bool,
    /// A part has a receipt.
    unread: VecDeque<(Payload, Option<RunningId>)>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Half {
    Writer,
    Reader,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    Time(u64),
    Effect,
    Stall,
    Done,
}

type Step = Poll<Result<Wait, StreamFailure>>;

impl Ends {
    pub(super) fn new(env: &mut Env, host: usize, owner: StreamOwner, job: usize) -> Self {
        let (plan, is_run) = (&env.jobs[job].plan, matches!(owner, StreamOwner::Run(_)));
        let unless = |is_absent| if is_absent { Wait::Done } else { Wait::Effect };
        let mut ends = Self {
            job,
            writer: unless(!is_run && plan.is_plain),
            reader: unless(is_run && plan.handler == Handler::Output),
            is_paused: false,
            is_released: false,
            host,
            owner,
            next_item: 0,
            is_writable: false,
            unread: VecDeque::new(),
        };
        ends.wake(env, Half::Writer, Wait::Effect);
        ends.wake(env, Half::Reader, Wait::Effect);
        ends
    }

    pub(super) fn are_done(&self) -> bool {
        (self.writer, self.reader) == (Wait::Done, Wait::Done)
    }

    pub(super) fn push_part(&mut self, env: &mut Env, part: Payload, receipt: RunningId) {
        env.jobs[self.job].output.taken += 1;
        self.unread.push_back((part, Some(receipt)));
        self.wake(env, Half::Reader, Wait::Effect);
    }

    /// Schedules an end if this is what it waits for.
    pub(super) fn wake(&mut self, env: &mut Env, half: Half, cause: Wait) {
        if *self.wait(half) == cause {
            let delay = env.rng.pick(&[0, 0, 0, 2]);
            self.suspend(env, half, Wait::Time(delay));
        }
    }

    fn suspend(&mut self, env: &mut Env, half: Half, wait: Wait) {
        *self.wait(half) = wait;
        if let Wait::Time(delay) = wait {
            env.wake(delay, self.host, Input::Continue(self.owner, half));
        }
    }

    const fn wait(&mut self, half: Half) -> &mut Wait {
        match half {
            Half::Writer => &mut self.writer,
            Half::Reader => &mut self.reader,
        }
    }

    const fn stream<'a>(&self, jobs: &'a mut [Record], half: Half) -> &'a mut Stream {
        match (self.owner, half) {
            (StreamOwner::Call(_), Half::Writer) | (StreamOwner::Run(_), Half::Reader) => {
                &mut jobs[self.job].input
            }
            _ => &mut jobs[self.job].output,
        }
    }

    /// Runs an end until it has to wait.
    pub(super) fn run(&mut self, env: &mut Env, endpoint: &mut Endpoint, half: Half) {
        if *self.wait(half) == Wait::Done {
            return;
        }
        let wait = loop {
            let step = match half {
                Half::Writer => self.write(env, endpoint),
                Half::Reader => self.read(env, endpoint),
            };
            env.trace(
                self.host,
                format_args!("job {} {:?} {half:?} {step:?}", self.job, self.owner),
            );
            let stream = self.stream(&mut env.jobs, half);
            match (step, half) {
                (Poll::Pending, _) => break Wait::Effect,
                (Poll::Ready(Ok(Wait::Time(0))), _) => continue,
                (Poll::Ready(Ok(wait)), _) => break wait,
                (Poll::Ready(Err(failure)), Half::Writer) => stream.written.failure = Some(failure),
                (Poll::Ready(Err(failure)), Half::Reader) => stream.read_end = Some(Err(failure)),
            }
            break Wait::Done;
        };
        match (wait, half) {
            (Wait::Done, Half::Writer) => endpoint.drop_writer(env.now(), self.owner),
            (Wait::Done, Half::Reader) => endpoint.drop_reader(env.now(), self.owner),
            _ => {}
        }
        self.suspend(env, half, wait);
    }

    fn write(&mut self, env: &mut Env, endpoint: &mut Endpoint) -> Step {
        let (now, is_held) = (env.now(), self.is_held(env));
        let stream = self.stream(&mut env.jobs, Half::Writer);
        let Some(size) = stream.script.sizes.get(self.next_item) else {
            return self.finish(env, endpoint);
        };
        if !std::mem::take(&mut self.is_writable) {
            ready!(endpoint.poll_writable(now, self.owner))?;
            assert!(!is_held, "17.5.6 a paused handler writes");
        }
        let start = stream.salt + self.next_item;
        let item = Payload::byte_string(CONTENT.slice(start..start + size));
        self.next_item += 1;
        match endpoint.write_item(self.owner, &item) {
            Err(StreamFailure::TooLarge { .. }) if item.len() > env.setup.max_item => {}
            written => {
                self.is_writable = written?.is_writable;
                oracle::check_write(&env.setup, stream, &item);
                stream.written.items.push(item);
            }
        }
        Poll::Ready(Ok(Wait::Time(stream.script.write_time)))
    }

    fn finish(&self, env: &mut Env, endpoint: &mut Endpoint) -> Step {
        let is_in_handler =
            matches!(self.owner, StreamOwner::Run(_)) && !env.jobs[self.job].seen.has_returned;
        let (now, stream) = (env.now(), self.stream(&mut env.jobs, Half::Writer));
        match stream.script.ending {
            Ending::Close => {
                stream.written.is_whole = true;
                ready!(endpoint.poll_close(now, self.owner))?;
            }
            Ending::Drop => stream.written.is_whole = is_in_handler,
            Ending::Reset => endpoint.reset_writer(now, self.owner),
        }
        Poll::Ready(Ok(Wait::Done))
    }

    fn is_held(&self, env: &Env) -> bool {
        self.is_paused && env.jobs[self.job].seen.interrupted.is_none()
    }

    fn read(&mut self, env: &mut Env, endpoint: &mut Endpoint) -> Step {
        let (now, stream) = (env.now(), self.stream(&mut env.jobs, Half::Reader));
        if stream.script.stalls_at == Some(stream.read) && !env.are_stalls_over {
            return Poll::Ready(Ok(Wait::Stall));
        }
        if stream.script.leaves_at == Some(stream.read) {
            stream.has_reader_left = true;
            return Poll::Ready(Ok(Wait::Done));
        }
        if self.unread.is_empty() {
            ready!(self.take(env, endpoint))?;
        } else if self.is_paused {
            ready!(endpoint.poll_readable(now, self.owner))?;
        }
        assert!(!self.is_held(env), "17.5.6 a paused handler reads");
        let stream = self.stream(&mut env.jobs, Half::Reader);
        let Some((item, receipt)) = self.unread.pop_front() else {
            stream.read_end = Some(Ok(()));
            return Poll::Ready(Ok(Wait::Done));
        };
        oracle::check_read(stream, &item);
        stream.read += 1;
        if let Some(receipt) = receipt {
            endpoint.consume_part(now, &receipt);
        }
        Poll::Ready(Ok(Wait::Time(stream.script.read_time)))
    }

    /// Takes the next items, which are none at the end of a complete stream.
    fn take(&mut self, env: &mut Env, endpoint: &mut Endpoint) -> Poll<Result<(), StreamFailure>> {
        let record = &env.jobs[self.job];
        if record.plan.is_plain {
            return match &record.seen.outcome {
                None => Poll::Pending,
                Some(_) if record.has_succeeded() => Poll::Ready(Ok(())),
                Some(outcome) => Poll::Ready(Err(StreamFailure::Job(outcome.clone().into()))),
            };
        }
        let items = ready!(endpoint.poll_items(env.now(), self.owner))?;
        for item in items.unwrap_or_default() {
            self.unread.push_back((item?, None));
        }
        self.stream(&mut env.jobs, Half::Reader).taken += self.unread.len();
        Poll::Ready(Ok(()))
    }
}
