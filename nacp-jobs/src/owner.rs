//! What a worker and a hub both do for the jobs that they own (specification, 15.2, 15.3, 15.4 and 15.6): admit requests, keep
//! the readers of each job, and store it.

pub(crate) mod access;
pub(crate) mod admission;
pub(crate) mod argument;
pub(crate) mod clock;
pub(crate) mod controls;
pub(crate) mod digest;
pub(crate) mod evicted;
pub(crate) mod hash;
pub(crate) mod index;
pub(crate) mod journal;
pub(crate) mod keyed;
pub(crate) mod log;
pub(crate) mod pool;
pub(crate) mod readers;
pub(crate) mod record;
pub(crate) mod scope;
pub(crate) mod set;
pub(crate) mod shares;
pub(crate) mod uptime;
