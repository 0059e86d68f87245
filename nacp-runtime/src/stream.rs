//! The two ends of a job's streams, for encoded items.

pub(crate) mod byte_writer;
pub(crate) mod receiver;
pub(crate) mod sender;
mod watched;

use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use nacp_jobs::{Endpoint, Items, StreamFailure, StreamOwner, Written};
use nacp_proto::{Draft, Payload};

use crate::calling::job_handle::Call;
use crate::clock::now;
use crate::driver::backstop::StandInYield;
use crate::driver::{Driver, Flush};
use crate::executor::budget::poll_cooperate;
use crate::executor::run_state::Run;
use crate::handler::invocation::Invocation;
use crate::pending::streams::Half;

/// So many buffered items cost one unit of tokio's budget. A task then yields about once for each full segment of small items.
const ITEMS_PER_UNIT: u8 = 8;

/// The writing end of a stream. Dropping it resets the stream unless that is closed, or its own handler drops it.
#[derive(Debug)]
pub struct StreamWriter {
    end: End,
    /// Whether the next item can be written without a poll of the endpoint.
    has_room: bool,
    stand_in: StandInYield,
    must_close: bool,
    is_closed: bool,
}

/// The reading end of a stream. Dropping it stops the writer.
#[derive(Debug)]
pub struct StreamReader {
    end: End,
    items: Items,
    has_ended: bool,
}

#[derive(Debug, Clone)]
struct End {
    driver: Arc<Driver>,
    owner: StreamOwner,
    job: Job,
    items: u8,
    has_yielded: bool,
}

#[derive(Debug, Clone)]
enum Job {
    /// The call is released only with its last handle.
    Submitted {
        _call: Arc<Call>,
    },
    Running(Arc<Run>),
}

impl Job {
    fn run(&self) -> Option<&Run> {
        match self {
            Self::Submitted { .. } => None,
            Self::Running(run) => Some(run),
        }
    }
}

impl Call {
    /// Returns the ends of the job's input and output. Call it once, for a [submission with
    /// streams](nacp_jobs::Submission::open_streams); otherwise both ends are closed.
    #[doc(hidden)]
    pub fn streams(self: &Arc<Self>) -> (StreamWriter, StreamReader) {
        let job = Job::Submitted {
            _call: Arc::clone(self),
        };
        ends(self.driver(), StreamOwner::Call(self.id), job)
    }
}

impl Invocation {
    /// Returns the ends of the job's output and input, or `None` for an ability. Call it once, in a
    /// [streaming](crate::Registration::streaming) handler; otherwise both ends are closed.
    #[doc(hidden)]
    pub fn streams(&self) -> Option<(StreamWriter, StreamReader)> {
        let run = self.run.job()?.run;
        self.driver().feed(Flush::Later, |state, now| {
            state.endpoint.open_output(now, run)
        });
        Some(ends(
            self.driver(),
            StreamOwner::Run(run),
            Job::Running(Arc::clone(&self.run)),
        ))
    }
}

fn ends(driver: &Arc<Driver>, owner: StreamOwner, job: Job) -> (StreamWriter, StreamReader) {
    let end = End {
        driver: Arc::clone(driver),
        owner,
        job,
        items: 0,
        has_yielded: false,
    };
    let writer = StreamWriter {
        end: end.clone(),
        has_room: false,
        stand_in: StandInYield::default(),
        must_close: false,
        is_closed: false,
    };
    (
        writer,
        StreamReader {
            end,
            items: Items::default(),
            has_ended: false,
        },
    )
}

impl End {
    /// Returns whether its job is paused or interrupted, so that what the end has cached must not be used.
    #[inline]
    fn is_held(&self) -> bool {
        self.job.run().is_some_and(|run| run.is_held())
    }

    /// The flush task sends the result, so that the streams which are ready together share a write.
    fn poll<T>(
        &mut self,
        cx: &mut Context<'_>,
        half: Half,
        poll: fn(&mut Endpoint, Instant, StreamOwner) -> Poll<T>,
    ) -> Poll<T> {
        ready!(poll_cooperate(cx, &mut self.has_yielded));
        // The replaced waker is dropped outside the lock.
        let (polled, _replaced) = self.driver.feed(Flush::Later, |state, now| {
            let polled = poll(&mut state.endpoint, now, self.owner);
            let wait = || {
                state
                    .pending
                    .streams
                    .insert((self.owner, half), cx.waker().clone())
            };
            let replaced = polled.is_pending().then(wait);
            (polled, replaced)
        });
        polled
    }

    #[inline]
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.items = (self.items + 1) % ITEMS_PER_UNIT;
        if self.items == 0 {
            poll_cooperate(cx, &mut self.has_yielded)
        } else {
            Poll::Ready(())
        }
    }

    fn finish(&self, half: Half, finish: fn(&mut Endpoint, Instant, StreamOwner)) {
        self.driver.drive(|state, now| {
            finish(&mut state.endpoint, now, self.owner);
            state.pending.streams.remove(&(self.owner, half))
        });
    }
}

impl StreamWriter {
    /// Polls for room for one item.
    #[inline]
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StreamFailure>> {
        ready!(self.stand_in.poll(cx, &self.end.driver, self.end.job.run()));
        if self.has_room && !self.end.is_held() {
            return self.end.poll_turn(cx).map(Ok);
        }
        ready!(self.end.poll(cx, Half::Writer, Endpoint::poll_writable))?;
        self.has_room = true;
        Poll::Ready(Ok(()))
    }

    /// Sends an item, after [`poll_ready`](Self::poll_ready) has succeeded. It needs no flush.
    ///
    /// # Errors
    ///
    /// Fails if the item is too large, or the stream has ended.
    pub fn write(&mut self, item: &Payload) -> Result<(), StreamFailure> {
        self.write_with(|endpoint, owner| endpoint.write_item(owner, item))
    }

    /// Sends a value, without the cost of a payload if it is small.
    pub(crate) fn write_draft(&mut self, item: Draft) -> Result<(), StreamFailure> {
        if item.as_cbor().len() >= Items::SHARED {
            return self.write(&item.into_payload());
        }
        self.write_with(|endpoint, owner| endpoint.write_draft(owner, &item))
    }

    /// Sends a byte string, without the cost of a payload.
    ///
    /// # Errors
    ///
    /// As [`write`](Self::write).
    pub fn write_bytes(&mut self, item: &Bytes) -> Result<(), StreamFailure> {
        self.write_with(|endpoint, owner| endpoint.write_bytes(owner, item))
    }

    /// Most items join a flush that is already due, and so need neither a feed nor the time.
    fn write_with(
        &mut self,
        write: impl FnOnce(&mut Endpoint, StreamOwner) -> Result<Written, StreamFailure>,
    ) -> Result<(), StreamFailure> {
        let driver = &self.end.driver;
        let mut state = driver.lock();
        self.has_room = false;
        self.stand_in.handle_write(driver);
        let written = write(&mut state.endpoint, self.end.owner)?;
        self.has_room = written.is_writable;
        if written.fills_segment {
            driver
                .scheduler
                .hand_off(|| driver.unlock(state, now(), Flush::Now));
        } else if !state.flusher.has_unsent() {
            driver.unlock(state, now(), Flush::Later);
        }
        Ok(())
    }

    /// Completes the stream, as [`Endpoint::poll_close`] does.
    pub fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StreamFailure>> {
        if !self.is_closed {
            ready!(self.end.poll(cx, Half::Writer, Endpoint::poll_close))?;
            self.is_closed = true;
        }
        Poll::Ready(Ok(()))
    }

    /// Polls for the stream to end, and returns the error of a later write.
    pub fn poll_stopped(&mut self, cx: &mut Context<'_>) -> Poll<StreamFailure> {
        self.end.poll(cx, Half::Writer, Endpoint::poll_stopped)
    }

    /// Transmits the queued items now, as far as the link takes them. Otherwise a task does so.
    pub fn flush(&mut self) {
        self.end.driver.drive(|_, _| {});
    }

    /// Flushes, and reports a failure that is already known.
    fn try_flush(&self) -> Result<(), StreamFailure> {
        let End { driver, owner, .. } = &self.end;
        let checked = driver.drive(|state, _| state.endpoint.check_written(*owner));
        if self.is_closed { Ok(()) } else { checked }
    }

    /// Makes a drop before the close reset the stream even within its handler.
    pub const fn require_close(&mut self) {
        self.must_close = true;
    }
}

impl Drop for StreamWriter {
    fn drop(&mut self) {
        // The handler's result says nothing of another task's work.
        let is_in_handler = matches!(&self.end.job, Job::Running(run) if run.is_current());
        if is_in_handler && !self.must_close && !std::thread::panicking() {
            self.end.finish(Half::Writer, Endpoint::drop_writer);
        } else {
            self.end.finish(Half::Writer, Endpoint::reset_writer);
        }
    }
}

impl StreamReader {
    pub(crate) fn poll_started(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StreamFailure>> {
        self.end.poll(cx, Half::Reader, Endpoint::poll_started)
    }

    /// Polls for the next item. A failure is the last one.
    pub fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Payload, StreamFailure>>> {
        ready!(self.end.poll_turn(cx));
        if self.has_ended {
            return Poll::Ready(None);
        }
        let next = ready!(self.poll_item(cx));
        self.has_ended = !matches!(next, Some(Ok(_)));
        Poll::Ready(next)
    }

    /// Takes the next item if it is at hand and `take` accepts it. After `None`, use [`poll_next`](Self::poll_next).
    #[inline]
    pub fn poll_buffered<T>(
        &mut self,
        cx: &mut Context<'_>,
        take: impl FnOnce(&mut Items) -> Option<T>,
    ) -> Poll<Option<T>> {
        ready!(self.end.poll_turn(cx));
        Poll::Ready(if self.has_ended || self.end.is_held() {
            None
        } else {
            take(&mut self.items)
        })
    }

    fn poll_item(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Payload, StreamFailure>>> {
        if self.end.is_held() && !self.items.is_empty() {
            ready!(self.end.poll(cx, Half::Reader, Endpoint::poll_readable))?;
        }
        let mut item = self.items.next();
        if item.is_none() {
            self.items =
                ready!(self.end.poll(cx, Half::Reader, Endpoint::poll_items))?.unwrap_or_default();
            item = self.items.next();
        }
        if let Some(Err(StreamFailure::Violation(violation))) = item {
            let End { driver, owner, .. } = &self.end;
            driver.drive(|state, now| state.endpoint.reject_item(now, *owner, violation));
        }
        Poll::Ready(item)
    }
}

impl Drop for StreamReader {
    fn drop(&mut self) {
        self.end.finish(Half::Reader, Endpoint::drop_reader);
    }
}
