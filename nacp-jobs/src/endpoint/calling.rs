//! The driver's operations on the jobs that it submits.

use std::time::{Duration, Instant};

use nacp_link::{Answer, Refused, RunningId, Token, Undelivered};
use nacp_proto::{AppId, MessageId, Payload, Signal};

use super::Endpoint;
use crate::calling::dispatcher::{Dispatcher, Parts};
use crate::calling::submission::{Placement, Submission};
use crate::effect::Outcome;
use crate::ids::{CallId, StreamOwner};

/// The caller. Each call must be [released](Self::release) or [cancelled](Self::cancel), before or after it finishes.
impl Endpoint {
    /// Submits a job to the worker that its request names. That may be this app if its hub owns the name.
    ///
    /// # Errors
    ///
    /// As [`Node::request`](nacp_link::Node::request). Nothing is left behind.
    pub fn submit(&mut self, now: Instant, submission: &Submission) -> Result<CallId, Refused> {
        self.submit_since(now, now, submission)
    }

    /// As [`submit`](Self::submit), for a job that has waited for room since an earlier time.
    ///
    /// # Errors
    ///
    /// As [`submit`](Self::submit).
    #[doc(hidden)]
    pub fn submit_since(
        &mut self,
        now: Instant,
        since: Instant,
        submission: &Submission,
    ) -> Result<CallId, Refused> {
        self.touch(now);
        if self.shutdown.is_some() {
            return Err(Undelivered::Terminated.into());
        }
        if submission.has_streams {
            return self.submit_streams(since, submission.clone());
        }
        self.submit_or_hold(since, submission)
    }

    /// Queues a job or an ability call for any worker that declares it. The request's `to` is ignored.
    pub fn dispatch(
        &mut self,
        now: Instant,
        mut submission: Submission,
        placement: Placement,
    ) -> CallId {
        self.track_members(now);
        if let Some(call) = self.refuse_streams(&submission) {
            return call;
        }
        let opening = submission
            .has_streams
            .then(|| self.open_call(&mut submission, None));
        let dispatcher = self
            .dispatcher
            .get_or_insert_with(|| Box::new(Dispatcher::new(self.config.clone())));
        let mut parts = Parts {
            io: &mut self.io,
            caller: self.caller.get_or_insert_default(),
            directory: &self.directory,
        };
        let call = dispatcher.submit(&mut parts, submission, placement);
        if let Some(opening) = opening {
            self.streams.add_call(&self.io, call, &opening, None);
        }
        if self.has_terminated {
            self.caller
                .get_or_insert_default()
                .handle_terminated(&mut self.io);
        } else if self.shutdown.is_some() {
            let refused = Outcome::Unanswered(Undelivered::Terminated);
            self.caller
                .get_or_insert_default()
                .finish(&mut self.io, call, refused);
        }
        call
    }

    /// Returns how long a dispatched watch should wait for an unreachable server, as its [`Submission::max_away`].
    pub const fn failover_delay(&self) -> Duration {
        self.config.failover_delay
    }

    /// Signals a job, whichever request or worker it has now or gets later. The token settles on delivery.
    ///
    /// An abort of a stored job settles when it is committed; without a key, only if it follows the acceptance. A dispatched one
    /// fails with [`Undelivered::AbortPending`] if a worker that may run the job stays unreachable for the failover delay;
    /// repeating it waits for that worker.
    ///
    /// Returns `false`, and does not settle the token, if the call has finished. While a finished call still delivers signals that
    /// were confirmed before its job moved, the signal is queued behind them instead.
    pub fn signal(&mut self, now: Instant, call: CallId, signal: Signal, token: Token) -> bool {
        self.touch(now);
        self.caller
            .get_or_insert_default()
            .signal(&mut self.io, call, signal, token)
    }

    /// Signals one request, as [`Node::signal`](nacp_link::Node::signal) does. It may be a request to this app's own hub.
    ///
    /// # Errors
    ///
    /// As [`Node::signal`](nacp_link::Node::signal).
    #[doc(hidden)]
    pub fn signal_request(
        &mut self,
        now: Instant,
        to: &AppId,
        request: &MessageId,
        signal: &Signal,
        token: Token,
    ) -> Result<MessageId, Refused> {
        self.io.now = self.io.now.max(now);
        let sent = self.io.signal(to, request, signal, token);
        self.is_dirty |= self.io.has_local_events();
        sent
    }

    /// Stops waiting for a signal, and withdraws it if it has not been transmitted. An abort stays in effect.
    #[doc(hidden)]
    pub fn cancel_signal(&mut self, now: Instant, call: CallId, token: Token) {
        self.touch(now);
        self.caller
            .get_or_insert_default()
            .cancel_signal(&mut self.io, call, token);
    }

    /// Lets the handler that sent a part continue.
    pub fn consume_part(&mut self, now: Instant, receipt: &RunningId) {
        self.io.now = self.io.now.max(now);
        self.io.respond(receipt, Answer::ok(Payload::empty()));
        self.is_dirty |= self.io.has_local_events();
    }

    /// Reports that the user has read a call's outcome, so that [`release`](Self::release) need not log it.
    #[doc(hidden)]
    pub fn handle_outcome_read(&mut self, call: CallId) {
        self.caller
            .get_or_insert_default()
            .handle_outcome_read(call);
    }

    /// Reports that the user no longer waits for a call that the driver still follows. That aborts a cancellable job.
    #[doc(hidden)]
    pub fn handle_dropped(&mut self, now: Instant, call: CallId) {
        self.touch(now);
        self.caller
            .get_or_insert_default()
            .handle_dropped(&mut self.io, call);
    }

    /// Stops reporting on a call, and lets its job run. If the job is refused or may be lost, that is logged as a warning.
    ///
    /// A join ends at once, also at the worker. Of the other calls for one job, only the first stays until the job has ended.
    /// A call with streams has both ends dropped, and is reported until it finishes. It is aborted if its input is unused.
    /// So is any job without a key whose handler is [cancellable](Self::set_cancellable).
    pub fn release(&mut self, now: Instant, call: CallId) {
        self.handle_dropped(now, call);
        if self.streams.has(StreamOwner::Call(call)) {
            self.has_stream_work = true;
            return self.streams.release(&mut self.io, call);
        }
        self.caller
            .get_or_insert_default()
            .release(&mut self.io, call);
    }

    /// Releases a call, and withdraws it if it has not been transmitted.
    pub fn cancel(&mut self, now: Instant, call: CallId) {
        self.touch(now);
        // An abort needs its request.
        if self.streams.has(StreamOwner::Call(call))
            || self
                .caller
                .get_or_insert_default()
                .handle_dropped(&mut self.io, call)
        {
            return self.release(now, call);
        }
        self.caller
            .get_or_insert_default()
            .cancel(&mut self.io, call);
    }
}
