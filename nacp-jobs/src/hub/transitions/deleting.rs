//! Deletes outcomes: when they expire, when a limit evicts them, and for operators (specification, 16.1.7).

use crate::history::JobStage;
use crate::hub::Hub;
use crate::hub::job::state::State;
use crate::hub::storage::keys::Location;
use crate::ids::JobId;
use crate::io::Io;

impl Hub {
    pub(in crate::hub) fn save_uptime(&mut self, io: &mut Io) {
        self.store.meta.uptime = Some(self.retention.ledger(io));
        self.store.save_meta();
        self.retention.schedule_save(io);
    }

    pub(in crate::hub) fn delete(&mut self, io: &Io, id: JobId) {
        if let Some(stub) = self.catalog.remove_archived(id) {
            self.store.delete_archived(&stub);
        } else if let Some(mut job) = self.catalog.remove(io, id) {
            self.store.delete(id, &mut job.record);
        }
    }

    /// Deletes an outcome for an operator. That is a loss to its batches only while a job waits for one.
    pub(in crate::hub) fn discard(&mut self, io: &Io, id: JobId) {
        let Some(job) = self.catalog.get(id) else {
            return;
        };
        if self.catalog.batches().is_awaited(&job.record) {
            return self.expire(io, id);
        }
        self.store.purge(Location::of(id, &job.record));
        self.delete(io, id);
    }

    /// Deletes an outcome that no other change replaces, and counts it as lost to its batches.
    pub(in crate::hub) fn expire(&mut self, io: &Io, id: JobId) {
        let losses = self.catalog.lose(id);
        // A failure must not leave the store ahead of its count, or a job that waits for its batch could run.
        let may_go_first = losses.is_empty()
            || self.catalog.state(id).map(State::stage) == Some(JobStage::Succeeded);
        if let Some(location) = Location::find(&self.catalog, id).filter(|_| may_go_first) {
            self.store.purge(location);
        }
        for (group, losses) in losses {
            self.store.save_losses(&group, Some(losses));
        }
        self.delete(io, id);
    }

    pub(in crate::hub) fn evict(&mut self, io: &Io) {
        while let Some((id, limit)) = self.catalog.excess(&self.config) {
            self.retention.note_eviction(limit);
            self.expire(io, id);
        }
    }
}
