//! What the application does with its two ends. [`Endpoint`](crate::Endpoint) documents each operation.

use std::task::{Poll, ready};
use std::time::Duration;

use super::api::{StreamFailure, Written};
use super::budget::{MIN_WINDOW, MemoryMax};
use super::entry::{Entry, Role, WriterWait};
use super::items::{Item, Items};
use super::pair::Verdict;
use super::segment::End;
use super::{Command, Streams};
use crate::ids::{RunId, StreamOwner};
use crate::io::{Io, Timer};

/// A failing handler drops its input just before it returns, and its error says more than a stop.
const STOP_DELAY: Duration = Duration::from_millis(100);

impl Streams {
    #[inline]
    fn entry(&mut self, owner: StreamOwner) -> Result<&mut Entry, StreamFailure> {
        self.entries.change(owner).ok_or(StreamFailure::Closed)
    }

    /// Returns an entry unless its job is paused or aborted. `wait` marks the end that must then be woken.
    fn running(
        &mut self,
        owner: StreamOwner,
        wait: fn(&mut Entry),
    ) -> Poll<Result<&mut Entry, StreamFailure>> {
        let entry = self.entries.change(owner).ok_or(StreamFailure::Closed)?;
        entry.check_aborted()?;
        if let (StreamOwner::Run(run), true) = (owner, entry.is_paused()) {
            wait(entry);
            self.commands.push_back(Command::PausePoint(run));
            return Poll::Pending;
        }
        Poll::Ready(Ok(entry))
    }

    // ---- writing

    pub(crate) fn open_output(&mut self, run: RunId) {
        if let Some(serving) = self
            .entries
            .change(StreamOwner::Run(run))
            .and_then(Entry::serving)
        {
            serving.has_writer |= serving.answer.is_none();
        }
    }

    pub(crate) fn poll_writable(&mut self, io: &Io, owner: StreamOwner) -> Poll<Verdict> {
        let entry = ready!(self.running(owner, |entry| entry.writer = Some(WriterWait::Room)))?;
        entry.check_writable()?;
        if !entry.has_room() {
            entry.writer = Some(WriterWait::Room);
            return Poll::Pending;
        }
        if entry.is_watch()
            && !self.values.is_empty()
            && let Some(entry) = self.entries.change(owner)
            && !self
                .values
                .admit(&entry.app, owner, MemoryMax(io.node.memory().max()))
        {
            // Its turn wakes it too.
            entry.writer = Some(WriterWait::End);
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }

    #[inline]
    pub(crate) fn write(
        &mut self,
        io: &Io,
        owner: StreamOwner,
        item: Item<'_>,
    ) -> Result<Written, StreamFailure> {
        let pairs = self.entries.all.len();
        let entry = self.entries.change(owner).ok_or(StreamFailure::Closed)?;
        entry.check_writable()?;
        match (&mut entry.role, owner) {
            (Role::Caller(calling), _) => calling.has_used_input = true,
            (Role::Worker(serving), StreamOwner::Run(run)) if serving.parts.is_some() => {
                serving.parts = serving.parts.map(|parts| parts + 1);
                self.commands
                    .push_back(Command::SendPart(run, item.to_payload()));
                return Ok(Written {
                    is_writable: false,
                    fills_segment: true,
                });
            }
            (Role::Worker(_), _) => {}
        }
        let before = entry.pair.sender().unsent();
        let mut written = entry.pair.write(item)?;
        if entry.is_watch() {
            self.values
                .insert(&entry.app, owner, entry.pair.sender().last_item());
            written.is_writable = false;
        }
        // A driver lets many senders write before the next review, each with the limit of its last one.
        if entry.pair.sender().unsent() / MIN_WINDOW > before / MIN_WINDOW
            && !MemoryMax(io.node.memory().max()).allows_late_charges(pairs)
        {
            entry.account(&io.node, &mut self.holdings);
            written.is_writable = entry.has_room();
        }
        written.is_writable &= !entry.is_paused();
        Ok(written)
    }

    pub(crate) fn check_written(&self, owner: StreamOwner) -> Verdict {
        let entry = self.entries.all.get(&owner).ok_or(StreamFailure::Closed)?;
        entry.check_aborted()?;
        match (entry.pair.sent(), &entry.role) {
            (Some(verdict), _) => verdict.clone(),
            (None, Role::Caller(_)) => Ok(()),
            (None, Role::Worker(_)) => entry.check_writable(),
        }
    }

    pub(crate) fn poll_close(&mut self, owner: StreamOwner) -> Poll<Verdict> {
        let entry = self.entry(owner)?;
        let writable = entry.check_writable();
        match &mut entry.role {
            Role::Worker(serving) => {
                serving.has_writer = false;
                entry.pair.hurry();
                return Poll::Ready(writable);
            }
            Role::Caller(_) if entry.pair.sender().end() == Some(End::Reset) => {
                return Poll::Ready(writable);
            }
            Role::Caller(calling) => calling.has_used_input |= writable.is_ok(),
        }
        entry.pair.finish(End::Complete);
        self.poll_sent(owner)
    }

    pub(crate) fn poll_sent(&mut self, owner: StreamOwner) -> Poll<Verdict> {
        let entry = self.entry(owner)?;
        let sent = entry.sent();
        entry.writer = sent.is_none().then_some(WriterWait::End);
        sent.map_or(Poll::Pending, Poll::Ready)
    }

    pub(crate) fn reset_writer(&mut self, owner: StreamOwner) {
        if let Some(entry) = self.entries.change(owner) {
            entry.reset();
        }
    }

    pub(crate) fn drop_writer(&mut self, owner: StreamOwner) {
        let Some(entry) = self.entries.change(owner) else {
            return;
        };
        entry.writer = None;
        match entry.serving() {
            // The handler's result will say whether the output is complete.
            Some(serving) if serving.answer.is_none() => serving.has_writer = false,
            Some(_) | None => entry.reset(),
        }
    }

    // ---- reading

    pub(crate) fn poll_started(&mut self, owner: StreamOwner) -> Poll<Verdict> {
        let entry = self.entry(owner)?;
        match (&mut entry.role, entry.pair.received()) {
            (Role::Worker(_), _) => Poll::Ready(Ok(())),
            _ if entry.pair.has_started() => Poll::Ready(Ok(())),
            (_, Some(verdict)) => Poll::Ready(verdict.clone()),
            (Role::Caller(calling), None) => {
                calling.awaits_start = true;
                Poll::Pending
            }
        }
    }

    pub(crate) fn poll_readable(&mut self, owner: StreamOwner) -> Poll<Verdict> {
        self.running(owner, |entry| entry.is_reader_waiting = true)
            .map_ok(|_| ())
    }

    pub(crate) fn poll_items(
        &mut self,
        io: &Io,
        owner: StreamOwner,
    ) -> Poll<Result<Option<Items>, StreamFailure>> {
        ready!(self.poll_readable(owner))?;
        let entry = self.entries.change(owner).ok_or(StreamFailure::Closed)?;
        let read = entry
            .pair
            .read(|| self.holdings.budget(&io.node, &entry.charges));
        if read.is_pending()
            && let Some(window) = entry
                .pair
                .widen(|| self.holdings.budget(&io.node, &entry.charges))
            && let Some(route) = self.routes.get_mut(&entry.app)
        {
            route.handle_widened(window);
        }
        if entry.pair.has_segment() {
            // The next reader's grant depends on this one.
            entry.account(&io.node, &mut self.holdings);
        }
        entry.is_reader_waiting = read.is_pending();
        if matches!(read, Poll::Ready(Err(_))) {
            entry.spoil("the input was cut short: the caller's sender failed, or was dropped without being closed");
        }
        if read.is_pending()
            && let Some(size) = entry.pair.request_item()
        {
            self.claims.insert(owner, &entry.app, size);
        }
        read
    }

    pub(crate) fn reject_item(&mut self, owner: StreamOwner, violation: &'static str) {
        if let Some(entry) = self.entries.change(owner) {
            entry.pair.reject_received(violation);
        }
        self.fail(owner, StreamFailure::Violation(violation), violation);
    }

    pub(crate) fn drop_reader(&mut self, io: &mut Io, owner: StreamOwner) {
        let Some(entry) = self.entries.change(owner) else {
            return;
        };
        entry.is_reader_waiting = false;
        match (entry.pair.discard_received(), owner) {
            (true, StreamOwner::Call(_)) => entry.pair.send_stop(),
            (true, StreamOwner::Run(_)) => io.wake_after(STOP_DELAY, Timer::StreamStop(owner)),
            (false, _) => {}
        }
    }

    pub(crate) fn handle_stop_due(&mut self, owner: StreamOwner) {
        if let Some(entry) = self.entries.change(owner) {
            entry.pair.send_stop();
        }
    }
}
