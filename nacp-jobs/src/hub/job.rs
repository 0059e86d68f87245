//! One job: its record, its state, and what the end of an attempt costs it.

pub(super) mod blame;
pub(super) mod plan;
pub(super) mod record;
pub(super) mod reservation;
pub(super) mod state;
