//! Child processes under faults, and their shared event log.

mod process;
mod recorder;

pub use process::{FOLDER, NAME, Process};
pub use recorder::{History, write_event};
