//! Selections and pages of a hub's jobs. Each takes bounded time, however many jobs there are.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use nacp_proto::AppId;

use super::{Catalog, Job};
use crate::history::{JobQuery, JobStage};
use crate::ids::JobId;

const DEFAULT_PAGE: usize = 100;
const MAX_PAGE: usize = 1000;
/// The most jobs examined for one page, however few of them the app may see.
const MAX_SCANNED: usize = 10_000;

impl Catalog {
    /// Returns the visible jobs that match and were submitted at or after `since`, newest first, and the next cursor.
    pub(in crate::hub) fn page(
        &self,
        query: &JobQuery,
        since: u64,
        is_visible: impl Fn(JobId) -> bool,
    ) -> (Vec<&Job>, Option<u64>) {
        let stages: BTreeSet<_> = query.stages.iter().collect();
        let is_wanted = |name: &str, stage| {
            query.name.as_ref().is_none_or(|wanted| wanted == name)
                && (stages.is_empty() || stages.contains(&stage))
        };
        let with_key = query.key.as_deref().map(|key| self.with_key(key));
        let sets = with_key
            .as_ref()
            .map_or_else(|| self.sets(is_wanted), |jobs| vec![jobs]);
        let before = JobId(query.cursor.unwrap_or(u64::MAX));
        let limit = query.limit.unwrap_or(DEFAULT_PAGE).clamp(1, MAX_PAGE);
        let jobs = merge(sets.into_iter().map(|set| set.range(..before).rev()))
            .filter_map(|id| Some((*id, self.get(*id)?)))
            .take_while(|(_, job)| job.latest >= since);
        let mut page = Vec::new();
        for (scanned, (id, job)) in jobs.enumerate() {
            if page.len() == limit || scanned == MAX_SCANNED {
                return (page, Some(id.0 + 1));
            }
            let record = &job.record;
            if record.since >= since && is_wanted(&record.name, job.stage()) && is_visible(id) {
                page.push(job);
            }
        }
        (page, None)
    }

    /// Returns an app's oldest visible unfinished jobs. No backlog hides its own, those `attached`, or those of another name.
    pub(in crate::hub) fn unfinished(
        &self,
        app: &AppId,
        attached: &BTreeSet<JobId>,
        is_visible: impl Fn(JobId) -> bool,
    ) -> Vec<&Job> {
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
            .map(|id| *id.0)
            .filter(|id| last.replace(*id) != Some(*id) && is_visible(*id))
            .filter_map(|id| self.get(id).filter(|job| !job.stage().is_finished()))
            .take(MAX_PAGE)
            .collect()
    }

    /// Returns how many jobs of a name are in each stage, and the oldest queued one.
    pub(in crate::hub) fn counts(&self, name: &str) -> ([u64; 7], Option<&Job>) {
        let Some(queue) = self.queues.get(name) else {
            return ([0; 7], None);
        };
        let counts = JobStage::ALL.map(|stage| queue.jobs(stage).len() as u64);
        (counts, queue.queued.next().and_then(|id| self.get(id)))
    }

    fn with_key(&self, key: &str) -> BTreeSet<JobId> {
        let has_key = |id: &JobId| self.get(*id).is_some_and(|job| job.record.key == key);
        self.by_key.candidates(key).filter(has_key).collect()
    }

    fn sets(&self, is_wanted: impl Fn(&str, JobStage) -> bool) -> Vec<&BTreeSet<JobId>> {
        let all = self.queues.iter();
        all.flat_map(|(name, queue)| JobStage::ALL.map(|stage| (name, queue, stage)))
            .filter(|(name, _, stage)| is_wanted(name, *stage))
            .map(|(_, queue, stage)| queue.jobs(stage))
            .collect()
    }
}

/// Merges descending sequences.
fn merge<T: Ord>(
    sources: impl Iterator<Item = impl Iterator<Item = T>>,
) -> impl Iterator<Item = T> {
    let mut sources: Vec<_> = sources.collect();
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
