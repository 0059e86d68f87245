//! The abilities that list, describe and retry a hub's jobs (specification, 16.4), and the dispatch of the others.

use std::time::Instant;

use nacp_link::{Answer, JobAction};
use nacp_proto::{AppId, Headers, Payload};

use crate::argument::{self, decode};
use crate::failure;
use crate::history::{JobPage, JobQuery, JobRecord, JobStage, QueueInfo, WorkerInfo};
use crate::hub::catalog::{Job, Order, Unread, history_window};
use crate::hub::clock::millis;
use crate::hub::deferred::{Task, Unserved};
use crate::hub::job::record::Field;
use crate::hub::job::state::State;
use crate::hub::transitions::ticks;
use crate::hub::{Commit, Hub, Read};
use crate::ids::JobId;
use crate::io::Io;
use crate::owner::access;
use crate::owner::controls::Operator;
use crate::status::JobInfo;
use crate::wire::{
    self, Batches, Pause, ScheduleAction, ScheduleControl, Select, Selection, encode,
};

enum Reply {
    Now(Payload),
    /// The job's record, once that is committed, and whether a submission has created it.
    Record(JobId, Option<bool>),
    /// A response that waits for the changes made so far.
    Committed(Payload),
    Log(JobId, u64),
    Results(JobQuery),
}

/// The largest integer that JavaScript represents exactly.
const MAX_EXACT: u64 = (1 << 53) - 1;

impl Hub {
    pub(crate) fn serve(
        &mut self,
        io: &mut Io,
        app: &AppId,
        ability: &str,
        argument: (&Payload, Option<&Headers>),
        operator: Operator,
    ) {
        let serve = |hub: &mut Self, io: &mut Io| {
            hub.serve_now(io, app, ability, argument, operator.clone())
        };
        self.serve_or_defer(io, app, serve, || Task::Ability {
            app: app.clone(),
            name: ability.into(),
            argument: argument.0.clone(),
            headers: argument.1.cloned(),
            operator: operator.clone(),
        });
    }

    /// Refuses a request that needs records which the failing store cannot give.
    pub(super) fn refuse_unread(&mut self, io: &mut Io, operator: Operator) {
        if let Err(unavailable) = self.check_store() {
            operator.respond(io, unavailable);
        }
    }

    /// Refuses the pages and logs that wait for a store which can be neither read nor written, and so is not merely full.
    pub(in crate::hub) fn refuse_exports(&mut self, io: &mut Io) {
        if !self.is_closed && self.store.is_read_failing() && self.store.is_write_failing() {
            let operators = self.store.reads_mut().filter_map(Read::take_operator);
            for operator in operators.collect::<Vec<_>>() {
                self.refuse_unread(io, operator);
            }
        }
    }

    pub(super) fn serve_now(
        &mut self,
        io: &mut Io,
        app: &AppId,
        ability: &str,
        argument: (&Payload, Option<&Headers>),
        operator: Operator,
    ) -> Result<(), Unread> {
        match self.reply(io, app, ability, argument) {
            Err(Unserved::Unread(unread)) => return Err(unread),
            Err(Unserved::Refused(refusal)) if wire::BATCH_ABILITIES.contains(&ability) => {
                self.refuse(io, operator, failure::understood(refusal))
            }
            Err(Unserved::Refused(refusal)) => self.refuse(io, operator, refusal),
            Ok(Reply::Committed(payload)) => self
                .store
                .after_commit(Commit::Respond(operator, Answer::ok(payload))),
            Ok(Reply::Results(query)) => self.read_results(io, app, &query, operator)?,
            Ok(Reply::Now(payload)) => operator.respond(io, Answer::ok(payload)),
            Ok(Reply::Record(id, is_created)) => {
                let record = self.catalog.get(id).map(|job| JobRecord {
                    is_created,
                    ..self.describe(io, id, job)
                });
                let answer = Answer::ok(encode(&record));
                self.store.after_commit(Commit::Respond(operator, answer));
            }
            Ok(Reply::Log(id, offset)) => self.read_log(id, operator, offset),
        }
        Ok(())
    }

    fn reply(
        &mut self,
        io: &mut Io,
        app: &AppId,
        ability: &str,
        (argument, headers): (&Payload, Option<&Headers>),
    ) -> Result<Reply, Unserved> {
        match ability {
            wire::HISTORY => Ok(Reply::Now(encode(&self.history(
                io,
                app,
                &decode::<Option<_>>(argument)?.unwrap_or_default(),
            )?))),
            wire::FIND => Ok(Reply::Now(encode(&self.history(
                io,
                app,
                &argument::query(argument, true)?,
            )?))),
            wire::RESULTS => {
                self.check_reads()?;
                self.check_open_pages(app)?;
                Ok(Reply::Results(argument::query(argument, true)?))
            }
            wire::BATCHES => {
                let Batches { batch } = decode::<Option<_>>(argument)?.unwrap_or_default();
                Ok(Reply::Now(encode(&self.batches(io, app, batch.as_deref()))))
            }
            wire::ADD => {
                self.check_store()?;
                Ok(Reply::Committed(encode(&self.add(
                    io,
                    app,
                    (argument, headers),
                )?)))
            }
            wire::SELECT => {
                let select: Select = decode(argument)?;
                let step = self.select_step(io, app, &select)?;
                // Without a change, there is no reason to wait for a store that may be full.
                let is_unchanged = step.applied == 0 && self.store.is_write_failing();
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
                let mut queues = self.queues(io.now);
                queues.retain(|queue| {
                    // A name that has left the configuration is not declared, so its workers learn of it only here.
                    let is_retired = || self.catalog.policy(&queue.name).is_none();
                    access::may_steer(io, app, &queue.name)
                        || (is_retired() && self.scheduler.is_offered(app, &queue.name))
                });
                Ok(Reply::Now(encode(&queues)))
            }
            wire::ENQUEUE => {
                self.check_store()?;
                let (id, is_created) = self.enqueue(io, app, argument, headers)?;
                Ok(Reply::Record(id, Some(is_created)))
            }
            wire::RETRY => Ok(Reply::Record(
                self.retry(io, app, &decode(argument)?)?,
                None,
            )),
            wire::LOG => {
                self.check_reads()?;
                let selection = decode(argument)?;
                Ok(Reply::Log(
                    self.select(io, app, &selection)?.0,
                    selection.offset,
                ))
            }
            _ => Err(failure::not_found(format!("a hub has no ability `{ability}`")).into()),
        }
    }

    fn select(
        &self,
        io: &Io,
        app: &AppId,
        selection: &Selection,
    ) -> Result<(JobId, &Job), Unserved> {
        self.catalog
            .find_id(&selection.job)?
            .filter(|found| {
                self.allows_with_key(io, app, JobAction::Watch, found.0, selection.key.as_deref())
            })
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
        if !self.catalog.has_name(&name) {
            return Err(failure::unknown_job(&name));
        }
        self.check_store()?;
        tracing::info!(job = %name, is_paused, by = %app, "pausing or resuming a queue");
        self.scheduler.set_paused(&name, is_paused);
        if is_paused {
            self.store.meta.paused.insert(name);
            self.store.require_format(3);
        } else {
            self.store.meta.paused.remove(&name);
        }
        self.store.save_meta();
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
        self.check_store()?;
        let reply = if starts {
            Reply::Record(self.start_schedule(io, &id)?, Some(true))
        } else {
            self.pause_schedule(io, &id, action == ScheduleAction::Pause);
            Reply::Committed(Payload::empty())
        };
        tracing::info!(schedule = id, ?action, by = %app, "controlling a schedule");
        Ok(reply)
    }

    pub(super) fn may_retry(&self, io: &Io, app: &AppId, id: JobId, key: Option<&str>) -> bool {
        let may_start = |Job { record, .. }: &Job| {
            access::allows_by_key(
                io,
                app,
                JobAction::Start,
                &record.job_key(),
                Some(&record.from),
            )
        };
        self.allows_with_key(io, app, JobAction::Control, id, key)
            && self.catalog.get(id).is_some_and(may_start)
    }

    fn retry(
        &mut self,
        io: &mut Io,
        app: &AppId,
        selection: &Selection,
    ) -> Result<JobId, Unserved> {
        let (id, job) = self.select(io, app, selection)?;
        let record = &job.record;
        if !self.may_retry(io, app, id, selection.key.as_deref()) {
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
        self.check_capacity(
            &record.from,
            &record.name,
            record.size(Field::Argument) as usize,
        )?;
        self.check_revival(id)?;
        self.retry_one(io, id, app, selection.from_start);
        Ok(id)
    }

    fn history(&self, io: &Io, app: &AppId, query: &JobQuery) -> Result<JobPage, Unread> {
        let now = self.clock.date(io.now);
        let key = query.key.as_deref();
        let is_visible = |id| self.allows_with_key(io, app, JobAction::Watch, id, key);
        let page = self.catalog.page(
            query,
            now,
            history_window(query),
            Order::NewestFirst,
            is_visible,
        )?;
        let (jobs, next) = (page.visible, page.next.map(|id| id.0 + 1));
        let is_empty = jobs.is_empty() && query.cursor.or(next).is_none();
        let (is_unknown_name, is_unknown_batch) = self.unknowns(io, app, query, is_empty);
        Ok(JobPage {
            jobs: jobs
                .into_iter()
                .map(|(id, job)| self.describe(io, id, job))
                .collect(),
            next,
            is_unknown_name,
            is_unknown_batch,
        })
    }

    /// Responds to `NApp.jobs`.
    pub(crate) fn list(&self, io: &Io, app: &AppId) -> Vec<JobInfo> {
        let attached = self
            .readers
            .iter()
            .filter(|(_, reader)| reader.from == *app);
        let attached = attached.map(|(_, reader)| reader.job).collect();
        let is_visible = |id| self.allows(io, app, JobAction::Watch, id);
        let jobs = self.catalog.unfinished(app, &attached, is_visible);
        jobs.into_iter()
            .map(|(id, job)| JobInfo {
                id: job.record.id.clone(),
                name: job.record.name.to_string(),
                key: Some(job.record.key.clone().into()),
                from: job.record.from.clone(),
                age_ms: self.clock.date(io.now).saturating_sub(job.record.since),
                state: job.status().state(),
                progress: job.record.progress().cloned(),
                quarantined: None,
                wait_reason: self.wait_reason(io, id, job).map(str::to_owned),
            })
            .collect()
    }

    pub(crate) fn queues(&self, now: Instant) -> Vec<QueueInfo> {
        self.catalog
            .names()
            .map(|name| {
                let (counts, oldest) = self.catalog.counts(name);
                let [queued, delayed, paused, running, succeeded, failed, aborted] = counts;
                let oldest_age_ms = oldest.map_or(0, |job| {
                    let due = job.record.since.max(job.record.start_at().unwrap_or(0));
                    self.clock.date(now).saturating_sub(due)
                });
                let policy = self.catalog.policy(name);
                QueueInfo {
                    name: name.clone().into(),
                    queued,
                    delayed,
                    paused,
                    running,
                    succeeded,
                    failed,
                    aborted,
                    oldest_age_ms,
                    workers: self.workers_of(name),
                    is_paused: self.store.meta.paused.contains(name),
                    concurrency: policy.and_then(|policy| policy.concurrency),
                    concurrency_per_key: policy.and_then(|policy| policy.concurrency_per_key),
                    rate: policy.and_then(|policy| Some(policy.rate?.to_string())),
                    rate_per_key: policy.and_then(|policy| Some(policy.rate_per_key?.to_string())),
                    keep_results_ms: Some(millis(self.config.keep_results).min(MAX_EXACT)),
                    schedules: self.schedules.describe(name),
                }
            })
            .collect()
    }

    fn workers_of(&self, name: &str) -> Vec<WorkerInfo> {
        let mut workers = self
            .scheduler
            .describe(name, |app| self.attempts.workers.is_unreachable(app));
        // These take slots, but count as queued.
        let unconfirmed = self
            .attempts
            .unconfirmed
            .iter()
            .filter_map(|id| self.catalog.get(*id));
        let own = unconfirmed.filter(|job| job.record.name == name);
        for attempt in own.filter_map(|job| job.record.current_attempt()) {
            for worker in workers.iter_mut().filter(|it| it.app == attempt.worker) {
                worker.running = worker.running.saturating_sub(1);
            }
        }
        workers
    }

    /// Returns why an unfinished job makes no progress (specification, 16.4.8).
    fn wait_reason(&self, io: &Io, id: JobId, job: &Job) -> Option<&'static str> {
        let record = &job.record;
        match job.state() {
            State::Queued => {
                let (key, now) = (record.concurrency_key(), self.clock.now(io));
                // The response to a retry is made before the job is given to a free worker.
                let next = self.scheduler.next(&record.name, now);
                let waits = next.is_none_or(|(next, _)| next != id);
                waits.then(|| self.scheduler.wait_reason(&record.name, &key, now))
            }
            State::Blocked => Some("previous-attempt"),
            State::Delayed | State::Scheduled => Some("delay"),
            State::Waiting => Some("dependency"),
            State::Starting
            | State::Unconfirmed
            | State::Running
            | State::Paused
            | State::Overdue
            | State::Stopping => {
                let is_unreachable = self
                    .attempts
                    .workers
                    .is_unreachable(&self.attempts.get(id)?.worker);
                is_unreachable.then_some("unreachable-worker")
            }
            State::Held | State::Committing(..) | State::Finished(_) => None,
        }
    }

    pub(in crate::hub) fn describe(&self, io: &Io, id: JobId, job: &Job) -> JobRecord {
        let (record, stage) = (&job.record, job.stage());
        let operators = record.operators.as_deref().cloned().unwrap_or_default();
        JobRecord {
            id: record.id.clone(),
            name: record.name.clone().into(),
            key: Some(record.key.clone().into()),
            from: Some(record.from.clone()),
            stage,
            submitted_at: Some(record.since),
            finished_at: record.at.filter(|_| stage.is_finished()),
            retry_at: record.at.filter(|_| stage == JobStage::Delayed),
            place: job.place(),
            progress: record.progress().cloned(),
            error: record
                .error
                .as_ref()
                .filter(|_| stage.is_finished())
                .map(|error| error.text.clone()),
            // Only a first attempt is ever reserved.
            attempts: if record.is_unconfirmed() {
                Vec::new()
            } else {
                record.attempts.to_vec()
            },
            aborted_by: operators.aborted_by,
            retried_by: operators.retried_by,
            is_created: None,
            priority: record.priority(),
            start_at: record.start_at(),
            concurrency_key: record.concurrency_key().map(String::from),
            batches: record.batches().iter().map(ToString::to_string).collect(),
            after: record.dependency().map(|after| after.batch.to_string()),
            wait_reason: self.wait_reason(io, id, job).map(str::to_owned),
        }
    }
}
