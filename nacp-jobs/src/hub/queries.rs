//! The abilities that list, describe and retry a hub's jobs (specification, 16.4).

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::time::Instant;

use nacp_link::{Answer, JobAction, Wish};
use nacp_proto::{AppId, Payload};

use super::record::Field;
use super::table::Job;
use super::{Commit, Hub, Read};
use crate::argument::decode;
use crate::controls::Operator;
use crate::history::{JobPage, JobQuery, JobRecord, JobStage, QueueInfo};
use crate::ids::JobId;
use crate::io::Io;
use crate::status::JobInfo;
use crate::wire::{self, Selection, encode};
use crate::{access, failure};

const DEFAULT_PAGE: usize = 100;
const MAX_PAGE: usize = 1000;
/// The most jobs examined for one response, however few of them the app may see.
const MAX_SCANNED: usize = 10_000;

enum Reply {
    Now(Payload),
    /// The job's record, once that is committed.
    Record(JobId),
    Log(JobId, u64),
}

impl Hub {
    pub(crate) fn serve(
        &mut self,
        io: &mut Io,
        app: &AppId,
        ability: &str,
        argument: &Payload,
        operator: Operator,
    ) {
        match self.reply(io, app, ability, argument) {
            Err(refusal) => self.refuse(io, operator, refusal),
            Ok(Reply::Now(payload)) => operator.respond(io, Answer::ok(payload)),
            Ok(Reply::Record(id)) => self.store.after_commit(Commit::Respond(
                operator,
                Answer::ok(encode(&self.table.get(id).map(describe))),
            )),
            Ok(Reply::Log(id, offset)) => match self.table.get(id) {
                Some(job) => self.store.read(
                    id,
                    &job.record,
                    &[Field::Log],
                    Read::Log(operator, offset, job.stage().is_finished()),
                ),
                None => operator.respond(io, failure::expired()),
            },
        }
    }

    fn reply(
        &mut self,
        io: &mut Io,
        app: &AppId,
        ability: &str,
        argument: &Payload,
    ) -> Result<Reply, Answer> {
        match ability {
            wire::HISTORY => Ok(Reply::Now(encode(&self.history(
                io,
                app,
                &decode::<Option<_>>(argument)?.unwrap_or_default(),
            )))),
            wire::QUEUES => {
                let mut queues = self.queues(io.now);
                queues.retain(|queue| {
                    app == io.node.app_id() || io.node.may(app, Wish::Steer(&queue.name))
                });
                Ok(Reply::Now(encode(&queues)))
            }
            wire::ENQUEUE => {
                self.check_store()?;
                self.enqueue(io, app, argument).map(Reply::Record)
            }
            wire::RETRY => self.retry(io, app, &decode(argument)?).map(Reply::Record),
            wire::LOG => {
                self.check_store()?;
                let selection = decode(argument)?;
                Ok(Reply::Log(
                    self.select(io, app, &selection)?.0,
                    selection.offset,
                ))
            }
            _ => Err(failure::not_found(format!(
                "a hub has no ability `{ability}`"
            ))),
        }
    }

    /// Decides for an app that may also have shown that it knows the job's key.
    fn allows_with_key(
        &self,
        io: &Io,
        app: &AppId,
        action: JobAction,
        (id, job): (JobId, &Job),
        key: Option<&str>,
    ) -> bool {
        let record = &job.record;
        self.allows(io, app, action, id)
            || key.is_some_and(|key| {
                let key = access::scoped(io, app, record.name.clone(), key.into());
                key == record.job_key()
                    && access::allows_by_key(io, app, action, &key, Some(&record.from))
            })
    }

    fn select(&self, io: &Io, app: &AppId, selection: &Selection) -> Result<(JobId, &Job), Answer> {
        self.table
            .find_id(&selection.job)
            .filter(|found| {
                self.allows_with_key(io, app, JobAction::Watch, *found, selection.key.as_deref())
            })
            .ok_or_else(|| failure::not_found(format!("the hub has no job `{}`", selection.job)))
    }

    fn retry(&mut self, io: &mut Io, app: &AppId, selection: &Selection) -> Result<JobId, Answer> {
        let (id, job) = self.select(io, app, selection)?;
        let record = &job.record;
        if !self.allows_with_key(
            io,
            app,
            JobAction::Control,
            (id, job),
            selection.key.as_deref(),
        ) || !access::allows_by_key(
            io,
            app,
            JobAction::Start,
            &record.job_key(),
            Some(&record.from),
        ) {
            return Err(failure::forbidden());
        }
        if !matches!(job.stage(), JobStage::Failed | JobStage::Aborted) {
            return Err(Answer::rejected(&format!(
                "only a failed or aborted job can be retried; this one's stage is `{}`",
                job.stage()
            )));
        }
        if record.size(Field::Argument) == 0 {
            return Err(Answer::rejected(
                "the job's argument is no longer stored: submit the job again",
            ));
        }
        self.check_capacity(
            &record.from,
            &record.name,
            record.size(Field::Argument) as usize,
        )?;
        self.revive(io, id, selection.from_start);
        Ok(id)
    }

    fn sets(&self, is_wanted: impl Fn(&str, JobStage) -> bool) -> Vec<&BTreeSet<JobId>> {
        let all = self
            .table
            .queues
            .iter()
            .flat_map(|(name, queue)| JobStage::ALL.map(|stage| (name, queue, stage)));
        all.filter(|(name, _, stage)| is_wanted(name, *stage))
            .map(|(_, queue, stage)| queue.jobs(stage))
            .collect()
    }

    fn history(&self, io: &Io, app: &AppId, query: &JobQuery) -> JobPage {
        let stages: BTreeSet<_> = query.stages.iter().collect();
        let is_wanted = |name: &str, stage| {
            query.name.as_ref().is_none_or(|wanted| wanted == name)
                && (stages.is_empty() || stages.contains(&stage))
        };
        let with_key = query.key.as_ref().map(|key| self.table.with_key(key));
        let sets = with_key
            .as_ref()
            .map_or_else(|| self.sets(is_wanted), |jobs| vec![jobs]);
        let before = JobId(query.cursor.unwrap_or(u64::MAX));
        let since = query
            .max_age_ms
            .map_or(0, |age| self.now(io).saturating_sub(age));
        let limit = query.limit.unwrap_or(DEFAULT_PAGE).clamp(1, MAX_PAGE);
        let newest_first = merge(
            sets.into_iter()
                .map(|set| set.range(..before).rev())
                .collect(),
        );
        let jobs = newest_first
            .filter_map(|id| Some((*id, self.table.get(*id)?)))
            .take_while(|(_, job)| job.record.since >= since);
        let mut page = JobPage::default();
        for (scanned, (id, job)) in jobs.enumerate() {
            if page.jobs.len() == limit || scanned == MAX_SCANNED {
                page.next = Some(id.0 + 1);
                break;
            }
            if is_wanted(&job.record.name, job.stage())
                && self.allows_with_key(io, app, JobAction::Watch, (id, job), query.key.as_deref())
            {
                page.jobs.push(describe(job));
            }
        }
        page
    }

    /// Responds to `NApp.jobs`.
    pub(crate) fn list(&self, io: &Io, app: &AppId) -> Vec<JobInfo> {
        let sets = self.sets(|_, stage| !stage.is_finished());
        let oldest_first = merge(
            sets.into_iter()
                .map(|set| set.iter().map(Reverse))
                .collect(),
        )
        .map(|id| *id.0);
        let visible = oldest_first
            .take(MAX_SCANNED)
            .filter(|id| self.allows(io, app, JobAction::Watch, *id));
        visible
            .filter_map(|id| self.table.get(id))
            .take(MAX_PAGE)
            .map(|job| JobInfo {
                id: job.record.id.clone(),
                name: job.record.name.to_string(),
                key: Some(job.record.key.clone().into()),
                from: job.record.from.clone(),
                age_ms: self.now(io).saturating_sub(job.record.since),
                state: job.status().state(),
                progress: job.record.progress().cloned(),
                quarantined: None,
            })
            .collect()
    }

    pub(crate) fn queues(&self, now: Instant) -> Vec<QueueInfo> {
        self.table
            .queues
            .iter()
            .map(|(name, queue)| {
                let [queued, delayed, paused, running, succeeded, failed, aborted] =
                    JobStage::ALL.map(|stage| queue.jobs(stage).len() as u64);
                let oldest = queue.queued.next().and_then(|id| self.table.get(id));
                let oldest_age_ms = oldest.map_or(0, |job| {
                    (self.clock.micros(now) / 1000).saturating_sub(job.record.since)
                });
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
                    workers: self.workers.describe(name),
                }
            })
            .collect()
    }
}

fn describe(job: &Job) -> JobRecord {
    let (record, stage) = (&job.record, job.stage());
    JobRecord {
        id: record.id.clone(),
        name: record.name.clone().into(),
        key: Some(record.key.clone().into()),
        from: Some(record.from.clone()),
        stage,
        submitted_at: Some(record.since),
        finished_at: record.at.filter(|_| stage.is_finished()),
        retry_at: record.at.filter(|_| stage == JobStage::Delayed),
        place: (stage == JobStage::Queued).then_some(job.place),
        progress: record.progress().cloned(),
        error: record
            .error
            .as_ref()
            .filter(|_| stage.is_finished())
            .map(|error| error.text.clone()),
        attempts: record.attempts.clone(),
    }
}

/// Merges descending sequences.
fn merge<T: Ord>(mut sources: Vec<impl Iterator<Item = T>>) -> impl Iterator<Item = T> {
    let mut heads: BinaryHeap<_> = sources
        .iter_mut()
        .enumerate()
        .filter_map(|(index, source)| Some((source.next()?, index)))
        .collect();
    std::iter::from_fn(move || {
        let (item, index) = heads.pop()?;
        heads.extend(sources[index].next().map(|next| (next, index)));
        Some(item)
    })
}
