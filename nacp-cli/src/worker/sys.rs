//! Process control and the FIFO, for each operating system.

#[cfg(unix)]
mod fifo;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub(super) use fifo::fifo;
#[cfg(unix)]
pub(super) use unix::{DRAINING_NOTE, Process, STOPPING_NOTE, reap_children};
#[cfg(windows)]
pub(super) use windows::{DRAINING_NOTE, Process, STOPPING_NOTE, fifo, reap_children};
