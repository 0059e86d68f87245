//! The second pass of a deletion, which frees evicted keys (specification, 16.8.5).

use hashbrown::HashSet;
use nacp_proto::AppId;

use super::MAX_APPLIED;
use super::candidates::{self, SECOND_PASS};
use crate::hub::Hub;
use crate::hub::catalog::MAX_SCANNED;
use crate::io::Io;
use crate::wire::history::JobQuery;
use crate::wire::{Select, Selected};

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
        let [from, to] = candidates::range(&self.ledger, select);
        let numbers = from.saturating_sub(SECOND_PASS)..to % SECOND_PASS;
        let counted = select.counted.as_ref();
        let counted = counted.map(|it| it.jobs.iter().collect::<HashSet<_>>());
        let is_selected = |job: &u64| match &counted {
            Some(counted) => counted.contains(job),
            None => numbers.contains(job),
        };
        let keys = self.ledger.deletable_keys(io, app, query);
        let keys = keys.map(|(key, remnant)| (remnant.job.0, key));
        let mut keys: Vec<_> = keys.filter(|(job, _)| is_selected(job)).collect();
        let most = match select.is_dry_run {
            true => MAX_SCANNED as u64,
            false => MAX_APPLIED,
        };
        let room = most.saturating_sub(step.applied + step.shared) as usize;
        if keys.len() > room {
            let (_, (next, _), _) = keys.select_nth_unstable_by_key(room, |(job, _)| *job);
            step.range = Some(match counted {
                Some(_) => [to, to],
                None => [*next, numbers.end].map(|it| it.saturating_add(SECOND_PASS)),
            });
            keys.truncate(room);
        }
        keys.sort_unstable_by_key(|(job, _)| *job);
        for (job, key) in keys {
            match select.is_dry_run {
                true => self.counted(step).jobs.push(job),
                false => self.ledger.delete_key(&key),
            }
            step.applied += 1;
        }
    }
}
