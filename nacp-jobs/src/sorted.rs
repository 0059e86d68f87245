//! Ordered maps and sets that compile to little code.
//!
//! The machines must iterate in a deterministic order, and have about ninety types of table. Each type of `BTreeMap` compiles to
//! about 14 KiB, which would be a third of this crate's code. These have the same methods over sorted vectors, and also take half
//! the memory for ascending keys. A change costs O(√n) in moved entries, so box large values, and use a `BTreeMap` for millions of
//! keys in random order.

mod iter;
mod map;
mod set;

pub(crate) use map::SortedMap;
pub(crate) use set::SortedSet;
