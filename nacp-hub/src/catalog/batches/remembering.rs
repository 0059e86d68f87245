//! What a batch remembers beyond its jobs, and for how long (specification, 16.8.9 and 16.8.11).

use nacp_jobs::JobStage;
use nacp_jobs::ids::JobId;
use nacp_jobs::owner::scope;
use nacp_proto::Text;

use super::{BatchEvent, Batches, Group, Scoped, groups_of};
use crate::catalog::losses::{Empty, Losses, Standing};
use crate::catalog::stub::Outline;

/// The most keys of lost jobs that all batches together remember.
const MAX_KEYS: usize = 1 << 20;

/// Beyond so many batches without jobs, the oldest expire early.
const MAX_EMPTY: usize = 1 << 16;

/// Why a job leaves a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Departure {
    /// The batch is incomplete without it.
    Lost,
    /// An operator has deleted it while no job waited for the batch, or it was a placeholder.
    Withdrawn,
    /// Another job with its key takes its place in the same commit.
    Replaced,
}

/// A batch that has no job left, as it was after so many losses in all.
#[derive(Debug)]
pub(crate) struct Vacancy(Scoped, u64);

impl Batches {
    /// The only way for a job to leave a batch. It must then be [shifted](Self::shift) out.
    pub(in crate::catalog) fn leave(
        &mut self,
        id: JobId,
        group: Group,
        standing: Standing,
        departure: Departure,
    ) {
        // A job whose return was never committed makes up for nothing.
        if (departure == Departure::Withdrawn || standing.stage == JobStage::Succeeded)
            && self.joining.contains(&(id, group.batch.clone()))
            && self.members(&group).losses.contains(standing.key)
        {
            return;
        }
        match departure {
            Departure::Lost => {
                let has_room = self.keys < MAX_KEYS;
                self.change_losses(&group, |it| it.add(standing, has_room));
                self.losses += 1;
                self.members(&group).last_loss = self.losses;
                self.unsaved.insert(group);
            }
            Departure::Withdrawn => self.change_losses(&group, |it| {
                it.remove(standing.key);
            }),
            Departure::Replaced => {}
        }
    }

    pub(in crate::catalog) fn regain(&mut self, id: JobId, job: Outline<'_>, standing: Standing) {
        for group in groups_of(job) {
            if !self.joining.contains(&(id, group.batch.clone())) {
                self.change_losses(&group, |it| it.regain(standing));
            }
        }
    }

    pub(crate) fn set_joining(&mut self, id: JobId, batch: Text, is_joining: bool) {
        match is_joining {
            true => self.joining.insert((id, batch)),
            false => self.joining.remove(&(id, batch)),
        };
    }

    pub(in crate::catalog) const fn remembers_keys(&self) -> bool {
        self.keys > 0
    }

    /// Returns whether one of a job's batches may have lost its key.
    pub(in crate::catalog) fn may_regain(&self, job: Outline<'_>) -> bool {
        let has_keys = |group| {
            self.groups
                .get(&group)
                .is_some_and(|it| it.losses.keys() > 0)
        };
        groups_of(job).any(has_keys)
    }

    fn change_losses(&mut self, group: &Group, change: impl FnOnce(&mut Losses)) {
        let losses = &mut self.members(group).losses;
        let before = losses.keys();
        change(losses);
        let after = losses.keys();
        if after != before {
            self.keys = self.keys + after - before;
            self.unsaved.insert(group.clone());
        }
    }

    /// Returns the members that may have returned. `expiry` applies if the batch was submitted without jobs.
    pub(crate) fn restore_losses(
        &mut self,
        group: Group,
        losses: Losses,
        expiry: Option<u64>,
    ) -> Vec<JobId> {
        self.keys += losses.keys();
        self.empty.extend(expiry.map(|at| (at, group.clone())));
        let members = self.members(&group);
        let stages = members.stages.iter().filter(|_| losses.keys() > 0);
        let jobs = stages.flat_map(|jobs| jobs.iter()).collect();
        (members.losses, members.expiry) = (losses, expiry);
        self.changed.insert((group.batch, group.scope));
        jobs
    }

    /// Returns a group whose losses must be stored, or `None` for them if they must be deleted.
    pub(crate) fn poll_unsaved(&mut self) -> Option<(Group, Option<&Losses>)> {
        let group = self.unsaved.pop_first()?;
        let losses = self.groups.get(&group).map(|it| &it.losses);
        Some((group, losses.filter(|it| !it.is_blank())))
    }

    /// Lets a batch exist until `expiry` at least, as a success in it would.
    pub(crate) fn keep_empty(&mut self, group: Group, empty: Empty, expiry: u64) {
        self.end_empty(&group);
        let members = self.members(&group);
        (members.losses.empty, members.expiry) = (Some(empty), Some(expiry));
        self.unsaved.insert(group.clone());
        self.empty.insert((expiry, group));
    }

    fn end_empty(&mut self, group: &Group) {
        if let Some(members) = self.groups.get_mut(group)
            && let Some(expiry) = members.expiry.take()
        {
            members.losses.empty = None;
            self.empty.remove(&(expiry, group.clone()));
            self.unsaved.insert(group.clone());
        }
    }

    pub(crate) fn next_expiry(&self) -> Option<u64> {
        let (expiry, _) = self.empty.first()?;
        Some(if self.empty.len() > MAX_EMPTY {
            0
        } else {
            *expiry
        })
    }

    /// Ends the next empty batch if it is due, and returns whether it was.
    pub(crate) fn expire(&mut self, now: u64) -> bool {
        let is_due = self.next_expiry().is_some_and(|at| at <= now);
        if is_due && let Some((_, group)) = self.empty.pop_first() {
            self.end_empty(&group);
            self.remove_if_unused(&group);
            self.changed.insert((group.batch, group.scope));
        }
        is_due
    }

    fn is_vacant(&self, batch: &str, scope: Option<&Text>) -> bool {
        // A batch continues from an earlier scope in a present one.
        let mut parts = self.named(batch).filter(|(group, _)| {
            let other = group.scope.as_ref();
            scope::includes(scope, other) || scope::includes(other, scope)
        });
        parts.all(|(_, it)| it.is_empty() && it.expiry.is_none())
    }

    pub(super) fn vacancy(&self, scoped: Scoped) -> Option<BatchEvent> {
        let (batch, scope) = (&scoped.0, scoped.1.as_ref());
        let has_lost = self
            .in_scope(batch, scope)
            .any(|(_, it)| it.losses.missing() != [0, 0]);
        (has_lost && self.is_vacant(batch, scope))
            .then_some(BatchEvent::Vacant(Vacancy(scoped, self.losses)))
    }

    /// Forgets a batch whose last deletion is committed, unless it has been used since. A change of that kind leads here again.
    pub(crate) fn forget(&mut self, Vacancy(scoped, losses): &Vacancy) {
        let groups = || self.in_scope(&scoped.0, scoped.1.as_ref());
        let last_loss = groups().map(|(_, it)| it.last_loss).max();
        if self.is_waited_for(scoped)
            || last_loss > Some(*losses)
            || !self.is_vacant(&scoped.0, scoped.1.as_ref())
        {
            return;
        }
        for group in groups().map(|(group, _)| group.clone()).collect::<Vec<_>>() {
            self.change_losses(&group, |it| *it = Losses::default());
            self.remove_if_unused(&group);
            self.unsaved.insert(group);
        }
    }
}
