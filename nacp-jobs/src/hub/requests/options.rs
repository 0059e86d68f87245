//! Applies a job's options: its priority, its start time and its batches (specification, 16.7 and 16.8.1).

use std::num::NonZeroU64;
use std::time::Duration;

use nacp_link::Answer;
use nacp_proto::{AppId, Payload, Text};

use super::batches::may_see;
use crate::failure::{self, Failure};
use crate::hub::catalog::Departure;
use crate::hub::job::plan::{Dependency, Plan};
use crate::hub::job::record::{Field, Record};
use crate::hub::job::state::State;
use crate::hub::{Commit, Hub};
use crate::ids::JobId;
use crate::io::Io;
use crate::options::JobOptions;
use crate::owner::access;
use crate::record::Verdict;

/// The most batches that one job is in, and the most while other jobs depend on them.
const MAX_BATCHES: usize = 16;
const MAX_NEEDED_BATCHES: usize = 64;

/// A longer delay, in milliseconds, waits for its date. A timer would shorten it.
const MAX_TIMED_DELAY: u64 = 1 << 40;

/// What a job takes over from the one that it replaces. The key stays in its batches, whose results would otherwise lack it.
#[derive(Debug, Default)]
pub(super) struct Inherited {
    batches: Box<[Text]>,
    order: Option<NonZeroU64>,
}

pub(super) fn check_priority(
    io: &Io,
    app: &AppId,
    name: &str,
    priority: i32,
) -> Result<(), Answer> {
    match access::max_priority(io, app, name) {
        Some(max) if priority > max => {
            let error = format!("this app's highest priority for `{name}` is {max}");
            Err(Failure::new(error).answer("forbidden"))
        }
        Some(_) | None => Ok(()),
    }
}

impl Hub {
    /// Deletes an outcome that a job with these options replaces.
    pub(super) fn inherit(
        &mut self,
        io: &Io,
        id: JobId,
        options: &JobOptions,
    ) -> Result<Inherited, Answer> {
        let Some(record) = self.catalog.get(id).map(|job| &job.record) else {
            return Ok(Inherited::default());
        };
        self.check_age(id, record, options.dependency())?;
        let keeps_age = match options.dependency() {
            Some((batch, _)) => self.keeps_age(record, batch),
            None => !record.batches().is_empty(),
        };
        let order = NonZeroU64::new(record.order(id)).filter(|_| keeps_age);
        let mut batches: Box<[Text]> = record.batches().into();
        if let Some(batch) = &options.batch {
            batches = self.with_batch(record, batch);
            self.catalog.set_batches(io, id, batches.clone());
        }
        self.delete(io, id, Departure::Replaced);
        Ok(Inherited { batches, order })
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

    pub(super) fn check_options(
        &self,
        io: &Io,
        (app, name): (&AppId, &str),
        options: &JobOptions,
    ) -> Result<(), Answer> {
        options
            .check(self.clock.date(io.now))
            .map_err(|error| failure::bad_argument(&error))?;
        options
            .priority
            .map_or(Ok(()), |priority| check_priority(io, app, name, priority))
    }

    /// Refuses to wait for a batch of which the caller cannot see everything.
    pub(super) fn check_awaited(
        &self,
        io: &Io,
        (app, scope): (&AppId, Option<&Text>),
        batch: &str,
    ) -> Result<(), Answer> {
        let groups = self.catalog.batches().in_scope(batch, scope);
        let visible: Vec<_> = groups.map(|(group, _)| may_see(io, app, group)).collect();
        if !visible.contains(&true) {
            Err(failure::invalid(format!(
                "the hub has no batch `{batch}` to wait for: submit its jobs first"
            )))
        } else if visible.contains(&false) {
            let error = format!(
                "the batch `{batch}` has jobs of a name that this app may not run or watch"
            );
            Err(Failure::new(error).answer("forbidden"))
        } else {
            Ok(())
        }
    }

    /// Returns what a new job's record holds of its options, and of the batches of the job that it replaces.
    pub(super) fn plan(
        &self,
        io: &Io,
        record: &Record,
        options: &JobOptions,
        Inherited { batches, order }: Inherited,
    ) -> Option<Box<Plan>> {
        let cap = || access::max_priority(io, &record.from, &record.name);
        let delay = options.delay_ms.filter(|delay| *delay > 0);
        let now = self.clock.date(io.now);
        let due = delay.filter(|delay| *delay < MAX_TIMED_DELAY);
        let due = due.map(|delay| self.clock.after(io, Duration::from_millis(delay)));
        let plan = Plan {
            priority: (options.priority).unwrap_or_else(|| cap().unwrap_or(0).min(0)),
            // A date is rounded down.
            start_at: delay.map(|delay| now + delay + 1).or(options.start_at),
            is_early: delay.is_some() || options.start_at > Some(self.clock.certain_date(io.now)),
            due: due.and_then(NonZeroU64::new),
            concurrency_key: options.concurrency_key.as_deref().map(Text::new),
            batches: match batches.is_empty() {
                true => options.batch.iter().map(Text::new).collect(),
                false => batches,
            },
            after: options.dependency().map(|(batch, is_any)| {
                Box::new(Dependency {
                    batch: Text::new(batch),
                    is_any,
                    is_met: false,
                })
            }),
            order,
            is_placeholder: false,
        };
        (plan != Plan::default()).then(|| Box::new(plan))
    }

    /// Returns the plan of a job that must not start yet. Once its time has come, no step of the clock holds it back again.
    pub(in crate::hub) fn early_plan(&mut self, io: &Io, id: JobId) -> Option<&Plan> {
        let plan = self.catalog.record_mut(id)?.plan.as_deref_mut()?;
        plan.is_early &= match plan.due() {
            Some(due) => due > self.clock.now(io),
            None => plan.start_at > Some(self.clock.certain_date(io.now)),
        };
        plan.is_early.then_some(plan)
    }

    /// Ends the delay before a job's first attempt or its retry.
    pub(super) fn start_now(&mut self, io: &mut Io, id: JobId) {
        if self.catalog.state(id) == Some(State::Scheduled) {
            let now = self.clock.certain_date(io.now);
            self.change_plan(io, id, |plan| {
                (plan.start_at, plan.is_early, plan.due) = (Some(now), false, None);
            });
        }
        self.requeue(io, id, None);
    }

    /// Adds an existing job to the batch of a request that has found it.
    pub(super) fn add_to_batch(&mut self, io: &Io, id: JobId, batch: Option<&str>) {
        if let Some((batch, job)) = batch.zip(self.catalog.get(id))
            && !job.record.is_in(batch)
        {
            let batches = self.with_batch(&job.record, batch);
            for group in self.catalog.set_batches(io, id, batches) {
                self.store.note_departure(id, group);
            }
            self.save_plan(id);
            if self.catalog.may_regain(id) {
                self.catalog
                    .batches_mut()
                    .set_joining(id, batch.into(), true);
                self.store.after_commit(Commit::Rejoin(id, batch.into()));
            }
        }
    }

    /// Gives a success that has joined a batch its argument back, from a request with an equal one, unless that would evict another.
    pub(super) fn restore_argument(&mut self, io: &Io, id: JobId, argument: &Payload) {
        let lacks_it = self.catalog.get(id).is_some_and(|job| {
            job.state().verdict() == Some(Verdict::Succeeded)
                && job.record.size(Field::Argument) == 0
        });
        let fits = self.catalog.outcome_bytes() + argument.len() as u64
            <= self.config.max_result_bytes
            && self.config.check_size("argument", argument.len()).is_ok();
        if lacks_it && fits && self.check_store().is_ok() {
            self.catalog.reindex(io, id, |record| {
                self.store
                    .set(id, record, Field::Argument, Some(argument.clone()));
                self.store.save(id, record);
            });
        }
    }

    pub(super) fn set_priority(&mut self, io: &Io, id: JobId, priority: i32) {
        let Some(job) = self
            .catalog
            .get(id)
            .filter(|it| it.record.priority() != priority)
        else {
            return;
        };
        let is_queued = job.state() == State::Queued;
        if is_queued {
            self.scheduler
                .remove(&job.record.name, job.record.ticket(id));
        }
        self.change_plan(io, id, |plan| plan.priority = priority);
        if let Some(record) = self
            .catalog
            .get(id)
            .filter(|_| is_queued)
            .map(|it| &it.record)
        {
            let needs = record.needs(self.config.max_losses);
            self.scheduler.push(&record.name, record.ticket(id), needs);
        }
    }

    pub(in crate::hub) fn change_plan(
        &mut self,
        io: &Io,
        id: JobId,
        change: impl FnOnce(&mut Plan),
    ) {
        self.catalog
            .reindex(io, id, |record| change(record.plan.get_or_insert_default()));
        self.save_plan(id);
    }

    fn save_plan(&mut self, id: JobId) {
        if let Some(job) = self.catalog.get(id) {
            self.store.save(id, &job.record);
        }
        self.publish(id);
    }
}
