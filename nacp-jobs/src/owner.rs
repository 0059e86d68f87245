//! What a worker and a hub both do for the jobs that they own (specification, 15.2, 15.3, 15.4 and 15.6): admit requests, keep
//! the readers of each job, and store it.

pub mod access;
pub mod admission;
pub mod argument;
pub mod clock;
pub mod controls;
pub mod digest;
pub mod evicted;
pub mod hash;
pub mod index;
pub mod journal;
pub mod keyed;
pub mod log;
pub mod positions;
pub mod readers;
pub mod record;
pub mod scope;
pub mod set;
pub mod shares;
pub(crate) mod tally;
pub mod unread;
pub mod uptime;
