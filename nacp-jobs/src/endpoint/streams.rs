//! The driver's operations on streams, and the routes between the streams and the job machines.

use std::sync::LazyLock;
use std::task::Poll;
use std::time::Instant;

use bytes::Bytes;
use nacp_link::{Event, OPEN_STREAMS, Refused, Requested};
use nacp_proto::{AppId, Payload};

use super::Endpoint;
use crate::calling::submission::Submission;
use crate::effect::Effect;
use crate::failure::{self, Failure};
use crate::ids::{CallId, HandlerId, RunId, StreamOwner};
use crate::io::Purpose;
use crate::owner::access;
use crate::owner::argument::split;
use crate::stream::{Command, Item, Items, StreamFailure, Streaming, Streams, Written};
use crate::wire::Opening;

/// Streams. A call has them if [`Submission::open_streams`] was called, and a run if its handler is
/// [streaming](Self::set_streaming). After `Pending`, [`Effect::Writable`] or [`Effect::Readable`] says when to poll again.
/// Every operation on an unknown owner does nothing, or fails with [`StreamFailure::Closed`].
#[doc(hidden)]
impl Endpoint {
    /// Marks a handler as one with streams. Call it directly after adding the handler.
    pub fn set_streaming(&mut self, handler: HandlerId, streaming: Streaming) {
        self.worker.set_streaming(handler, streaming);
    }

    /// Promises that [`handle_started`](Self::handle_started) is called. Otherwise a handler counts as started once it has a slot.
    pub const fn report_starts(&mut self) {
        self.reports_starts = true;
    }

    /// Reports that a handler with streams has passed any middleware, and has run until it first waits.
    pub fn handle_started(&mut self, now: Instant, run: RunId) {
        self.streams(now).set_started(run, true);
    }

    /// Polls for the start of a call's handler, or its failure before that. [`Effect::Readable`] says when to poll again.
    pub fn poll_started(
        &mut self,
        now: Instant,
        owner: StreamOwner,
    ) -> Poll<Result<(), StreamFailure>> {
        self.streams(now).poll_started(owner)
    }

    /// Lets a handler write its output. A success then waits until that is closed, reset or dropped.
    pub fn open_output(&mut self, now: Instant, run: RunId) {
        self.streams(now).open_output(run);
    }

    /// Reports that a handler has learned of a drain. Its streams then fail once its caller has been offline for 15 s, instead of
    /// holding up the drain.
    pub fn handle_drain_noticed(&mut self, now: Instant, run: RunId) {
        self.streams(now);
        self.streams.handle_drain_noticed(&mut self.io, run);
    }

    /// Polls for room for one item. It is a pause point for a handler.
    pub fn poll_writable(
        &mut self,
        now: Instant,
        owner: StreamOwner,
    ) -> Poll<Result<(), StreamFailure>> {
        self.streams(now);
        self.streams.poll_writable(&self.io, owner)
    }

    /// Appends an item. Memory is bounded only if the stream has been writable since the last one.
    ///
    /// # Errors
    ///
    /// Fails if the item is too large, or the stream has ended.
    #[inline]
    pub fn write_item(
        &mut self,
        owner: StreamOwner,
        item: &Payload,
    ) -> Result<Written, StreamFailure> {
        self.has_stream_work = true;
        self.streams.write(&self.io, owner, Item::Encoded(item))
    }

    /// As [`write_item`](Self::write_item), for a small item that has no payload yet.
    #[doc(hidden)]
    #[inline]
    pub fn write_draft(
        &mut self,
        owner: StreamOwner,
        item: &nacp_proto::Draft,
    ) -> Result<Written, StreamFailure> {
        self.has_stream_work = true;
        self.streams.write(&self.io, owner, Item::Draft(item))
    }

    /// Appends a byte string without encoding it first.
    ///
    /// # Errors
    ///
    /// As [`write_item`](Self::write_item).
    #[inline]
    pub fn write_bytes(
        &mut self,
        owner: StreamOwner,
        item: &Bytes,
    ) -> Result<Written, StreamFailure> {
        self.has_stream_work = true;
        self.streams.write(&self.io, owner, Item::Bytes(item))
    }

    /// Checks a written stream that has not been closed. Success does not mean that its items have arrived.
    ///
    /// # Errors
    ///
    /// Fails if the job has failed while the stream was read, or the reader has left before all items were sent.
    pub fn check_written(&self, owner: StreamOwner) -> Result<(), StreamFailure> {
        self.streams.check_written(owner)
    }

    /// Polls whether a handler's success stands, which is known once its output is closed or has failed (specification, 17.5).
    /// [`Effect::Writable`] says when to poll again. A run without streams succeeds at once.
    ///
    /// It lets a driver observe the outcome before it calls [`handle_returned`](Self::handle_returned), which applies the same rules.
    /// It does not wait for the caller to read, so the job can still fail if that leaves.
    pub fn poll_success(&mut self, now: Instant, run: RunId) -> Poll<Result<(), Failure>> {
        self.streams(now).poll_success(run)
    }

    /// Completes the written stream. A caller's is pending until the worker has all of it. A handler's end is sent only once the
    /// handler has succeeded.
    pub fn poll_close(
        &mut self,
        now: Instant,
        owner: StreamOwner,
    ) -> Poll<Result<(), StreamFailure>> {
        self.streams(now).poll_close(owner)
    }

    /// Polls for the written stream to end, and returns the error of a later write.
    pub fn poll_stopped(&mut self, now: Instant, owner: StreamOwner) -> Poll<StreamFailure> {
        let sent = self.streams(now).poll_sent(owner);
        sent.map(|sent| sent.err().unwrap_or(StreamFailure::Closed))
    }

    /// Cuts the written stream short, because its source has failed. Its reader gets the earlier items and then an error.
    pub fn reset_writer(&mut self, now: Instant, owner: StreamOwner) {
        self.streams(now).reset_writer(owner);
    }

    /// Reports that nothing more is written. That resets an unclosed stream, except an output whose handler has yet to return.
    pub fn drop_writer(&mut self, now: Instant, owner: StreamOwner) {
        self.streams(now).drop_writer(owner);
    }

    /// Polls for the next items, or `None` after the last of a complete stream. It is a pause point for a handler.
    pub fn poll_items(
        &mut self,
        now: Instant,
        owner: StreamOwner,
    ) -> Poll<Result<Option<Items>, StreamFailure>> {
        self.streams(now);
        self.streams.poll_items(&self.io, owner)
    }

    /// Polls whether a handler may continue with the items that it has. It waits during a pause, and fails after an abort.
    pub fn poll_readable(
        &mut self,
        now: Instant,
        owner: StreamOwner,
    ) -> Poll<Result<(), StreamFailure>> {
        self.streams(now).poll_readable(owner)
    }

    /// Fails the job, because [`Items`] has found this violation.
    pub fn reject_item(&mut self, now: Instant, owner: StreamOwner, violation: &'static str) {
        self.streams(now).reject_item(owner, violation);
    }

    /// Reports that nothing more is read, and stops the other side's writer.
    pub fn drop_reader(&mut self, now: Instant, owner: StreamOwner) {
        self.streams(now);
        self.streams.drop_reader(&mut self.io, owner);
    }
}

impl Endpoint {
    /// Prepares for an input that leaves the job machines alone.
    pub(super) fn streams(&mut self, now: Instant) -> &mut Streams {
        self.io.now = self.io.now.max(now);
        self.has_stream_work = true;
        &mut self.streams
    }

    pub(super) fn end_aborted_reopenable(&mut self) {
        if let Some(streams) = LazyLock::get_mut(&mut self.streams) {
            streams.end_aborted_reopenable();
            self.has_stream_work = true;
        }
    }

    /// Adds the opening to a submission with streams.
    pub(super) fn open_call(
        &mut self,
        submission: &mut Submission,
        worker: Option<&AppId>,
    ) -> Opening {
        let request = &mut submission.request;
        let mut opening = self.streams.opening(&mut self.io, &request.target, worker);
        opening.awaits_start = submission.awaits_start;
        request.payload = Payload::array(&[crate::wire::encode(&opening), request.payload.clone()]);
        opening
    }

    pub(super) fn submit_streams(
        &mut self,
        since: Instant,
        mut submission: Submission,
    ) -> Result<CallId, Refused> {
        if let Some(call) = self.refuse_streams(&submission) {
            return Ok(call);
        }
        let worker = submission.request.to.clone();
        let opening = self.open_call(&mut submission, Some(&worker));
        let call = self.submit_or_hold(since, &submission)?;
        self.streams
            .add_call(&self.io, call, &opening, Some(&worker));
        Ok(call)
    }

    /// Returns a call that has failed unsent, if its streams would take this app to where it evicts a link.
    pub(super) fn refuse_streams(&mut self, submission: &Submission) -> Option<CallId> {
        if !submission.has_streams || self.streams.has_room_for_call(&self.io) {
            return None;
        }
        let opening = self
            .streams
            .opening(&mut self.io, &submission.request.target, None);
        let call = self.caller.get_or_insert_default().refuse(
            &mut self.io,
            submission.clone(),
            failure::no_stream_memory(),
        );
        self.streams.add_call(&self.io, call, &opening, None);
        Some(call)
    }

    /// Returns `false` if the request opens no streams.
    pub(super) fn serve_streams(&mut self, request: &Requested) -> bool {
        if request.target.as_deref() != Some(OPEN_STREAMS) {
            return false;
        }
        let admitted = split::<Opening>(&request.payload).and_then(|(opening, argument, _)| {
            if !opening.is_valid() {
                Err(failure::bad_argument(
                    &"the id and the credit must be below 2^53",
                ))
            } else if !access::may_run(&self.io, &request.from, &opening.name) {
                Err(failure::forbidden())
            } else if self.hub.as_ref().is_some_and(|hub| hub.owns(&opening.name)) {
                Err(failure::unrepeatable())
            } else {
                self.worker
                    .admit_streams(&mut self.io, request, opening, argument)
            }
        });
        if let Err(refusal) = admitted {
            self.io
                .respond(&request.running, failure::understood(refusal));
        }
        true
    }

    /// Shows an event of the node to the streams. Returns `true` if it concerns nothing else.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the others change no stream"
    )]
    pub(super) fn streams_take(&mut self, now: Instant, event: &Event) -> bool {
        self.io.now = self.io.now.max(now);
        match event {
            Event::Segment { from, payload, .. } => {
                self.streams.handle_segment(&mut self.io, from, payload);
                // The job's response may be the next event.
                self.obey_streams();
            }
            Event::Settled { token, settlement } => {
                let Some(Purpose::Segment(app)) = self.io.purpose(*token) else {
                    return false;
                };
                let app = app.clone();
                self.streams
                    .handle_settled(&mut self.io, &app, *token, settlement);
                self.io.take(*token);
            }
            Event::Room(_) | Event::Link(_) | Event::Cancelled { .. }
                if LazyLock::get(&self.streams).is_none() =>
            {
                return false;
            }
            Event::Cancelled { running, .. } => {
                if let Some(run) = self.worker.unkeyed_run(running) {
                    self.streams.handle_request_cancelled(run);
                }
            }
            Event::Room(app) => self.streams.handle_room_event(&mut self.io, app),
            Event::Link(change) => self.streams.handle_link(&mut self.io, change),
            _ => return false,
        }
        self.has_stream_work = true;
        matches!(event, Event::Segment { .. } | Event::Settled { .. })
    }

    /// Shows an effect of the job machines to the streams. Returns `true` if it concerns nothing else.
    pub(super) fn streams_take_effect(&mut self, effect: &Effect) -> bool {
        if let Effect::Node(Event::Settled { token, settlement }) = effect
            && let Some(&Purpose::StreamPart(run)) = self.io.purpose(*token)
        {
            self.io.take(*token);
            self.streams(self.io.now)
                .handle_part_settled(run, settlement.undelivered());
            return true;
        }
        if let Effect::Start(start) = effect
            && let Some(streaming) = self.worker.streaming(start.handler)
        {
            let opening = start.opening.as_deref();
            let is_cancellable = self.worker.is_cancellable(start.handler);
            self.streams
                .add_run(&mut self.io, start, streaming, is_cancellable, opening);
            if self.reports_starts && opening.is_some_and(|it| it.awaits_start) {
                self.streams.set_started(start.run, false);
            }
            self.has_stream_work = true;
        }
        if let Some(streams) = LazyLock::get_mut(&mut self.streams) {
            self.has_stream_work |= streams.observe(&mut self.io, effect).is_some();
        }
        false
    }

    pub(super) fn advance_streams(&mut self, now: Instant) {
        self.io.now = self.io.now.max(now);
        self.has_stream_work = false;
        if self.streams.advance(&mut self.io) {
            self.io.emit(Effect::Transmit);
        }
        self.obey_streams();
    }

    fn obey_streams(&mut self) {
        while let Some(command) = self.streams.poll_command() {
            let io = &mut self.io;
            self.is_dirty = true;
            match command {
                Command::Abort(StreamOwner::Call(call)) => {
                    self.with_caller(|it, io| it.abort_unawaited(io, call))
                }
                Command::Abort(StreamOwner::Run(run)) => self.worker.abort_run(io, run),
                Command::Pin(call) => self.with_caller(|it, _| it.handle_streams_begun(call)),
                Command::Succeed(call) => self.with_caller(|it, _| it.handle_output_complete(call)),
                Command::Fail(call, answer) => self.with_caller(|it, io| it.fail(io, call, answer)),
                Command::Release(call) => self.with_caller(|it, _| it.handle_outcome_read(call)),
                Command::Expire(run) => self.worker.expire_run(io, run),
                Command::PausePoint(run) => self.worker.pause_point(io, run),
                Command::SendPart(run, part) => {
                    let token = io.token(Purpose::StreamPart(run));
                    self.worker.send_item(io, run, part, true, token);
                }
                Command::Respond(run, answer) => self.worker.handle_returned(io, run, answer),
            }
        }
    }
}
