//! Dispatches the calls of a hub's abilities, and serves those that retry a job or pause a queue (specification, 16.4).

use nacp_link::{Answer, JobAction};
use nacp_proto::{AppId, Headers, Payload};

use super::{admission, batches, queries, reports, selections, ticks};
use crate::argument::{self, decode};
use crate::failure;
use crate::history::{JobQuery, JobRecord, JobStage};
use crate::hub::callers::Callers;
use crate::hub::catalog::{Job, Unread};
use crate::hub::deferred::Unserved;
use crate::hub::job::record::Field;
use crate::hub::ledger::Ledger;
use crate::hub::pending::Commit;
use crate::hub::placement::Placement;
use crate::hub::schedules::Schedules;
use crate::hub::transitions::lifecycle;
use crate::ids::JobId;
use crate::io::Io;
use crate::owner::access;
use crate::owner::controls::Operator;
use crate::wire::{
    self, Batches, Pause, ScheduleAction, ScheduleControl, Select, Selection, encode,
};

/// A call of one of the hub's abilities.
#[derive(Clone, Copy)]
pub(in crate::hub) struct Call<'a> {
    pub(in crate::hub) app: &'a AppId,
    pub(in crate::hub) ability: &'a str,
    pub(in crate::hub) argument: (&'a Payload, Option<&'a Headers>),
}

enum Reply {
    Now(Payload),
    /// The job's record, once that is committed, and whether a submission has created it.
    Record(JobId, Option<bool>),
    /// A response that waits for the changes made so far.
    Committed(Payload),
    Log(JobId, u64),
    Results(JobQuery),
}

pub(super) fn serve(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
    call: Call<'_>,
    operator: Operator,
) -> Result<(), Unread> {
    let Call { app, ability, .. } = call;
    match reply(io, ledger, placement, callers, schedules, call) {
        Err(Unserved::Unread(unread)) => return Err(unread),
        Err(Unserved::Refused(refusal)) if wire::BATCH_ABILITIES.contains(&ability) => {
            ledger.refuse(io, operator, failure::understood(refusal))
        }
        Err(Unserved::Refused(refusal)) => ledger.refuse(io, operator, refusal),
        Ok(Reply::Committed(payload)) => {
            ledger.after_commit(Commit::Respond(operator, Answer::ok(payload)))
        }
        Ok(Reply::Results(query)) => {
            batches::read_results(io, ledger, placement, callers, app, &query, operator)?
        }
        Ok(Reply::Now(payload)) => operator.respond(io, Answer::ok(payload)),
        Ok(Reply::Record(id, is_created)) => {
            let record = ledger.job(id).map(|job| JobRecord {
                is_created,
                ..queries::describe(io, ledger, placement, id, job)
            });
            let answer = Answer::ok(encode(&record));
            ledger.after_commit(Commit::Respond(operator, answer));
        }
        Ok(Reply::Log(id, offset)) => reports::read_log(ledger, placement, id, operator, offset),
    }
    Ok(())
}

fn reply(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
    call: Call<'_>,
) -> Result<Reply, Unserved> {
    let (app, ability, (argument, headers)) = (call.app, call.ability, call.argument);
    match ability {
        wire::HISTORY | wire::FIND => {
            let query = match ability {
                wire::FIND => argument::query(argument, true)?,
                _ => decode::<Option<_>>(argument)?.unwrap_or_default(),
            };
            let page = queries::history(io, ledger, placement, callers, app, &query)?;
            Ok(Reply::Now(encode(&page)))
        }
        wire::RESULTS => {
            ledger.check_reads()?;
            batches::check_open_pages(ledger, app)?;
            Ok(Reply::Results(argument::query(argument, true)?))
        }
        wire::BATCHES => {
            let Batches { batch } = decode::<Option<_>>(argument)?.unwrap_or_default();
            let infos = queries::batch_infos(io, ledger, app, batch.as_deref());
            Ok(Reply::Now(encode(&infos)))
        }
        wire::ADD => {
            ledger.check_store()?;
            let added = batches::add(io, ledger, placement, callers, app, (argument, headers))?;
            Ok(Reply::Committed(encode(&added)))
        }
        wire::SELECT => {
            let select: Select = decode(argument)?;
            let step = selections::select_step(io, ledger, placement, callers, app, &select)?;
            // Without a change, there is no reason to wait for a store that may be full.
            let is_unchanged = step.applied == 0 && ledger.store().is_write_failing();
            Ok(match select.is_dry_run || is_unchanged {
                true => Reply::Now(encode(&step)),
                false => Reply::Committed(encode(&step)),
            })
        }
        wire::PAUSE => {
            pause_queue(io, ledger, placement, app, decode(argument)?)?;
            Ok(Reply::Committed(Payload::empty()))
        }
        wire::SCHEDULE => {
            let control = decode(argument)?;
            control_schedule(io, ledger, placement, callers, schedules, app, control)
        }
        wire::QUEUES => {
            let mut queues = queries::queues(ledger, placement, schedules, io.now);
            queues.retain(|queue| {
                // A name that has left the configuration is not declared, so its workers learn of it only here.
                let is_retired = || ledger.catalog().policy(&queue.name).is_none();
                access::may_steer(io, app, &queue.name)
                    || (is_retired() && placement.scheduler().is_offered(app, &queue.name))
            });
            Ok(Reply::Now(encode(&queues)))
        }
        wire::ENQUEUE => {
            ledger.check_store()?;
            let (id, is_created) =
                admission::enqueue(io, ledger, placement, callers, app, argument, headers)?;
            Ok(Reply::Record(id, Some(is_created)))
        }
        wire::RETRY => Ok(Reply::Record(
            retry(io, ledger, placement, callers, app, &decode(argument)?)?,
            None,
        )),
        wire::LOG => {
            ledger.check_reads()?;
            let selection = decode(argument)?;
            Ok(Reply::Log(
                find_selected(io, ledger, callers, app, &selection)?.0,
                selection.offset,
            ))
        }
        _ => Err(failure::not_found(format!("a hub has no ability `{ability}`")).into()),
    }
}

fn find_selected<'a>(
    io: &Io,
    ledger: &'a Ledger,
    callers: &Callers,
    app: &AppId,
    selection: &Selection,
) -> Result<(JobId, &'a Job), Unserved> {
    let key = selection.key.as_deref();
    ledger
        .catalog()
        .find_id(&selection.job)?
        .filter(|found| callers.allows_with_key(io, ledger, app, JobAction::Watch, found.0, key))
        .ok_or_else(|| failure::not_found(format!("the hub has no job `{}`", selection.job)).into())
}

fn pause_queue(
    io: &Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    app: &AppId,
    Pause { name, is_paused }: Pause,
) -> Result<(), Answer> {
    if !access::may_steer(io, app, &name) {
        return Err(failure::forbidden());
    }
    if !ledger.catalog().has_name(&name) {
        return Err(failure::unknown_job(&name));
    }
    ledger.check_store()?;
    tracing::info!(job = %name, is_paused, by = %app, "pausing or resuming a queue");
    placement.set_paused(&name, is_paused);
    ledger.save_paused(name, is_paused);
    Ok(())
}

fn control_schedule(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    schedules: &mut Schedules,
    app: &AppId,
    ScheduleControl { id, action }: ScheduleControl,
) -> Result<Reply, Unserved> {
    let name = schedules.get(&id).map(|it| &*it.schedule.job);
    let name = name.ok_or_else(|| ticks::unknown(&id))?;
    let starts = action == ScheduleAction::Start;
    if !access::may_steer(io, app, name) || (starts && !access::may_run(io, app, name)) {
        return Err(failure::forbidden().into());
    }
    ledger.check_store()?;
    let reply = if starts {
        Reply::Record(
            ticks::start_schedule(io, ledger, placement, callers, schedules, &id)?,
            Some(true),
        )
    } else {
        ticks::pause_schedule(io, ledger, schedules, &id, action == ScheduleAction::Pause);
        Reply::Committed(Payload::empty())
    };
    tracing::info!(schedule = id, ?action, by = %app, "controlling a schedule");
    Ok(reply)
}

fn retry(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    app: &AppId,
    selection: &Selection,
) -> Result<JobId, Unserved> {
    let (id, job) = find_selected(io, ledger, callers, app, selection)?;
    let record = &job.record;
    if !callers.may_retry(io, ledger, app, id, selection.key.as_deref()) {
        return Err(failure::forbidden().into());
    }
    if !matches!(job.stage(), JobStage::Failed | JobStage::Aborted) {
        return Err(Answer::rejected(&format!(
            "only a failed or aborted job can be retried; this one's stage is `{}`",
            job.stage()
        ))
        .into());
    }
    if record.size(Field::Argument) == 0 {
        return Err(Answer::rejected(
            "the job's argument is no longer stored: submit the job again",
        )
        .into());
    }
    ledger.check_capacity(
        &record.from,
        &record.name,
        record.size(Field::Argument) as usize,
    )?;
    ledger.check_revival(id)?;
    let from_start = selection.from_start;
    lifecycle::retry_one(io, ledger, placement, callers, id, app, from_start);
    Ok(id)
}
