//! An oracle for what a batch reports, and for the jobs that it lets run (specification, 16.8.9 and 16.8.10).
//!
//! It follows the records in each commit, and never reads what the hub stores of a batch.

use std::collections::{BTreeMap, BTreeSet};

use nacp_jobs::{BatchInfo, Change, JobStage};

use super::{Stored, job_of};
use crate::stored::Entries;
use crate::stored::commit;

/// A key that has been in a batch since that last had no jobs.
#[derive(Debug)]
struct Member {
    stage: JobStage,
    order: u64,
    is_present: bool,
    /// The order with which it has left unsuccessful, unless it has succeeded since.
    lost_failure: Option<u64>,
    /// Whether an operator has deleted it while no job waited. A crash can still make that a loss.
    is_withdrawn: bool,
}

impl Member {
    fn blocks(&self, order: u64) -> bool {
        (self.stage != JobStage::Succeeded && self.order < order)
            || self.lost_failure.is_some_and(|it| it < order)
    }
}

#[derive(Default)]
pub(super) struct Oracle {
    store: Entries,
    jobs: BTreeMap<u64, Stored>,
    batches: BTreeMap<String, BTreeMap<String, Member>>,
    /// The batches that may count more losses than the store has shown.
    pub(super) overcounting: BTreeSet<&'static str>,
    pub(super) reached: BTreeSet<&'static str>,
}

impl Oracle {
    pub(super) fn handle_commit(&mut self, changes: &[Change]) {
        commit(&mut self.store, changes);
        let keys = changes
            .iter()
            .map(|(key, _)| key)
            .filter(|key| key[1] >= b'R');
        let ids: BTreeSet<_> = keys.filter_map(|key| job_of(key)).collect();
        for id in ids {
            let (before, after) = (self.jobs.remove(&id), Stored::read(&self.store, id));
            if let Some(job) = after {
                self.check_dependency(job.plan.order.unwrap_or(id), before.as_ref(), &job);
                self.jobs.insert(id, job);
            }
        }
        self.batches
            .values_mut()
            .flat_map(BTreeMap::values_mut)
            .for_each(|it| it.is_present = false);
        for (id, job) in &self.jobs {
            for batch in &job.plan.batches {
                let members = self.batches.entry(batch.clone()).or_default();
                let before = members.get(&job.key);
                let lost_failure = before.and_then(|it| it.lost_failure);
                let member = Member {
                    stage: job.stage,
                    order: job.plan.order.unwrap_or(*id),
                    is_present: true,
                    lost_failure: lost_failure.filter(|_| job.stage != JobStage::Succeeded),
                    is_withdrawn: before.is_some_and(|it| it.is_withdrawn),
                };
                self.reached.extend(
                    (member.lost_failure != lost_failure).then_some("a lost failure succeeds"),
                );
                members.insert(job.key.clone(), member);
            }
        }
        for member in self.batches.values_mut().flat_map(BTreeMap::values_mut) {
            if !member.is_present && member.stage != JobStage::Succeeded {
                member.lost_failure = member.lost_failure.into_iter().chain([member.order]).min();
                self.reached
                    .extend((!member.stage.is_finished()).then_some("an unfinished job leaves"));
            }
        }
    }

    fn check_dependency(&mut self, order: u64, before: Option<&Stored>, job: &Stored) {
        let was_met = before.is_some_and(|it| it.plan.after.as_ref().is_some_and(|it| it.is_met));
        let Some(after) = job.plan.after.as_ref().filter(|it| !it.is_any && !was_met) else {
            return;
        };
        let members = self.batches.entry(after.batch.clone()).or_default();
        let mut obstacles = members.values().filter(|it| it.blocks(order));
        if after.is_met {
            assert!(
                obstacles.all(|it| it.is_withdrawn),
                "16.8.10 a job runs after a failure: {job:?} {members:?}"
            );
            self.reached.insert("a dependency is met");
        } else if job.stage == JobStage::Failed && before.is_none_or(|it| it.stage != job.stage) {
            assert!(
                obstacles.next().is_some()
                    || members.is_empty()
                    || self.overcounting.contains(&*after.batch),
                "16.8.10 a dependency fails without a cause: {job:?} {members:?}"
            );
        }
    }

    /// Notes that an operator deletes a key, from `only` one batch or from all.
    pub(super) fn note_withdrawal(&mut self, key: &str, only: Option<&str>) {
        let batches = self.batches.iter_mut();
        let batches = batches.filter(|(name, _)| only.is_none_or(|only| only == *name));
        for member in batches.filter_map(|(_, it)| it.get_mut(key)) {
            member.is_withdrawn |= member.is_present;
        }
    }

    /// Call it while nothing waits to be committed.
    pub(super) fn check_report(&mut self, batch: &str, report: Option<BatchInfo>) {
        let members = self.batches.entry(batch.to_owned()).or_default();
        if !members.values().any(|it| it.is_present) {
            members.clear();
            self.overcounting.remove(batch);
        }
        assert_eq!(
            report.is_none(),
            members.is_empty(),
            "16.8.9 a batch lasts as long as its jobs: {batch}"
        );
        let report = report.unwrap_or_default();
        let count = |is_counted: &dyn Fn(&Member) -> bool| {
            members.values().filter(|it| is_counted(it)).count() as u64
        };
        let retained = [JobStage::Succeeded, JobStage::Failed, JobStage::Aborted]
            .map(|stage| count(&|it| it.is_present && it.stage == stage));
        assert!(
            retained == [report.succeeded, report.failed, report.aborted]
                && count(&|it| it.is_present && !it.stage.is_finished()) == report.unfinished(),
            "16.8.6 a batch miscounts its jobs: {report:?} {members:?}"
        );
        for (reported, only_failures) in [(report.lost, false), (report.lost_unsuccessful, true)] {
            let is_gone =
                |it: &Member| !it.is_present && (!only_failures || it.stage != JobStage::Succeeded);
            let lost = count(&|it| is_gone(it) && !it.is_withdrawn);
            assert!(
                reported >= lost,
                "16.8.9 a batch hides a loss: {report:?} {members:?}"
            );
            assert!(
                reported <= count(&is_gone) || self.overcounting.contains(batch),
                "16.8.9 a batch has not recovered: {report:?} {members:?}"
            );
        }
        for member in members
            .values_mut()
            .filter(|it| it.is_present && it.lost_failure.is_none())
        {
            member.is_withdrawn = false;
        }
    }
}
