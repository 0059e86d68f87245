//! The requests that wait for jobs, and what each is still to be sent (specification, 15.2).
//!
//! A reader outlives its job until it has received the response. A result follows the remaining parts, and a failure discards them.

mod absences;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use hashbrown::HashMap;
use nacp_link::{
    Answer, OPEN_STREAMS, Refused, Requested, RunningId, Settlement, Tell, Token, Undelivered,
};
use nacp_proto::{AppId, Charge, MessageId, Outcome, Payload};

use crate::failure;
use crate::ids::{IdSet, JobId, ReaderId};
use crate::io::{EVICTION_DELAY, Io, Purpose, Timer, consumed};
use crate::wire::relay::AWAY;
use crate::wire::{self, Status, encode};
use absences::Absences;

/// What may wait for a reader that is offline or only watches.
const MAX_ITEMS: usize = 64;
const MAX_BYTES: usize = 4 << 20;

/// A part, or a progress update that its handler waits for.
#[derive(Debug, Clone)]
pub struct Item {
    pub token: Token,
    pub payload: Payload,
    /// The number of a part.
    pub number: Option<u64>,
}

/// The end of a job, as its readers are to see it.
#[derive(Debug, Clone)]
pub struct Conclusion {
    pub answer: Answer,
    pub parts: u64,
    /// Marks a retained failure as reported once the response is acknowledged.
    pub reports: Option<Purpose>,
}

/// What became of an item at one reader.
pub type Receipt = (JobId, Token, Result<(), Undelivered>);

#[derive(Debug)]
pub struct Reader {
    pub job: JobId,
    pub(crate) running: RunningId,
    pub from: AppId,
    pub request: MessageId,
    /// `None` if the job has no key.
    is_joined: Option<bool>,
    /// Whether foreign apps do not know its request, so that a refusal must be marked.
    is_extended: bool,
    /// Whether it stands for a replica's client, and whether that may return through another replica.
    is_relayed: bool,
    may_return: bool,
    /// Whether that client is offline.
    is_away: bool,
    status: Status,
    is_status_due: bool,
    is_status_in_flight: bool,
    is_item_in_flight: bool,
    /// The number that the caller will give the next part.
    next_part: Option<u64>,
    items: VecDeque<(Item, Option<Charge>)>,
    ending: Option<Box<Conclusion>>,
}

impl Reader {
    const fn is_keyed(&self) -> bool {
        self.is_joined.is_some()
    }

    /// Returns whether a handler waits for it. It must not wait for a bystander, or a caller that may never return.
    fn sets_pace(&self, io: &Io) -> bool {
        !self.is_keyed() || (io.is_online(&self.from) && !self.is_away && !self.status.is_read_only)
    }

    /// Returns whether a part that nobody has consumed waits for it.
    fn is_caller(&self) -> bool {
        !self.status.is_read_only || self.status.is_created == Some(true)
    }

    /// Returns whether parts wait for its caller to return, once it is lost.
    fn is_expected(&self) -> bool {
        self.is_keyed() && self.is_caller() && self.ending.is_none()
    }

    /// Returns the part number that the caller must learn before anything else is sent.
    fn number_to_announce(&self) -> Option<u64> {
        if self.is_item_in_flight || !self.is_keyed() {
            return None;
        }
        match self.items.front() {
            Some((item, _)) => item.number.filter(|_| item.number != self.next_part),
            None => Some(self.ending.as_ref()?.parts)
                .filter(|parts| *parts > self.next_part.unwrap_or(0)),
        }
    }

    /// Returns whether the caller may not have received an announced part number yet.
    const fn is_announcing(&self) -> bool {
        self.is_status_in_flight && self.status.next_part.is_some()
    }

    /// Returns `false` if the link cannot take a status that is due.
    fn send_status(&mut self, io: &mut Io, id: ReaderId) -> bool {
        let announce = self.number_to_announce();
        if self.is_status_in_flight || (!self.is_status_due && announce.is_none()) {
            return true;
        }
        if !io.is_online(&self.from) {
            return false;
        }
        self.status.next_part = announce;
        let payload = encode(&self.status);
        let sent = io.send_routed(Purpose::Status(id), |io, token| {
            io.tell(&self.running, (Tell::State, &payload), token)
        });
        if sent == Err(Refused::Full) {
            return false;
        }
        // Any other refusal is permanent: the caller is foreign, or gone.
        (self.is_status_due, self.is_status_in_flight) = (false, sent.is_ok());
        self.next_part = announce.or(self.next_part);
        true
    }

    fn send_item(&mut self, io: &mut Io, id: ReaderId) -> Result<(), Refused> {
        let Some((item, _)) = self.items.front().filter(|_| !self.is_item_in_flight) else {
            return Ok(());
        };
        if self.is_keyed() && !io.is_online(&self.from) {
            return Err(Refused::Full);
        }
        io.send_routed(Purpose::Item(id), |io, token| match item.number {
            Some(_) => io.tell(&self.running, (Tell::Part, &item.payload), token),
            None => io
                .node
                .process(io.now, &self.running, &item.payload, Some(token)),
        })?;
        self.is_item_in_flight = true;
        self.next_part = item
            .number
            .map(|number| number.saturating_add(1))
            .or(self.next_part);
        Ok(())
    }
}

#[derive(Debug, Default)]
pub struct Readers {
    all: BTreeMap<ReaderId, Box<Reader>>,
    by_job: BTreeSet<(JobId, ReaderId)>,
    by_request: HashMap<RunningId, ReaderId>,
    /// Readers that wait for their link to be online and to have capacity.
    blocked: BTreeSet<(AppId, ReaderId)>,
    due: IdSet<ReaderId>,
    receipts: VecDeque<Receipt>,
    absences: Absences,
}

impl Readers {
    pub fn attach(
        &mut self,
        io: &mut Io,
        job: JobId,
        request: &Requested,
        is_joined: Option<bool>,
    ) -> ReaderId {
        // The limits on keyed jobs bound one reader of each, and its caller may have dropped the handle long ago.
        if is_joined.is_some() && self.of(job).next().is_none() {
            io.node.jobs().set_exempt(&request.running, true);
        }
        let id = ReaderId(io.next_id());
        let reader = Reader {
            job,
            running: request.running.clone(),
            from: request.from.clone(),
            request: request.id.clone(),
            is_joined,
            is_extended: matches!(request.target.as_deref(), Some(wire::SUBMIT | OPEN_STREAMS)),
            is_relayed: false,
            may_return: false,
            is_away: false,
            status: Status {
                is_created: is_joined.map(|is_joined| !is_joined),
                ..Status::default()
            },
            is_status_due: false,
            is_status_in_flight: false,
            is_item_in_flight: false,
            next_part: None,
            items: VecDeque::new(),
            ending: None,
        };
        self.by_job.insert((job, id));
        self.by_request.insert(reader.running.clone(), id);
        self.all.insert(id, Box::new(reader));
        id
    }

    pub(crate) fn detach(&mut self, id: ReaderId, reason: Undelivered) -> Option<Box<Reader>> {
        let reader = self.all.remove(&id)?;
        self.by_job.remove(&(reader.job, id));
        self.by_request.remove(&reader.running);
        self.blocked.remove(&(reader.from.clone(), id));
        let lost = reader
            .items
            .iter()
            .map(|(item, _)| (reader.job, item.token, Err(reason)));
        self.receipts.extend(lost);
        Some(reader)
    }

    /// Detaches a reader whose link has ended. Its caller may resubmit.
    pub fn lose(&mut self, io: &mut Io, id: ReaderId, reason: Undelivered) {
        if let Some(reader) = self.detach(id, reason)
            && reader.is_expected()
        {
            self.absences.note_loss(io, reader.job);
        }
    }

    /// Expects the callers of the jobs up to `last`, which have been restored.
    pub fn expect_callers(&mut self, io: &mut Io, last: JobId) {
        self.absences.note_restart(io, last);
    }

    /// Stops expecting the callers that are overdue. The parts that have waited for them may then continue.
    pub fn end_absences(&mut self, io: &Io) {
        self.absences.expire(io.now);
    }

    /// Returns whether a job has a caller, or one may be about to return.
    pub fn has_caller(&self, job: JobId) -> bool {
        self.absences.contains(job) || self.of(job).any(|(_, reader)| reader.is_caller())
    }

    /// Responds to one reader at once, whatever it was still to be sent.
    pub fn dismiss(&mut self, io: &mut Io, id: ReaderId, answer: Answer, token: Option<Token>) {
        if let Some(reader) = self.detach(id, Undelivered::Discarded) {
            let answer = match reader.is_extended {
                true => failure::understood(answer),
                false => answer,
            };
            io.respond_awaited(&reader.running, answer, token);
        }
    }

    /// Ends the request of a caller that has stopped waiting (specification, 8.4.6). Returns `false` if it is not a reader's.
    pub fn handle_abandoned(&mut self, io: &mut Io, request: &RunningId) -> bool {
        let Some(&id) = self.by_request.get(request) else {
            return false;
        };
        // A job without a key would end with its request.
        if self.all.get(&id).is_some_and(|reader| reader.is_keyed()) {
            self.give_up(io, id, Answer::rejected("the caller has stopped waiting"));
        }
        true
    }

    /// Dismisses a reader that takes nothing more. A replica ends a request in this way also when it has lost its client.
    fn give_up(&mut self, io: &mut Io, id: ReaderId, answer: Answer) {
        if let Some(reader) = self.all.get(&id)
            && reader.may_return
            && reader.is_expected()
        {
            self.absences.note_loss(io, reader.job);
        }
        self.dismiss(io, id, answer, None);
    }

    pub fn count(&self) -> usize {
        self.all.len()
    }

    pub fn find(&self, request: &RunningId) -> Option<(ReaderId, JobId)> {
        let id = self.by_request.get(request)?;
        Some((*id, self.all.get(id)?.job))
    }

    pub(crate) fn job_of(&self, id: ReaderId) -> Option<JobId> {
        Some(self.all.get(&id)?.job)
    }

    pub fn of(&self, job: JobId) -> impl Iterator<Item = (ReaderId, &Reader)> {
        let ids = self
            .by_job
            .range((job, ReaderId(0))..=(job, ReaderId(u64::MAX)));
        ids.filter_map(|(_, id)| Some((*id, &**self.all.get(id)?)))
    }

    pub fn iter(&self) -> impl Iterator<Item = (ReaderId, &Reader)> {
        self.all.iter().map(|(id, reader)| (*id, &**reader))
    }

    /// Returns whether a drain must wait for a response that is still behind parts. It waits for no bystander.
    pub fn delays_drain(&self, io: &Io) -> bool {
        self.all.values().any(|reader| {
            reader.ending.is_some()
                && !reader.status.is_read_only
                && !io.node.apps().is_long_offline(io.now, &reader.from)
        })
    }

    pub fn progress(&self, io: &mut Io, job: JobId, update: &Payload) {
        for (_, reader) in self.of(job) {
            io.progress(&reader.running, update);
        }
    }

    pub fn ids(&self, job: JobId) -> Vec<ReaderId> {
        self.of(job).map(|(id, _)| id).collect()
    }

    /// Returns whether the handler must still wait for a reader to consume an item.
    pub fn is_awaited(&self, io: &Io, job: JobId, token: Token) -> bool {
        self.of(job).any(|(_, reader)| {
            reader
                .items
                .back()
                .is_some_and(|(item, _)| item.token == token)
                && reader.sets_pace(io)
        })
    }

    pub fn set_status(&mut self, id: ReaderId, status: Status) {
        let Some(reader) = self.all.get_mut(&id) else {
            return;
        };
        let status = Status {
            next_part: reader.status.next_part,
            is_read_only: reader.status.is_read_only,
            is_created: reader.status.is_created,
            ..status
        };
        if reader.status != status {
            (reader.status, reader.is_status_due) = (status, true);
            self.due.insert(id);
        }
    }

    pub fn set_read_only(&mut self, id: ReaderId, is_read_only: bool) {
        if let Some(reader) = self.all.get_mut(&id) {
            reader.status.is_read_only = is_read_only;
        }
    }

    /// Notes that a reader has rejoined the job that its own submission started.
    pub fn set_creator(&mut self, id: ReaderId) {
        if let Some(reader) = self.all.get_mut(&id) {
            reader.status.is_created = Some(true);
        }
    }

    /// Notes whether the job existed before a reader's request, if that was not known when it was attached.
    pub(crate) fn set_joined(&mut self, id: ReaderId, is_joined: bool) {
        if let Some(reader) = self.all.get_mut(&id) {
            reader.is_joined = Some(is_joined);
        }
    }

    /// Notes that a reader is a replica's, and whether its client resubmits when it has lost its link.
    pub fn set_relayed(&mut self, id: ReaderId, may_return: bool) {
        if let Some(reader) = self.all.get_mut(&id) {
            (reader.is_relayed, reader.may_return) = (true, may_return);
        }
    }

    /// Returns whether a reader stands for a replica's client that may not control the job.
    pub fn is_relayed_watcher(&self, id: ReaderId) -> bool {
        (self.all.get(&id)).is_some_and(|it| it.is_relayed && it.status.is_read_only)
    }

    pub fn offer_all(&mut self, io: &mut Io, job: JobId, item: &Item) {
        for id in self.ids(job) {
            self.offer(io, id, item);
        }
    }

    pub fn offer(&mut self, io: &mut Io, id: ReaderId, item: &Item) {
        let Some(reader) = self.all.get_mut(&id) else {
            return;
        };
        let is_lagging = !reader.sets_pace(io);
        if is_lagging && item.number.is_none() {
            io.progress(&reader.running, &item.payload);
            return;
        }
        let account = io
            .node
            .memory()
            .account_of(&reader.from)
            .filter(|_| is_lagging);
        let charge = account.map(|account| account.charge(item.payload.len() as u64));
        reader.items.push_back((item.clone(), charge));
        let first = usize::from(reader.is_item_in_flight);
        let bytes = |reader: &Reader| {
            reader
                .items
                .iter()
                .map(|(item, _)| item.payload.len())
                .sum::<usize>()
        };
        while reader.items.len() > first + 1
            && (reader.items.len() > MAX_ITEMS || bytes(reader) > MAX_BYTES)
        {
            reader.items.remove(first);
        }
        self.due.insert(id);
    }

    /// Takes back an item. Returns `false`, and changes nothing, if a reader is being sent it.
    pub(crate) fn retract(&mut self, job: JobId, token: Token) -> bool {
        let is_sent = |reader: &Reader| {
            reader.is_item_in_flight
                && reader
                    .items
                    .front()
                    .is_some_and(|(item, _)| item.token == token)
        };
        if self.of(job).any(|(_, reader)| is_sent(reader)) {
            return false;
        }
        for id in self.ids(job) {
            if let Some(reader) = self.all.get_mut(&id) {
                reader.items.retain(|(item, _)| item.token != token);
            }
        }
        true
    }

    pub fn end(&mut self, id: ReaderId, ending: Conclusion) {
        let Some(reader) = self.all.get_mut(&id) else {
            return;
        };
        if ending.answer.result().is_none() {
            // An error does not wait for a reader that has stopped reading. What it misses is announced as a gap.
            if !reader.items.is_empty() {
                reader.next_part = None;
            }
            reader.items.clear();
            reader.is_item_in_flight = false;
        }
        (reader.ending, reader.is_status_due) = (Some(Box::new(ending)), false);
        self.due.insert(id);
    }

    pub fn handle_status_settled(&mut self, io: &mut Io, id: ReaderId, settlement: &Settlement) {
        let Some(reader) = self.all.get_mut(&id) else {
            return;
        };
        reader.is_status_in_flight = false;
        if let Some(Undelivered::Evicted | Undelivered::Timeout) = settlement.undelivered() {
            (reader.is_status_due, reader.next_part) = (true, None);
            return self.retry_later(io, id);
        }
        self.due.insert(id);
    }

    pub fn handle_item_settled(&mut self, io: &mut Io, id: ReaderId, settlement: &Settlement) {
        let Some(reader) = self
            .all
            .get_mut(&id)
            .filter(|reader| reader.is_item_in_flight)
        else {
            return;
        };
        reader.is_item_in_flight = false;
        reader.is_away = reader.may_return && is_away(settlement);
        if reader.is_away
            && let Some((item, _)) = reader.items.front()
        {
            // The handler stops waiting for it, and the replica gets the part again, to answer when its client is back.
            (self.receipts).push_back((reader.job, item.token, Err(Undelivered::PeerGone)));
            reader.next_part = None;
            self.due.insert(id);
            return;
        }
        match consumed(settlement) {
            Err(Undelivered::Evicted) if reader.is_keyed() => {
                reader.next_part = None;
                self.retry_later(io, id);
            }
            result => self.complete_item(io, id, result),
        }
    }

    fn complete_item(&mut self, io: &mut Io, id: ReaderId, result: Result<(), Undelivered>) {
        let Some(reader) = self.all.get_mut(&id) else {
            return;
        };
        let Some((item, _)) = reader.items.pop_front() else {
            return;
        };
        self.receipts.push_back((reader.job, item.token, result));
        self.due.insert(id);
        match result {
            Err(_) | Ok(()) if !reader.is_keyed() || item.number.is_none() => {}
            // The link is closing. The caller will resubmit, so it must not receive an error.
            Err(Undelivered::PeerGone | Undelivered::SessionLost | Undelivered::Terminated) => {
                self.lose(io, id, Undelivered::Discarded);
            }
            Err(reason) => {
                let error = format!("a part of the result was not delivered: {reason}");
                self.give_up(io, id, Answer::failed(&error));
            }
            Ok(()) => {}
        }
    }

    fn retry_later(&mut self, io: &mut Io, id: ReaderId) {
        if let Some(reader) = self.all.get(&id) {
            self.blocked.insert((reader.from.clone(), id));
            io.wake_after(EVICTION_DELAY, Timer::Readers(reader.from.clone()));
        }
    }

    /// Serves the blocked readers of an app until its link is full again.
    pub fn unblock(&mut self, io: &mut Io, app: &AppId) {
        let range = (app.clone(), ReaderId(0))..=(app.clone(), ReaderId(u64::MAX));
        while let Some(entry) = self.blocked.range(range.clone()).next().cloned() {
            self.blocked.remove(&entry);
            self.serve(io, entry.1);
            if self.blocked.contains(&entry) {
                return;
            }
        }
    }

    /// Sends the statuses, items and responses that are due, and returns the next receipt.
    pub fn send_due(&mut self, io: &mut Io) -> Option<Receipt> {
        while let Some(id) = self.due.pop_first() {
            self.serve(io, id);
        }
        self.receipts.pop_front()
    }

    fn serve(&mut self, io: &mut Io, id: ReaderId) {
        let Some(reader) = self.all.get_mut(&id) else {
            return;
        };
        if reader.ending.is_some() {
            // Its job no longer counts against a limit.
            io.node.jobs().set_exempt(&reader.running, false);
        }
        if !reader.send_status(io, id) {
            self.blocked.insert((reader.from.clone(), id));
        }
        if reader.is_announcing() || reader.number_to_announce().is_some() {
            return;
        }
        match reader.send_item(io, id) {
            Ok(()) => {}
            Err(Refused::Full) => drop(self.blocked.insert((reader.from.clone(), id))),
            Err(Refused::Undelivered(reason)) => return self.complete_item(io, id, Err(reason)),
        }
        if reader.items.is_empty()
            && let Some(ending) = reader.ending.take()
        {
            // A replica also acknowledges what it has only read for an HTTP client (specification, 21.3.4).
            let reports = (ending.reports).filter(|_| !reader.is_relayed || reader.may_return);
            let token = reports.map(|purpose| io.token(purpose));
            let answer = ending.answer.joined(reader.is_joined == Some(true));
            self.dismiss(io, id, answer, token);
        }
    }
}

fn is_away(settlement: &Settlement) -> bool {
    matches!(settlement, Settlement::Answered(it)
        if matches!(&it.response.outcome, Outcome::NotOk { why: Some(why) } if why == AWAY))
}
