//! Fires the timers, and lets each machine do what its inputs have made possible.

use std::time::{Duration, Instant};

use super::Endpoint;
use crate::calling::caller::Caller;
use crate::directory;
use crate::effect::Effect;
use crate::io::Timer;
use crate::relay::Relay;
use crate::worker::Worker;

/// A timer that is so late means that the process was suspended.
const SUSPENDED: Duration = Duration::from_millis(500);

impl Endpoint {
    /// Returns when [`handle_timeout`](Self::handle_timeout) must be called next.
    #[must_use = "without the timeout nothing expires"]
    #[inline]
    pub fn poll_timeout(&self) -> Option<Instant> {
        match (self.io.node.poll_timeout(), self.io.next_deadline()) {
            (Some(node), Some(own)) => Some(node.min(own)),
            (node, own) => node.or(own),
        }
    }

    /// Fires the timers that are due. Calling it early is harmless.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.io.node.handle_timeout(now);
        // They fire after the node's events, which may have ended what they wait for.
        self.is_dirty |= self.io.next_deadline().is_some_and(|at| at <= now);
    }

    pub(super) fn advance(&mut self, now: Instant) {
        self.touch(now);
        self.route_local(now);
        if self
            .io
            .next_deadline()
            .is_some_and(|at| now.saturating_duration_since(at) >= SUSPENDED)
        {
            self.directory.note_reconnect(now);
        }
        while let Some(timer) = self.io.pop_due() {
            self.fire(timer);
        }
        self.with_worker(Worker::advance);
        let members = self.directory.take_changes(&mut self.io);
        if let Some(hub) = &mut self.hub {
            hub.advance(&mut self.io, &self.directory, members.as_ref());
        }
        if !self.hub.as_ref().is_some_and(|hub| hub.is_finishing()) {
            self.with_worker(Worker::notify_idle);
        }
        self.with_dispatcher(|it, parts| it.advance(parts, members));
        if let Some(holder) = &mut self.holder {
            holder.advance(&mut self.io, self.caller.as_deref_mut());
        }
        self.advance_relay();
        self.with_caller(Caller::advance);
        self.advance_delivery();
        self.is_dirty = false;
        self.advance_shutdown();
        self.is_dirty |= self.caller.as_deref_mut().is_some_and(|it| it.has_notes())
            || self.io.has_local_events();
        self.io.emit(Effect::Transmit);
    }

    fn fire(&mut self, timer: Timer) {
        let io = &mut self.io;
        match timer {
            Timer::Retention => self.worker.expire(io),
            Timer::Uptime => self.worker.save_uptime(io),
            // A hub sets it too, and flushes in the advance that follows.
            Timer::StoreLinger => self.worker.flush(io),
            Timer::StoreRetry => self.worker.handle_store_retry(),
            Timer::Positions(handler) => self.worker.handle_positions_due(handler),
            // Both advance after any timer.
            Timer::Vacancies | Timer::Delivery => {}
            Timer::Readers(app) => self.handle_room(&app),
            Timer::Absence => {
                self.with_worker(Worker::end_absences);
                self.with_hub(|hub, io| hub.end_absences(io));
                self.with_relay(|relay, io| relay.end_absences(io));
            }
            Timer::Relay => self.with_relay(Relay::resume_queries),
            Timer::AttemptReport(job) => self.worker.handle_report_due(io, job),
            Timer::HubSilent(hub) => self.worker.handle_hub_silent(io, &hub),
            Timer::Hub(timer) => {
                if let Some(hub) = &mut self.hub {
                    hub.fire(io, &self.directory, &timer);
                }
            }
            Timer::Control(job) => self.worker.complete_controls(io, job),
            Timer::Call(call) => {
                if let Some(caller) = self.caller.as_deref_mut() {
                    let holds = self.holder.as_ref().map(|it| it.holds());
                    let outage = holds.and_then(|it| it.outage(&io.node));
                    caller.handle_call_due(io, call, outage);
                }
            }
            Timer::Probe(app) => self.with_caller(|it, io| it.handle_probe_due(io, &app)),
            Timer::Watch(app) => self.with_caller(|it, io| it.handle_watch_due(io, &app)),
            Timer::Members(gateway) => self.directory.handle(io, &gateway, directory::Input::Due),
            Timer::Feed => self.feed.iter_mut().for_each(|feed| feed.handle_due(io)),
            Timer::Declare(app) => self.announcer.handle_due(io, &app),
            Timer::StreamStop(owner) => self.streams(self.io.now).handle_stop_due(owner),
            Timer::StreamDrain(run) => {
                self.has_stream_work = true;
                self.streams.handle_drain_due(io, run);
            }
            Timer::StreamDeadline(run) => self.streams(self.io.now).handle_deadline(run),
            Timer::StreamMemory => {
                self.has_stream_work = true;
                self.streams.handle_memory_due(io);
            }
            Timer::StreamPause(app) => self.streams.handle_pause_due(io, &app),
            Timer::StreamMarker(app) => self.streams.handle_marker_due(io, &app),
            Timer::Held(token) => self.with_holder(|it, io| it.handle_expired(io, token)),
            Timer::Holder(app) => self.with_holder(|it, io| it.handle_due(io, &app)),
            Timer::Routes => self.startup.update(io),
            Timer::Shutdown => self.advance_shutdown(),
            Timer::Group(group) => self.with_dispatcher(|it, _| it.handle_group_due(group)),
            Timer::Task(call) => {
                self.with_dispatcher(|it, parts| it.handle_task_due(parts, call));
            }
            Timer::Supersede(app) => {
                self.with_dispatcher(|it, parts| it.stop_superseded(parts, &app));
            }
        }
    }
}
