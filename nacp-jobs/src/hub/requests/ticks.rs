//! Makes the jobs of a hub's schedules (specification, 16.7.9).

use std::collections::BTreeMap;

use nacp_link::Answer;
use nacp_proto::Text;

use super::admission;
use crate::failure;
use crate::hub::attempts::Channel;
use crate::hub::callers::Callers;
use crate::hub::catalog::{Job, Unread};
use crate::hub::deferred::{Lane, Task, Unserved};
use crate::hub::job::record::error_text;
use crate::hub::ledger::Ledger;
use crate::hub::placement::Placement;
use crate::hub::schedules::{Cursor, Entry, Schedules};
use crate::ids::{JobId, JobKey};
use crate::io::Io;
use crate::schedule::{HubSchedule, ScheduleError, tick_key};

pub(in crate::hub) fn unknown(id: &str) -> Answer {
    failure::not_found(format!("the hub has no schedule `{id:.128}`"))
}

fn job_key(schedule: &HubSchedule, tick: u64, suffix: &str) -> JobKey {
    JobKey {
        name: Text::new(&schedule.job),
        key: (tick_key(&schedule.id, tick) + suffix).into(),
        scope: None,
    }
}

pub(in crate::hub) fn set_schedules(
    io: &Io,
    ledger: &mut Ledger,
    schedules: &mut Schedules,
    configured: Vec<HubSchedule>,
) -> Result<(), ScheduleError> {
    ledger.config().check_schedules(&configured)?;
    if !ledger.is_closed() {
        ledger.set_schedules(configured);
        reload_schedules(io, ledger, schedules);
    }
    Ok(())
}

pub(super) fn pause_schedule(
    io: &Io,
    ledger: &mut Ledger,
    schedules: &mut Schedules,
    id: &str,
    is_paused: bool,
) {
    let now = ledger.clock().certain_date(io.now);
    if let Some(cursor) = schedules.set_paused(id, is_paused, now) {
        ledger.save_cursor(id, Some(cursor));
    }
}

/// Makes one job beside the ticks. Like them, it does not overlap the schedule's previous job.
pub(super) fn start_schedule(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
    id: &str,
) -> Result<JobId, Unserved> {
    let entry = schedules.get(id).ok_or_else(|| unknown(id))?;
    let schedule = entry.schedule.clone();
    let key = job_key(&schedule, ledger.clock().date(io.now), "+extra");
    let same = ledger.catalog().find(&key)?.map(|(_, job)| job);
    if let Some(job) = unfinished_job(ledger, &entry.cursor).or(same) {
        return Err(Answer::rejected(&format!(
            "the schedule's job `{}` has not finished: wait for it, or abort it",
            job.record.key
        ))
        .into());
    }
    let job = admission::submit_own(io, ledger, placement, callers, key, &schedule)?;
    if let Some(cursor) = schedules.note_extra(id, job) {
        ledger.save_cursor(id, Some(cursor));
    }
    Ok(job)
}

/// Returns a schedule's newest job, unless it has an outcome. One that is being committed precedes the next write.
fn unfinished_job<'a>(ledger: &'a Ledger, cursor: &Cursor) -> Option<&'a Job> {
    let job = ledger.job(cursor.job()?);
    job.filter(|job| job.state().verdict().is_none())
}

pub(in crate::hub) fn reload_schedules(io: &Io, ledger: &mut Ledger, schedules: &mut Schedules) {
    let cursors = schedules.take_cursors();
    load_schedules(io, ledger, schedules, cursors);
}

pub(in crate::hub) fn load_schedules(
    io: &Io,
    ledger: &mut Ledger,
    schedules: &mut Schedules,
    stored: BTreeMap<String, Cursor>,
) {
    let now = ledger.clock().certain_date(io.now);
    for (id, cursor) in schedules.load(&ledger.config().schedules, stored, now) {
        ledger.save_cursor(&id, cursor.as_ref());
    }
}

pub(in crate::hub) fn handle_due(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
) {
    if !ledger.deferred().is_busy(&Lane::Ticks)
        && let Err(Unread(jobs)) = make_ticks(io, ledger, placement, callers, schedules)
    {
        ledger.defer(io, Lane::Ticks, Task::Ticks, jobs);
    }
}

pub(super) fn make_ticks(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
) -> Result<(), Unread> {
    let now = ledger.clock().certain_date(io.now);
    if schedules.note_date(now) {
        reload_schedules(io, ledger, schedules);
    }
    while let Some(mut entry) = schedules.pop_due(now) {
        match make_tick(io, ledger, placement, callers, &mut entry, now) {
            Ok(()) => {
                // In the same write as the job, since the key does not outlive the job's retention.
                ledger.save_cursor(&entry.schedule.id, Some(&entry.cursor));
                schedules.insert(entry.schedule, entry.cursor);
            }
            Err(Unserved::Refused(refusal)) => {
                let error = error_text(&refusal).unwrap_or_default();
                schedules.postpone(entry, now, &error);
            }
            Err(Unserved::Unread(unread)) => {
                schedules.put_back(entry, now);
                return Err(unread);
            }
        }
    }
    Ok(())
}

/// Makes or skips the latest tick that is due, and moves the cursor to it.
fn make_tick(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    entry: &mut Entry,
    now: u64,
) -> Result<(), Unserved> {
    let tick = entry.tick(now);
    let (schedule, cursor) = (&entry.schedule, &mut entry.cursor);
    let attempt = cursor.job().and_then(|job| placement.attempt(job));
    if attempt
        .is_some_and(|it| !it.is_witnessed && !matches!(it.channel, Channel::Preparing { .. }))
    {
        let error = "the previous job may have finished while no hub was running";
        return Err(Answer::rejected(error).into());
    }
    let mut key = job_key(schedule, tick, "");
    // Keys are predictable, and a caller must not be able to cancel a tick by taking one.
    if ledger
        .catalog()
        .find(&key)?
        .is_some_and(|(_, job)| job.record.from != *io.node.app_id())
    {
        key = job_key(schedule, tick, &format!("+{:012x}", ledger.store().run));
    }
    let is_busy = unfinished_job(ledger, cursor).is_some();
    // A tick comes again only if the clock has been set back.
    let is_repeated = cursor.last.is_some_and(|(last, _)| last == tick);
    if is_busy || is_repeated || ledger.catalog().find(&key)?.is_some() {
        cursor.skipped += 1;
        if cursor.skipped.is_power_of_two() {
            tracing::warn!(
                schedule = schedule.id,
                total = cursor.skipped,
                is_busy,
                "skipping a tick"
            );
        }
    } else {
        let job = admission::submit_own(io, ledger, placement, callers, key, schedule)?;
        cursor.last = Some((tick, job.0));
    }
    cursor.date = tick;
    Ok(())
}
