//! Numbers a job's progress updates, and retains the newest until it is delivered (specification, section 15).

use nacp_proto::{Body, MessageId, Payload, Text};
use nacp_queue::Rank;

use super::Inbound;
use crate::ids::sorted_ids;
use crate::record::Record;
use crate::{Undelivered, out};

/// A job's newest progress update.
#[derive(Debug)]
pub(crate) struct Progress {
    payload: Payload,
    seq: u64,
    delivery: Delivery,
}

#[derive(Debug, PartialEq, Eq)]
enum Delivery {
    /// It has not found room in the backlog yet.
    Held,
    /// It entered the outbox under this id.
    Queued(MessageId),
    /// It was evicted, or may have been lost with a connection.
    Repeat,
}

impl Progress {
    pub(crate) fn bytes(&self) -> usize {
        self.payload.len()
    }

    /// Returns the id of its message; `None` while it waits to be queued.
    pub(crate) const fn queued_as(&self) -> Option<&MessageId> {
        match &self.delivery {
            Delivery::Queued(id) => Some(id),
            Delivery::Held | Delivery::Repeat => None,
        }
    }

    pub(crate) fn to_body(&self, request: &MessageId) -> Body {
        item(request, &self.payload, self.seq)
    }
}

impl Inbound {
    /// Returns the message for a job's next update, without using up its number.
    pub(crate) fn next_item(
        &mut self,
        request: &MessageId,
        payload: &Payload,
    ) -> Result<Body, Undelivered> {
        Ok(item(request, payload, self.job(request)?.items))
    }

    pub(crate) fn count_item(&mut self, request: &MessageId) {
        if let Some(running) = self.running.get_mut(request) {
            running.items += 1;
        }
    }

    /// Makes this the job's newest update, and schedules it.
    pub(crate) fn hold_progress(
        &mut self,
        request: &MessageId,
        payload: &Payload,
    ) -> Result<(), Undelivered> {
        let job = self.job(request)?;
        job.progress = Some(Box::new(Progress {
            payload: payload.clone(),
            seq: job.items,
            delivery: Delivery::Held,
        }));
        job.items += 1;
        self.set_delivery(request, Delivery::Held);
        Ok(())
    }

    /// Drops a waiting update for a later one. Returns `true` if it was never queued, so that its loss is still to be reported.
    pub(crate) fn supersede_progress(&mut self, request: &MessageId) -> bool {
        let job = self.running.get_mut(request);
        let dropped = job.and_then(|job| job.progress.take_if(|held| held.queued_as().is_none()));
        dropped.is_some_and(|progress| progress.delivery == Delivery::Held)
    }

    pub(crate) fn progress(&self, request: &MessageId) -> Option<&Progress> {
        self.running.get(request)?.progress()
    }

    /// Returns the job whose update is queued next.
    pub(crate) fn next_progress(&self) -> Option<&MessageId> {
        self.progress_due.front()
    }

    pub(crate) fn pop_progress(&mut self) {
        let request = self.progress_due.pop_front();
        if let Some(job) = request.and_then(|request| self.running.get_mut(&request)) {
            job.is_due = false;
        }
    }

    pub(crate) fn progress_queued(&mut self, request: &MessageId, id: MessageId) {
        self.set_delivery(request, Delivery::Queued(id));
    }

    pub(crate) fn forget_progress(&mut self, request: &MessageId) {
        if let Some(job) = self.running.get_mut(request) {
            job.progress = None;
        }
    }

    /// Schedules an evicted record again if it is the newest update of a running job.
    pub(crate) fn retain_evicted_progress(&mut self, record: &Record) {
        if record.rank == Rank::Droppable
            && !self.running.is_empty()
            && let Some(message) = out::read(&record.encoded)
            && let Body::Notify { parent_id, .. } = &message.body
            && self.progress(parent_id).and_then(Progress::queued_as) == Some(&message.id)
        {
            self.set_delivery(parent_id, Delivery::Repeat);
        }
    }

    /// Schedules each job's newest update again if its message `may_be_lost`.
    pub(crate) fn repeat_progress(&mut self, may_be_lost: impl Fn(&MessageId) -> bool) {
        let due = sorted_ids(&self.running, |_, job| {
            let queued = job.progress().and_then(Progress::queued_as);
            queued.is_some_and(&may_be_lost)
        });
        for request in due {
            self.set_delivery(&request, Delivery::Repeat);
        }
    }

    /// Also schedules the update unless it is queued.
    fn set_delivery(&mut self, request: &MessageId, delivery: Delivery) {
        if let Some(job) = self.running.get_mut(request)
            && let Some(progress) = &mut job.progress
        {
            progress.delivery = delivery;
            if progress.queued_as().is_none() && !job.is_due {
                job.is_due = true;
                self.progress_due.push_back(request.clone());
            }
        }
    }
}

fn item(request: &MessageId, payload: &Payload, seq: u64) -> Body {
    let name = process_name(request);
    Body::Notify {
        parent_id: request.clone(),
        target_sub_name: name.clone(),
        hit_sub_name: name,
        payload: payload.clone(),
        seq: Some(seq),
        joined: None,
    }
}

/// Returns the name that a job's updates carry on the wire, where nothing is escaped.
pub(crate) fn process_name(request: &MessageId) -> Text {
    Text::format(format_args!("nacp:event:{}:process", request.to_text()))
}
