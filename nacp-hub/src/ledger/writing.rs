//! Commits, and the entries of the store that belong to no job.

use nacp_jobs::io::Io;
use nacp_jobs::owner::controls::{Operator, PendingControl};
use nacp_link::Undelivered;
use nacp_proto::Text;

use super::Ledger;
use crate::deferred::{Lane, Task};
use crate::pending::{AfterCommit, Read};
use crate::scheduler::Limiter;
use crate::schedules::Cursor;

impl Ledger {
    /// Waits for all changes so far.
    pub(crate) fn after_commit(&mut self, commit: AfterCommit) {
        self.store.after_commit(commit);
    }

    pub(crate) fn save_cursor(&mut self, schedule: &str, cursor: Option<&Cursor>) {
        self.store.save_cursor(schedule, cursor);
    }

    /// `age` is that of the limiter's last start.
    pub(crate) fn save_pace(&mut self, io: &Io, limiter: &Limiter, age: Option<u64>) {
        let date = age.map(|age| self.clock.date(io.now).saturating_sub(age));
        self.store.save_pace(limiter, date);
    }

    pub(crate) fn save_paused(&mut self, name: Text, is_paused: bool) {
        if is_paused {
            self.store.meta.paused.insert(name);
        } else {
            self.store.meta.paused.remove(&name);
        }
        self.store.save_meta();
    }

    /// Stores that a hub was running at this date.
    pub(crate) fn save_seen(&mut self, io: &Io) {
        self.store.meta.seen = Some(self.clock.date(io.now));
        self.store.save_meta();
    }

    /// Lets the next write wait briefly for the result of the job that has started.
    pub(crate) const fn note_start(&mut self, io: &Io) {
        self.store.note_start(io);
    }

    /// Starts the reads and the write that are due.
    pub(crate) fn flush(&mut self, io: &mut Io) {
        if self.store.can_write() {
            self.prepare_write(io);
        }
        let only_accepts =
            |commits: &[AfterCommit]| !self.is_closed && AfterCommit::only_accept(commits);
        self.store
            .flush(io, self.catalog.unfinished_jobs(), only_accepts);
    }

    /// Adds the changed records, losses and segments to the write that can begin now.
    fn prepare_write(&mut self, io: &mut Io) {
        self.store
            .encode_records(|id| Some(&self.catalog.get(id)?.record));
        while let Some((group, losses)) = self.catalog.batches_mut().poll_unsaved() {
            self.store.save_losses(&group, losses);
        }
        if !self.is_closed && self.store.error().is_none() {
            let attempt_key =
                |id, record: &_, number| self.store.meta.attempt_key(id, record, number);
            let is_in_use = |id| self.deferred.is_pinned(id);
            if let Some((number, stubs)) = self.catalog.seal(attempt_key, is_in_use) {
                self.store.save_segment(io, number, stubs);
            }
            if !self.deferred.is_busy(&Lane::Compaction)
                && let Some(jobs) = self.catalog.sparsest_segment()
                && self.catalog.require(jobs.iter().copied()).is_err()
            {
                self.defer(io, Lane::Compaction, Task::Unarchive(jobs.clone()), jobs);
            }
        }
        // In the same write as a job's change, or a restart would skip its record.
        while let Some((number, members)) = self.catalog.poll_segment() {
            self.store.save_members(number, members);
        }
    }

    pub(crate) fn handle_checked(&mut self, result: Result<(), &str>) {
        self.store.handle_checked(result);
    }

    pub(crate) fn handle_written(
        &mut self,
        io: &mut Io,
        result: Result<(), &str>,
    ) -> Vec<AfterCommit> {
        self.store.handle_written(io, result)
    }

    pub(crate) fn retry_write(&mut self) {
        self.store.retry_write();
    }

    /// No timer fires after a shutdown, so a failing store would keep local operators waiting.
    pub(crate) fn abandon(&mut self, io: &mut Io) {
        if !self.is_closed || self.store.error().is_none() {
            return;
        }
        let (commits, mut reads) = self.store.abandon();
        let commits = commits.into_iter().filter_map(|commit| {
            if let AfterCommit::Respond(operator, _)
            | AfterCommit::Control(_, PendingControl { operator, .. }) = commit
            {
                Some(operator)
            } else {
                None
            }
        });
        let reads = reads.iter_mut().filter_map(Read::take_operator);
        for operator in commits.chain(reads) {
            if let Operator::Local(token) = operator {
                io.settle(token, Err(Undelivered::Terminated));
            }
        }
    }
}
