//! Progress updates: notifies that never block, of which each job's newest is retained (specification, section 15).

use nacp_proto::{Body, MessageId, Payload};
use nacp_queue::Rank;

use crate::link::Link;
use crate::link::sending::process_name;
use crate::link::served::{Delivery, Latest};
use crate::out::{self, Out};
use crate::record::Record;
use crate::{LinkState, Refused, Undelivered};

impl Link {
    /// Queues a progress update. At capacity it is held, replacing the update held before.
    pub(crate) fn progress(
        &mut self,
        request: &MessageId,
        payload: &Payload,
        out: &mut Out,
    ) -> Result<(), Undelivered> {
        if self.config.is_strict() {
            self.served.job(request)?;
            // Other failures have been reported, and have used up their sequence number.
            if self.process(request, payload, None, out) == Err(Refused::Full) {
                self.served.job(request)?.items += 1;
                self.report_dropped_notify(out);
            }
            return Ok(());
        }
        self.discard_held_progress(request, out);
        let running = self.served.job(request)?;
        running.latest = Some(Box::new(Latest {
            payload: payload.clone(),
            seq: running.items,
            delivery: Delivery::Held,
        }));
        running.items += 1;
        self.served.set_delivery(request, Delivery::Held);
        self.send_reports(out);
        Ok(())
    }

    /// Drops an update that a later item of the job has overtaken.
    pub(super) fn discard_held_progress(&mut self, request: &MessageId, out: &mut Out) {
        let is_waiting = |latest: &mut Box<Latest>| !matches!(latest.delivery, Delivery::Queued(_));
        let running = self.served.running.get_mut(request);
        let dropped = running.and_then(|running| running.latest.take_if(is_waiting));
        if dropped.is_some_and(|latest| latest.delivery == Delivery::Held) {
            self.report_dropped_notify(out);
        }
    }

    /// Queues held updates while there is room.
    pub(crate) fn send_reports(&mut self, out: &mut Out) {
        while let Some(request) = self.served.reports.front().cloned() {
            if let Some(latest) = self.served.latest(&request).cloned() {
                if !self.has_room_for_progress(latest.payload.len()) {
                    return;
                }
                if let Some(record) = self.encode_progress(&request, &latest, out) {
                    let queued = Delivery::Queued(record.id.clone());
                    if self.outbox.push(record).is_err() {
                        return;
                    }
                    self.served.set_delivery(&request, queued);
                    out.touch(self.key);
                } else if let Ok(running) = self.served.job(&request) {
                    running.latest = None;
                }
            }
            self.served.pop_report();
        }
    }

    fn has_room_for_progress(&self, bytes: usize) -> bool {
        if self.is_congested && self.state == LinkState::Online {
            // A fast job would otherwise take every slot before a waiting sender wakes up.
            return self.has_spare_room(bytes);
        }
        !self.is_leaving() && self.has_room_for(bytes as u64)
    }

    /// Returns `None`, after a route error, if the update is too large for the app.
    fn encode_progress(
        &mut self,
        request: &MessageId,
        latest: &Latest,
        out: &mut Out,
    ) -> Option<Record> {
        self.send_joined(out);
        let name = process_name(request);
        let body = Body::Notify {
            parent_id: request.clone(),
            target_sub_name: name.clone(),
            hit_sub_name: name,
            payload: latest.payload.clone(),
            seq: Some(latest.seq),
            joined: None,
        };
        self.encode(body, Rank::Droppable, None, out).ok()
    }

    /// Queues the last update of a finished job ahead of its response. Like the response, it may exceed the caps.
    pub(super) fn flush_progress(&mut self, request: &MessageId, latest: &Latest, out: &mut Out) {
        let is_due = match latest.delivery {
            Delivery::Held | Delivery::Repeat => true,
            Delivery::Queued(_) => self.state != LinkState::Online && self.needs_repeat(latest),
        };
        if is_due
            && let Some(record) = self.encode_progress(request, latest, out)
            && self.outbox.force_push(record).is_err()
        {
            self.report_dropped_notify(out);
        }
    }

    /// Schedules an evicted record again if it is the newest update of a running job.
    pub(super) fn retain_evicted_progress(&mut self, record: &Record) {
        if record.rank == Rank::Droppable
            && !self.served.running.is_empty()
            && let Some(message) = out::read(&record.encoded)
            && let Body::Notify { parent_id, .. } = &message.body
            && let Some(latest) = self.served.latest(parent_id)
            && latest.delivery == Delivery::Queued(message.id.clone())
        {
            self.served.set_delivery(parent_id, Delivery::Repeat);
        }
    }

    /// After a reconnect, schedules the updates that may have been lost in transit.
    pub(super) fn repeat_reports(&mut self) {
        let is_due = |request: &&MessageId| {
            self.served
                .latest(request)
                .is_some_and(|latest| self.needs_repeat(latest))
        };
        let mut jobs: Vec<_> = self.served.running.keys().filter(is_due).cloned().collect();
        // The map's order is random, and outputs must be reproducible.
        jobs.sort_unstable();
        for request in jobs {
            self.served.set_delivery(&request, Delivery::Repeat);
        }
    }

    /// Only a native app recognises a repeated update, by its sequence number.
    fn needs_repeat(&self, latest: &Latest) -> bool {
        self.native().is_some()
            && matches!(&latest.delivery, Delivery::Queued(id) if !self.holds(id))
    }
}
