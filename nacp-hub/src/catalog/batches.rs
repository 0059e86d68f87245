//! The jobs of each batch, and the jobs that wait for it (specification, 16.8.1 and 16.8.10).

mod remembering;

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::{HashMap, HashSet};
use nacp_jobs::JobStage;
use nacp_jobs::ids::JobId;
use nacp_jobs::owner::scope;
use nacp_jobs::owner::set::JobSet;
use nacp_proto::Text;

use super::losses::Losses;
use super::merge::merge;
use super::stub::Outline;
use crate::job::record::Record;
pub(crate) use remembering::{Departure, Vacancy};

/// The part of a batch that has one job name and one key scope, and so one set of permissions.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Group {
    pub(crate) batch: Text,
    pub(crate) name: Text,
    pub(crate) scope: Option<Text>,
}

/// A batch and a key scope, which is what a job waits for.
type Scoped = (Text, Option<Text>);

#[derive(Debug, Default)]
pub(crate) struct Members {
    age: u64,
    pub(crate) stages: Stages,
    pub(crate) losses: Losses,
    /// The number of its last loss among those of all batches.
    last_loss: u64,
    /// When it ends, if it was submitted without jobs.
    expiry: Option<u64>,
    /// The stages and orders of those whose order is below their number.
    replacements: BTreeSet<(JobStage, u64)>,
    /// And of those whose order is above it.
    renewed: BTreeSet<(JobStage, u64)>,
    /// The orders that differ from their jobs' numbers.
    orders: BTreeMap<JobId, u64>,
}

/// In the order of [`JobStage::ALL`].
pub(crate) type Stages = [JobSet; 7];

/// How the jobs have ended that another has waited for. The last that applies to a part applies to the batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BatchEnding {
    /// The hub has forgotten the whole batch.
    Unknown,
    Succeeded,
    Unsuccessful,
    /// One that has not succeeded is gone, so a retry alone cannot repair the batch.
    Lost,
}

#[derive(Debug)]
pub(crate) enum BatchEvent {
    Ended(JobId, BatchEnding),
    /// To be [forgotten](Batches::forget) after the next commit.
    Vacant(Vacancy),
}

#[derive(Debug, Default)]
pub(crate) struct Batches {
    groups: BTreeMap<Group, Members>,
    /// By job name, so that the batches of one name hide none of another.
    by_age: BTreeMap<(Text, u64), Group>,
    last_age: u64,
    /// The unfinished jobs that wait, by their order. Only the first is ever looked at, so the others cost nothing.
    waiting: HashMap<Scoped, BTreeSet<(u64, JobId)>>,
    /// The jobs whose wait has ended. One that fails stays here until that is committed.
    released: BTreeSet<(Scoped, JobId)>,
    /// How many jobs wait, or would after a retry.
    dependents: BTreeMap<Scoped, u64>,
    changed: BTreeSet<Scoped>,
    /// The jobs lost since the start, and the keys that are remembered.
    losses: u64,
    keys: usize,
    /// The existing jobs that have joined a batch with losses, until that is committed.
    joining: HashSet<(JobId, Text)>,
    /// Those whose losses are not as stored.
    unsaved: BTreeSet<Group>,
    /// Those submitted without jobs, by their expiry.
    empty: BTreeSet<(u64, Group)>,
}

impl Members {
    fn is_empty(&self) -> bool {
        self.stages.iter().all(JobSet::is_empty)
    }

    /// Returns whether a job in one of these stages has an order below `order`.
    fn has_older(&self, order: u64, is_wanted: impl Fn(JobStage) -> bool) -> bool {
        let mut stages = JobStage::ALL.into_iter().filter(|it| is_wanted(*it));
        stages.any(|stage| {
            let mut replacements = self.replacements.range((stage, 0)..(stage, order));
            let mut ids = self.stages[stage as usize].range(JobId(0)..JobId(order));
            ids.any(|id| self.orders.get(&id).is_none_or(|own| *own < order))
                || replacements.next().is_some()
        })
    }

    /// Returns whether a job in this stage has been submitted with an order above `order`.
    fn has_younger(&self, stage: JobStage, order: u64) -> bool {
        let ids = JobId(order.saturating_add(1))..JobId(u64::MAX);
        let mut ids = self.stages[stage as usize].range(ids);
        ids.any(|id| self.orders.get(&id).is_none_or(|own| *own > order))
    }

    /// Returns whether a retry has given a job in this stage an order above `order`.
    fn has_renewed(&self, stage: JobStage, order: u64) -> bool {
        let later = (stage, order.saturating_add(1))..=(stage, u64::MAX);
        self.renewed.range(later).next().is_some()
    }

    fn ending(&self, order: u64) -> BatchEnding {
        let (has_lost, [_, missing]) =
            (self.losses.has_failure_before(order), self.losses.missing());
        if has_lost && missing > 0 {
            BatchEnding::Lost
        } else if has_lost || self.has_older(order, is_unsuccessful) {
            BatchEnding::Unsuccessful
        } else {
            BatchEnding::Succeeded
        }
    }
}

const fn is_unsuccessful(stage: JobStage) -> bool {
    matches!(stage, JobStage::Failed | JobStage::Aborted)
}

pub(crate) fn groups_of(job: Outline<'_>) -> impl Iterator<Item = Group> {
    job.batches.iter().map(move |batch| Group {
        batch: batch.clone(),
        name: job.name.clone(),
        scope: job.scope.cloned(),
    })
}

impl Batches {
    /// Moves a job between stages. `None` is outside the catalog.
    pub(super) fn shift(
        &mut self,
        id: JobId,
        job: Outline<'_>,
        from: Option<JobStage>,
        to: Option<JobStage>,
    ) {
        let (order, has_ended) = (job.order, to.is_none_or(JobStage::is_finished));
        for group in groups_of(job) {
            let members = self.members(&group);
            if let Some(stage) = from {
                members.stages[stage as usize].remove(id);
                members.replacements.remove(&(stage, order));
                members.renewed.remove(&(stage, order));
                members.orders.remove(&id);
            }
            if let Some(stage) = to {
                members.stages[stage as usize].insert(id);
                (members.replacements).extend((order < id.0).then_some((stage, order)));
                (members.renewed).extend((order > id.0).then_some((stage, order)));
                (members.orders).extend((order != id.0).then_some((id, order)));
            } else {
                self.remove_if_unused(&group);
            }
            let scoped = (group.batch, group.scope);
            if to.is_none() || (has_ended && self.is_waited_for(&scoped)) {
                self.changed.insert(scoped);
            }
        }
        if let Some(batch) = job.awaited_batch {
            let scoped = (batch.clone(), job.scope.cloned());
            self.set_waiting(&scoped, (order, id), !has_ended);
            self.released.remove(&(scoped.clone(), id));
            let count = self.dependents.entry(scoped.clone()).or_default();
            *count = *count + u64::from(to.is_some()) - u64::from(from.is_some());
            if *count == 0 {
                self.dependents.remove(&scoped);
            }
            self.changed.insert(scoped);
        }
    }

    fn members(&mut self, group: &Group) -> &mut Members {
        self.groups.entry(group.clone()).or_insert_with(|| {
            self.last_age += 1;
            self.by_age
                .insert((group.name.clone(), self.last_age), group.clone());
            Members {
                age: self.last_age,
                ..Members::default()
            }
        })
    }

    fn remove_if_unused(&mut self, group: &Group) {
        let is_unused = |it: &Members| it.is_empty() && it.losses.is_blank();
        if self.groups.get(group).is_some_and(is_unused)
            && let Some(members) = self.groups.remove(group)
        {
            self.by_age.remove(&(group.name.clone(), members.age));
        }
    }

    fn set_waiting(&mut self, scoped: &Scoped, job: (u64, JobId), is_waiting: bool) {
        let jobs = self.waiting.entry(scoped.clone()).or_default();
        match is_waiting {
            true => jobs.insert(job),
            false => jobs.remove(&job),
        };
        if jobs.is_empty() {
            self.waiting.remove(scoped);
        }
    }

    /// Returns whether a job waits for one of this record's batches.
    pub(crate) fn is_awaited(&self, record: &Record) -> bool {
        let mut batches = record.batches().iter();
        batches.any(|batch| self.is_waited_for(&(batch.clone(), record.scope.clone())))
    }

    fn is_waited_for(&self, scoped: &Scoped) -> bool {
        self.waiting.contains_key(scoped)
            || self.heirs(scoped).any(|it| self.waiting.contains_key(it))
    }

    /// Returns the other scopes whose jobs depend on this part of a batch, since it has an [earlier scope](scope).
    fn heirs<'a>(&'a self, (batch, scope): &'a Scoped) -> impl Iterator<Item = &'a Scoped> {
        let is_earlier = scope::is_earlier(scope.as_ref());
        let later = is_earlier.then(|| self.dependents.range((batch.clone(), None)..));
        let named = later
            .into_iter()
            .flatten()
            .map(|(it, _)| it)
            .take_while(move |it| it.0 == *batch);
        named.filter(move |it| it.1 != *scope && scope::includes(it.1.as_ref(), scope.as_ref()))
    }

    /// Returns whether a job waits for this batch, or would again after a crash.
    pub(crate) fn is_awaited_in_store(&self, batch: &str, scope: Option<&Text>) -> bool {
        let own = (Text::new(batch), scope.cloned());
        self.is_waited_for(&own)
            || self.heirs(&own).chain([&own]).any(|scoped| {
                let at = |id| (scoped.clone(), JobId(id));
                self.released.range(at(0)..=at(u64::MAX)).next().is_some()
            })
    }

    /// Returns whether a job waits for this batch, or would after a retry.
    pub(crate) fn is_depended_on(&self, batch: &Text, scope: Option<&Text>) -> bool {
        let scoped = (batch.clone(), scope.cloned());
        self.dependents.contains_key(&scoped) || self.heirs(&scoped).next().is_some()
    }

    pub(crate) fn has_dependents(&self) -> bool {
        !self.dependents.is_empty()
    }

    /// Returns whether a job, at its age, would not wait for a member that is unfinished or, unless `is_any`, unsuccessful.
    pub(crate) fn would_miss(
        &self,
        id: JobId,
        record: &Record,
        (batch, is_any): (&str, bool),
    ) -> bool {
        // In its own batch, the later submissions may be waiting for it.
        let (order, is_own) = (record.order(id), record.is_in(batch));
        let stages = JobStage::ALL.into_iter();
        let stages = stages.filter(|it| !it.is_finished() || (!is_any && is_unsuccessful(*it)));
        self.in_scope(batch, record.scope.as_ref())
            .any(|(_, members)| {
                // If it has lost an older failure, the job fails anyway.
                let has_lost = members.losses.has_failure_before(u64::MAX)
                    && !members.losses.has_failure_before(order);
                (has_lost && !is_any && !is_own)
                    || stages.clone().any(|stage| {
                        members.has_renewed(stage, order)
                            || (!is_own && members.has_younger(stage, order))
                    })
            })
    }

    /// Returns whether [`poll`](Self::poll) may have an event.
    pub(crate) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Returns what the changes so far have led to. A job that it returns no longer counts as waiting.
    pub(crate) fn poll(&mut self) -> Option<BatchEvent> {
        while let Some(scoped) = self.changed.pop_first() {
            let heirs = Vec::from_iter(self.heirs(&scoped).cloned());
            self.changed.extend(heirs);
            let first = self.waiting.get(&scoped).and_then(BTreeSet::first).copied();
            let event = match first {
                Some(job) => self.release(&scoped, job).inspect(|_| {
                    self.changed.insert(scoped);
                }),
                None => self.vacancy(scoped),
            };
            if event.is_some() {
                return event;
            }
        }
        None
    }

    fn release(&mut self, scoped: &Scoped, (order, id): (u64, JobId)) -> Option<BatchEvent> {
        let mut ending = BatchEnding::Unknown;
        for (_, members) in self.in_scope(&scoped.0, scoped.1.as_ref()) {
            if members.has_older(order, |stage| !stage.is_finished()) {
                return None;
            }
            ending = ending.max(members.ending(order));
        }
        self.set_waiting(scoped, (order, id), false);
        self.released.insert((scoped.clone(), id));
        Some(BatchEvent::Ended(id, ending))
    }

    /// Returns the parts of a batch that a job of this scope waits for.
    pub(crate) fn in_scope(
        &self,
        batch: &str,
        scope: Option<&Text>,
    ) -> impl Iterator<Item = (&Group, &Members)> {
        let groups = self.named(batch);
        groups.filter(move |(group, _)| scope::includes(scope, group.scope.as_ref()))
    }

    pub(crate) fn named(&self, batch: &str) -> impl Iterator<Item = (&Group, &Members)> {
        let first = Group {
            batch: Text::new(batch),
            ..Group::default()
        };
        let batch = first.batch.clone();
        self.groups
            .range(first..)
            .take_while(move |(group, _)| group.batch == batch)
    }

    pub(crate) fn newest<'a>(
        &self,
        names: impl Iterator<Item = &'a Text>,
    ) -> impl Iterator<Item = (&Group, &Members)> {
        let of_name = |name: &Text| {
            let groups = self
                .by_age
                .range((name.clone(), 0)..=(name.clone(), u64::MAX));
            groups.rev().map(|((_, age), group)| (age, group))
        };
        merge(names.map(of_name)).filter_map(|(_, group)| Some((group, self.groups.get(group)?)))
    }
}
