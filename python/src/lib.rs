//! The native module of the Python package. It holds no protocol rule.
//!
//! Rust threads never touch Python objects, and Rust calls no Python code. Each operation returns a [`pending::Pending`], whose
//! plain data Python pulls. Leases and heartbeats therefore need no GIL, and nothing runs at interpreter exit. Values,
//! options and records cross as CBOR.

mod access;
mod bell;
mod codec;
mod failure;
mod handlers;
mod host;
mod hub;
mod job;
mod logs;
mod node;
mod pending;
mod reach;
mod settings;
mod sizes;
mod stream;

use std::sync::{Mutex, MutexGuard, PoisonError};

use pyo3::prelude::*;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Kills this process group once `parent` has gone, even if a handler holds the GIL.
#[cfg(unix)]
#[pyfunction]
#[expect(
    clippy::disallowed_methods,
    reason = "no portable event reports the end of a parent"
)]
fn end_with_parent(parent: i32) -> std::io::Result<()> {
    use rustix::process::{Pid, Signal, getppid, kill_current_process_group};
    let watch = move || {
        while getppid() == Pid::from_raw(parent) {
            std::thread::sleep(std::time::Duration::from_millis(200));
        }
        let _ = kill_current_process_group(Signal::KILL);
    };
    std::thread::Builder::new().spawn(watch).map(drop)
}

#[pymodule]
mod _native {
    #[pymodule_export]
    use super::{
        bell::Bell,
        codec::{Tagged, decode, encode},
        failure::set_error_classes,
        handlers::{Call, Inbox},
        hub::{Hub, Selection, Submitter},
        job::{Claim, Job},
        logs::Logs,
        node::Node,
        pending::Pending,
        stream::Stream,
    };

    #[cfg(unix)]
    #[pymodule_export]
    use super::end_with_parent;

    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");
}
