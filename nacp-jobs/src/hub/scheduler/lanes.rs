//! The queue of one name. Jobs with equal needs share a lane, so those that no free worker suits are passed in one step.

use std::collections::{BTreeMap, BTreeSet};

use nacp_proto::AppId;

use crate::ids::JobId;

/// Where a job may start.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::hub) struct Needs {
    pub(in crate::hub) is_suspect: bool,
    /// Whether it is a suspect whose next loss is its last.
    pub(in crate::hub) is_solitary: bool,
    pub(in crate::hub) failed_on: BTreeSet<AppId>,
}

#[derive(Debug, Default)]
pub(super) struct Lanes {
    lanes: BTreeMap<Needs, BTreeSet<JobId>>,
    /// The oldest job of each lane.
    heads: BTreeMap<JobId, Needs>,
    /// Most jobs have no needs, and so no entry.
    needs: BTreeMap<JobId, Needs>,
}

impl Lanes {
    pub(super) fn is_empty(&self) -> bool {
        self.heads.is_empty()
    }

    /// Returns the oldest job of each lane, oldest first. Solitary jobs precede the others, which may be what has killed them.
    pub(super) fn heads(&self) -> impl Iterator<Item = (JobId, &Needs)> {
        let heads = self.heads.iter().map(|(id, needs)| (*id, needs));
        // Their lanes sort last, so a hub without any looks at no other.
        let has_solitary = self
            .lanes
            .keys()
            .next_back()
            .is_some_and(|it| it.is_solitary);
        let solitary = heads.clone().take_while(move |_| has_solitary);
        solitary
            .filter(|(_, needs)| needs.is_solitary)
            .chain(heads.filter(|(_, needs)| !needs.is_solitary))
    }

    pub(super) fn push(&mut self, id: JobId, needs: Needs) {
        if needs != Needs::default() {
            self.needs.insert(id, needs.clone());
        }
        let lane = self.lanes.entry(needs.clone()).or_default();
        let head = lane.first().copied();
        lane.insert(id);
        if head.is_none_or(|head| id < head) {
            head.and_then(|head| self.heads.remove(&head));
            self.heads.insert(id, needs);
        }
    }

    pub(super) fn remove(&mut self, id: JobId) {
        let needs = self.needs.remove(&id).unwrap_or_default();
        let Some(lane) = self.lanes.get_mut(&needs) else {
            return;
        };
        lane.remove(&id);
        match (self.heads.remove(&id), lane.first()) {
            (_, None) => drop(self.lanes.remove(&needs)),
            (Some(needs), Some(next)) => drop(self.heads.insert(*next, needs)),
            (None, Some(_)) => {}
        }
    }
}
