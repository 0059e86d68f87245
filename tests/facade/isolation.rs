//! A process of its own for a test that depends on process-wide state: memory, file descriptors or `tracing` callsites.

use std::{env, thread};

use nacp_test_support::process::{allow_many_descriptors, this_program};

const IS_ISOLATED: &str = "NACP_TEST_IS_ISOLATED";

/// Runs the calling test alone in a new process and returns `true`, or panics if it fails. Returns `false` in that process.
pub(crate) fn passed_in_own_process() -> bool {
    if env::var_os(IS_ISOLATED).is_some() {
        allow_many_descriptors();
        return false;
    }
    let thread = thread::current();
    let test = thread
        .name()
        .expect("libtest names the thread after the test");
    let output = this_program()
        .args(["--include-ignored", "--exact", test])
        .env(IS_ISOLATED, "1")
        .output()
        .expect("the test binary starts");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && stdout.contains(" 1 passed"),
        "{stdout}{stderr}"
    );
    true
}
