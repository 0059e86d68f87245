//! The views of a [`Node`](crate::Node) that only the layers above use.

pub use crate::node::{Apps, AppsMut, Calling, Draining, Jobs, MemoryUse, Users, UsersMut};
