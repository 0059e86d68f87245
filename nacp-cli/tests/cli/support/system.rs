//! What the tests do differently on Linux, macOS and Windows.

use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

#[cfg(unix)]
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

/// A file that is always empty.
pub(crate) const NULL: &str = if cfg!(windows) { "NUL" } else { "/dev/null" };

/// A path that cannot be created, because its parent is a file.
pub(crate) const BELOW_A_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml/below");

/// An allowance for delays that [`starved`] cannot report. Windows also takes 2 s to report a refused connection.
pub(super) const UNMEASURED: Duration =
    Duration::from_secs(if cfg!(target_os = "linux") { 0 } else { 5 });

/// Returns an output on which every write fails: a full disk where there is a device for that.
pub(crate) fn unwritable() -> Stdio {
    #[cfg(target_os = "linux")]
    let output = std::fs::File::options().write(true).open("/dev/full");
    #[cfg(all(unix, not(target_os = "linux")))]
    let output = std::os::unix::net::UnixDatagram::unbound().map(std::os::fd::OwnedFd::from);
    #[cfg(windows)]
    let output = std::fs::File::open(env!("CARGO_MANIFEST_PATH"));
    output.unwrap().into()
}

/// Returns an address for a server that restarts. Unlike a port, a Unix socket stays reserved meanwhile.
pub(crate) fn stable_address(folder: &Path) -> String {
    if cfg!(unix) {
        format!("unix:{}/socket", folder.display())
    } else {
        super::closed_port().to_string()
    }
}

#[cfg(unix)]
pub(crate) fn set_mode(path: impl AsRef<Path>, mode: u32) {
    std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode)).unwrap();
}

#[cfg(windows)]
pub(crate) fn set_mode(_: impl AsRef<Path>, _: u32) {}

/// Sends a signal to a process of ours.
#[cfg(unix)]
pub(crate) fn signal(pid: u32, name: &str) {
    let signal = match name {
        "CONT" => Signal::CONT,
        "HUP" => Signal::HUP,
        "INT" => Signal::INT,
        "KILL" => Signal::KILL,
        "STOP" => Signal::STOP,
        "TERM" => Signal::TERM,
        "USR1" => Signal::USR1,
        _ => panic!("unknown signal {name}"),
    };
    kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), signal).unwrap();
}

#[cfg(windows)]
pub(crate) fn signal(pid: u32, name: &str) {
    assert_eq!(name, "KILL", "Windows has no signals");
    let mut kill = std::process::Command::new("taskkill");
    let killed = kill.args(["/f", "/pid", &pid.to_string()]).output();
    assert!(killed.unwrap().status.success());
}

/// Returns a child's exit code, or 128 plus its signal, and the last value of [`starved`].
#[cfg(unix)]
pub(super) fn wait(child: &mut Child) -> (i32, Duration) {
    use std::os::unix::process::ExitStatusExt;
    // The statistics vanish when the child is reaped. This fails if it has been already.
    let unreaped = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    let _ = waitid(WaitId::Pid(Pid::from_child(child)), unreaped);
    let (starved, status) = (starved(child), child.wait().unwrap());
    assert_ne!(status.signal(), Some(9), "it was killed");
    let code = status.code();
    (
        code.unwrap_or_else(|| 128 + status.signal().unwrap()),
        starved,
    )
}

#[cfg(windows)]
pub(super) fn wait(child: &mut Child) -> (i32, Duration) {
    (child.wait().unwrap().code().unwrap(), Duration::ZERO)
}

/// Returns how long a child's main thread and the calling thread have waited for a processor. Only Linux reports that.
pub(super) fn starved(child: &Child) -> Duration {
    if !cfg!(target_os = "linux") {
        return Duration::ZERO;
    }
    let waited = |task: String| {
        let times = std::fs::read_to_string(format!("/proc/{task}/schedstat")).ok()?;
        Some(Duration::from_nanos(times.split(' ').nth(1)?.parse().ok()?))
    };
    let tasks = [child.id().to_string(), "thread-self".to_owned()];
    tasks.into_iter().filter_map(waited).sum()
}
