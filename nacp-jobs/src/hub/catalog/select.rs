//! Selections and pages of a hub's jobs. Each takes bounded time, however many jobs there are.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use nacp_proto::AppId;

use super::merge::merge;
use super::{Catalog, Job, Outline};
use crate::history::{JobQuery, JobStage};
use crate::ids::JobId;
use crate::set::JobSet;

const DEFAULT_PAGE: usize = 100;
pub(in crate::hub) const MAX_PAGE: usize = 1000;
/// The most jobs examined for one request, however few of them the app may see.
pub(in crate::hub) const MAX_SCANNED: usize = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::hub) enum Order {
    OldestFirst,
    NewestFirst,
}

/// Returns the job numbers that a page of the history may have, and its size.
pub(in crate::hub) fn history_window(query: &JobQuery) -> (Range<JobId>, usize) {
    let range = JobId(0)..JobId(query.cursor.unwrap_or(u64::MAX));
    (
        range,
        query.limit.unwrap_or(DEFAULT_PAGE).clamp(1, MAX_PAGE),
    )
}

impl Catalog {
    /// Returns the candidates for a query at the date `now`, with the job if it matches. Each takes bounded time.
    pub(in crate::hub) fn scan(
        &self,
        query: &JobQuery,
        now: u64,
        range: Range<JobId>,
        order: Order,
    ) -> impl Iterator<Item = (JobId, Option<&Job>)> {
        let candidates = self.candidates(query, now, range, order);
        candidates.map(|(id, outline)| (id, outline.and_then(|_| self.matching(id, query))))
    }

    /// Returns a candidate if it has the query's key and id, which only its record shows.
    pub(in crate::hub) fn matching(&self, id: JobId, query: &JobQuery) -> Option<&Job> {
        self.get(id).filter(|Job { record, .. }| {
            query.key.as_deref().is_none_or(|key| record.key == key)
                && query.id.as_ref().is_none_or(|id| record.id == *id)
        })
    }

    /// As [`scan`](Self::scan), but needs no record: a candidate has its outline if that matches.
    pub(in crate::hub) fn candidates(
        &self,
        query: &JobQuery,
        now: u64,
        range: Range<JobId>,
        order: Order,
    ) -> impl Iterator<Item = (JobId, Option<Outline<'_>>)> {
        let since = query.max_age_ms.map_or(0, |age| now.saturating_sub(age));
        let stages = JobStage::ALL.map(|it| query.stages.is_empty() || query.stages.contains(&it));
        let is_wanted = move |name: &str, stage| {
            query.name.as_ref().is_none_or(|wanted| wanted == name) && stages[stage as usize]
        };
        let (mut few, mut sets) = (BTreeSet::new(), Vec::new());
        if let Some(id) = &query.id {
            few.extend(self.find_id(id).map(|(id, _)| id));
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
            .map(move |(id, (job, stage))| {
                let is_in = |batch: &str| job.batches.iter().any(|own| own == batch);
                let is_match = job.since >= since
                    && is_wanted(job.name, stage)
                    && query.batch.as_deref().is_none_or(is_in);
                (id, is_match.then_some(job))
            })
    }

    /// Returns the visible jobs that match at the date `now`, newest first, and the next cursor.
    pub(in crate::hub) fn page(
        &self,
        query: &JobQuery,
        now: u64,
        is_visible: impl Fn(JobId) -> bool,
    ) -> (Vec<(JobId, &Job)>, Option<u64>) {
        let (range, limit) = history_window(query);
        let mut page = Vec::new();
        for (scanned, (id, job)) in self.scan(query, now, range, Order::NewestFirst).enumerate() {
            if page.len() == limit || scanned == MAX_SCANNED {
                return (page, Some(id.0 + 1));
            }
            page.extend(job.filter(|_| is_visible(id)).map(|job| (id, job)));
        }
        (page, None)
    }

    /// Returns an app's oldest visible unfinished jobs. No backlog hides its own, those `attached`, or those of another name.
    pub(in crate::hub) fn unfinished(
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
            (Vec::from_iter(self.by_caller.get(app)), MAX_PAGE),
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

    /// Returns how many jobs of a name are in each stage, and the oldest queued one.
    pub(in crate::hub) fn counts(&self, name: &str) -> ([u64; 7], Option<&Job>) {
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
