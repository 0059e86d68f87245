//! What a running attempt sends: status, progress, parts and reports (specification, 16.1.5).

use nacp_jobs::ids::{JobId, ReaderId};
use nacp_jobs::io::Io;
use nacp_jobs::owner::digest::Digest;
use nacp_jobs::owner::log::Log;
use nacp_jobs::owner::readers::{Item, Receipt};
use nacp_jobs::wire::status::is_listable;
use nacp_jobs::wire::{self, Status, detached};
use nacp_link::{Answer, RunningId, Token};
use nacp_proto::Payload;

use super::Placement;
use crate::attempts::{Channel, Draft, PendingPart};
use crate::callers::Callers;
use crate::ledger::Ledger;
use crate::storage::format;

/// A worker sends one part at a time. This only bounds one that does not.
const MAX_PARTS: usize = 1024;

impl Placement {
    /// Returns whether the status shows that large inputs have arrived, or `None` if the job has no attempt.
    pub(crate) fn handle_status(&mut self, id: JobId, status: &Status) -> Option<bool> {
        let attempt = self.attempts.get_mut(id)?;
        attempt.next_part = status.next_part.unwrap_or(attempt.next_part);
        (attempt.is_witnessed, attempt.company) = (true, None);
        let has_arrived = attempt.claim.in_transit > 0;
        if status.is_paused {
            self.scheduler
                .end_isolation(&attempt.worker, &mut attempt.claim);
        }
        self.scheduler.deliver(&attempt.worker, &mut attempt.claim);
        if let Channel::Attached { is_accepted, .. } = &mut attempt.channel
            && !std::mem::replace(is_accepted, true)
            && self.mailboxes.contains_key(&id)
        {
            self.attempts.schedule(id);
        }
        Some(has_arrived)
    }

    /// Gives a caller that has joined the latest progress update and the part that waits.
    pub(crate) fn catch_up(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        callers: &mut Callers,
        id: JobId,
        reader: ReaderId,
        request: &RunningId,
    ) {
        let attempt = self.attempts.get(id);
        let progress = attempt.and_then(|attempt| attempt.progress.as_ref());
        if let Some(update) = progress.or_else(|| ledger.job(id)?.record.progress()) {
            io.progress(request, update);
        }
        if let Some(part) = attempt.and_then(|attempt| attempt.parts.front()) {
            callers.readers.offer(io, reader, &part.item);
        }
    }

    /// Passes a progress update on to the callers. Returns it if it belongs in the job's record.
    pub(crate) fn relay_progress(
        &mut self,
        io: &mut Io,
        callers: &Callers,
        id: JobId,
        update: &Payload,
    ) -> Option<Payload> {
        let attempt = self.attempts.get_mut(id)?;
        // What callers are slow to read must not stay charged to the worker.
        let update = detached(update);
        callers.readers.progress(io, id, &update);
        attempt.progress = Some(update.clone());
        let is_listable = is_listable(&update);
        attempt.is_progress_unsaved |= is_listable;
        is_listable.then_some(update)
    }

    /// Returns the jobs whose progress has changed since it was last saved.
    pub(crate) fn take_unsaved_progress(&mut self) -> impl Iterator<Item = JobId> {
        let attempts = self.attempts.iter_mut();
        attempts.filter_map(|(id, it)| std::mem::take(&mut it.is_progress_unsaved).then_some(id))
    }

    pub(crate) fn handle_part(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        callers: &mut Callers,
        id: JobId,
        payload: &Payload,
        receipt: &RunningId,
    ) {
        let Some(attempt) = self
            .attempts
            .get_mut(id)
            .filter(|attempt| attempt.parts.len() < MAX_PARTS)
        else {
            return io.respond(receipt, Answer::rejected("too many parts are waiting"));
        };
        let number = attempt.next_part;
        attempt.next_part = number.saturating_add(1);
        if number < attempt.received_parts {
            // The worker repeats its current part for a request that has re-attached.
            let waiting = attempt
                .parts
                .iter_mut()
                .find(|part| part.item.number == Some(number));
            return match waiting {
                Some(part) => io.respond(
                    &std::mem::replace(&mut part.receipt, receipt.clone()),
                    Answer::not_ok(wire::SUPERSEDED, Payload::empty()),
                ),
                None => io.respond(receipt, ok()),
            };
        }
        attempt.received_parts = attempt.next_part;
        let item = Item {
            token: Token(io.next_id()),
            payload: detached(payload),
            number: Some(number),
        };
        if attempt.parts.is_empty() {
            callers.readers.offer_all(io, id, &item);
        }
        attempt.parts.push_back(PendingPart {
            item,
            receipt: receipt.clone(),
            is_consumed: false,
        });
        self.relay_parts(io, ledger, callers, id);
    }

    pub(crate) fn handle_receipt(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        callers: &mut Callers,
        (id, token, result): Receipt,
    ) {
        if let Some(part) = self
            .attempts
            .get_mut(id)
            .and_then(|attempt| attempt.parts.front_mut())
            && part.item.token == token
        {
            part.is_consumed |= result.is_ok();
            self.relay_parts(io, ledger, callers, id);
        }
    }

    /// Lets the worker continue once a part has been consumed or has no caller, and offers the next.
    pub(crate) fn relay_parts(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        callers: &mut Callers,
        id: JobId,
    ) {
        let (Some(attempt), Some(job)) = (self.attempts.get_mut(id), ledger.job(id)) else {
            return;
        };
        while let Some(part) = attempt.parts.front()
            && (job.record.is_aborted
                || ((part.is_consumed || !callers.readers.has_caller(id))
                    && !callers.readers.is_awaited(io, id, part.item.token)))
        {
            io.respond(&part.receipt, ok());
            attempt.parts.pop_front();
            if let Some(next) = attempt.parts.front() {
                callers.readers.offer_all(io, id, &next.item);
            }
        }
    }

    /// A caller has gone offline or stayed away, and no part waits for it any more.
    pub(crate) fn relay_all_parts(&mut self, io: &mut Io, ledger: &Ledger, callers: &mut Callers) {
        let streaming = self
            .attempts
            .iter()
            .filter(|(_, attempt)| !attempt.parts.is_empty());
        for id in streaming.map(|(id, _)| id).collect::<Vec<_>>() {
            self.relay_parts(io, ledger, callers, id);
        }
    }

    /// Gives an attempt its job's stored log, unless it has that.
    pub(crate) fn handle_log(&mut self, id: JobId, number: u32, values: Vec<Option<Payload>>) {
        if let Some(attempt) = self.attempts.numbered(id, number) {
            attempt.log.get_or_insert_with(|| format::log(values));
        }
    }

    pub(crate) fn set_draft(&mut self, id: JobId, draft: Draft) {
        if let Some(attempt) = self.attempts.get_mut(id) {
            attempt.draft = draft;
        }
    }

    /// Notes a report that is being saved, and returns the log to append its text to.
    pub(crate) fn note_report(&mut self, id: JobId, redrawn: Option<String>) -> Option<&mut Log> {
        let (attempt, text) = (self.attempts.get_mut(id)?, String::new());
        attempt.draft = Draft { text, redrawn };
        attempt.is_progress_unsaved = false;
        attempt.log.as_mut()
    }

    /// Returns whether a checkpoint is progress, which clears its job of suspicion.
    pub(crate) fn note_checkpoint(&mut self, id: JobId, checkpoint: &Payload) -> bool {
        let Some(attempt) = self.attempts.get_mut(id) else {
            return false;
        };
        let is_new = attempt
            .resumed_from
            .is_none_or(|old| old != Digest::of(checkpoint));
        if is_new {
            (attempt.is_suspect, attempt.resumed_from) = (false, None);
            self.scheduler.acquit(&attempt.worker, &mut attempt.claim);
        }
        is_new
    }
}

fn ok() -> Answer {
    Answer::ok(Payload::empty())
}
