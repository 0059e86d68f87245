//! Lists and describes a hub's jobs, queues and batches, and changes nothing (specification, 16.4).

use std::collections::BTreeMap;
use std::time::Instant;

use nacp_jobs::BatchInfo;
use nacp_jobs::JobInfo;
use nacp_jobs::failure;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::{access, scope};
use nacp_jobs::service;
use nacp_jobs::wire::relay::UserJobs;
use nacp_jobs::wire::{self, Holding, Locate, Located};
use nacp_jobs::{AttemptInfo, JobPage, JobQuery, JobRecord, JobStage, QueueInfo};
use nacp_link::{Answer, JobAction, RunningId};
use nacp_proto::AppId;

use crate::catalog::{Job, MAX_PAGE, MAX_SCANNED, Order, Unread, history_window};
use crate::clock::millis;
use crate::hub::Hub;
use crate::job::state::State;
use crate::ledger::Ledger;
use crate::rights::may_see;

/// The largest integer that JavaScript represents exactly.
const MAX_EXACT: u64 = (1 << 53) - 1;

impl Hub {
    pub(super) fn history_page(
        &self,
        io: &Io,
        app: &AppId,
        query: &JobQuery,
    ) -> Result<JobPage, Unread> {
        let now = self.ledger.clock().date(io.now);
        let key = query.key.as_deref();
        let is_visible = |id| self.allows_with_key(io, app, JobAction::Watch, id, key);
        let page = self.ledger.catalog().page(
            query,
            now,
            history_window(query),
            Order::NewestFirst,
            is_visible,
        )?;
        let (jobs, next) = (page.visible, page.next.map(|id| id.0 + 1));
        let is_empty = jobs.is_empty() && query.cursor.or(next).is_none();
        let (is_unknown_name, is_unknown_batch) = unknowns(io, &self.ledger, app, query, is_empty);
        Ok(JobPage {
            jobs: jobs
                .into_iter()
                .map(|(id, job)| self.describe_job(io, app, id, job))
                .collect(),
            next,
            is_unknown_name,
            is_unknown_batch,
            _more: (),
        })
    }

    /// Responds to `NApp.jobs`.
    pub(crate) fn list_jobs(&self, io: &Io, app: &AppId) -> Vec<JobInfo> {
        let readers = self.callers.readers.iter();
        let attached = readers.filter(|(_, reader)| reader.from == *app);
        let attached = attached.map(|(_, reader)| reader.job).collect();
        let is_visible = |id| self.allows(io, app, JobAction::Watch, id);
        let payer = access::payer(Some(&scope::of(io, app)), app);
        let jobs = self
            .ledger
            .catalog()
            .unfinished(&payer, &attached, is_visible);
        let info = |(id, job): (_, &Job)| JobInfo {
            is_of_another_user: !scope::is_reached(io, app, job.record.scope.as_ref()),
            ..self.job_info(io, id, job)
        };
        jobs.into_iter().map(info).collect()
    }

    /// Responds to `NApp.relayed`.
    pub(super) fn list_relayed(
        &self,
        io: &Io,
        app: &AppId,
        wanted: &UserJobs,
    ) -> Result<Vec<JobInfo>, Answer> {
        let prefix = app
            .kind()
            .filter(|it| service::is_replica(io, app, it.as_str()));
        let prefix = prefix.ok_or_else(failure::forbidden)?;
        let scope = scope::in_service(prefix.as_str(), &wanted.scope);
        let catalog = self.ledger.catalog();
        let ids = match &wanted.job {
            Some(id) => Vec::from_iter(catalog.find_unarchived(id)),
            None => catalog
                .of_caller(&access::payer(Some(&scope), app))
                .collect(),
        };
        let jobs = ids
            .into_iter()
            .filter_map(|id| Some((id, catalog.get(id)?)));
        let jobs = jobs.filter(|(id, job)| {
            job.record.scope.as_ref() == Some(&scope)
                && job.is_accepted
                && !job.stage().is_finished()
                && self.allows(io, app, JobAction::Watch, *id)
        });
        Ok(jobs.map(|(id, job)| self.job_info(io, id, job)).collect())
    }

    fn job_info(&self, io: &Io, id: JobId, job: &Job) -> JobInfo {
        let wait_reason = self.placement.wait_reason(io, &self.ledger, id, job);
        JobInfo {
            id: job.record.id.clone(),
            name: job.record.name.to_string(),
            key: Some(job.record.key.clone().into()),
            from: job.record.from.clone(),
            user: job.record.user().map(|it| it.as_str().to_owned()),
            is_of_another_user: false,
            age_ms: (self.ledger.clock().date(io.now)).saturating_sub(job.record.since),
            state: job.status().state(),
            progress: job.record.progress().cloned(),
            quarantined: None,
            wait_reason: wait_reason.map(str::to_owned),
            _more: (),
        }
    }

    pub(crate) fn describe_queues(&self, now: Instant) -> Vec<QueueInfo> {
        self.ledger
            .catalog()
            .names()
            .map(|name| {
                let (counts, oldest) = self.ledger.catalog().counts(name);
                let [queued, delayed, paused, running, succeeded, failed, aborted] = counts;
                let oldest_age_ms = oldest.map_or(0, |job| {
                    let due = job.record.since.max(job.record.start_at().unwrap_or(0));
                    self.ledger.clock().date(now).saturating_sub(due)
                });
                let policy = self.ledger.catalog().policy(name);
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
                    workers: self.placement.workers_of(&self.ledger, name),
                    is_paused: self.ledger.store().meta.paused.contains(name),
                    concurrency: policy.and_then(|policy| policy.concurrency),
                    concurrency_per_key: policy.and_then(|policy| policy.concurrency_per_key),
                    rate: policy.and_then(|policy| Some(policy.rate?.to_string())),
                    rate_per_key: policy.and_then(|policy| Some(policy.rate_per_key?.to_string())),
                    keep_results_ms: Some(millis(self.ledger.config().keep_results).min(MAX_EXACT)),
                    schedules: self.schedules.describe(name),
                    _more: (),
                }
            })
            .collect()
    }

    pub(super) fn describe_job(&self, io: &Io, app: &AppId, id: JobId, job: &Job) -> JobRecord {
        let shown = |text: &String, id: Option<&String>| match id.filter(|_| io.is_outsider(app)) {
            Some(id) => failure::withheld(id),
            None => text.clone(),
        };
        let (record, stage) = (&job.record, job.stage());
        let operators = record.operators.as_deref().cloned().unwrap_or_default();
        JobRecord {
            id: record.id.clone(),
            name: record.name.clone().into(),
            key: Some(record.key.clone().into()),
            from: Some(record.from.clone()),
            user: record.user().map(|it| it.as_str().to_owned()),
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
                .map(|error| shown(&error.text, error.id.as_ref())),
            // Only a first attempt is ever reserved.
            attempts: if record.is_unconfirmed() {
                Vec::new()
            } else {
                let show = |it: &AttemptInfo| AttemptInfo {
                    error: it
                        .error
                        .as_ref()
                        .map(|text| shown(text, it.error_id.as_ref())),
                    ..it.clone()
                };
                record.attempts.iter().map(show).collect()
            },
            aborted_by: operators.aborted_by,
            retried_by: operators.retried_by,
            is_created: None,
            priority: record.priority(),
            start_at: record.start_at(),
            concurrency_key: record.concurrency_key().map(String::from),
            batches: record.batches().iter().map(ToString::to_string).collect(),
            after: record.dependency().map(|after| after.batch.to_string()),
            wait_reason: self
                .placement
                .wait_reason(io, &self.ledger, id, job)
                .map(str::to_owned),
            _more: (),
        }
    }

    pub(super) fn serve_locate(
        &self,
        io: &mut Io,
        app: &AppId,
        Locate { name, keys, .. }: &Locate,
        request: &RunningId,
    ) -> Result<(), Unread> {
        let (mut jobs, mut unread, mut evicted) = (Vec::new(), Vec::new(), 0);
        for key in keys.iter().take(wire::MAX_LOCATE) {
            let key = access::scoped(io, app, name.clone(), key.clone());
            let allows =
                |key: &_, owner| access::allows_by_key(io, app, JobAction::Watch, key, owner);
            let found = self.ledger.catalog().find_for(io, app, &key);
            if let Ok(found) = &found
                && self.ledger.is_evicted(io, app, &key, found.map(|it| it.1))
                && allows(&key, Some(app))
            {
                jobs.push(Holding::Succeeded);
                evicted += 1;
                continue;
            }
            let id = match found {
                Ok(found) => found.and_then(|(id, Job { record, .. })| {
                    allows(&record.job_key(), Some(&record.from)).then_some(id)
                }),
                // While reads fail, the hash must do: a key that seems unknown would run again elsewhere. A stub names no owner.
                Err(Unread(ids)) if !self.ledger.can_fetch() && allows(&key, None) => {
                    ids.first().copied()
                }
                Err(Unread(ids)) => {
                    unread.extend(ids);
                    continue;
                }
            };
            let state = id.and_then(|id| self.ledger.state(id));
            jobs.push(match state.map(State::stage) {
                None => Holding::Unknown,
                Some(JobStage::Succeeded) => Holding::Succeeded,
                Some(stage) if stage.is_finished() => Holding::Ended,
                Some(_) => Holding::Active,
            });
        }
        Unread::check(unread)?;
        let is_accepting = self.ledger.check_store().is_ok();
        io.respond(
            request,
            Answer::ok(wire::encode(&Located {
                is_accepting,
                jobs,
                evicted,
                free: None,
            })),
        );
        Ok(())
    }
}

/// Responds to `NApp.batches`.
pub(super) fn batch_infos(
    io: &Io,
    ledger: &Ledger,
    app: &AppId,
    batch: Option<&str>,
) -> Vec<BatchInfo> {
    let index = ledger.catalog().batches();
    let named = batch.into_iter().flat_map(|batch| index.named(batch));
    let named = named.filter(|(group, _)| may_see(io, app, group));
    let names = ledger.catalog().names().filter(|name| {
        batch.is_none() && (access::may_list(io, app, name) || access::may_run(io, app, name))
    });
    // A batch that strangers share, or that has no owner, is only for those who know its name.
    let mut own = Vec::from_iter(scope::earlier(io, app).chain([Some(scope::of(io, app))]));
    own.retain(|it| scope::is_private(it.as_ref()) && !scope::is_claimed(io, app, it.as_ref()));
    let listed = Vec::from_iter(
        ledger
            .catalog()
            .names()
            .filter(|name| access::may_list(io, app, name)),
    );
    let newest = (index.newest(names))
        .filter(|(group, _)| own.contains(&group.scope) || listed.contains(&&group.name))
        .take(MAX_SCANNED);
    let (mut infos, mut positions) = (Vec::<BatchInfo>::new(), BTreeMap::new());
    for (group, members) in named.chain(newest) {
        let position = *positions
            .entry((&group.batch, &group.name))
            .or_insert(infos.len());
        if position == infos.len() {
            infos.push(BatchInfo::new(&group.batch, &group.name));
        }
        let (stages, info) = (&members.stages, &mut infos[position]);
        let oldest = stages.iter().filter_map(|jobs| jobs.first()).min();
        let oldest = oldest.and_then(|id| ledger.catalog().outline(id));
        let empty_since = members.losses.empty.as_ref().map(|it| it.since);
        info.add(
            stages.each_ref().map(|jobs| jobs.len() as u64),
            oldest.map(|(job, _)| job.since).or(empty_since),
        );
        let [lost, unsuccessful] = members.losses.missing();
        info.lost = info.lost.saturating_add(lost);
        info.lost_unsuccessful = (info.lost_unsuccessful).saturating_add(unsuccessful);
    }
    infos.truncate(MAX_PAGE);
    infos
}

/// Returns whether a query's name and its batch are unknown, and so probably mistyped.
///
/// `is_empty` says that the query has found nothing. An app may see its own jobs in a batch that it may not count.
pub(super) fn unknowns(
    io: &Io,
    ledger: &Ledger,
    app: &AppId,
    query: &JobQuery,
    is_empty: bool,
) -> (bool, bool) {
    let is_missing = |batch| is_empty && batch_infos(io, ledger, app, Some(batch)).is_empty();
    (
        query
            .name
            .as_deref()
            .is_some_and(|name| !ledger.catalog().has_name(name)),
        query.batch.as_deref().is_some_and(is_missing),
    )
}
