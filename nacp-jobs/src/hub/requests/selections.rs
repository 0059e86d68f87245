//! Applies an action to the jobs of a query, one bounded step at a time (specification, 16.8.5).

use nacp_link::{Answer, JobAction};
use nacp_proto::AppId;

use super::{control, options, queries};
use crate::history::{JobQuery, JobStage};
use crate::hub::callers::Callers;
use crate::hub::catalog::{Job, MAX_SCANNED, Order, Outline};
use crate::hub::deferred::Unserved;
use crate::hub::job::record::Field;
use crate::hub::job::state::State;
use crate::hub::ledger::Ledger;
use crate::hub::placement::Placement;
use crate::hub::rights::{check_priority, is_countable, may_manage};
use crate::hub::transitions::lifecycle;
use crate::ids::JobId;
use crate::io::Io;
use crate::record::Verdict;
use crate::wire::{Action, Select, Selected};
use crate::{argument, failure};

/// The most jobs changed in one step.
const MAX_APPLIED: u64 = 1000;

/// Added to a range in the second pass of a retry. JavaScript represents the sum exactly.
const SECOND_PASS: u64 = 1 << 52;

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

/// An aborted attempt frees its slot for a queued job, so those go first.
const fn order_of(action: Action) -> Order {
    match action {
        Action::Abort => Order::NewestFirst,
        Action::Retry | Action::Delete | Action::Prioritize | Action::Start => Order::OldestFirst,
    }
}

pub(super) fn select_step(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    app: &AppId,
    select: &Select,
) -> Result<Selected, Unserved> {
    let action = select.action;
    if select.priority.is_some() != (action == Action::Prioritize) {
        let error = "`priority` belongs to the action `prioritize`, which needs it";
        return Err(failure::bad_argument(&error).into());
    }
    // Deleting is how an operator makes room in a full store.
    if (action != Action::Delete || ledger.is_closed())
        && let Err(refusal) = ledger.check_store()
    {
        let step = abort_oversized(io, ledger, placement, callers, app, select).ok_or(refusal)?;
        if !select.is_dry_run {
            return Ok(step);
        }
    }
    let query = query_of(select)?;
    let mut step = Selected::default();
    if !query.stages.is_empty() {
        step = select_range(io, ledger, placement, callers, app, select, &query)?;
    }
    let is_empty = step == Selected::default() && select.range.is_none();
    (step.is_unknown_name, step.is_unknown_batch) =
        queries::unknowns(io, ledger, app, &query, is_empty);
    Ok(step)
}

/// Aborts the selected jobs whose values a failing store may have no room for, if there are any. The others follow once it
/// has recovered, since their outcomes need space.
fn abort_oversized(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    app: &AppId,
    select: &Select,
) -> Option<Selected> {
    let query = query_of(select)
        .ok()
        .filter(|it| select.action == Action::Abort && !it.stages.is_empty())?;
    let [from, to] = select
        .range
        .unwrap_or_else(|| [0, ledger.store().last_job() + 1]);
    let (now, mut step) = (ledger.clock().date(io.now), Selected::default());
    for id in ledger.store().blocking_jobs() {
        let is_selected = ledger
            .catalog()
            .candidates(&query, now, id..JobId(id.0 + 1), Order::OldestFirst)
            .any(|(_, job)| job.is_some());
        if is_selected && (from..to).contains(&id.0) && ledger.has_oversized(id) {
            let request = (app, select, &query);
            select_job(io, ledger, placement, callers, id, request, &mut step).ok()?;
        }
    }
    (step.applied > 0).then(|| Selected {
        applied: step.applied,
        range: Some([from, to]),
        ..Selected::default()
    })
}

/// Returns a step's range, and its candidates with the offset of their pass and whether their outlines match.
fn step_candidates(
    io: &Io,
    ledger: &Ledger,
    select: &Select,
    query: &JobQuery,
) -> ([u64; 2], impl Iterator<Item = (JobId, u64, bool)>) {
    let action = select.action;
    let all = [0, ledger.store().last_job() + 1];
    let [from, to] = select.range.unwrap_or(all);
    let order = order_of(action);
    // A job that waits for a batch would fail again at once if a later step had yet to retry a member.
    let has_passes = action == Action::Retry
        && (from >= SECOND_PASS || ledger.catalog().batches().has_dependents());
    let now = ledger.clock().date(io.now);
    let to = if has_passes { to % SECOND_PASS } else { to };
    let pass = move |offset: u64| {
        let from = from.saturating_sub(offset);
        let range = JobId(from)..JobId(to.max(from));
        let is_due = move |job: Outline<'_>| {
            !has_passes || job.awaited_batch.is_some() == (offset == SECOND_PASS)
        };
        let jobs = ledger.catalog().candidates(query, now, range, order);
        jobs.map(move |(id, job)| (id, offset, job.is_some_and(is_due)))
    };
    let offsets = [0].into_iter().chain(has_passes.then_some(SECOND_PASS));
    ([from, to], offsets.flat_map(pass).take(MAX_SCANNED + 1))
}

fn select_range(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    app: &AppId,
    select: &Select,
    query: &JobQuery,
) -> Result<Selected, Unserved> {
    let (action, mut step) = (select.action, Selected::default());
    let order = order_of(action);
    // The response waits for a write, so a step in a full store must free as much as it can.
    let is_limited = !select.is_dry_run && !ledger.store().is_write_failing();
    let ([from, to], jobs) = step_candidates(io, ledger, select, query);
    let jobs: Vec<_> = jobs.collect();
    // A step begins with these records, and ends at the first other that is not in memory.
    let most = if is_limited {
        MAX_APPLIED as usize
    } else {
        MAX_SCANNED
    };
    let matches = jobs
        .iter()
        .filter_map(|(id, _, is_match)| is_match.then_some(*id));
    ledger.catalog().require(matches.take(most))?;
    let request = (app, select, query);
    for (scanned, (id, offset, is_match)) in jobs.into_iter().enumerate() {
        let is_full = step.applied == MAX_APPLIED && is_limited;
        let is_done = match is_full || scanned == MAX_SCANNED {
            false if is_match => select_job(io, ledger, placement, callers, id, request, &mut step),
            false => Ok(()),
            true => Err(None),
        };
        match is_done {
            Ok(()) => continue,
            Err(Some(refusal)) if step == Selected::default() => return Err(refusal.into()),
            Err(_) if order == Order::NewestFirst => step.range = Some([from, id.0 + 1]),
            Err(_) => step.range = Some([id.0 + offset, to + offset]),
        }
        break;
    }
    if step.applied > 0 && !select.is_dry_run {
        let (batch, job) = (query.batch.as_deref(), query.name.as_deref());
        tracing::info!(?action, batch, job, jobs = step.applied, by = %app, "applying an action to a selection");
    }
    Ok(step)
}

fn select_job(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    id: JobId,
    (app, select, query): (&AppId, &Select, &JobQuery),
    step: &mut Selected,
) -> Result<(), Option<Answer>> {
    let Some((_, job)) = ledger.catalog().matching(id, query).or(Err(None))? else {
        return Ok(());
    };
    let (record, key) = (&job.record, query.key.as_deref());
    if !callers.allows_with_key(io, ledger, app, JobAction::Watch, id, key) {
        step.denied += u64::from(is_countable(io, app, query, job));
        return Ok(());
    }
    let is_allowed = match select.action {
        Action::Retry => callers.may_retry(io, ledger, app, id, key),
        Action::Abort | Action::Prioritize | Action::Start => {
            callers.allows_with_key(io, ledger, app, JobAction::Control, id, key)
        }
        // The outcome is what keeps another app's job from running twice.
        Action::Delete => may_manage(io, app, record),
    };
    if !is_allowed {
        step.denied += 1;
        return Ok(());
    }
    let can_run = || ledger.check_name(&record.name).is_ok() && ledger.check_revival(id).is_ok();
    if !has_effect(select.action, job) || (select.action == Action::Retry && !can_run()) {
        step.skipped += 1;
        return Ok(());
    }
    if let Some(priority) = select.priority {
        check_priority(io, app, &record.name, priority)?;
    }
    let priority = select.priority.unwrap_or(0);
    match select.action {
        _ if select.is_dry_run => {}
        Action::Retry => {
            let bytes = record.size(Field::Argument) as usize;
            ledger.check_capacity(&record.from, &record.name, bytes)?;
            lifecycle::revive(io, ledger, placement, callers, id, app, select.from_start);
        }
        Action::Abort => control::abort(io, ledger, placement, callers, id, app),
        Action::Delete => ledger.discard(io, id),
        Action::Start => options::start_now(io, ledger, placement, callers, id),
        Action::Prioritize => options::set_priority(io, ledger, placement, callers, id, priority),
    }
    step.applied += 1;
    Ok(())
}
