//! Merges sorted sequences lazily.

use std::collections::BinaryHeap;

/// Merges descending sequences.
pub(super) fn merge<T: Ord>(
    sources: impl Iterator<Item = impl Iterator<Item = T>>,
) -> impl Iterator<Item = T> {
    let mut sources: Vec<_> = sources.collect();
    let mut heads: BinaryHeap<_> = sources
        .iter_mut()
        .enumerate()
        .filter_map(|(index, source)| Some((source.next()?, index)))
        .collect();
    std::iter::from_fn(move || {
        let (item, index) = heads.pop()?;
        heads.extend(sources[index].next().map(|next| (next, index)));
        Some(item)
    })
}
