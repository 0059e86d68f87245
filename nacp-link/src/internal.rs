//! The views of a [`Node`](crate::Node) that only the layers above use.

pub use crate::alias::Alias;
pub use crate::link::SEGMENT;
pub use crate::node::{
    Apps, AppsMut, Calling, Draining, Guest, Jobs, MemoryUse, Users, UsersMut, Visits,
};
