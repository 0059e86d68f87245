//! Keeps the cores from sleeping, so that a latency does not include the time that the host takes to wake one.

use std::{hint, io, mem, sync::mpsc, thread};

use anyhow::{Context, Result, ensure};

/// Starts a thread on each core that this process may use, which spins until the process exits.
///
/// The threads are of the idle scheduling class, so any other that wakes preempts them at once.
pub fn spin_on_each_core() -> Result<()> {
    for core in allowed_cores()? {
        let (ready, started) = mpsc::channel();
        thread::spawn(move || {
            let idling = idle_on(core);
            let spins = idling.is_ok();
            if ready.send(idling).is_ok() && spins {
                loop {
                    hint::spin_loop();
                }
            }
        });
        started
            .recv()?
            .with_context(|| format!("spinning on core {core}"))?;
    }
    Ok(())
}

fn allowed_cores() -> Result<Vec<usize>> {
    // SAFETY: zeroes are an empty set, sched_getaffinity writes only the set, and every index is within it.
    unsafe {
        let mut set: libc::cpu_set_t = mem::zeroed();
        let rc = libc::sched_getaffinity(0, size_of_val(&set), &mut set);
        ensure!(rc == 0, "sched_getaffinity: {}", io::Error::last_os_error());
        let cores = 0..libc::CPU_SETSIZE as usize;
        Ok(cores.filter(|&core| libc::CPU_ISSET(core, &set)).collect())
    }
}

/// Pins this thread to `core`, in the idle class.
fn idle_on(core: usize) -> Result<()> {
    // SAFETY: zeroes are an empty set and a priority of 0, the core comes from such a set, and both calls only read.
    let succeeded = unsafe {
        let (mut set, priority): (libc::cpu_set_t, libc::sched_param) = mem::zeroed();
        libc::CPU_SET(core, &mut set);
        libc::sched_setaffinity(0, size_of_val(&set), &set) == 0
            && libc::sched_setscheduler(0, libc::SCHED_IDLE, &priority) == 0
    };
    ensure!(succeeded, io::Error::last_os_error());
    Ok(())
}
