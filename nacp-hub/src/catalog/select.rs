//! Selections and pages of a hub's jobs. Each takes bounded time, however many jobs there are.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use nacp_jobs::ids::JobId;
use nacp_jobs::owner::set::JobSet;
use nacp_jobs::{JobQuery, JobStage};
use nacp_proto::AppId;

use super::merge::merge;
use super::{Catalog, Job, Lookup, Outline, Unread};

const DEFAULT_PAGE: usize = 100;
pub(crate) const MAX_PAGE: usize = 1000;
/// The most jobs examined for one request, however few of them the app may see.
pub(crate) const MAX_SCANNED: usize = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    OldestFirst,
    NewestFirst,
}

/// Returns the job numbers that a page of the history may have, and its size.
pub(crate) fn history_window(query: &JobQuery) -> (Range<JobId>, usize) {
    let range = JobId(0)..JobId(query.cursor.unwrap_or(u64::MAX));
    (
        range,
        query.limit.unwrap_or(DEFAULT_PAGE).clamp(1, MAX_PAGE),
    )
}

/// The jobs that match a query, up to a limit on the visible ones.
#[derive(Default)]
pub(crate) struct Page<'a> {
    pub(crate) visible: Vec<(JobId, &'a Job)>,
    pub(crate) hidden: Vec<(JobId, &'a Job)>,
    /// The first candidate that has not been examined.
    pub(crate) next: Option<JobId>,
}

impl Catalog {
    /// Returns a candidate if it has the query's key and id, which only its record shows.
    pub(crate) fn matching(&self, id: JobId, query: &JobQuery) -> Lookup<'_> {
        self.find_among([id], |Job { record, .. }| {
            query.key.as_deref().is_none_or(|key| record.key == key)
                && query.id.as_ref().is_none_or(|id| record.id == *id)
        })
    }

    /// Returns the candidates for a query at the date `now`, with the outline if that matches. Each takes bounded time.
    pub(crate) fn candidates(
        &self,
        query: &JobQuery,
        now: u64,
        range: Range<JobId>,
        order: Order,
    ) -> impl Iterator<Item = (JobId, Option<Outline<'_>>)> {
        let since = earliest(query, now);
        let is_wanted = |name: &str, stage| is_wanted(query, name, stage);
        let (mut few, mut sets) = (BTreeSet::new(), Vec::new());
        if let Some(id) = &query.id {
            few.extend(self.find_unarchived(id));
            few.extend(self.archive.with_id(id));
        } else if let Some(key) = &query.key {
            few.extend(self.by_key.candidates(key));
            few.extend(self.archive.with_key(key));
        } else if let Some(batch) = &query.batch {
            for (group, members) in self.batches.named(batch) {
                let stages = JobStage::ALL
                    .into_iter()
                    .filter(|it| is_wanted(&group.name, *it));
                sets.extend(stages.map(|stage| &members.stages[stage as usize]));
            }
        } else {
            sets = self.sets(is_wanted);
        }
        sets.retain(|set| !set.is_empty());
        few.retain(|id| range.contains(id));
        let sets = sets.into_iter().map(move |set| set.range(range.clone()));
        let ids: Box<dyn Iterator<Item = JobId>> = match order {
            Order::OldestFirst => Box::new(
                few.into_iter()
                    .chain(merge(sets.map(|ids| ids.map(Reverse))).map(|id| id.0)),
            ),
            Order::NewestFirst => {
                Box::new(few.into_iter().rev().chain(merge(sets.map(Iterator::rev))))
            }
        };
        ids.filter_map(|id| Some((id, self.outline(id)?)))
            .take_while(move |(id, (job, _))| {
                order == Order::OldestFirst || self.dates.latest_until(*id, job.since) >= since
            })
            .map(move |(id, (job, stage))| (id, fits(query, since, job, stage).then_some(job)))
    }

    /// Returns whether a job exists and its outline matches a query at the date `now`.
    pub(crate) fn is_candidate(&self, id: JobId, query: &JobQuery, now: u64) -> bool {
        self.outline(id)
            .is_some_and(|(job, stage)| fits(query, earliest(query, now), job, stage))
    }

    /// Returns a page at the date `now`. Only its record shows whether a job is visible, so that may take several rounds of reads.
    pub(crate) fn page(
        &self,
        query: &JobQuery,
        now: u64,
        (range, limit): (Range<JobId>, usize),
        order: Order,
        is_visible: impl Fn(JobId) -> bool,
    ) -> Result<Page<'_>, Unread> {
        let (mut page, mut unread) = (Page::default(), Vec::new());
        for (scanned, (id, outline)) in self.candidates(query, now, range, order).enumerate() {
            let shown = page.visible.len();
            // Reading as many as have been hidden keeps the rounds few.
            let may_be_full = shown + unread.len() >= limit && unread.len() >= page.hidden.len();
            if shown == limit || may_be_full || scanned == MAX_SCANNED {
                page.next = Some(id);
                break;
            }
            match outline.map_or(Ok(None), |_| self.matching(id, query)) {
                Ok(Some(job)) if is_visible(id) => page.visible.push(job),
                Ok(job) => page.hidden.extend(job),
                Err(Unread(jobs)) => unread.extend(jobs),
            }
        }
        Unread::check(unread).map(|()| page)
    }

    /// Returns an app's oldest visible unfinished jobs. No backlog hides its own, those `attached`, or those of another name.
    pub(crate) fn unfinished(
        &self,
        app: &AppId,
        attached: &JobSet,
        is_visible: impl Fn(JobId) -> bool,
    ) -> Vec<(JobId, &Job)> {
        let unfinished = || {
            JobStage::ALL
                .into_iter()
                .filter(|stage| !stage.is_finished())
        };
        let by_name = self.queues.values().map(|queue| {
            let sets: Vec<_> = unfinished().map(|stage| queue.jobs(stage)).collect();
            (sets, MAX_PAGE)
        });
        let sources = [
            (self.sets(|_, stage| !stage.is_finished()), MAX_SCANNED),
            (
                Vec::from_iter(self.by_caller.get(app).map(|it| &it.0)),
                MAX_PAGE,
            ),
            (vec![attached], MAX_PAGE),
        ];
        let sources = sources.into_iter().chain(by_name).map(|(sets, most)| {
            merge(sets.into_iter().map(|set| set.iter().map(Reverse))).take(most)
        });
        let mut last = None;
        merge(sources)
            .map(|id| id.0)
            .filter(|id| last.replace(*id) != Some(*id) && is_visible(*id))
            .filter_map(|id| Some((id, self.get(id).filter(|job| !job.stage().is_finished())?)))
            .take(MAX_PAGE)
            .collect()
    }

    /// Returns the oldest unfinished jobs that count against a caller.
    pub(crate) fn of_caller(&self, caller: &AppId) -> impl Iterator<Item = JobId> {
        let jobs = self.by_caller.get(caller).into_iter();
        jobs.flat_map(|(jobs, _)| jobs.iter()).take(MAX_PAGE)
    }

    /// Returns how many jobs of a name are in each stage, and the oldest queued one.
    pub(crate) fn counts(&self, name: &str) -> ([u64; 7], Option<&Job>) {
        let Some(queue) = self.queues.get(name) else {
            return ([0; 7], None);
        };
        let counts = JobStage::ALL.map(|stage| queue.jobs(stage).len() as u64);
        (
            counts,
            queue
                .jobs(JobStage::Queued)
                .first()
                .and_then(|id| self.get(id)),
        )
    }

    fn sets(&self, is_wanted: impl Fn(&str, JobStage) -> bool) -> Vec<&JobSet> {
        let all = self.queues.iter();
        all.flat_map(|(name, queue)| JobStage::ALL.map(|stage| (name, queue, stage)))
            .filter(|(name, _, stage)| is_wanted(name, *stage))
            .map(|(_, queue, stage)| queue.jobs(stage))
            .collect()
    }
}

/// Returns the date from which a query selects submissions.
fn earliest(query: &JobQuery, now: u64) -> u64 {
    query.max_age_ms.map_or(0, |age| now.saturating_sub(age))
}

fn is_wanted(query: &JobQuery, name: &str, stage: JobStage) -> bool {
    query.name.as_ref().is_none_or(|wanted| wanted == name)
        && (query.stages.is_empty() || query.stages.contains(&stage))
}

fn fits(query: &JobQuery, since: u64, job: Outline<'_>, stage: JobStage) -> bool {
    let is_in = |batch: &str| job.batches.iter().any(|own| own == batch);
    job.since >= since
        && is_wanted(query, job.name, stage)
        && query.batch.as_deref().is_none_or(is_in)
}
