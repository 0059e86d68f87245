//! What becomes of the jobs when the worker shuts down.

use nacp_link::{Token, Undelivered};

use crate::effect::mailbox::Interrupted;
use crate::failure;
use crate::io::Io;
use crate::stream::Streaming;
use crate::worker::Worker;
use crate::worker::job::Job;
use crate::worker::shutdown::shutting_down;
use crate::worker::state::{Input, State};

impl Worker {
    /// Starts no more jobs, and ends the resumable downloads. One that returned at the news of the shutdown would look complete.
    pub(crate) fn begin_termination(&mut self, io: &mut Io) {
        self.shutdown.close();
        self.end_reopenable(io, |it| it == Streaming::Resumable);
    }

    /// As [`stop_accepting`](Self::stop_accepting), and interrupts the jobs that can resume later.
    pub(crate) fn drain(&mut self, io: &mut Io) {
        self.shutdown.close();
        let can_resume = |job: &Job| self.store.holds(job) || job.attempt().is_some();
        for id in self.jobs.select(&can_resume) {
            self.apply(io, id, Input::Suspend);
        }
        self.stop_accepting(io);
    }

    /// Starts no more jobs, refuses those that have neither started nor been stored, and ends those that their callers reopen.
    pub(crate) fn stop_accepting(&mut self, io: &mut Io) {
        self.shutdown.close();
        self.end_reopenable(io, Streaming::is_reopenable);
        let is_refused =
            |job: &Job| !self.store.holds(job) && matches!(job.state, State::Queued | State::Held);
        for id in self.jobs.select(&is_refused) {
            self.discard(io, id, shutting_down());
        }
    }

    fn end_reopenable(&mut self, io: &mut Io, is_meant: fn(Streaming) -> bool) {
        let reason = Interrupted::Cancelled(Undelivered::Terminated);
        let streaming = |job: &Job| self.slots.streaming(job.handler?);
        for id in self
            .jobs
            .select(&|job| streaming(job).is_some_and(is_meant))
        {
            // An aborted job must not be reopened.
            let answer = match self.jobs.get(id).is_some_and(Job::is_aborted) {
                true => failure::aborted(),
                false => failure::stream_drained(),
            };
            self.cut_short(io, id, reason, answer);
        }
    }

    /// Lets the callers of queued jobs that are not stored take them elsewhere. The worker must be closed.
    pub(crate) fn give_back_queued(&mut self, io: &mut Io) {
        // A signal could still start these.
        let is_paused = |job: &Job| job.key.is_none() && job.state == State::Held;
        for id in self.jobs.select(&is_paused) {
            self.discard(io, id, shutting_down());
        }
        self.advance(io);
        let is_queued = |job: &Job| !self.store.holds(job) && job.state == State::Queued;
        for id in self.jobs.select(&is_queued) {
            for (_, reader) in self.readers.of(id) {
                io.node.draining().set_unstarted(&reader.running);
            }
        }
    }

    pub(crate) fn handle_terminated(&mut self, io: &mut Io) {
        self.drain(io);
        self.shutdown.handle_terminated();
        for id in self.hubs.take_all() {
            self.give_up_attempt(io, id);
        }
        self.runs
            .handle_terminated(io, &mut self.jobs, &mut self.readers);
        for id in self.jobs.select(&|_| true) {
            self.complete_controls(io, id);
        }
        // No timer fires any more, so a failing store gets its last chance now.
        self.handle_store_retry();
    }

    pub(crate) fn wait_idle(&mut self, token: Token) {
        self.shutdown.wait_idle(token);
    }

    pub(crate) fn notify_idle(&mut self, io: &mut Io) {
        if self.shutdown.has_idle_waiters() && self.is_idle() {
            self.shutdown.handle_idle(io);
        }
    }

    fn is_idle(&self) -> bool {
        self.hubs.is_idle()
            && self.store.is_idle()
            && (self.runs.is_empty()
                || (self.shutdown.has_terminated() && !self.runs.any_outlives_node()))
    }
}
