//! What a worker and a hub both do for the jobs that they own (specification, 15.2, 15.3 and 15.6).

pub(crate) mod access;
pub(crate) mod admission;
pub(crate) mod controls;
pub(crate) mod index;
pub(crate) mod keyed;
pub(crate) mod pool;
pub(crate) mod readers;
pub(crate) mod shares;
pub(crate) mod users;
