//! Which batches a job is in, and its age among their members (specification, 16.8).

use std::num::NonZeroU64;

use nacp_jobs::JobOptions;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::record::Verdict;
use nacp_link::Answer;
use nacp_proto::{Payload, Text};

use super::{Inherited, Ledger};
use crate::catalog::{BatchEvent, Departure, Empty, Group, Vacancy, groups_of};
use crate::job::record::{Field, Record};
use crate::pending::AfterCommit;

/// The most batches that one job is in, and the most while other jobs depend on them.
const MAX_BATCHES: usize = 16;
const MAX_NEEDED_BATCHES: usize = 64;

impl Ledger {
    /// Deletes an outcome that a job with these options replaces.
    pub(crate) fn inherit(&mut self, id: JobId, options: &JobOptions) -> Result<Inherited, Answer> {
        let Some(record) = self.catalog.get(id).map(|job| &job.record) else {
            return Ok(Inherited::default());
        };
        let keeps_age = self.keeps_age_with(id, record, options)?;
        let order = NonZeroU64::new(record.order(id)).filter(|_| keeps_age);
        let mut batches: Box<[Text]> = record.batches().into();
        if let Some(batch) = &options.batch {
            batches = self.with_batch(record, batch);
            self.catalog.set_batches(id, batches.clone());
        }
        self.delete(id, Departure::Replaced);
        Ok(Inherited { batches, order })
    }

    /// Returns the order of a job that is repeated with these options: that of one which would replace it.
    pub(crate) fn order_of_repeat(
        &mut self,
        id: JobId,
        options: &JobOptions,
    ) -> Result<Option<NonZeroU64>, Answer> {
        let Some(record) = self.record(id) else {
            return Ok(None);
        };
        if self.keeps_age_with(id, record, options)? {
            return Ok(record.plan.as_ref().and_then(|plan| plan.order));
        }
        let needs_order = options.batch.is_some() || options.dependency().is_some();
        Ok(needs_order
            .then(|| self.store.next_job().0)
            .and_then(NonZeroU64::new))
    }

    /// Returns whether a key keeps its age when it runs again with these options.
    fn keeps_age_with(
        &self,
        id: JobId,
        record: &Record,
        options: &JobOptions,
    ) -> Result<bool, Answer> {
        self.check_age(id, record, options.dependency())?;
        Ok(match options.dependency() {
            Some((batch, _)) => self.keeps_age(record, batch),
            None => !record.batches().is_empty(),
        })
    }

    /// Returns a job's batches once it has joined another. It leaves the oldest, but those that a job depends on last.
    fn with_batch(&self, record: &Record, batch: &str) -> Box<[Text]> {
        let others = record.batches().iter().filter(|it| *it != batch);
        let mut kept: Vec<_> = others.cloned().collect();
        let (all, scope) = (self.catalog.batches(), record.scope.as_ref());
        let mut excess = kept.len().saturating_sub(MAX_BATCHES - 1);
        kept.retain(|old| {
            let is_dropped = excess > 0 && !all.is_depended_on(old, scope);
            excess -= usize::from(is_dropped);
            !is_dropped
        });
        kept.drain(..kept.len().saturating_sub(MAX_NEEDED_BATCHES - 1));
        kept.push(Text::new(batch));
        kept.into()
    }

    /// Adds a job to a batch that it is not in.
    pub(crate) fn join_batch(&mut self, id: JobId, batch: &str) {
        let Some(job) = self.catalog.get(id) else {
            return;
        };
        let batches = self.with_batch(&job.record, batch);
        for group in self.catalog.set_batches(id, batches) {
            self.store.note_departure(id, group);
        }
        self.save(id);
        if self.catalog.may_regain(id) {
            self.catalog
                .batches_mut()
                .set_joining(id, batch.into(), true);
            self.store
                .after_commit(AfterCommit::Rejoin(id, batch.into()));
        }
    }

    /// Takes a job out of one batch for an operator. That batch loses it if it is unfinished, or as by [`discard`](Self::discard).
    pub(crate) fn leave_batch(&mut self, id: JobId, batch: &str) {
        let Some(job) = self.catalog.get(id) else {
            return;
        };
        let (all, scope) = (self.catalog.batches(), job.record.scope.as_ref());
        let others = job.record.batches().iter().filter(|it| *it != batch);
        let kept = others.cloned().collect();
        if job.stage().is_finished() && !all.is_awaited_in_store(batch, scope) {
            self.catalog.withdraw(id, kept);
        } else {
            for group in self.catalog.set_batches(id, kept) {
                self.store.note_departure(id, group);
            }
        }
        self.save(id);
    }

    pub(crate) fn handle_rejoined(&mut self, id: JobId, batch: Text) {
        self.catalog.batches_mut().set_joining(id, batch, false);
        self.catalog.regain(id);
    }

    /// Call it once a job's membership or its success is committed.
    pub(crate) fn regain(&mut self, id: JobId) {
        self.catalog.regain(id);
    }

    /// Gives a success that has joined a batch its argument back, from a request with an equal one, unless that would evict another.
    pub(crate) fn restore_argument(&mut self, id: JobId, argument: &Payload) {
        let lacks_it = self.catalog.get(id).is_some_and(|job| {
            job.state().verdict() == Some(Verdict::Succeeded)
                && job.record.size(Field::Argument) == 0
        });
        let fits = self.catalog.outcome_bytes() + argument.len() as u64
            <= self.config.max_result_bytes
            && self.config.check_size("argument", argument.len()).is_ok();
        if lacks_it && fits && self.check_store().is_ok() {
            self.catalog.reindex(id, |record| {
                self.store
                    .set(id, record, Field::Argument, Some(argument.clone()));
                self.store.save(id);
            });
        }
    }

    /// Returns whether a job must keep its age to wait for `batch`, because other jobs may be waiting for it.
    fn keeps_age(&self, record: &Record, batch: &str) -> bool {
        record.is_in(batch) || self.catalog.batches().is_awaited(record)
    }

    /// Refuses to let a job wait for a batch if its age would make it miss a member.
    fn check_age(
        &self,
        id: JobId,
        record: &Record,
        after: Option<(&str, bool)>,
    ) -> Result<(), Answer> {
        let batches = self.catalog.batches();
        match after {
            Some(after)
                if self.keeps_age(record, after.0) && batches.would_miss(id, record, after) =>
            {
                Err(Answer::rejected(&format!(
                    "the job `{}` cannot wait for the younger jobs of the batch `{}`, since other jobs may wait for it: run it once they are done",
                    record.key, after.0
                )))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// As [`check_age`](Self::check_age), for the dependency that a job has.
    pub(crate) fn check_revival(&self, id: JobId) -> Result<(), Answer> {
        let Some(job) = self.catalog.get(id) else {
            return Ok(());
        };
        let after = job.record.dependency().filter(|after| !after.is_met);
        self.check_age(id, &job.record, after.map(|it| (&*it.batch, it.is_any)))
    }

    /// Lets a job that is being retried wait for all of its batch, if it can.
    pub(super) fn renew_age(&mut self, id: JobId) {
        let is_free = |record: &Record| {
            let batch = record.awaited_batch();
            batch.is_some_and(|batch| !self.keeps_age(record, batch))
        };
        if self.record(id).is_some_and(is_free) {
            let order = NonZeroU64::new(self.store.next_job().0);
            self.change_plan(id, &|plan| plan.order = order);
        }
    }

    /// Deletes a placeholder, and keeps its batches as empty ones.
    pub(crate) fn remove_placeholder(&mut self, io: &Io, id: JobId) {
        let job = self.catalog.outline(id).into_iter();
        let groups: Vec<_> = job.flat_map(|(job, _)| groups_of(job)).collect();
        if let Some(mut job) = self.catalog.remove(id, Departure::Withdrawn) {
            self.store.delete(id, &mut job.record);
        }
        for group in groups {
            self.keep_empty(io, group);
        }
    }

    pub(crate) fn keep_empty(&mut self, io: &Io, group: Group) {
        let since = self.clock.date(io.now);
        let expiry = self.clock.after(io, self.config.keep_results);
        self.catalog
            .batches_mut()
            .keep_empty(group, Empty { since }, expiry);
    }

    pub(crate) fn poll_batch(&mut self) -> Option<BatchEvent> {
        self.catalog.batches_mut().poll()
    }

    pub(crate) fn forget_batch(&mut self, vacancy: &Vacancy) {
        self.catalog.batches_mut().forget(vacancy);
    }
}
