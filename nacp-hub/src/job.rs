//! One job: its record, its state, and what the end of an attempt costs it.

pub(crate) mod blame;
pub(crate) mod plan;
pub(crate) mod record;
pub(crate) mod reservation;
pub(crate) mod state;
