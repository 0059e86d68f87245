//! The second pass of a deletion, which frees evicted keys (specification, 16.8.5).

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::scope;
use nacp_jobs::wire::{Select, Selected};
use nacp_jobs::{JobQuery, JobStage};
use nacp_proto::AppId;

use super::MAX_APPLIED;
use super::candidates::{self, SECOND_PASS};
use crate::catalog::MAX_SCANNED;
use crate::hub::Hub;

impl Hub {
    /// Continues a step that has passed the last job. A key has the number of its job.
    pub(super) fn select_evicted(
        &mut self,
        io: &Io,
        app: &AppId,
        select: &Select,
        query: &JobQuery,
        step: &mut Selected,
    ) {
        if query.id.is_some() || !query.stages.contains(&JobStage::Succeeded) {
            return;
        }
        let [from, to] = candidates::range(&self.ledger, select);
        let (first, end) = (from.saturating_sub(SECOND_PASS), to % SECOND_PASS);
        let jobs = match &select.counted {
            Some(counted) => counted.jobs.iter().copied().map(JobId).collect(),
            None => self
                .ledger
                .evicted_jobs(query, JobId(first)..JobId(end.max(first))),
        };
        let most = match select.is_dry_run {
            true => MAX_SCANNED as u64,
            false => MAX_APPLIED,
        };
        for (scanned, job) in jobs.into_iter().enumerate() {
            let key = self.ledger.deletable_key(io, app, query, job);
            if scanned == MAX_SCANNED || (key.is_some() && step.applied + step.shared >= most) {
                step.range = Some(match select.counted {
                    Some(_) => [to, to],
                    None => [job.0, end].map(|it| it.saturating_add(SECOND_PASS)),
                });
                return;
            }
            let Some(key) = key else {
                continue;
            };
            match select.is_dry_run {
                true => self.counted(step).jobs.push(job.0),
                false => self.ledger.delete_key(&key),
            }
            step.applied += 1;
            step.of_other_users += u64::from(!scope::is_reached(io, app, key.scope()));
        }
    }
}
