//! The jobs of each batch.

use std::collections::BTreeMap;

use nacp_proto::Text;

use super::merge::merge;
use crate::history::JobStage;
use crate::hub::record::Record;
use crate::ids::JobId;
use crate::set::JobSet;

/// The part of a batch that has one job name and one key scope, and so one set of permissions.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::hub) struct Group {
    pub(in crate::hub) batch: Text,
    pub(in crate::hub) name: Text,
    pub(in crate::hub) scope: Option<Text>,
}

#[derive(Debug)]
struct Members {
    age: u64,
    stages: Stages,
}

/// In the order of [`JobStage::ALL`].
pub(in crate::hub) type Stages = [JobSet; 7];

#[derive(Debug, Default)]
pub(in crate::hub) struct Batches {
    groups: BTreeMap<Group, Members>,
    /// By job name, so that the batches of one name hide none of another.
    by_age: BTreeMap<(Text, u64), Group>,
    last_age: u64,
}

impl Batches {
    /// Moves a job between stages. `None` is outside the catalog.
    pub(super) fn shift(
        &mut self,
        id: JobId,
        record: &Record,
        from: Option<JobStage>,
        to: Option<JobStage>,
    ) {
        for batch in record.batches() {
            let group = Group {
                batch: batch.clone(),
                name: record.name.clone(),
                scope: record.scope.clone(),
            };
            let members = self.groups.entry(group.clone()).or_insert_with(|| {
                self.last_age += 1;
                self.by_age
                    .insert((group.name.clone(), self.last_age), group.clone());
                Members {
                    age: self.last_age,
                    stages: Stages::default(),
                }
            });
            if let Some(stage) = from {
                members.stages[stage as usize].remove(id);
            }
            if let Some(stage) = to {
                members.stages[stage as usize].insert(id);
            } else if members.stages.iter().all(JobSet::is_empty) {
                self.by_age.remove(&(group.name.clone(), members.age));
                self.groups.remove(&group);
            }
        }
    }

    pub(in crate::hub) fn named(&self, batch: &str) -> impl Iterator<Item = (&Group, &Stages)> {
        let first = Group {
            batch: Text::new(batch),
            ..Group::default()
        };
        let batch = first.batch.clone();
        self.groups
            .range(first..)
            .take_while(move |(group, _)| group.batch == batch)
            .map(|(group, members)| (group, &members.stages))
    }

    pub(in crate::hub) fn newest<'a>(
        &self,
        names: impl Iterator<Item = &'a Text>,
    ) -> impl Iterator<Item = (&Group, &Stages)> {
        let of_name = |name: &Text| {
            let groups = self
                .by_age
                .range((name.clone(), 0)..=(name.clone(), u64::MAX));
            groups.rev().map(|((_, age), group)| (age, group))
        };
        merge(names.map(of_name))
            .filter_map(|(_, group)| Some((group, &self.groups.get(group)?.stages)))
    }
}
