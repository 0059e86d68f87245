//! The limit on open files and sockets. Its soft value starts at 256 on macOS, and usually at 1024 on Linux.

use std::env;
use std::process::Command;
use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The variable that passes the worker's original soft limit to a job's supervisor.
const VARIABLE: &str = "NACP_DESCRIPTOR_LIMIT";

/// Linux's default ceiling, and far more than `max_peers` needs.
const WANTED: u64 = 1 << 20;

/// The soft limit before it was raised.
static ORIGINAL: OnceLock<u64> = OnceLock::new();

/// Raises the soft limit as far as the system allows.
pub(crate) fn raise_limit() {
    let Rlimit {
        current: Some(current),
        maximum,
    } = getrlimit(Resource::Nofile)
    else {
        return;
    };
    ORIGINAL.get_or_init(|| current);
    let mut limit = maximum.unwrap_or(WANTED).min(WANTED);
    // macOS reports no hard limit, but can refuse more than `kern.maxfilesperproc`.
    while limit > current && !set_soft_limit(limit) {
        limit /= 2;
    }
}

/// Lets a supervisor [restore](restore_limit) the original limit.
pub(crate) fn pass_limit(supervisor: &mut Command) {
    supervisor.envs(ORIGINAL.get().map(|limit| (VARIABLE, limit.to_string())));
}

/// Restores the original limit for `program` to inherit, since it may use `select` or close every possible descriptor.
pub(crate) fn restore_limit(program: &mut Command) -> &mut Command {
    if let Ok(Ok(limit)) = env::var(VARIABLE).map(|limit| limit.parse()) {
        set_soft_limit(limit);
    }
    program.env_remove(VARIABLE)
}

fn set_soft_limit(soft: u64) -> bool {
    let limit = Rlimit {
        current: Some(soft),
        ..getrlimit(Resource::Nofile)
    };
    setrlimit(Resource::Nofile, limit).is_ok()
}
