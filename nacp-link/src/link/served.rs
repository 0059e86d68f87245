use std::collections::VecDeque;

use hashbrown::HashMap;
use nacp_proto::{MessageId, Payload, RequestKind, Text};

use crate::Undelivered;

/// What the app has running and subscribed here.
#[derive(Debug, Default)]
pub(crate) struct Served {
    /// What all running requests keep.
    kept: u64,
    /// How many of them do not count against `max_requests`.
    exempt: usize,
    pub(crate) running: HashMap<MessageId, Running>,
    pub(crate) subscriptions: HashMap<MessageId, Subscription>,
    /// Jobs with a report that is due, each once; some have ended since.
    pub(crate) reports: VecDeque<MessageId>,
}

/// A request that a handler of ours runs.
#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) kind: RequestKind,
    /// Process items so far.
    pub(crate) items: u64,
    /// Its newest progress update. Boxed, because queued jobs and ability calls have none.
    pub(crate) latest: Option<Box<Latest>>,
    /// Whether it is in [`Served::reports`].
    pub(crate) is_listed: bool,
    /// Whether a limit other than `max_requests` bounds it.
    pub(crate) is_exempt: bool,
    /// Bytes that it keeps beside what the connection counts.
    pub(crate) kept: u64,
    /// The link's epoch in which it arrived.
    pub(crate) epoch: u32,
}

/// How far a job is.
#[derive(Debug, Clone)]
pub(crate) struct Latest {
    pub(crate) payload: Payload,
    /// Its place among the job's process items.
    pub(crate) seq: u64,
    pub(crate) delivery: Delivery,
}

/// The state of a job's newest progress update.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// It has not found room in the backlog yet.
    Held,
    /// It entered the outbox under this id.
    Queued(MessageId),
    /// It was evicted, or may have been lost with a connection.
    Repeat,
}

#[derive(Debug)]
pub(crate) struct Subscription {
    pub(crate) pattern: Text,
    /// Hits so far.
    pub(crate) items: u64,
    /// Where the last hits are that wait for others.
    pub(crate) joining: Option<usize>,
    /// The link's epoch in which it arrived.
    pub(crate) epoch: u32,
}

impl Served {
    pub(crate) fn is_empty(&self) -> bool {
        self.running.is_empty() && self.subscriptions.is_empty()
    }

    pub(crate) const fn kept(&self) -> u64 {
        self.kept
    }

    pub(crate) fn begin(&mut self, request: MessageId, running: Running) {
        self.kept += running.kept;
        self.running.insert(request, running);
    }

    /// A request is answered.
    pub(crate) fn end(&mut self, request: &MessageId) -> Option<Running> {
        let running = self.running.remove(request)?;
        self.kept -= running.kept;
        self.exempt -= usize::from(running.is_exempt);
        Some(running)
    }

    /// Returns the running requests that count against `max_requests`.
    pub(crate) fn counted(&self) -> usize {
        self.running.len().saturating_sub(self.exempt)
    }

    pub(crate) fn set_exempt(&mut self, request: &MessageId, is_exempt: bool) {
        if let Some(running) = self.running.get_mut(request) {
            self.exempt -= usize::from(std::mem::replace(&mut running.is_exempt, is_exempt));
            self.exempt += usize::from(is_exempt);
        }
    }

    /// A job that runs for the app.
    pub(crate) fn job(&mut self, request: &MessageId) -> Result<&mut Running, Undelivered> {
        let running = self.running.get_mut(request);
        let job = running.filter(|running| running.kind == RequestKind::Event);
        job.ok_or(Undelivered::Discarded)
    }

    /// Returns the newest progress update of a job.
    pub(crate) fn latest(&self, request: &MessageId) -> Option<&Latest> {
        self.running.get(request)?.latest.as_deref()
    }

    /// Updates the state of a job's newest update, and schedules it unless it is queued.
    pub(crate) fn set_delivery(&mut self, request: &MessageId, delivery: Delivery) {
        if let Some(running) = self.running.get_mut(request)
            && let Some(latest) = &mut running.latest
        {
            if !matches!(delivery, Delivery::Queued(_)) && !running.is_listed {
                running.is_listed = true;
                self.reports.push_back(request.clone());
            }
            latest.delivery = delivery;
        }
    }

    /// Removes the first job from the schedule.
    pub(crate) fn pop_report(&mut self) {
        let request = self.reports.pop_front();
        if let Some(running) = request.and_then(|request| self.running.get_mut(&request)) {
            running.is_listed = false;
        }
    }

    /// Takes everything out but what came in one epoch, each table in a fixed order.
    pub(crate) fn take(&mut self, but_of: Option<u32>) -> (Vec<MessageId>, Vec<MessageId>) {
        let running = self
            .running
            .extract_if(|_, held| Some(held.epoch) != but_of);
        let mut running: Vec<_> = running.map(|(id, _)| id).collect();
        let subscriptions = self
            .subscriptions
            .extract_if(|_, held| Some(held.epoch) != but_of);
        let mut subscriptions: Vec<_> = subscriptions.map(|(id, _)| id).collect();
        self.kept = self.running.values().map(|held| held.kept).sum();
        self.exempt = self.running.values().filter(|held| held.is_exempt).count();
        running.sort_unstable();
        subscriptions.sort_unstable();
        (running, subscriptions)
    }
}
