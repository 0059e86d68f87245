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
pub(super) use unix::{Process, reap_children};
#[cfg(windows)]
pub(super) use windows::{Process, fifo, reap_children};
