//! Holds each attempt until its number is committed, and keeps the attempts of one name in order.

use std::collections::BTreeSet;

use hashbrown::HashMap;
use nacp_jobs::ids::JobId;
use nacp_proto::Text;

/// A position in the sequence of changes to the store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark(u64);

#[derive(Debug, Default)]
pub(crate) struct Starts {
    issued: Mark,
    committed: Mark,
    /// What the latest attempt of each name has had to wait for.
    latest: HashMap<Text, Mark>,
    /// With the attempt number.
    waiting: BTreeSet<(Mark, JobId, u32)>,
}

impl Starts {
    pub(crate) const fn next_mark(&mut self) -> Mark {
        self.issued.0 += 1;
        self.issued
    }

    /// Adds an attempt whose number precedes `mark`. Returns whether it may be sent at once.
    pub(crate) fn push(&mut self, name: &Text, id: JobId, number: u32, mark: Mark) -> bool {
        let latest = self.latest.entry(name.clone()).or_default();
        *latest = mark.max(*latest);
        let is_committed = *latest <= self.committed;
        if !is_committed {
            self.waiting.insert((*latest, id, number));
        }
        is_committed
    }

    pub(crate) fn handle_committed(&mut self, mark: Mark) {
        self.committed = self.committed.max(mark);
    }

    /// Returns the next attempt that no longer waits.
    pub(crate) fn poll(&mut self) -> Option<(JobId, u32)> {
        self.waiting.first().filter(|it| it.0 <= self.committed)?;
        self.waiting.pop_first().map(|(_, id, number)| (id, number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_committed_attempt_waits_only_for_earlier_ones_of_its_name() {
        let (mut starts, [a, b]) = (Starts::default(), ["a", "b"].map(Text::new));
        let [reserved, later] = [(); 2].map(|()| starts.next_mark());
        starts.handle_committed(reserved);
        assert!(starts.push(&a, JobId(1), 1, reserved));
        assert!(!starts.push(&a, JobId(2), 3, later));
        assert!(!starts.push(&a, JobId(3), 1, reserved));
        assert!(starts.push(&b, JobId(4), 1, reserved));
        assert_eq!(starts.poll(), None);
        starts.handle_committed(later);
        let released: Vec<_> = std::iter::from_fn(|| starts.poll()).collect();
        assert_eq!(released, [(JobId(2), 3), (JobId(3), 1)]);
    }
}
