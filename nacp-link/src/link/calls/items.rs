//! Detects gaps and duplicates among events or progress updates (specification, section 11).

use nacp_proto::Payload;

/// The position in a stream of numbered items.
#[derive(Debug, Default)]
pub(crate) struct Items {
    next: u64,
    missed: u64,
    /// Whether any number of items may be missing before the next one.
    has_gap: bool,
    /// Whether that was ever so, or the app does not number its items.
    is_uncertain: bool,
}

/// An item that is not a duplicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Item {
    /// How many before it did not arrive; `None` if that cannot be known.
    pub(crate) missed: Option<u64>,
}

impl Items {
    /// Creates the counter for a resubscription, before which an unknown number of events were
    /// lost.
    pub(crate) fn after_gap() -> Self {
        Self {
            has_gap: true,
            is_uncertain: true,
            ..Self::default()
        }
    }

    /// Records an item's number. Returns `None` for a duplicate.
    pub(crate) fn take(&mut self, seq: Option<u64>) -> Option<Item> {
        let Some(seq) = seq else {
            self.is_uncertain = true;
            return Some(Item { missed: None });
        };
        let missed = seq.checked_sub(self.next)?;
        self.next = seq.saturating_add(1);
        self.missed = self.missed.saturating_add(missed);
        let has_gap = std::mem::take(&mut self.has_gap);
        Some(Item {
            missed: (!has_gap).then_some(missed),
        })
    }

    /// Returns how many of `total` items are missing, if that is known.
    pub(crate) fn finish(&self, total: Option<u64>) -> Option<u64> {
        let behind = total?.saturating_sub(self.next);
        (!self.is_uncertain).then(|| self.missed.saturating_add(behind))
    }
}

/// Returns the items of one notify, each with its number.
pub(super) fn numbered(
    payload: &Payload,
    first: Option<u64>,
    is_batch: bool,
) -> impl Iterator<Item = (Option<u64>, Payload)> {
    let single = (!is_batch).then(|| payload.clone());
    let batch = is_batch.then(|| payload.items()).into_iter().flatten();
    let numbers = (0..).map(move |n| first.map(|first| first.saturating_add(n)));
    numbers.zip(single.into_iter().chain(batch))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_counts_what_is_missing_between_its_items_and_before_the_answer() {
        let mut items = Items::default();
        assert_eq!(items.take(Some(0)), Some(Item { missed: Some(0) }));
        assert_eq!(items.take(Some(3)), Some(Item { missed: Some(2) }));
        assert_eq!(items.finish(Some(6)), Some(4));
    }

    #[test]
    fn an_item_that_came_before_is_none() {
        let mut items = Items::default();
        assert!(items.take(Some(1)).is_some());
        assert_eq!(items.take(Some(0)), None);
        assert_eq!(items.take(Some(1)), None);
    }

    #[test]
    fn a_stream_without_numbers_cannot_know() {
        let mut items = Items::default();
        assert_eq!(items.take(None), Some(Item { missed: None }));
        assert_eq!(items.finish(Some(1)), None);
        assert_eq!(Items::default().finish(None), None);
    }

    #[test]
    fn the_first_item_of_a_subscription_made_again_cannot_know_what_is_missing() {
        let mut items = Items::after_gap();
        assert_eq!(items.take(Some(0)), Some(Item { missed: None }));
        assert_eq!(items.take(Some(2)), Some(Item { missed: Some(1) }));
    }
}
