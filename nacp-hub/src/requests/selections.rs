//! Applies an action to the jobs of a query, one bounded step at a time (specification, 16.8.5).

mod candidates;
mod evicted;

use nacp_jobs::failure;
use nacp_jobs::io::Io;
use nacp_jobs::owner::record::Verdict;
use nacp_jobs::owner::{argument, scope};
use nacp_jobs::wire::{Action, Counted, MAX_COUNTED, Select, Selected};
use nacp_jobs::{JobQuery, JobStage};
use nacp_link::{Answer, JobAction};
use nacp_proto::AppId;

use super::queries;
use crate::catalog::{Job, MAX_SCANNED};
use crate::deferred::Unserved;
use crate::hub::Hub;
use crate::job::record::Field;
use crate::job::state::State;
use crate::rights::{check_priority, is_countable, may_manage};
use candidates::Candidate;

/// The most jobs changed in one step.
const MAX_APPLIED: u64 = 1000;

// A hub must be able to read what a step has counted.
const _: () = assert!(MAX_SCANNED <= MAX_COUNTED);

impl Hub {
    pub(super) fn select_step(
        &mut self,
        io: &mut Io,
        app: &AppId,
        select: &Select,
    ) -> Result<Selected, Unserved> {
        let action = select.action;
        if select.priority.is_some() != (action == Action::Prioritize) {
            let error = "`priority` belongs to the action `prioritize`, which needs it";
            return Err(failure::bad_argument(&error).into());
        }
        let run = self.ledger.store().run;
        if select.counted.as_ref().is_some_and(|it| it.run != run) {
            let error = "the hub has restarted since the jobs were counted: count them again";
            return Err(Answer::rejected(error).into());
        }
        // Deleting is how an operator makes room in a full store.
        if (action != Action::Delete || self.ledger.is_closed())
            && let Err(refusal) = self.ledger.check_store()
        {
            let step = self.abort_oversized(io, app, select).ok_or(refusal)?;
            if !select.is_dry_run {
                return Ok(step);
            }
        }
        let query = query_of(select)?;
        let mut step = Selected::default();
        if !query.stages.is_empty() {
            step = self.select_range(io, app, select, &query)?;
        }
        if action == Action::Delete && step.range.is_none() {
            self.select_evicted(io, app, select, &query, &mut step);
        }
        let is_empty = step == Selected::default() && select.range.is_none();
        (step.is_unknown_name, step.is_unknown_batch) =
            queries::unknowns(io, &self.ledger, app, &query, is_empty);
        Ok(step)
    }

    /// Aborts the selected jobs whose values a failing store may have no room for, if there are any. The others follow once it
    /// has recovered, since their outcomes need space.
    fn abort_oversized(&mut self, io: &mut Io, app: &AppId, select: &Select) -> Option<Selected> {
        let query = query_of(select)
            .ok()
            .filter(|it| select.action == Action::Abort && !it.stages.is_empty())?;
        let (now, mut step) = (self.ledger.clock().date(io.now), Selected::default());
        for id in self.ledger.store().blocking_jobs() {
            if let Some(job) = candidates::find(&self.ledger, select, &query, now, id)
                && self.ledger.has_oversized(id)
            {
                self.select_job(io, job, app, select, &query, &mut step)
                    .ok()?;
            }
        }
        (step.applied > 0).then(|| Selected {
            applied: step.applied,
            of_other_users: step.of_other_users,
            range: Some(candidates::range(&self.ledger, select)),
            ..Selected::default()
        })
    }

    fn select_range(
        &mut self,
        io: &mut Io,
        app: &AppId,
        select: &Select,
        query: &JobQuery,
    ) -> Result<Selected, Unserved> {
        let (action, mut step) = (select.action, Selected::default());
        // The response waits for a write, so a step in a full store must free as much as it can.
        let is_limited = !select.is_dry_run && !self.ledger.store().is_write_failing();
        let now = self.ledger.clock().date(io.now);
        let jobs = candidates::of_step(&self.ledger, select, query, now);
        // A step begins with these records, and ends at the first other that is not in memory.
        let most = if is_limited {
            MAX_APPLIED as usize
        } else {
            MAX_SCANNED
        };
        let matches = jobs.iter().filter(|it| it.is_match).map(|it| it.id);
        self.ledger.catalog().require(matches.take(most))?;
        for (scanned, job) in jobs.into_iter().enumerate() {
            let is_full = step.applied + step.shared == MAX_APPLIED && is_limited;
            let is_done = match is_full || scanned == MAX_SCANNED {
                false if job.is_match => self.select_job(io, job, app, select, query, &mut step),
                false => Ok(()),
                true => Err(None),
            };
            match is_done {
                Ok(()) => continue,
                Err(Some(refusal)) if step == Selected::default() => return Err(refusal.into()),
                Err(_) => step.range = Some(job.rest),
            }
            break;
        }
        if step.applied + step.shared > 0 && !select.is_dry_run {
            let (batch, job) = (query.batch.as_deref(), query.name.as_deref());
            tracing::info!(?action, batch, job, jobs = step.applied, shared = step.shared, by = %app, "applying an action to a selection");
        }
        Ok(step)
    }

    fn select_job(
        &mut self,
        io: &mut Io,
        Candidate { id, was_shared, .. }: Candidate,
        app: &AppId,
        select: &Select,
        query: &JobQuery,
        step: &mut Selected,
    ) -> Result<(), Option<Answer>> {
        let Some((_, job)) = self.ledger.catalog().matching(id, query).or(Err(None))? else {
            return Ok(());
        };
        let (record, key) = (&job.record, query.key.as_deref());
        if !self.allows_with_key(io, app, JobAction::Watch, id, key) {
            step.denied += u64::from(is_countable(io, app, query, job));
            return Ok(());
        }
        let is_allowed = match select.action {
            Action::Retry => self.callers.may_retry(io, &self.ledger, app, id, key),
            Action::Abort | Action::Prioritize | Action::Start => {
                self.allows_with_key(io, app, JobAction::Control, id, key)
            }
            // The outcome is what keeps another app's job from running twice.
            Action::Delete => may_manage(io, app, record),
        };
        if !is_allowed {
            step.denied += 1;
            return Ok(());
        }
        let can_run = || {
            self.ledger.check_name(&record.name).is_ok() && self.ledger.check_revival(id).is_ok()
        };
        if !has_effect(select.action, job) || (select.action == Action::Retry && !can_run()) {
            step.skipped += 1;
            return Ok(());
        }
        let spared = batch_to_leave(select.action, query, job);
        if spared.is_some() || was_shared {
            step.skipped += 1;
            // Leaving needs space, and must not hold back the deletions that free some.
            if let Some(batch) = spared.filter(|_| !self.ledger.store().is_write_failing()) {
                step.shared += 1;
                if select.is_dry_run {
                    self.counted(step).shared.push(id.0);
                } else {
                    self.ledger.leave_batch(id, batch);
                }
            }
            return Ok(());
        }
        if let Some(priority) = select.priority {
            check_priority(io, app, &record.name, priority)?;
        }
        let priority = select.priority.unwrap_or(0);
        let is_of_another_user = !scope::is_reached(io, app, record.scope.as_ref());
        match select.action {
            _ if select.is_dry_run => self.counted(step).jobs.push(id.0),
            Action::Retry => {
                let bytes = record.size(Field::Argument) as usize;
                self.ledger
                    .check_capacity(&record.payer(), &record.name, bytes)?;
                self.revive(io, id, app, select.from_start);
            }
            Action::Abort => self.abort_job(io, id, app),
            Action::Delete => self.ledger.discard(id),
            Action::Start => self.start_now(io, id),
            Action::Prioritize => self.set_priority(id, priority),
        }
        step.applied += 1;
        step.of_other_users += u64::from(is_of_another_user);
        Ok(())
    }

    fn counted<'a>(&self, step: &'a mut Selected) -> &'a mut Counted {
        step.counted.get_or_insert_with(|| Counted {
            run: self.ledger.store().run,
            ..Counted::default()
        })
    }
}

/// Returns the query's batch if a job must only leave that, because the action would take its work from another.
fn batch_to_leave<'a>(action: Action, query: &'a JobQuery, job: &Job) -> Option<&'a str> {
    let is_shared = job.record.batches().len() > 1;
    let batch = query.batch.as_deref();
    batch.filter(|_| is_shared && matches!(action, Action::Abort | Action::Delete))
}

/// Returns whether an action is meant for jobs in this stage.
const fn selects(action: Action, stage: JobStage) -> bool {
    match action {
        Action::Retry => matches!(stage, JobStage::Failed | JobStage::Aborted),
        Action::Abort => !stage.is_finished(),
        Action::Delete => stage.is_finished(),
        Action::Start => matches!(stage, JobStage::Delayed),
        Action::Prioritize => !stage.is_finished() && !matches!(stage, JobStage::Running),
    }
}

fn has_effect(action: Action, job: &Job) -> bool {
    match action {
        Action::Retry => job.record.size(Field::Argument) > 0,
        Action::Abort => {
            !job.record.is_aborted && job.state().verdict() != Some(Verdict::Succeeded)
        }
        Action::Delete => true,
        Action::Start => matches!(job.state(), State::Delayed | State::Scheduled),
        Action::Prioritize => job.state().verdict().is_none(),
    }
}

/// Returns a selection's query, with only the stages that its action is meant for.
fn query_of(select: &Select) -> Result<JobQuery, Answer> {
    let mut query = argument::query(&select.query, false)?;
    let stages = JobStage::ALL.into_iter().filter(|stage| {
        selects(select.action, *stage) && (query.stages.is_empty() || query.stages.contains(stage))
    });
    query.stages = stages.collect();
    Ok(query)
}
