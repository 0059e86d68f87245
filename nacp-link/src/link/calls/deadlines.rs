//! The response timeouts of a link's calls.

use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

use nacp_proto::MessageId;

/// Bounds the cost of a removal from the middle of the queue, and the memory that it keeps.
const MAX_QUEUED: usize = 128;

/// A set that is ordered by time, and then by id.
///
/// Calls mostly have the same timeout and finish in order, which a queue serves much faster than a tree.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// Ordered by time alone.
    queue: VecDeque<(Instant, MessageId)>,
    /// Those that came out of order, or found the queue full.
    tree: BTreeSet<(Instant, MessageId)>,
}

impl Deadlines {
    #[inline]
    pub(super) fn insert(&mut self, at: Instant, id: MessageId) {
        if self.queue.len() < MAX_QUEUED && self.queue.back().is_none_or(|(last, _)| *last <= at) {
            self.queue.push_back((at, id));
        } else {
            self.insert_into_tree(at, id);
        }
    }

    fn insert_into_tree(&mut self, at: Instant, id: MessageId) {
        self.tree.insert((at, id));
    }

    #[inline]
    pub(super) fn remove(&mut self, at: Instant, id: &MessageId) {
        if self.queue.pop_front_if(|(_, first)| first == id).is_none() {
            self.search_and_remove(at, id);
        }
    }

    fn search_and_remove(&mut self, at: Instant, id: &MessageId) {
        if self.tree.remove(&(at, id.clone())) {
            return;
        }
        let start = self.queue.partition_point(|(other, _)| *other < at);
        if let Some(offset) = self.queue.range(start..).position(|(_, other)| other == id) {
            self.queue.remove(start + offset);
        }
    }

    #[inline]
    pub(super) fn first(&self) -> Option<Instant> {
        match (self.queue.front(), self.tree.first()) {
            (Some((queued, _)), Some((other, _))) => Some(*queued.min(other)),
            (only, None) | (None, only) => only.map(|(at, _)| *at),
        }
    }

    pub(super) fn pop_first(&mut self) -> Option<MessageId> {
        let first = self.first()?;
        let tied = self.queue.iter().take_while(|(at, _)| *at == first);
        let (_, id) = tied.chain(self.tree.first()).min()?.clone();
        self.remove(first, &id);
        Some(id)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "std offers no other epoch")]
    fn deadlines_expire_by_time_and_then_by_id() {
        let (start, mut random) = (Instant::now(), ChaCha8Rng::seed_from_u64(1));
        let (mut deadlines, mut model) = (Deadlines::default(), BTreeSet::new());
        let mut longest = 0;
        for step in 0..4_000 {
            let (choice, number) = (random.next_u64() % 10, random.next_u64());
            if choice < if step < 2_000 { 7 } else { 3 } {
                let at = start + Duration::from_secs(step / 8 + number % 2);
                let id = MessageId::sequenced(0, number);
                deadlines.insert(at, id.clone());
                model.insert((at, id));
            } else if choice == 9 {
                assert_eq!(deadlines.pop_first(), model.pop_first().map(|(_, id)| id));
            } else if let Some(entry) = model
                .iter()
                .nth(number as usize % (model.len() + 1))
                .cloned()
            {
                deadlines.remove(entry.0, &entry.1);
                model.remove(&entry);
            }
            assert_eq!(deadlines.first(), model.first().map(|(at, _)| *at));
            assert_eq!(deadlines.queue.len() + deadlines.tree.len(), model.len());
            longest = longest.max(deadlines.queue.len());
        }
        assert_eq!(longest, MAX_QUEUED);
    }
}
