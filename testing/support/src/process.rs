//! Child processes and limits of a test binary.

use std::env;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;

/// Returns a command for a program that Cargo has built, in the emulator that `NACP_TEST_RUNNER` names, if any.
pub fn built_program(path: impl AsRef<OsStr>) -> Command {
    let Some(runner) = env::var_os("NACP_TEST_RUNNER") else {
        return Command::new(path);
    };
    let mut command = Command::new(runner);
    command.arg(path);
    command
}

/// Returns a command for the running test binary.
pub fn this_program() -> Command {
    built_program(env::current_exe().unwrap())
}

/// Returns where Cargo has built an example for this test.
pub fn example(name: &str) -> PathBuf {
    let test = env::current_exe().unwrap();
    // A test is `build/PACKAGE/HASH/out/NAME` in the profile's folder.
    let built = test.ancestors().nth(5).unwrap();
    let mut example = built.join("examples").join(name);
    example.set_extension(env::consts::EXE_EXTENSION);
    // `cargo test` builds the examples, unless `--test` selects a single target.
    assert!(
        example.exists(),
        "{example:?} is missing: run `cargo build -p nacp --examples`"
    );
    example
}

/// Lets this process and its children open thousands of descriptors. The soft limit starts at 256 on macOS.
pub fn allow_many_descriptors() {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, getrlimit, setrlimit};
        // `OPEN_MAX`, which every macOS accepts.
        const MANY: u64 = 10_240;
        let mut limit = getrlimit(Resource::Nofile);
        let wanted = limit.maximum.unwrap_or(MANY).min(MANY);
        limit.current = limit.current.map(|current| current.max(wanted));
        setrlimit(Resource::Nofile, limit).unwrap();
    }
}
