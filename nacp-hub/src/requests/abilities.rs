//! Dispatches the calls of a hub's abilities, and serves those that retry a job or pause a queue (specification, 16.4).

use nacp_jobs::failure;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::access;
use nacp_jobs::owner::argument;
use nacp_jobs::owner::argument::decode;
use nacp_jobs::owner::controls::Operator;
use nacp_jobs::wire::{
    self, Batches, Pause, ScheduleAction, ScheduleControl, Select, Selection, encode,
};
use nacp_jobs::{JobQuery, JobRecord, JobStage};
use nacp_link::{Answer, JobAction};
use nacp_proto::{AppId, Headers, Payload};

use super::{batches, queries, ticks};
use crate::catalog::{Job, Unread};
use crate::deferred::Unserved;
use crate::hub::Hub;
use crate::job::record::Field;
use crate::pending::AfterCommit;

/// A call of one of the hub's abilities.
#[derive(Clone, Copy)]
pub(crate) struct AbilityCall<'a> {
    pub(crate) app: &'a AppId,
    pub(crate) ability: &'a str,
    pub(crate) argument: (&'a Payload, Option<&'a Headers>),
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

impl Hub {
    pub(super) fn serve_call(
        &mut self,
        io: &mut Io,
        call: AbilityCall<'_>,
        operator: Operator,
    ) -> Result<(), Unread> {
        let AbilityCall { app, ability, .. } = call;
        match self.reply_to(io, call) {
            Err(Unserved::Unread(unread)) => return Err(unread),
            Err(Unserved::Refused(refusal)) if wire::BATCH_ABILITIES.contains(&ability) => {
                let refusal = failure::understood(refusal);
                self.ledger.refuse(io, operator, refusal)
            }
            Err(Unserved::Refused(refusal)) => self.ledger.refuse(io, operator, refusal),
            Ok(Reply::Committed(payload)) => {
                let answer = Answer::ok(payload);
                self.ledger
                    .after_commit(AfterCommit::Respond(operator, answer));
            }
            Ok(Reply::Results(query)) => self.read_results(io, app, &query, operator)?,
            Ok(Reply::Now(payload)) => operator.respond(io, Answer::ok(payload)),
            Ok(Reply::Record(id, is_created)) => {
                let record = self.ledger.job(id).map(|job| JobRecord {
                    is_created,
                    ..self.describe_job(io, app, id, job)
                });
                let answer = Answer::ok(encode(&record));
                self.ledger
                    .after_commit(AfterCommit::Respond(operator, answer));
            }
            Ok(Reply::Log(id, offset)) => self.read_log(id, operator, offset),
        }
        Ok(())
    }

    fn reply_to(&mut self, io: &mut Io, call: AbilityCall<'_>) -> Result<Reply, Unserved> {
        let (app, ability, (argument, headers)) = (call.app, call.ability, call.argument);
        match ability {
            wire::HISTORY | wire::FIND => {
                let query = match ability {
                    wire::FIND => argument::query(argument, true)?,
                    _ => decode::<Option<_>>(argument)?.unwrap_or_default(),
                };
                let page = self.history_page(io, app, &query)?;
                Ok(Reply::Now(encode(&page)))
            }
            wire::RESULTS => {
                self.ledger.check_reads()?;
                batches::check_open_pages(&self.ledger, app)?;
                Ok(Reply::Results(argument::query(argument, true)?))
            }
            wire::BATCHES => {
                let Batches { batch } = decode::<Option<_>>(argument)?.unwrap_or_default();
                let infos = queries::batch_infos(io, &self.ledger, app, batch.as_deref());
                Ok(Reply::Now(encode(&infos)))
            }
            wire::ADD => {
                self.ledger.check_store()?;
                let added = self.add_jobs(io, app, argument, headers)?;
                Ok(Reply::Committed(encode(&added)))
            }
            wire::SELECT => {
                let select: Select = decode(argument)?;
                let step = self.select_step(io, app, &select)?;
                // Without a change, there is no reason to wait for a store that may be full.
                let is_unchanged = step.applied == 0 && self.ledger.store().is_write_failing();
                Ok(match select.is_dry_run || is_unchanged {
                    true => Reply::Now(encode(&step)),
                    false => Reply::Committed(encode(&step)),
                })
            }
            wire::PAUSE => {
                self.pause_queue(io, app, decode(argument)?)?;
                Ok(Reply::Committed(Payload::empty()))
            }
            wire::SCHEDULE => self.control_schedule(io, app, decode(argument)?),
            wire::QUEUES => {
                let mut queues = self.describe_queues(io.now);
                queues.retain(|queue| {
                    // A name that has left the configuration is not declared, so its workers learn of it only here.
                    let is_retired = || self.ledger.catalog().policy(&queue.name).is_none();
                    access::may_steer(io, app, &queue.name)
                        || (is_retired() && self.placement.scheduler().is_offered(app, &queue.name))
                });
                Ok(Reply::Now(encode(&queues)))
            }
            wire::relay::RELAYED => {
                let jobs = self.list_relayed(io, app, &decode(argument)?)?;
                Ok(Reply::Now(encode(&jobs)))
            }
            wire::ENQUEUE => {
                self.ledger.check_store()?;
                let (id, is_created) = self.enqueue(io, app, argument, headers)?;
                Ok(Reply::Record(id, Some(is_created)))
            }
            wire::RETRY => {
                let id = self.retry_selected(io, app, &decode(argument)?)?;
                Ok(Reply::Record(id, None))
            }
            wire::LOG => {
                self.ledger.check_reads()?;
                let selection = decode(argument)?;
                let (id, _) = self.find_selected(io, app, &selection)?;
                Ok(Reply::Log(id, selection.offset))
            }
            _ => Err(failure::not_found(format!("a hub has no ability `{ability}`")).into()),
        }
    }

    fn find_selected(
        &self,
        io: &Io,
        app: &AppId,
        selection: &Selection,
    ) -> Result<(JobId, &Job), Unserved> {
        let key = selection.key.as_deref();
        self.ledger
            .catalog()
            .find_id(&selection.job)?
            .filter(|found| self.allows_with_key(io, app, JobAction::Watch, found.0, key))
            .ok_or_else(|| {
                failure::not_found(format!("the hub has no job `{}`", selection.job)).into()
            })
    }

    fn pause_queue(
        &mut self,
        io: &Io,
        app: &AppId,
        Pause { name, is_paused }: Pause,
    ) -> Result<(), Answer> {
        if !access::may_steer(io, app, &name) {
            return Err(failure::forbidden());
        }
        if !self.ledger.catalog().has_name(&name) {
            return Err(failure::unknown_job(&name));
        }
        self.ledger.check_store()?;
        tracing::info!(job = %name, is_paused, by = %app, "pausing or resuming a queue");
        self.placement.set_paused(&name, is_paused);
        self.ledger.save_paused(name, is_paused);
        Ok(())
    }

    fn control_schedule(
        &mut self,
        io: &mut Io,
        app: &AppId,
        ScheduleControl { id, action }: ScheduleControl,
    ) -> Result<Reply, Unserved> {
        let name = self.schedules.get(&id).map(|it| &*it.schedule.job);
        let name = name.ok_or_else(|| ticks::unknown(&id))?;
        let starts = action == ScheduleAction::Start;
        if !access::may_steer(io, app, name) || (starts && !access::may_run(io, app, name)) {
            return Err(failure::forbidden().into());
        }
        self.ledger.check_store()?;
        let reply = if starts {
            Reply::Record(self.start_schedule(io, &id)?, Some(true))
        } else {
            self.pause_schedule(io, &id, action == ScheduleAction::Pause);
            Reply::Committed(Payload::empty())
        };
        tracing::info!(schedule = id, ?action, by = %app, "controlling a schedule");
        Ok(reply)
    }

    fn retry_selected(
        &mut self,
        io: &mut Io,
        app: &AppId,
        selection: &Selection,
    ) -> Result<JobId, Unserved> {
        let (id, job) = self.find_selected(io, app, selection)?;
        let (record, key) = (&job.record, selection.key.as_deref());
        if !self.callers.may_retry(io, &self.ledger, app, id, key) {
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
        let bytes = record.size(Field::Argument) as usize;
        self.ledger
            .check_capacity(&record.payer(), &record.name, bytes)?;
        self.ledger.check_revival(id)?;
        self.retry_one(io, id, app, selection.from_start);
        Ok(id)
    }
}
